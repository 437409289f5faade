"""The Byzantine node `twins`: equivocates by running two honest nodes with one key, each linked to its own peers.

Source: Bano et al., "Twins: BFT Systems Made Robust", OPODIS 2021. This needs no knowledge of a protocol's messages,
but cannot send what no honest node would sign. A peer of both twins receives the conflicting messages.
"""

from collections.abc import Collection

from raclette.chain.ledger import Transaction
from raclette.node.consensus import bridge_routes
from raclette.node.host import (
    CancelTimer,
    Connected,
    Delivered,
    Disconnected,
    Drop,
    Fired,
    Gate,
    HostedNode,
    HostEffect,
    Misbehaved,
    NodeEvent,
    SetTimer,
    Transmit,
)
from raclette.primitives.errors import Refused
from raclette.sim.liars.contract import LiarContext, LiarKind

_TIMER_PREFIXES = ("a/", "b/")  # prefixes that keep the two twins' timers apart
# The timer after which a node reports its missing links, so that other validators (*bridges*) relay votes to it.
_BRIDGE_TIMER = f"{bridge_routes.OWNER}/{bridge_routes.TIMER}"


class Twins:
    """Two nodes behind one id. `views` are the peers (node ids) that each twin hears and speaks to."""

    def __init__(
        self, first: HostedNode, second: HostedNode, views: tuple[Collection[bytes], Collection[bytes]]
    ) -> None:
        """Pair two nodes. Raises ValueError if their ids differ."""
        if first.node_id != second.node_id:
            raise ValueError("twins must share one id, but these two nodes have different ids")
        self.twins = (first, second)
        self.node_id = first.node_id
        self.gate: Gate = first.gate  # decodes and verifies incoming frames for both
        self._views = (frozenset(views[0]), frozenset(views[1]))

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        """Pass the event to the twins that it concerns."""
        effects: list[HostEffect] = []
        for twin in (0, 1):
            if isinstance(event, (Connected, Disconnected, Delivered, Misbehaved)):
                if event.peer not in self._views[twin]:
                    continue
                effects += self._filter_effects(twin, self.twins[twin].handle(event))
            elif isinstance(event, Fired):
                if event.name.startswith(_TIMER_PREFIXES[twin]):
                    unprefixed = Fired(event.now, event.name.removeprefix(_TIMER_PREFIXES[twin]))
                    effects += self._filter_effects(twin, self.twins[twin].handle(unprefixed))
            else:
                effects += self._filter_effects(twin, self.twins[twin].handle(event))
        return tuple(effects)

    def submit(self, now: int, transaction: Transaction) -> tuple[HostEffect, ...]:
        """Pass a transaction to one twin, so that the two propose different blocks. Raises Refused."""
        twin = transaction.hash[0] & 1
        try:
            return tuple(self._filter_effects(twin, self.twins[twin].submit(now, transaction)))
        except Refused:  # the twins' mempools differ, so the other one may accept it
            return tuple(self._filter_effects(1 - twin, self.twins[1 - twin].submit(now, transaction)))

    def _filter_effects(self, twin: int, effects: tuple[HostEffect, ...]) -> list[HostEffect]:
        """Return the effects of the twin `twin` (0 or 1), limited to its peers and with its timers renamed."""
        prefix, view = _TIMER_PREFIXES[twin], self._views[twin]
        out: list[HostEffect] = []
        for effect in effects:
            match effect:
                case Transmit(peers=peers):
                    receivers = tuple(peer for peer in peers if peer in view)
                    if receivers:
                        out.append(effect._replace(peers=receivers))
                case SetTimer(name=name) if name == _BRIDGE_TIMER:
                    pass  # never ask for bridges: they would relay to each twin what only the other should receive
                case SetTimer(name=name):
                    out.append(effect._replace(name=prefix + name))
                case CancelTimer(name=name):
                    out.append(CancelTimer(prefix + name))
                case Drop():
                    pass  # never disconnect a peer
                case _:
                    out.append(effect)
        return out


def _make(context: LiarContext) -> HostedNode:
    """Link each peer to the first twin, the second, or both."""
    views: tuple[list[bytes], list[bytes]] = ([], [])
    for peer in context.peers:
        # 0: both twins; 1: the second; 2: the first; 3: the first, and the second too if that has no peer yet.
        draw = context.random.below(4)
        if draw != 1:
            views[0].append(peer)
        if draw in (0, 1) or (draw == 3 and not views[1]):
            views[1].append(peer)
    return Twins(context.make(""), context.make("twin"), views)  # the arguments name separate disks


KIND = LiarKind("twins", "runs two nodes with one key, each linked to its own peers", _make)
