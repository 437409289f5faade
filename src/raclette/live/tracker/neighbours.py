"""Choice of the discovered peers that a node dials.

A *neighbour* is a peer that the node keeps dialling, and it occupies one of a limited number of *places* (outbound
slots). It is either *chosen* at random or *reserved* by the caller. It is *linked* while a connection is up.

An attacker can make any number of keys, so the choice depends neither on ids nor on the order of discovery. Places are
filled at random, from several sources in turn, and every other draw is by network (IPv4 /24, IPv6 /64, domain), since
networks cost more than keys. A quarter of the places is reserved for validators and for peers that proved useful. A
peer that cannot be reached gives its place to another one. Bitcoin Core's address manager has the same aims
(`src/addrman.h`).
"""

import time
from collections.abc import Callable, Collection, Iterator, Sequence
from random import Random, SystemRandom

from raclette.live.addresses import network_of
from raclette.live.transport.contract import PeerAddress, Role
from raclette.live.transport.tls_transport import TlsTransport

# Peers dialled at most, unless the configuration says otherwise (`network.max_peers`).
PLACES = 64
# One in this many places is reserved for validators and useful peers.
RESERVED_ONE_IN = 4
# A chosen peer without a link for so long is replaced, if another one is known; sooner if the node has no link at all.
UNREACHABLE_SECONDS, ISOLATED_SECONDS = 60.0, 20.0


def in_random_order(addresses: Collection[PeerAddress], random: Random) -> Iterator[PeerAddress]:
    """Yield each address once; every other draw is by network, so many keys in few networks gain little."""
    shuffled = random.sample(list(addresses), len(addresses))
    groups: dict[str, list[PeerAddress]] = {}
    for address in shuffled:
        groups.setdefault(_network(address.host), []).append(address)
    seen: set[PeerAddress] = set()
    # Alternate between two orders of the same addresses: a uniform one, and a round-robin over the networks.
    for pair in zip(shuffled, _round_robin(random.sample(list(groups.values()), len(groups))), strict=True):
        for address in pair:
            if address not in seen:
                seen.add(address)
                yield address


def _round_robin(groups: list[list[PeerAddress]]) -> Iterator[PeerAddress]:
    """Yield one address of each group, round-robin, until the groups are empty."""
    while groups:
        for group in groups:
            yield group.pop()
        groups = [group for group in groups if group]


def _network(host: str) -> str:
    """Return an IP address's network, or a host name's domain, within which further names cost nothing."""
    network = network_of(host)
    # `network_of` returns a host name unchanged, but also `::1`. A name's last two labels serve as its domain.
    return network if network != host or ":" in host else ".".join(host.lower().rsplit(".", 2)[-2:])


class Neighbours:
    """The discovered peers that a transport dials. Times are seconds of `clock`."""

    def __init__(
        self,
        transport: TlsTransport,
        places: int,
        *,
        clock: Callable[[], float] = time.monotonic,
        random: Random | None = None,
        locate: Callable[[PeerAddress], Sequence[PeerAddress]] = lambda address: (address,),
    ) -> None:
        """Dial at most `places` peers, reserved ones included. `locate` returns all addresses of a peer."""
        self._locate = locate
        self._transport = transport
        self._places = places
        self._clock = clock
        self._random = random or SystemRandom()
        self._reserved: set[bytes] = set()
        # Node id -> when it was last linked, or chosen.
        self._chosen: dict[bytes, float] = {}
        # Peers that were replaced as unreachable. `review` skips them until no other candidate is left.
        self._unreachable: set[bytes] = set()
        # The largest number of chosen peers so far; `review` refills up to it.
        self._target = 0
        # The peers that `fill` found unlinked at its last call.
        self._unlinked_before: set[bytes] = set()

    def __contains__(self, node_id: bytes) -> bool:
        return node_id in self._chosen or node_id in self._reserved

    @property
    def places_max(self) -> int:
        """The number of places for randomly chosen peers."""
        return max(1, self._places - self._places // RESERVED_ONE_IN)

    def reserve(self, address: PeerAddress) -> None:
        """Dial this peer in any case; if all places are taken, in place of one that was chosen at random."""
        self._chosen.pop(address.node_id, None)
        self._reserved.add(address.node_id)
        if self._chosen and len(self._reserved) + len(self._chosen) > self._places:
            linked = self.linked()
            # Evict a random peer, an unlinked one if possible.
            self.forget(min(self._random.sample(list(self._chosen), len(self._chosen)), key=linked.__contains__))
        self._dial(address)

    def choose(self, *sources: Sequence[PeerAddress], count: int | None = None) -> None:
        """Fill free places, at most `count` in all, with peers drawn from each source in turn."""
        places = self.places_max if count is None else min(count, self.places_max)
        draws = [in_random_order(source, self._random) for source in sources]
        while draws and len(self._chosen) < places:
            draw = draws.pop(0)
            address = next((candidate for candidate in draw if candidate.node_id not in self), None)
            if address is not None:
                self._chosen[address.node_id] = self._clock()
                self._dial(address)
                draws.append(draw)
        self._target = max(self._target, len(self._chosen))

    def fill(self, known: Callable[[], Sequence[PeerAddress]], links: int, *, is_all: bool = False) -> None:
        """Choose from `known` until the linked or chosen peers number `links`; with `is_all`, while places are free.

        A peer is chosen only if it was unlinked at the last call too, since one that has just joined usually dials us.
        """
        linked, count = self.linked(), self.places_max
        if not is_all:
            count = min(count, links - len(linked - self._chosen.keys()))  # links with unchosen peers count too
        unlinked = [peer for peer in known() if peer.node_id not in linked] if len(self._chosen) < count else []
        self.choose([peer for peer in unlinked if peer.node_id in self._unlinked_before], count=count)
        self._unlinked_before = {peer.node_id for peer in unlinked}

    def abandoned(self) -> set[bytes]:
        """Return the neighbours that the transport no longer dials, since another of its users has called `unwant`."""
        return (self._reserved | self._chosen.keys()) - {address.node_id for address in self._transport.wanted}

    def redial_at(self, address: PeerAddress) -> None:
        """Dial a neighbour at this address from now on. Do nothing if the peer is no neighbour."""
        if address.node_id in self:
            self._dial(address)

    def forget(self, node_id: bytes) -> None:
        """Stop dialling this peer."""
        self._reserved.discard(node_id)
        self._chosen.pop(node_id, None)
        self._transport.unwant(node_id)

    def reset_timeouts(self) -> None:
        """Reset the unreachability timers after this process was suspended."""
        self._chosen = dict.fromkeys(self._chosen, self._clock())

    def review(
        self, known: Callable[[], Sequence[PeerAddress]], is_reachable: Callable[[bytes], bool] = lambda peer: False
    ) -> None:
        """Replace peers that cannot be reached, and those that have left, by others from `known`. Call now and then.

        A node without a link gives every second place to a peer that it can probably reach (`is_reachable`).
        """
        now, linked = self._clock(), self.linked()
        self._chosen.update(dict.fromkeys(self._chosen.keys() & linked, now))
        timeout_s = UNREACHABLE_SECONDS if linked else ISOLATED_SECONDS
        timed_out = [peer for peer, since in self._chosen.items() if now - since > timeout_s]
        vacancies = self._target - len(self._chosen) + len(timed_out)
        if vacancies <= 0:
            return
        others = [address for address in known() if address.node_id not in self]
        untried = [address for address in others if address.node_id not in self._unreachable]
        if not untried:  # every candidate has failed once: try them all again
            self._unreachable.clear()
            untried = others
        # Drop only as many peers as there are replacements.
        for peer in self._random.sample(timed_out, min(len(timed_out), len(untried))):
            self.forget(peer)
            self._unreachable.add(peer)
        likely = [] if linked else [address for address in untried if is_reachable(address.node_id)]
        self.choose(likely, untried, count=self._target)

    def linked(self) -> set[bytes]:
        """Return the linked peers, without the tracker (the directory server of peers)."""
        return {link.hello.node_id for link in self._transport.links() if link.hello.role is Role.NODE}

    def _dial(self, address: PeerAddress) -> None:
        """Make the transport dial the peer's addresses, and redial after each loss, until `unwant`."""
        self._transport.want(*self._locate(address))
