"""How far a `Peer` is behind its peers, and whether a call should wait for the missing blocks."""

from typing import NamedTuple

from raclette.node.node import Node

# Total wait for peers that have shown no header. It exceeds sync's deadline for one answer.
CLAIM_SECONDS = 5.0


class Lag(NamedTuple):
    """The `height` of a peer that lacks blocks, and the `highest` that its peers have reported, which may be false.

    `is_fetching` tells whether the peer has checked headers, and is downloading their blocks.
    """

    height: int
    highest: int
    is_fetching: bool


class LagMonitor:
    """The record of what other peers have claimed and shown. It outlasts their links."""

    def __init__(self) -> None:
        # The greatest height that a peer has both claimed and shown headers for.
        self._shown = 0
        self._waited = self._counted_until = 0.0
        self._useful_answers = 0

    def lag(self, node: Node) -> Lag | None:
        """Return the lag of a running node; None if it knows of no missing block."""
        own, progress = node.sync.own_status(), node.sync.progress()
        claims = [
            said.height
            for said in filter(None, node.links.statuses.values())
            if (said.weight, said.height) > (own.weight, own.height) and node.chain.header(said.head_hash) is None
        ]
        if progress is None and not claims:
            return self.unfinished(node)
        checked, claimed = node.sync.highest(), max(claims, default=0)
        self._shown = max(self._shown, min(checked, claimed))
        # A heavier branch can be shorter than the node's own.
        return Lag(own.height, max(own.height + 1, checked, claimed, self._shown), is_fetching=checked > 0)

    def unfinished(self, node: Node) -> Lag | None:
        """Return the lag that an interrupted download has left, or None."""
        height = node.chain.head.number
        if height < self._shown:
            return Lag(height, self._shown, is_fetching=False)
        self._shown = 0
        return None

    def may_wait_for_claims(self, node: Node) -> bool:
        """Return whether some of `CLAIM_SECONDS` is left. Only new headers or bodies renew it, never another claim."""
        if node.sync.useful_answers != self._useful_answers:
            self._useful_answers = node.sync.useful_answers
            self.renew_wait()
        return self._waited < CLAIM_SECONDS

    def count_wait(self, began: float, ended: float) -> None:
        """Count a wait against `CLAIM_SECONDS`. Waits that overlap count once."""
        self._waited += ended - max(began, self._counted_until)
        self._counted_until = ended

    def renew_wait(self) -> None:
        """Allow the whole of `CLAIM_SECONDS` again."""
        self._waited = 0.0
