"""Requests for transactions that peers offer instead of pushing them: large ones, and all behind a long backlog.

If every peer pushed these, duplicates would fill slow links. So a peer only *offers* a transaction, by its size and its
hash (the *item*), and the receiver requests what it still lacks, at its own pace. `gossip_handler.py` drives this.

For each peer, an item goes from `offers` (in `announced`) to `requests` (in `_fill_window`). The peer then *owes* it
until it has `arrived` from anywhere, is `refused`, times out in `tick`, or the peer is `down`. Once a peer owes
WINDOW_BYTES, which the last item may overshoot, its other offers wait.

An item is requested from one peer, with two exceptions against Byzantine peers that offer and withhold:

- A request to a non-validator delays neither a request to a validator nor a block that needs the item.
- A validator that owes nothing else is asked as well, until f + 1 validators owe the item. At most
  f = (n - 1) // 3 of the n validators are faulty, so one of those asked is honest.

Where no validators are known, all peers count as such. After a timeout, other peers' offers of the item go to the
gossip protocol (Plumtree), which fetches it like any announced item. REP-n are rules of spec/repetition.md.
"""

from collections.abc import Callable, Collection, Container, Mapping
from typing import NamedTuple

from raclette.chain.mempool import SHORT_ID_BYTES, MempoolLimits
from raclette.primitives.slow_links import time_to_carry
from raclette.primitives.units import KIBIBYTE, MILLISECOND

# A transaction above this size is offered, not pushed. The offer and the request then add under a tenth to its bytes.
LARGE_BYTES = 1 * KIBIBYTE
# A peer's *window*: nothing more is requested while it owes this much. That allows 20 Mbit/s at a round trip of 100 ms.
WINDOW_BYTES = 256 * KIBIBYTE
# An item counts as at least so many bytes, which bounds the open requests whatever sizes a peer claims.
ITEM_BYTES_MIN = 128
# REP-15: the most offers kept for one peer. A node with a larger pool than the default keeps more.
OFFERS_MAX = MempoolLimits().count_max
# TICK is the interval of `Pulls.tick`. A peer's requests time out after more than SILENT_TICKS ticks with an idle link
# and no delivery. A transfer is noticed only after two TLS records, which take 2.6 s on the slowest supported link, so
# the timeout must be longer than that.
TICK, SILENT_TICKS = 500 * MILLISECOND, 6


class _Request(NamedTuple):
    """An open request: the item's size, and the tick by which even the slowest supported link would have brought it.

    After `due` it times out even on a busy link, so that a peer cannot hold it open by sending other data.
    """

    size: int
    due: int


class _Source:
    """A peer that has offered items."""

    __slots__ = ("idle_ticks", "is_voter", "offers", "requests")

    def __init__(self) -> None:
        # Item -> size, for the offers not requested yet, in the order in which they will be.
        self.offers: dict[bytes, int] = {}
        # The items that the peer owes.
        self.requests: dict[bytes, _Request] = {}
        # Ticks with an idle link since it last delivered a requested item or owed nothing.
        self.idle_ticks = 0
        # Whether it counted as a validator at its latest offer.
        self.is_voter = False


class Pulls:
    """The items that peers have offered and this node lacks."""

    def __init__(
        self,
        request: Callable[[bytes, tuple[bytes, ...]], None],
        validators: Callable[[], Collection[bytes]],
        offers_max: int = OFFERS_MAX,
    ) -> None:
        """`request(peer, items)` asks the peer for these transactions. `validators()` returns the validators' ids."""
        self._request, self._validators, self._offers_max = request, validators, offers_max
        self._sources: dict[bytes, _Source] = {}  # by peer id; only `_fill_window` and `down` remove entries
        # Each requested item with the sources that owe it. It mirrors the `requests` of all sources.
        self._owed_by: dict[bytes, list[_Source]] = {}
        self._ticks = 0  # calls of `tick` so far: the clock of `_Request.due`

    def __bool__(self) -> bool:
        """Return whether any peer is tracked, in which case `tick` must be called."""
        return bool(self._sources)

    def announced(self, peer: bytes, sizes: Mapping[bytes, int]) -> None:
        """Note that a peer has these items, and request those that its window admits."""
        source, validators = self._sources.setdefault(peer, _Source()), self._validators()
        source.is_voter = peer in validators or not validators
        for item, size in sizes.items():
            if len(source.offers) < self._offers_max and item not in source.requests:
                # The size is only the peer's claim. The upper limit keeps it from buying a distant deadline.
                source.offers[item] = min(max(size, ITEM_BYTES_MIN), WINDOW_BYTES)
        self._fill_window(peer)

    def arrived(self, items: Collection[bytes], sender: bytes | None = None) -> None:
        """Forget items that the peer `sender` or a block (None) has brought, and request the next ones."""
        for item in self._owed_by.keys() & items:
            del self._owed_by[item]
        for peer, source in list(self._sources.items()):
            for item in source.offers.keys() & items:
                del source.offers[item]
            answered = source.requests.keys() & items
            for item in answered:
                del source.requests[item]
            if answered and peer == sender:
                source.idle_ticks = 0
            # Either the window has new room, or the peer may have nothing left and can be forgotten.
            if answered or not source.offers:
                self._fill_window(peer)

    def hurry(self, short_ids: Container[bytes]) -> list[bytes]:
        """Move the transactions that a block needs, given by hash prefixes, to the front of the validators' offers.

        Return the hashes of those that a validator offers or owes, once per such validator. Sends no request.
        """
        awaited: list[bytes] = []
        for source in (source for source in self._sources.values() if source.is_voter):
            if urgent := {item: size for item, size in source.offers.items() if item[:SHORT_ID_BYTES] in short_ids}:
                source.offers = urgent | source.offers  # the left operand's keys come first
            awaited += [item for item in (*source.requests, *urgent) if item[:SHORT_ID_BYTES] in short_ids]
        return awaited

    def expects(self, item: bytes) -> bool:
        """Return whether a validator still offers or owes the item."""
        return any(
            source.is_voter and (item in source.requests or item in source.offers) for source in self._sources.values()
        )

    def refused(self, peer: bytes, items: Collection[bytes]) -> None:
        """Close the requests that a peer has refused, and ask the items' other holders."""
        source = self._sources.get(peer)
        if source is not None and (refused_items := source.requests.keys() & items):
            self._cancel_requests(source, refused_items)
            for other, holder in list(self._sources.items()):
                # The refusing peer has room in its window again.
                if holder is source or not holder.offers.keys().isdisjoint(refused_items):
                    self._fill_window(other)

    def down(self, peer: bytes) -> None:
        """Forget a peer, and request from others what it owed."""
        if (source := self._sources.pop(peer, None)) is not None:
            self._cancel_requests(source, list(source.requests))
            for other in list(self._sources):
                self._fill_window(other)

    def tick(self, moving: Container[bytes]) -> list[tuple[bytes, tuple[bytes, ...]]]:
        """Give up late requests; return the offers that Plumtree takes over, as pairs of (peer, items).

        `moving` are the peers whose data is in transit or not yet decoded; for them this tick is not silence.
        """
        self._ticks += 1
        # First cancel the late requests. `withheld` maps each item that is left without a request to whether the last
        # peer that owed it is a validator.
        withheld: dict[bytes, bool] = {}
        for peer, source in self._sources.items():
            source.idle_ticks += 0 if peer in moving else 1
            is_silent = source.idle_ticks > SILENT_TICKS
            late = [item for item, request in source.requests.items() if is_silent or request.due < self._ticks]
            self._cancel_requests(source, late)
            withheld |= {item: source.is_voter for item in late if item not in self._owed_by}
        # Then hand over the remaining offers of those items, and refill the windows.
        for_plumtree = []
        for peer, source in list(self._sources.items()):
            # A validator's offer stays here if only a non-validator has withheld the item. (`>=` on these
            # Booleans is false in just that case.)
            ids = tuple(item for item, voter in withheld.items() if item in source.offers and voter >= source.is_voter)
            for item in ids:
                del source.offers[item]
            for_plumtree += [(peer, ids)] if ids else []
            self._fill_window(peer)
        return for_plumtree

    def _cancel_requests(self, source: _Source, items: Collection[bytes]) -> None:
        """Close the source's requests for these items without a delivery."""
        for item in items:
            del source.requests[item]
            self._owed_by[item].remove(source)
            if not self._owed_by[item]:
                del self._owed_by[item]

    def _fill_window(self, peer: bytes) -> None:
        """Request the peer's next offers if at least half of its window is free; forget a peer with nothing left."""
        source = self._sources[peer]
        owed = sum(request.size for request in source.requests.values())  # bytes
        if 2 * owed > WINDOW_BYTES:  # wait, since one request for many items costs less than many small ones
            return
        # Prefer the items that no other peer owes. For a validator, requests to non-validators are ignored.
        wanted = self._open_requests(source, owed, others_max=0)
        if not owed:
            source.idle_ticks = 0
            if not wanted and source.is_voter:
                # This validator is idle, so it is also asked for items that up to f others owe. f is taken as at least
                # 1, so that this also works with fewer than four known validators.
                wanted = self._open_requests(source, owed, others_max=max(1, (len(self._validators()) - 1) // 3))
        if wanted:
            self._request(peer, wanted)
        elif not source.requests and not source.offers:
            del self._sources[peer]

    def _open_requests(self, source: _Source, owed: int, others_max: int) -> tuple[bytes, ...]:
        """Record requests for the source's offers until its window is full, and return their items.

        `owed` is the bytes that it owes already. An item is skipped if more than `others_max` other sources owe it; for
        a validator, only other validators count.
        """
        wanted = {}
        for item, size in source.offers.items():
            if owed >= WINDOW_BYTES:
                break
            if sum(other.is_voter or not source.is_voter for other in self._owed_by.get(item, ())) <= others_max:
                owed += size
                # The deadline allows for the transfer of this item and of all that the peer owes before it.
                wanted[item] = _Request(size, self._ticks + SILENT_TICKS + time_to_carry(owed) // TICK)
        for item in wanted:
            del source.offers[item]
            self._owed_by.setdefault(item, []).append(source)
        source.requests |= wanted
        return tuple(wanted)
