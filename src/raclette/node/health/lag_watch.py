"""Derivation of a node's `Horizon`, which tells clients whether its answers may be out of date.

A node learns the chain's height from peers, which may lie or be cut off. So `LagWatch.look` has two verdicts:

- The node is *behind* while its head is below its *goal*, the height that it must catch up to. Wallets refuse to sign
  at such a node, so neither a Byzantine peer beside honest ones nor blocks in transit may cause this verdict. Once
  reached, the goal rises only if a lag of BEHIND_BLOCKS is proven, or the peers have pruned the node's next block.
- The node *doubts* if it cannot rule out later blocks. A doubt is a text that only warns; "" means none.

For example, with BEHIND_BLOCKS = 10, a node that has caught up to block 100 is not behind when 105 is proven. A proof
of 110 makes that its goal, and it stays behind until it has block 110, even when the lag has shrunk to one block.

The input is a `HeightEvidence`, in which `head <= known <= believed <= claimed`:

- `first`, `head`: the lowest and the highest block that the node has.
- `known`: the chain's proven height.
- `claimed`: the height that all peers claim without proof, if that is higher.
- `believed`: like `claimed`, but only `known` once a peer has failed to show the headers for its claim.
- `safe`: the node's last final block, or a deep one on a mined chain.
- `age_ms`: the age of the *assurance*, the peers' latest confirmation that the node is current. It is the huge
  NO_EVIDENCE_MS if there was none yet, and None on a chain where no quorum decides blocks, and none is expected.

REP-n are rules of spec/repetition.md.
"""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.node.health.assurance import EVIDENCE_AGE_MAX_MS
from raclette.node.health.condition_rules import BEHIND_BLOCKS
from raclette.node.health.conditions import JOINING, Condition
from raclette.node.horizon import Horizon
from raclette.node.view import HeightEvidence
from raclette.node.wire import NO_EVIDENCE_MS
from raclette.primitives.units import MILLISECOND, SECOND

# Health conditions that unverified claims alone can cause. They are ignored here, and the evidence decides instead.
CONDITIONS_OF_CLAIMS = ("behind", "too-far-behind", JOINING)
# After an ordinary change of validators, a node that sees the new term gets its next block within this time.
FOLLOWING_TIME = 5 * SECOND


class _MissingBlock(NamedTuple):
    """A block for which the node had evidence at the time `seen_at`, when its own chain ended at `head` (REP-19)."""

    number: int = 0
    head: int = 0
    seen_at: int = 0

    def is_settled(self, evidence: HeightEvidence) -> bool:
        """Return whether the node has reached the block, or the chain has since gone on without it.

        The chain has gone on if a block above the old head is now safe, and may have been made after `seen_at`.
        `safe_made_at` is the latest time at which that block can have been made. Times are monotonic, in ns.
        """
        return evidence.head >= self.number or (evidence.safe > self.head and evidence.safe_made_at >= self.seen_at)


class LagWatch:
    """What a node remembers between calls of `look`: its goal, and two missing blocks that each cause a doubt."""

    def __init__(self) -> None:
        # The goal. None after a start, until the node has learnt the chain's height or stops waiting for it.
        self._target_height: int | None = None
        # The highest proven block that made the node behind. It is remembered after the peers that proved it have left.
        # In this field and the next, number 0 means none.
        self._unfetched = _MissingBlock()
        # The last final block that the database had before this start, while the node lacks it.
        self._lost = _MissingBlock()
        # The head at which a validator was first seen in a later term, and when; None while none is.
        self._outrun: _MissingBlock | None = None

    @property
    def lost_height(self) -> int:
        """The height that the node's database has lost and may still get back; else 0."""
        return self._lost.number

    def recall(self, height_before: int, evidence: HeightEvidence) -> None:
        """Note the final height that the node had before this start, which a restored database may lack."""
        self._lost = _MissingBlock(height_before, evidence.head, evidence.now)

    def look(self, evidence: HeightEvidence, conditions: Sequence[Condition], *, awaits_peers: bool) -> Horizon:
        """Update the goal and the missing blocks, and return the horizon. `conditions` are the active health problems.

        `awaits_peers` means that the node has just started, and expects a peer to report its height.
        """
        head, height = evidence.head, evidence.known  # `height` is what we take for the chain's height
        # Believe the peers' claims only while starting or catching up, or if those with later blocks have all pruned
        # the block that this node needs next (`is_pruned_away`).
        if self._target_height is None or head < self._target_height or evidence.is_pruned_away:
            height = max(height, evidence.believed)
        if height - head >= BEHIND_BLOCKS or evidence.is_pruned_away:
            self._target_height = height  # blocks in transit cannot explain this lag
        elif self._target_height is not None:
            # A small lag never raises the goal, but the goal falls if its evidence has gone.
            self._target_height = min(self._target_height, height)
        elif evidence.is_heard or not awaits_peers:
            # Set the first goal, once a peer has reported its height or none is expected to.
            self._target_height = height
        goal = height if self._target_height is None else self._target_height
        self._update_missing_blocks(min(goal, evidence.known), evidence)  # remember only the proven part of the goal
        # Why the node is stuck is always reported. Other doubts matter only if the node is not behind anyway.
        doubt = self._why_stuck(evidence, conditions) or ("" if head < goal else self._doubt(evidence, conditions))
        age_ms = None if evidence.age_ms == NO_EVIDENCE_MS else evidence.age_ms  # clients get None for both cases
        # Clients take the node to be behind if the third field, `highest`, is above the head.
        return Horizon(evidence.first, head, height if head < goal else head, doubt, age_ms)

    def _update_missing_blocks(self, proven: int, evidence: HeightEvidence) -> None:
        """Record the `proven` height if the node lacks it, and forget missing blocks that are settled or refuted."""
        # If peers confirmed the node as current (at `now` minus `age_ms`) after it saw `_unfetched`, that block is
        # refuted. `_lost` is not: a validator's own confirmation counts too, even if its database has lost blocks.
        age_ms = NO_EVIDENCE_MS if evidence.age_ms is None else evidence.age_ms  # None counts as "never"
        if self._unfetched.is_settled(evidence) or evidence.now - age_ms * MILLISECOND > self._unfetched.seen_at:
            self._unfetched = _MissingBlock()
        if proven > evidence.head and proven >= self._unfetched.number:
            self._unfetched = _MissingBlock(proven, evidence.head, evidence.now)
        if self._lost.is_settled(evidence):
            self._lost = _MissingBlock()
        if not evidence.is_outrun:
            self._outrun = None
        elif self._outrun is None or self._outrun.head != evidence.head:
            self._outrun = _MissingBlock(evidence.head + 1, evidence.head, evidence.now)

    def _why_stuck(self, evidence: HeightEvidence, conditions: Sequence[Condition]) -> str:
        """Return what keeps the node from getting later blocks, or ""."""
        if evidence.is_pruned_away:
            return f"its peers have pruned block {evidence.head + 1:,}"
        # A condition that is not `is_ready` makes the node's view unreliable. An indispensable node is exempt: no block
        # is made without its vote, so it cannot have missed any.
        blocking = [one.name for one in conditions if not one.is_ready and one.name not in CONDITIONS_OF_CLAIMS]
        # Give only the condition's name, since its detail may name peers and public pages show this text.
        return f"its health state is {blocking[0]}" if blocking and not evidence.is_indispensable else ""

    def _doubt(self, evidence: HeightEvidence, conditions: Sequence[Condition]) -> str:
        """Return why a node that is not behind may still lack blocks, or ""."""
        if self._outrun is not None and evidence.now - self._outrun.seen_at >= FOLLOWING_TIME:
            return "a validator shows a later term that it cannot follow, perhaps after a reset of the validators"
        if self._lost.number:
            return f"its database had block {self._lost.number:,} before"
        if self._unfetched.number:
            return f"it knows of block {self._unfetched.number:,}, but has not received it"
        if self._target_height is None:
            return "no peer has reported the chain's height yet"
        if evidence.claimed - evidence.head >= BEHIND_BLOCKS:
            return f"its peers claim block {evidence.claimed:,}, but have not sent it"
        # The condition `no-quorum` looks like a halted chain. But if the unreachable validators are a quorum themselves
        # (`misses_quorum`), they may go on without this node. Warn now, without waiting for the assurance to grow old.
        if evidence.misses_quorum and any(one.name == "no-quorum" for one in conditions):
            return "the validators that it cannot reach are enough to make blocks"
        if evidence.age_ms is not None and evidence.age_ms > EVIDENCE_AGE_MAX_MS:
            return "too few validators have recently confirmed its last block"
        return ""
