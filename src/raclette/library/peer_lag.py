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
        # By peer: the greatest height that it has claimed and that checked headers have reached, and its head then.
        self._shown: dict[bytes, tuple[int, bytes]] = {}
        self._waited = self._counted_until = 0.0
        self._useful_answers = 0

    def lag(self, node: Node) -> Lag | None:
        """Return the lag of a running node; None if it knows of no missing block."""
        own, progress = node.sync.own_status(), node.sync.progress()
        claims = {
            peer: said
            for peer, said in node.links.statuses.items()
            if said is not None
            and (said.weight, said.height) > (own.weight, own.height)
            and node.chain.header(said.head_hash) is None
            and not node.sync.is_on_invalid_branch(said.head_hash)
        }
        if progress is None and not claims:
            return self.unfinished(node)
        checked, claimed = node.sync.highest(), max((said.height for said in claims.values()), default=0)
        for peer, said in claims.items():
            shown = min(checked, said.height), said.head_hash
            self._shown[peer] = max(shown, self._shown.get(peer, shown))
        # A heavier branch can be shorter than the node's own.
        highest = max(own.height + 1, checked, claimed, self._highest_shown(node))
        return Lag(own.height, highest, is_fetching=checked > 0)

    def unfinished(self, node: Node) -> Lag | None:
        """Return the lag that an interrupted download has left, or None."""
        highest = self._highest_shown(node)
        return Lag(node.chain.head.number, highest, is_fetching=False) if highest else None

    def _highest_shown(self, node: Node) -> int:
        """Forget the heights that are reached or on an invalid branch; return the greatest other one, or 0."""
        self._shown = {
            peer: (height, head)
            for peer, (height, head) in self._shown.items()
            if height > node.chain.head.number and not node.sync.is_on_invalid_branch(head)
        }
        return max((height for height, _ in self._shown.values()), default=0)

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
