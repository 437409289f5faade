"""Moves of a development chain's head between branches. Runs of idle blocks are appended and deleted in bulk."""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple, TypeAlias

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.header import EncodedHeader, Header
from raclette.chain.rewards import Reward
from raclette.dev.idle_blocks import HashRecorder, IdleRun
from raclette.dev.ledger import DevLedger, Edits
from raclette.dev.records import write_edits, write_random
from raclette.store.contract import Store

# Twice the side blocks that the chain keeps, so that a scan of the reverted inputs is rare.
INPUTS_PRUNED_ABOVE = 4_096

# A deleted idle run, or a block on top of one with its reward.
Detached: TypeAlias = IdleRun | tuple[Block, Reward]


class BlockInputs(NamedTuple):
    """A block's inputs besides its parent: direct edits, and the random value if it was set."""

    by_hand: Edits = Edits({})
    random: bytes | None = None


def _parent_of(part: Detached) -> bytes:
    return part.parent.hash if isinstance(part, IdleRun) else part[0].header.parent_hash


class Branches:
    """The idle runs of the head's branch, and what is needed to return to a reverted branch."""

    def __init__(self, chain: Chain, ledger: DevLedger, store: Store) -> None:
        self._chain, self._ledger, self._store = chain, ledger, store
        # Idle runs on the head's branch, oldest first, each with the count of its blocks that were appended in bulk.
        self._runs: list[tuple[IdleRun, int]] = []
        # By the hash of the last block.
        self._detached: dict[bytes, Detached] = {}
        self._reverted_inputs: dict[bytes, BlockInputs] = {}

    def append(self, run: IdleRun) -> Sequence[EncodedHeader]:
        """Make the last block of `run` the head; the run's parent is the head now."""
        recorder = HashRecorder(self._chain) if run.records_hashes else None
        headers = run.headers(recorder)
        # A reverted branch may begin with the same blocks.
        held = self._chain.held_header
        known = next((at for at, each in enumerate(headers) if held(each.hash) is None), len(headers))
        if known:
            self._move_head(headers[known - 1].hash)
        if known < len(headers):
            self._forget_inputs(self._chain.head.hash)
            self._chain.append_idle(headers[known:], recorder.changes[known:] if recorder else ())
            self._runs.append((run, len(headers) - known))
        return headers

    def travel(self, head: bytes) -> list[Header]:
        """Make `head` the head. Return the blocks that left the branch, newest first; of an idle run only the last."""
        missing, known = list[Detached](), head
        while self._chain.held_header(known) is None and (part := self._detached.get(known)) is not None:
            missing.append(part)
            known = _parent_of(part)
        left = self._detach_runs(self._branch_to(known)[0])
        for part in reversed(missing):
            if isinstance(part, IdleRun):
                left += self._move_head(part.parent.hash)
                self.append(part)
            else:
                self._chain.put_back(*part)
        return left + self._move_head(head)

    def prune(self, heads: Callable[[], Iterable[bytes]]) -> None:
        """Drop what `travel` does not need to reach one of `heads`, which is called only if blocks are detached."""
        needed: dict[bytes, Detached] = {}
        for cursor in heads() if self._detached else ():
            # A block that the chain holds is kept too: inside a longer run it is deleted without an entry of its own.
            while cursor in self._detached and cursor not in needed:
                needed[cursor] = self._detached[cursor]
                cursor = _parent_of(needed[cursor])
        self._detached = needed
        if len(self._reverted_inputs) > INPUTS_PRUNED_ABOVE:
            inputs, held = self._reverted_inputs.items(), self._chain.held_header
            self._reverted_inputs = {block: each for block, each in inputs if block in needed or held(block)}

    def _detach_runs(self, fork: int) -> list[Header]:
        """Delete the idle runs above block `fork` in bulk, and return the blocks that left as `travel` does."""
        left: list[Header] = []
        while self._runs:
            run, appended = self._runs[-1]
            last = self._chain.canonical(run.parent.number + run.blocks)
            if last is None or last.number <= fork:
                break
            self._runs.pop()
            if last.number - appended >= fork:  # else the run stays in part, as ordinary blocks
                left += [*self._move_head(last.hash), last]
                self._forget_inputs(self._chain.head.hash)
                self._detached[last.hash] = run
                self._detached.update((each[0].hash, each) for each in self._chain.remove_idle(appended))
        return left

    def _move_head(self, head: bytes) -> list[Header]:
        """Adopt a known block, and return the blocks that left the branch, newest first."""
        self._switch_inputs(head)
        left = [executed.header for executed in self._chain.adopt(head).removed]
        for header in left:
            # The same block may come again.
            self._forget_inputs(header.hash)
        return left

    def _branch_to(self, head: bytes) -> tuple[int, list[Header]]:
        """Return the number of the last block that `head` shares with the head's branch, and its later blocks."""
        coming, cursor = list[Header](), self._chain.held_header(head)
        while cursor is not None and not self._chain.is_canonical(cursor):
            coming.append(cursor)
            cursor = self._chain.held_header(cursor.parent_hash)
        return self._chain.head.number if cursor is None else cursor.number, coming

    def _switch_inputs(self, head: bytes) -> None:
        """Save the inputs of blocks that leave and restore those of `head`'s branch, for re-execution."""
        ledger, (fork, coming) = self._ledger, self._branch_to(head)
        for header in filter(None, map(self._chain.canonical, range(fork + 1, self._chain.head.number + 1))):
            parent = header.parent_hash
            inputs = BlockInputs(ledger.by_hand.get(parent, Edits({})), ledger.randoms.get(parent))
            if inputs != BlockInputs():
                self._reverted_inputs[header.hash] = inputs
        for header in coming:
            self._set_inputs(header.parent_hash, self._reverted_inputs.get(header.hash, BlockInputs()))

    def _forget_inputs(self, after: bytes) -> None:
        """Drop the edits, base fee and PREVRANDAO value that were set after the block with this hash."""
        self._set_inputs(after, BlockInputs())

    def _set_inputs(self, after: bytes, inputs: BlockInputs) -> None:
        write_edits(self._ledger, self._store, after, inputs.by_hand.entries, inputs.by_hand.fee)
        write_random(self._ledger, self._store, after, inputs.random)
