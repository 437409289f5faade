"""The decision whether a node is known to be behind, from the evidence that `health_facts.evidence_of` collects.

Wallets refuse to sign at such a node, so neither a liar nor blocks in transit may cause that verdict. A healthy node
falls behind only by proof of BEHIND_BLOCKS. A node that is catching up, as after a start, also believes claims that
have not failed, and stays behind until it has the last block that it knew of.
"""

from collections.abc import Sequence

from raclette.node.health.condition_rules import BEHIND_BLOCKS
from raclette.node.health.conditions import JOINING, Condition
from raclette.node.horizon import Horizon
from raclette.node.view import HeightEvidence

# Conditions that peers' claims alone can cause. The evidence decides instead.
CONDITIONS_OF_CLAIMS = ("behind", "too-far-behind", JOINING)


class LagWatch:
    """One node's lag, over time."""

    def __init__(self) -> None:
        # The node is catching up while its head is below this block. None until it knows where the chain is.
        self._goal: int | None = None
        # The last height with evidence. It outlasts the peers that gave it, and a mere claim does not.
        self._known = 0

    def look(self, seen: HeightEvidence, conditions: Sequence[Condition], *, awaits_peers: bool) -> Horizon:
        """Return the horizon. `awaits_peers`: the node has just started, and expects a peer to report its height."""
        known = self._known = seen.known if seen.is_heard else max(seen.known, self._known)
        if self._goal is None or seen.head < self._goal or seen.is_pruned_away:
            known = max(known, seen.believed)
        if known - seen.head >= BEHIND_BLOCKS or seen.is_pruned_away:
            self._goal = known
        elif self._goal is not None:
            self._goal = min(self._goal, known)
        elif seen.is_heard or not awaits_peers:
            self._goal = known
        is_behind = seen.head < (known if self._goal is None else self._goal)
        doubt = "" if seen.is_indispensable else self._doubt(seen, conditions, is_behind)
        return Horizon(seen.first, seen.head, known if is_behind else seen.head, doubt)

    def _doubt(self, seen: HeightEvidence, conditions: Sequence[Condition], is_behind: bool) -> str:
        if seen.is_pruned_away:
            return f"its peers have pruned block {seen.head + 1:,}"
        blocking = (one for one in conditions if not one.is_ready and one.name not in CONDITIONS_OF_CLAIMS)
        if found := next(blocking, None):
            return f"its health state is {found.name}"  # the detail may name peers, and public pages show this
        if is_behind:
            return ""
        if self._goal is None:
            return "no peer has reported the chain's height yet"
        if seen.claimed - seen.head >= BEHIND_BLOCKS:
            return f"its peers claim block {seen.claimed:,}, and have not shown it"
        return ""
