"""How far the library's local node (`Peer`) is behind its peers, and whether a call should wait for the missing blocks.

A peer *claims* a height in its status message, which may be false. The height is *verified* once this node has checked
headers up to it. All calls share one time budget for waiting on unverified claims, so a lying peer cannot stall them.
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
        # By node id: the peer's greatest verified height, and the head hash that it claimed then.
        self._verified: dict[bytes, tuple[int, bytes]] = {}
        # The used part of the budget, and the monotonic time at which the last counted wait ended.
        self._waited_seconds = self._counted_until = 0.0
        self._useful_answers = 0  # the last seen value of the node's count of answers with new headers or bodies

    def lag(self, node: Node) -> Lag | None:
        """Return the lag of a running node; None if it knows of no missing block."""
        own, progress = node.sync.own_status(), node.sync.progress()
        # The peers that claim a better head, by fork-choice weight and then height, which is neither stored here nor
        # known to be invalid.
        claims = {
            peer: status
            for peer, status in node.links.statuses.items()
            if status is not None
            and (status.weight, status.height) > (own.weight, own.height)
            and node.chain.header(status.head_hash) is None
            and not node.sync.is_on_invalid_branch(status.head_hash)
        }
        if progress is None and not claims:  # no download is under way, and none is due
            return self.unfinished(node)
        checked_height = node.sync.highest()  # of the checked headers that still lack their blocks; 0 if there are none
        claimed = max((status.height for status in claims.values()), default=0)
        for peer, status in claims.items():
            verified = min(checked_height, status.height), status.head_hash
            self._verified[peer] = max(verified, self._verified.get(peer, verified))
        # Report at least one missing block, since a heavier branch can be shorter than the node's own.
        highest = max(own.height + 1, checked_height, claimed, self._highest_verified(node))
        return Lag(own.height, highest, is_fetching=checked_height > 0)

    def unfinished(self, node: Node) -> Lag | None:
        """Return the lag that an interrupted download has left, or None."""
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
        """Return whether some of `CLAIM_SECONDS` is left. Only new headers or bodies renew it, never another claim."""
        if node.sync.useful_answers != self._useful_answers:
            self._useful_answers = node.sync.useful_answers
            self.renew_wait()
        return self._waited_seconds < CLAIM_SECONDS

    def count_wait(self, began: float, ended: float) -> None:
        """Count a wait between two monotonic times against `CLAIM_SECONDS`. Waits that overlap count once."""
        self._waited_seconds += ended - max(began, self._counted_until)
        self._counted_until = ended

    def renew_wait(self) -> None:
        """Allow the whole of `CLAIM_SECONDS` again."""
        self._waited_seconds = 0.0
