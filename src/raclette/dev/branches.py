"""Moves a development chain's head between branches, when `DevChain` reverts or restores a snapshot.

`Chain.adopt` can make any block the head that the chain *holds* on some branch (`held_header`). Two things need more:

1. A block may have *inputs* that it does not contain: state edits, a base fee or a PREVRANDAO value set by RPC. The
   ledger files them under the parent's hash, which sibling blocks share, so they are swapped with the branch.
2. An *idle run* is a long sequence of empty blocks, which is appended and deleted in bulk. A deleted run and the blocks
   on top of it are *detached*: the chain no longer holds them, but they can be rebuilt from here.

Example: the branch is A, an idle run R, then B. Switching to A detaches two *segments*, R and B. Switching back to B
regenerates R's blocks from its description, puts B back, restores B's inputs and adopts it.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.header import EncodedHeader, Header
from raclette.chain.rewards import Reward
from raclette.dev.idle_blocks import HashRecorder, IdleRun
from raclette.dev.ledger import DevLedger, Edits
from raclette.dev.records import write_edits, write_random
from raclette.store.contract import Store

# The saved inputs of reverted blocks are pruned above this count. It is twice the number of side blocks that the chain
# keeps, so that pruning is rare.
INPUTS_PRUNED_ABOVE = 4_096

# A segment: a whole deleted idle run, or one block that was built on it, with the block's reward.
type Detached = IdleRun | tuple[Block, Reward]


class BlockInputs(NamedTuple):
    """What was set for a block by RPC: state edits with the base fee (`by_hand`), and PREVRANDAO. Default: nothing."""

    by_hand: Edits = Edits({})
    random: bytes | None = None


def _parent_of(segment: Detached) -> bytes:
    if isinstance(segment, IdleRun):
        return segment.parent.hash
    block, _ = segment
    return block.header.parent_hash


class Branches:
    """The idle runs of the head's branch, and what is needed to return to a reverted branch."""

    def __init__(self, chain: Chain, ledger: DevLedger, store: Store) -> None:
        self._chain, self._ledger, self._store = chain, ledger, store
        # Idle runs on the head's branch, oldest first, each with the count of its blocks that were appended in bulk.
        # Those are its last blocks; the count is below `run.blocks` if `append` found the first ones already held.
        self._runs: list[tuple[IdleRun, int]] = []
        # Detached blocks by their hash, and detached runs by the hash of their last block.
        self._detached: dict[bytes, Detached] = {}
        # The inputs of reverted blocks, by the block's own hash.
        self._reverted_inputs: dict[bytes, BlockInputs] = {}

    def append(self, run: IdleRun) -> Sequence[EncodedHeader]:
        """Append `run`, whose parent must be the current head, and return its headers."""
        # Under EIP-2935, even an empty block writes its parent's hash to the state. The recorder computes these writes.
        recorder = HashRecorder(self._chain) if run.records_hashes else None
        headers = run.headers(recorder)
        # The chain may still hold the run's first blocks, on a reverted branch. Adopt those, and append the rest.
        held_header = self._chain.held_header
        held_count = next((index for index, each in enumerate(headers) if held_header(each.hash) is None), len(headers))
        if held_count:
            self._move_head(headers[held_count - 1].hash)
        if held_count < len(headers):
            self._forget_inputs(self._chain.head.hash)  # the head's next block is idle, and so has no inputs
            self._chain.append_idle(headers[held_count:], recorder.changes[held_count:] if recorder else ())
            self._runs.append((run, len(headers) - held_count))
        return headers

    def switch_to(self, head: bytes) -> list[Header]:
        """Make the block with the hash `head` the head, rebuilding its detached ancestors first.

        Returns the removed blocks, newest first. An idle run is represented by its last block alone.
        """
        # Walk back through the detached segments to a block that the chain holds. They are rebuilt oldest first.
        missing: list[Detached] = []
        ancestor = head
        while self._chain.held_header(ancestor) is None and (segment := self._detached.get(ancestor)) is not None:
            missing.append(segment)
            ancestor = _parent_of(segment)
        common_height, _ = self._branch_to(ancestor)
        removed = self._detach_runs(common_height)
        for segment in reversed(missing):
            if isinstance(segment, IdleRun):
                removed += self._move_head(segment.parent.hash)
                self.append(segment)
            else:
                block, reward = segment
                self._chain.put_back(block, reward)  # the chain holds it again, but the head does not move
        return removed + self._move_head(head)

    def prune(self, heads: Callable[[], Iterable[bytes]]) -> None:
        """Forget what is not needed to reach `heads()`, the hashes of the blocks that snapshots can restore."""
        needed: dict[bytes, Detached] = {}
        for cursor in heads() if self._detached else ():  # `heads` is called only if blocks are detached
            # Keep an entry even if the chain holds that block again. It may now be inside a longer run, whose deletion
            # would leave no entry for it.
            while cursor in self._detached and cursor not in needed:
                needed[cursor] = self._detached[cursor]
                cursor = _parent_of(needed[cursor])
        self._detached = needed
        if len(self._reverted_inputs) > INPUTS_PRUNED_ABOVE:
            saved, held_header = self._reverted_inputs.items(), self._chain.held_header
            self._reverted_inputs = {block: inputs for block, inputs in saved if block in needed or held_header(block)}

    def _detach_runs(self, common_height: int) -> list[Header]:
        """Delete the idle runs above `common_height` in bulk. Return the removed blocks as `switch_to` does."""
        removed: list[Header] = []
        while self._runs:
            run, bulk_count = self._runs[-1]
            last = self._chain.canonical(run.parent.number + run.blocks)
            if last is None or last.number <= common_height:
                break
            self._runs.pop()
            # If the branches part within the run, it is not deleted, and its blocks count as ordinary ones from now on.
            height_before_bulk = last.number - bulk_count
            if height_before_bulk >= common_height:
                # `remove_idle` deletes from the head downwards, so first make the run's last block the head.
                removed += [*self._move_head(last.hash), last]
                self._forget_inputs(self._chain.head.hash)
                self._detached[last.hash] = run
                blocks_on_top = self._chain.remove_idle(bulk_count)  # these are deleted along with the run
                self._detached.update((block.hash, (block, reward)) for block, reward in blocks_on_top)
        return removed

    def _move_head(self, head: bytes) -> list[Header]:
        """Adopt a held block, and return the blocks that left the branch, newest first."""
        self._switch_inputs(head)
        removed = [executed.header for executed in self._chain.adopt(head).removed]
        for header in removed:
            # The same block may be mined again, with the same hash. Its new child must not get the old child's inputs.
            self._forget_inputs(header.hash)
        return removed

    def _branch_to(self, head: bytes) -> tuple[int, list[Header]]:
        """Return the height of the last block shared with `head`'s branch, and that branch's later headers.

        The headers are newest first. If the held blocks do not lead back to a shared one, the height is the head's.
        """
        incoming: list[Header] = []
        cursor = self._chain.held_header(head)
        while cursor is not None and not self._chain.is_canonical(cursor):
            incoming.append(cursor)
            cursor = self._chain.held_header(cursor.parent_hash)
        common_height = self._chain.head.number if cursor is None else cursor.number
        return common_height, incoming

    def _switch_inputs(self, head: bytes) -> None:
        """Save the inputs of blocks that leave and restore those of `head`'s branch, for re-execution."""
        ledger = self._ledger
        common_height, incoming = self._branch_to(head)
        leaving_heights = range(common_height + 1, self._chain.head.number + 1)
        for header in filter(None, map(self._chain.canonical, leaving_heights)):
            parent = header.parent_hash
            inputs = BlockInputs(ledger.edits.get(parent, Edits({})), ledger.randoms.get(parent))
            if inputs != BlockInputs():
                self._reverted_inputs[header.hash] = inputs
        for header in incoming:
            self._set_inputs(header.parent_hash, self._reverted_inputs.get(header.hash, BlockInputs()))

    def _forget_inputs(self, parent_hash: bytes) -> None:
        """Drop the inputs for the child of this block."""
        self._set_inputs(parent_hash, BlockInputs())

    def _set_inputs(self, parent_hash: bytes, inputs: BlockInputs) -> None:
        """Replace the inputs for the child of this block, in both the ledger and the store."""
        write_edits(self._ledger, self._store, parent_hash, inputs.by_hand.entries, inputs.by_hand.fee)
        write_random(self._ledger, self._store, parent_hash, inputs.random)
