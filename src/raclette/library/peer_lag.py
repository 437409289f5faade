"""How far the library's local node (`Peer`) is behind its peers, and whether a call should wait for the missing blocks.

A program's call on a `Peer` should see the current chain, so `peer_links` makes it wait while the node catches up. But
the height that another node *claims* in its status message may be a lie, which must not stall the program:

- Once this node has checked headers up to a height, that height is *verified*. Waiting for those blocks is free.
- Any other waiting spends a time budget that all calls share. `peer_links` asks `may_wait_for_claims` before each such
  sleep, and reports it to `count_wait` afterwards.

`node.sync` is the node's downloader, which fetches headers first and then the blocks' bodies.
"""

from typing import NamedTuple

from raclette.node.node import Node

# The budget for waiting on claims. It is longer than the sync protocol's timeout for one request.
CLAIM_SECONDS = 5.0


class Lag(NamedTuple):
    """The `height` of a node that lacks blocks, and the `highest` that its peers have reported, which may be false.

    `is_fetching` tells whether the node has checked headers, and is downloading their blocks.
    """

    height: int
    highest: int
    is_fetching: bool


class LagMonitor:
    """Remembers the peers' verified heights, even after they disconnect, and the time spent waiting on claims."""

    def __init__(self) -> None:
        # By node id: the peer's greatest verified height, and the head hash that it claimed then. The hash serves to
        # drop the entry if that branch turns out to be invalid.
        self._verified: dict[bytes, tuple[int, bytes]] = {}
        self._waited_seconds = 0.0  # the used part of the budget
        self._counted_until = 0.0  # the monotonic time at which the last counted wait ended
        self._useful_answers = 0  # the last seen value of the node's count of answers with new headers or bodies

    def lag(self, node: Node) -> Lag | None:
        """Record the newly verified heights, and return a running node's lag; None if it knows of no missing block."""
        own = node.sync.own_status()
        progress = node.sync.progress()
        # The peers that claim a better head, by fork-choice weight and then height, which is neither stored here nor
        # known to be invalid.
        claims = {
            peer: status
            for peer, status in node.links.statuses.items()
            if status is not None  # None until the peer has sent one
            and (status.weight, status.height) > (own.weight, own.height)
            and node.chain.header(status.head_hash) is None
            and not node.sync.is_on_invalid_branch(status.head_hash)
        }
        if progress is None and not claims:  # no download is under way, and none is due
            return self.unfinished(node)
        checked_height = node.sync.highest()  # of the checked headers that still lack their blocks; 0 if there are none
        claimed = max((status.height for status in claims.values()), default=0)
        for peer, status in claims.items():
            # A claim counts as verified as far as the checked headers reach, whichever peer has sent them.
            verified = (min(checked_height, status.height), status.head_hash)
            previous = self._verified.get(peer, verified)
            self._verified[peer] = max(verified, previous)  # by height; the hash only breaks ties
        # Report at least one missing block, since a heavier branch can be shorter than the node's own.
        highest = max(own.height + 1, checked_height, claimed, self._highest_verified(node))
        return Lag(own.height, highest, is_fetching=checked_height > 0)

    def unfinished(self, node: Node) -> Lag | None:
        """Return the lag behind the heights that `lag` has recorded, or None. It also works on a stopped node."""
        highest = self._highest_verified(node)
        return Lag(node.chain.head.number, highest, is_fetching=False) if highest else None

    def _highest_verified(self, node: Node) -> int:
        """Forget the heights that are reached or on an invalid branch; return the greatest other one, or 0."""
        self._verified = {
            peer: (height, head)
            for peer, (height, head) in self._verified.items()
            if height > node.chain.head.number and not node.sync.is_on_invalid_branch(head)
        }
        return max((height for height, _ in self._verified.values()), default=0)

    def may_wait_for_claims(self, node: Node) -> bool:
        """Refill the budget if new headers or bodies have arrived since the last call; return whether any is left."""
        if node.sync.useful_answers != self._useful_answers:
            self._useful_answers = node.sync.useful_answers
            self.renew_wait()
        return self._waited_seconds < CLAIM_SECONDS

    def count_wait(self, began: float, ended: float) -> None:
        """Charge a wait that has just ended to the budget. Times are monotonic; concurrent waits count once."""
        self._waited_seconds += ended - max(began, self._counted_until)
        self._counted_until = ended

    def renew_wait(self) -> None:
        """Allow the whole of `CLAIM_SECONDS` again."""
        self._waited_seconds = 0.0
