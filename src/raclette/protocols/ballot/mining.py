"""Mining in the ballot protocol: this node's candidates, the low-difficulty blocks among which voters elect one.

A candidate is renewed every `time_refresh_ms`, so that its claimed time is about that of its discovery and its
transactions are fresh. In voting version 1 the earliest candidate wins, so a miner pauses once it has sealed one. In
version 2 the hardest wins: a miner searches for one twice as hard as the best that it knows, until voters vote.

A *draft* is a candidate without its nonce. The methods return effects for the node to carry out: `Seal` starts the
nonce search, whose result comes back to `complete_block`, and the timer `MINE` makes the engine call `start`. `now` is
the event's time in ns. BAL-n are rules of spec/ballot.md.
"""

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft, EngineSetup, time_of_day
from raclette.engine.effects import CancelTimer, Effect, Seal, SetTimer, StopSealing
from raclette.primitives.hashing import sha256
from raclette.primitives.units import MILLISECOND
from raclette.protocols.ballot.parameters import Parameters
from raclette.protocols.ballot.rules import DIFFICULTY_MAX, MS_PER_S, claimed_ms, extra_data, target_of

MINE = "ballot/mine"
# Delay before mining on a new head. It gives the chain time to adopt the head, and avoids building a candidate for each
# block of a burst that sync delivers.
NEW_HEAD_DELAY_NS = 2 * MILLISECOND
# Drafts that are remembered: the search may report a nonce for a draft that has just been replaced.
DRAFTS_MAX = 4


class Mining:
    """One node's miner, which is in one of these states.

    - Waiting after `on_head`: `_head` is None, and `MINE` will start the search, unless `on_pending` does so first.
    - Searching: `_drafts` is not empty, and `MINE` is set for the next renewal.
    - Idle: no drafts, for lack of transactions or, in version 2, just after sealing. `start` resumes the search.
    - Paused: no drafts, and `start` does nothing until the head changes.
    """

    def __init__(self, setup: EngineSetup, parameters: Parameters) -> None:
        self._chain = setup.chain
        self._beneficiary = setup.beneficiary
        self._node_id = setup.signer.public_key
        self._parameters = parameters
        self._hardest_wins = parameters.voting_version == 2
        # Oldest first; all extend `_head` at `_difficulty`. (The class `Draft` is only the request to build one.)
        self._drafts: list[Block] = []
        # Hash of the drafts' parent, and whether mining has stopped until the head changes.
        self._head: bytes | None = None
        self._is_paused = False
        # BAL-53: the difficulty (expected hashes) of this node's next candidate on the head.
        self._difficulty = parameters.difficulty

    def on_head(self) -> tuple[Effect, ...]:
        """Abandon the search and schedule one on the new head."""
        self._reset(head=None)
        return (StopSealing(), SetTimer(MINE, NEW_HEAD_DELAY_NS))

    def _reset(self, head: bytes | None) -> None:
        self._drafts.clear()
        self._head, self._is_paused = head, False
        self._difficulty = self._parameters.difficulty

    def start(self, now: int, head: Header) -> list[Effect]:
        """Search for a new candidate on `head`, unless paused or it would be empty without `mine_empty` (BAL-10)."""
        if head.hash != self._head:
            self._reset(head.hash)
        parameters = self._parameters
        if self._is_paused:
            return []
        if not parameters.mine_empty and not self._chain.has_pending(head):
            self._drafts.clear()
            return [StopSealing(), CancelTimer(MINE)]
        # The creation time (ms) that the header will claim. BAL-8: one millisecond after the parent's is always
        # accepted, even if the parent is dated in the future.
        created_ms = max(time_of_day(self._chain, now) // MILLISECOND, claimed_ms(head) + 1)
        block = self._chain.build(
            head,
            Draft(
                created_ms // MS_PER_S,
                self._beneficiary,
                self._difficulty,
                extra_data(self._node_id, created_ms),
                transactions_max=parameters.transactions_max,
                # Draw this many pending transactions at random, and keep those with the highest fees.
                sample=parameters.sample,
                sample_seed=self._sample_seed(head),
            ),
        )
        self._drafts.append(block)
        del self._drafts[:-DRAFTS_MAX]
        refresh = SetTimer(MINE, parameters.time_refresh_ms * MILLISECOND)
        # Each effect replaces its running predecessor, so there is never a second search or timer.
        return [Seal(block.header, target_of(self._difficulty)), refresh]

    def on_pending(self, now: int, head: Header) -> list[Effect]:
        """Start mining if the miner was waiting for transactions."""
        return [] if self._drafts or self._is_paused else self.start(now, head)

    def on_candidate(self, now: int, head: Header, difficulty: int) -> list[Effect]:
        """Search for a candidate twice as hard as the one just seen on `head` (BAL-53)."""
        # The engine reports our own candidates too, which resumes the search after `complete_block`. One that is easier
        # than the one being searched for changes nothing, nor does one seen before `start` has run on `head`.
        if not self._hardest_wins or self._is_paused or self._head != head.hash or difficulty < self._difficulty:
            return []
        self._drafts.clear()
        if 2 * difficulty > DIFFICULTY_MAX:
            return self.pause()
        self._difficulty = 2 * difficulty
        return self.start(now, head)

    def pause(self) -> list[Effect]:
        """Stop mining until the head changes (BAL-10)."""
        self._drafts.clear()
        self._is_paused = True
        return [StopSealing(), CancelTimer(MINE)]

    def complete_block(self, sealed: Header) -> Block | None:
        """Return the candidate that `sealed` completes; None if it is not ours or no longer wanted."""
        for draft in self._drafts:
            # The prehash omits the nonce, so it is the same before and after sealing.
            if draft.header.prehash == sealed.prehash:
                # A second nonce now finds no draft. `MINE` may stay set, since `start` respects the pause.
                self._drafts.clear()
                self._is_paused = not self._hardest_wins  # in version 1, a later candidate cannot beat this one
                return Block(sealed, draft.transactions)
        return None

    def _sample_seed(self, head: Header) -> int:
        """Return the seed with which pending transactions are sampled; it depends on miner and head (BAL-11)."""
        return int.from_bytes(sha256(head.hash + self._node_id)[:8], "big")
