"""Block tree of the snail chain, which the proof-of-work engine uses as its chain.

The hybrid protocol has two chains. A BFT committee orders transactions in the fast *log*. The slow, mined *snail chain*
only elects that committee, anew for each *day* (term of office). HYB-n are rules of spec/hybrid.md.

A snail block has no state. In place of transactions, `Block.transactions` holds *records*, which decode to a `Body`:

- `claim` names the block's miner;
- `fruits` are easier proofs of work. A committee's *seats* (votes) go to the miners of recent fruits or, on a chain
  without fruits, of recent blocks;
- `proof`, if present, is a committee's signatures on a log block, which `proof.entry` describes;
- `complaints` say that a committee orders nothing.

The records of a branch determine its *schedule*: which days are elected, and which have ended. The tree keeps each
block as a `TreeBlock`, with its body, total work and the schedule after it. A day is identified by the hash of the
block that elected it, called `day.snail_hash` or `entry.election`; `day.elected` is that block's height.

The engine adds blocks with `check` and picks the head with `adopt`. `archive_old` moves old blocks from memory to the
`SnailArchive` on disk (HYB-5), and `prune` deletes them there. The archive's *index* maps a height to the hash on the
head's branch.
"""

from collections.abc import Callable, Container, Iterator
from heapq import heappop, heappush
from itertools import islice

from raclette.chain.block import Block
from raclette.chain.header import ZERO_ADDRESS, Header
from raclette.chain.ledger import StateReader
from raclette.chain.validator_registry import Member
from raclette.engine.contract import Draft
from raclette.engine.lightchain import NoState
from raclette.primitives.errors import DecodeError, InvalidBlock, Misuse, StoreDamaged, UnknownParent
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.signing import Claim
from raclette.protocols.hybrid.committee_schedule import Day, Rules, Schedule
from raclette.protocols.hybrid.fruit_pool import FruitRules
from raclette.protocols.hybrid.fruits import Fruit, body_root, elect
from raclette.protocols.hybrid.records import Body, Proof, decode_records
from raclette.protocols.hybrid.snail_archive import SnailArchive, TreeBlock
from raclette.protocols.records import Archive

# Seats are drawn from the fruits of this many windows of `freshness` blocks (a fruit's lifetime). A miner with a share
# s of the hash power then gains at most s (1 - s) / 10 by hoarding fruits (see `fruits.elect`).
SEGMENT_WINDOWS = 10
# Blocks below the head that stay in memory and are validated again at a restart. More are kept if an election draws
# fruits from more blocks.
RECENT_BLOCKS = 1_024
# Archived blocks deleted in one event.
PRUNED_AT_ONCE = 32
# Callback that supplies a new block's body: (schedule after the parent, parent) -> records.
MakeRecords = Callable[[Schedule, Header], tuple[bytes, ...]]


def snail_genesis(log_genesis: Header, difficulty: int) -> Header:
    """Return the snail chain's genesis header, which commits to the log's (HYB-2)."""
    return Header(
        parent_hash=ZERO_HASH,
        number=0,
        timestamp=log_genesis.timestamp,
        transactions_root=log_genesis.hash,
        difficulty=difficulty,
        extra_data=b"snail",
    )


class SnailChain:
    """Tree of all snail blocks. `len` counts those in memory, and `added` all that `check` has added to this object."""

    def __init__(
        self,
        chain_id: int,
        genesis: Header,
        rules: Rules,
        fruit_rules: FruitRules,
        fill: MakeRecords,
        records: Archive | None = None,
    ) -> None:
        """Open the tree of the blocks in `records`; the head is the highest indexed one. Raises StoreDamaged.

        Here `records` is the database of archived blocks, not a block's body. `fill` supplies new blocks' bodies.
        """
        self.chain_id = chain_id
        self.genesis = genesis
        self.finalized = genesis  # never advances: proof of work has no finality
        # For `ChainView`: by how many ns the node's event clock leads a wall clock that was set back. The hybrid engine
        # copies it from the log's chain.
        self.ahead = 0
        self._rules = rules
        self._fruit_rules = fruit_rules
        self._make_records = fill
        # An election reads the fruits of this many blocks. `expected`, the fruits per block, is 0 if there are none.
        election_blocks = SEGMENT_WINDOWS * fruit_rules.freshness if fruit_rules.expected else 0
        self._heights_in_memory = max(RECENT_BLOCKS, election_blocks)
        genesis_schedule = rules.first(genesis.hash)
        # The archive indexes the head's branch from `_archive.first` (1 unless it is pruned) to `_archive.height`.
        self._archive = SnailArchive(records or Archive(), chain_id, genesis_schedule.day)
        # The blocks in memory, by hash: genesis, and all that are not archived yet.
        self._tree_blocks: dict[bytes, TreeBlock] = {
            genesis.hash: TreeBlock(Block(genesis), body=None, schedule=genesis_schedule, work=0)
        }
        # A heap of their (number, hash), without genesis, so that the lowest is archived first.
        self._archive_queue: list[tuple[int, bytes]] = []
        # Number -> hash on the head's branch, for genesis and the heights above the index.
        self._canonical: dict[int, bytes] = {0: genesis.hash}
        self.head = self._tree_block(self._hash_at(self._archive.height)).block.header
        self.added = 0
        # Cache of `recorded_proof`: the (election hash, top block hash) of the last search, and its proofs, lowest
        # first. A syncing node asks for each log block of a day, which may span more snail blocks than the archive
        # caches.
        self._search_key = (b"", b"")
        self._proofs: list[Proof] = []
        # Blocks that entered the tree since `take_added_blocks`.
        self._added_blocks: list[Block] = []

    def __len__(self) -> int:
        return len(self._tree_blocks)

    # --- chain view of the proof-of-work engine -------------------------------------------------------------------

    # These methods implement `ChainView`. There is no state, mempool or finality, so several return constants.

    def header(self, block_hash: bytes) -> Header | None:
        block = self.block(block_hash)
        return block.header if block is not None else None

    def block(self, block_hash: bytes) -> Block | None:
        tree_block = self._tree_blocks.get(block_hash)
        return tree_block.block if tree_block is not None else self._archive.block(block_hash)

    def canonical(self, number: int) -> Header | None:
        return self._tree_block(block_hash).block.header if (block_hash := self._hash_at(number)) else None

    def certificate(self, block_hash: bytes) -> bytes:
        return b""

    def state(self, block_hash: bytes) -> StateReader:
        return NoState()

    def members(self, block_hash: bytes) -> tuple[Member, ...]:
        return ()

    def has_pending(self, parent: Header) -> bool:
        return True  # a block is always worth mining, since elections need it

    def waiting(self, without: Container[bytes], of: Callable[[bytes], bool]) -> tuple[bytes, ...]:
        return ()

    def pending_from(self, account: bytes) -> bool:
        return False

    def sends(self, block_hash: bytes, account: bytes) -> bool:
        return False

    def build(self, parent: Header, draft: Draft) -> Block:
        """Build a block without proof of work. It joins the tree through `check`, once it is mined."""
        tree_block = self._find(parent.hash)
        if tree_block is None:
            raise Misuse(f"cannot build a block: its parent is an unknown snail (mined) block, number {parent.number}")
        records = self._make_records(tree_block.schedule, parent)
        header = Header(
            parent_hash=parent.hash,
            number=parent.number + 1,
            timestamp=draft.timestamp,
            transactions_root=body_root(records),
            difficulty=draft.difficulty,
            extra_data=draft.extra_data,
        )
        return Block(header, records)

    def check(self, block: Block) -> None:
        """Validate a block and add it to the tree (HYB-3, HYB-4). Raises UnknownParent, InvalidBlock."""
        if block.hash in self._tree_blocks or self.is_archived(block.hash):
            return
        self._tree_blocks[block.hash] = self._validate_and_derive(block)
        heappush(self._archive_queue, (block.number, block.hash))
        self._added_blocks.append(block)
        self.added += 1

    def _validate_and_derive(self, block: Block) -> TreeBlock:
        """Validate a block's records, and compute its schedule and total work. Raises UnknownParent, InvalidBlock."""
        parent = self._find(block.parent_hash)
        if parent is None or parent.block.number < self.lowest_parent:
            raise UnknownParent("unknown-parent", block.parent_hash.hex())
        check_shape(block)
        try:
            body = decode_records(self.chain_id, block.transactions)
        except DecodeError as error:
            raise InvalidBlock(error.reason, error.detail) from error
        self._fruit_rules.check(body.fruits, parent.block.header, self.header, self.fruits_of)
        # `step` advances the schedule by this block. It calls `_elect_seats` only if an election is due.
        schedule = self._rules.step(
            parent.schedule, block.hash, body.schedule_records, lambda: self._elect_seats(block, body)
        )
        return TreeBlock(block, body, schedule, parent.work + block.header.difficulty)

    # --- the archive ----------------------------------------------------------------------------------------------

    def archive_old(self) -> list[bytes]:
        """Move the blocks of all branches that are far below the head to the archive, and return their hashes."""
        moved: list[bytes] = []
        last_to_archive = self.head.number - self._heights_in_memory
        while self._archive_queue and self._archive_queue[0][0] <= last_to_archive:
            number, block_hash = heappop(self._archive_queue)
            if self._hash_at(number) != block_hash:
                self._archive.note_side(number, block_hash)  # The index omits side blocks, but pruning must find them.
            self._archive.add(self._tree_blocks.pop(block_hash))
            moved.append(block_hash)
        # Hand the same heights of the head's branch over to the archive's index.
        while self._archive.height < last_to_archive:
            self._archive.extend(self._canonical.pop(self._archive.height + 1))
        return moved

    @property
    def lowest_parent(self) -> int:
        """The lowest height at which a block can get a child, whose validation needs unpruned ancestors."""
        is_pruned = self._archive.first > 1
        return self._archive.first + self._heights_in_memory if is_pruned else 0

    def prune(self, needed: int) -> None:
        """Delete a few of the archived blocks on which no block from height `needed` up depends."""
        archive = self._archive
        # Validating a block may need its `_heights_in_memory` last ancestors, so those stay.
        keep_from = min(needed, archive.height) - self._heights_in_memory
        for _ in range(min(PRUNED_AT_ONCE, keep_from - archive.first)):
            archive.prune()  # deletes the lowest height

    def is_archived(self, block_hash: bytes) -> bool:
        """Return whether the block is in the archive."""
        return block_hash not in self._tree_blocks and block_hash in self._archive

    def check_archive(self) -> None:
        """Recompute each indexed block's work and schedule, and compare with the stored ones. Raises StoreDamaged."""
        parent_hash = self._hash_at(self.lowest_parent)
        for number in range(self.lowest_parent + 1, self._archive.height + 1):
            block = self._tree_block(self._hash_at(number)).block
            try:
                if block.parent_hash != parent_hash:
                    raise InvalidBlock("snail-index", "it does not follow the block before it in the index")
                self._archive.compare(self._validate_and_derive(block))
            except InvalidBlock as error:
                raise StoreDamaged(f"table consensus, snail block {number}: {error}") from error
            parent_hash = block.hash

    # --- queries of the hybrid engine -----------------------------------------------------------------------------

    def adopt(self, block_hash: bytes) -> int:
        """Make a known block the head. Returns how many blocks of the former branch were reverted."""
        branch: dict[int, bytes] = {}
        old_head, ancestor = self.head, self._tree_block(block_hash).block
        self.head = ancestor.header
        while self._hash_at(ancestor.number) != ancestor.hash:
            branch[ancestor.number] = ancestor.hash
            ancestor = self._tree_block(ancestor.parent_hash).block
        # `ancestor` is now the fork point. Replace the old branch above it, in memory and in the archive's index.
        for number in range(ancestor.number + 1, old_head.number + 1):
            self._canonical.pop(number, None)
        self._archive.truncate(ancestor.number)
        self._canonical |= branch
        return old_head.number - ancestor.number

    def take_added_blocks(self) -> list[Block]:
        """Return the blocks that entered the tree since the last call."""
        added_blocks, self._added_blocks = self._added_blocks, []
        return added_blocks

    def schedule(self, depth: int = 0) -> Schedule:
        """Return the schedule after the block `depth` below the head, or after genesis if there is none."""
        return self._tree_block(self._hash_at(max(0, self.head.number - depth))).schedule

    def signatures_in(self, block_hash: bytes) -> tuple[Claim, ...]:
        """Return the signatures of a known block's proof and complaints. `check` does not verify them."""
        body = self._tree_block(block_hash).body
        return body.signatures if body is not None else ()

    def elected_at(self, block_hash: bytes) -> Day | None:
        """Return the day that this block elected; None if it is unknown or elected none."""
        tree_block = self._find(block_hash)
        day = tree_block.schedule.day if tree_block is not None else None
        return day if day is not None and day.snail_hash == block_hash else None

    def elected_before(self, day: Day) -> Day | None:
        """Return the day that was still in office when `day` was elected; None if there was none or it is unknown."""
        tree_block = self._find(day.snail_hash)
        return tree_block.schedule.before if tree_block is not None else None

    def depth_of(self, block_hash: bytes) -> int | None:
        """Return a block's depth below the head; None if it is not on the head's branch."""
        block = self.block(block_hash)
        if block is None or self._hash_at(block.number) != block_hash:
            return None
        return self.head.number - block.number

    def recorded_proof(self, day: Day, number: int) -> Proof | None:
        """Return the lowest proof of `day` on the head's branch that is for log block `number` or a higher one."""
        # The search can stop at snail height `end.at`, where the day ended: no later block records a proof of it.
        end = self.schedule().end_of(day.number)
        top = self.head.hash if end is None else self._hash_at(end.at)
        if self._search_key != (day.snail_hash, top):
            self._proofs = list(self._proofs_below(day, top))[::-1]
            self._search_key = (day.snail_hash, top)
        return next((proof for proof in self._proofs if proof.entry.number >= number), None)

    def _proofs_below(self, day: Day, top: bytes) -> Iterator[Proof]:
        """Yield the proofs of `day` in block `top` and its ancestors, highest first."""
        tree_block = self._tree_block(top)
        # Only genesis has no body.
        while tree_block.body is not None and tree_block.block.number > day.elected:
            proof = tree_block.body.proof
            if proof is not None and proof.entry.election == day.snail_hash:
                yield proof
            tree_block = self._tree_block(tree_block.block.parent_hash)

    def work(self, block_hash: bytes) -> int:
        """Return the cumulative work of a known block, in expected hashes."""
        return self._tree_block(block_hash).work

    def on_branch(self, block_hash: bytes) -> Header | None:
        """Return a block's header if it is on the head's branch."""
        return self.header(block_hash) if self.depth_of(block_hash) is not None else None

    def locator(self) -> tuple[bytes, ...]:
        """Return hashes from which a peer finds our common ancestor: our last 8, then at doubling gaps, and genesis."""
        numbers: list[int] = []
        number, stride = self.head.number, 1
        while number >= self._archive.first:
            numbers.append(number)
            if len(numbers) >= 8:
                stride *= 2
            number -= stride
        return tuple(self._hash_at(number) for number in (*numbers, 0))

    def blocks_after(self, locator: tuple[bytes, ...], target: bytes) -> Iterator[Block]:
        """Yield, oldest first, the blocks from the first matching `locator` hash to `target`.

        If `target` is unknown, the blocks lead to our head instead. They also do if `target` is on a side branch of
        which archived blocks would be needed, since walking down that branch could take any number of disk reads.
        """
        tip = self.block(target) or self._tree_block(self.head.hash).block
        if self._hash_at(tip.number) == tip.hash:
            yield from self._after_on_branch(locator, tip.number)
            return
        # Walk down the side branch until it meets the head's branch or a block that the requester has.
        side: list[Block] = []
        known = set(locator)
        while self._hash_at(tip.number) != tip.hash and tip.hash not in known:
            if tip.hash not in self._tree_blocks:
                yield from self._after_on_branch(locator, self.head.number)
                return
            side.append(tip)
            tip = self._tree_block(tip.parent_hash).block
        if tip.hash not in known:
            yield from self._after_on_branch(locator, tip.number)
        yield from reversed(side)

    def _after_on_branch(self, locator: tuple[bytes, ...], end: int) -> Iterator[Block]:
        """Yield the head's branch after the first locator hash on it, up to height `end`; nothing if that is pruned."""
        start = 0
        for block_hash in locator:
            block = self.block(block_hash)
            if block is not None and block.number <= end and self._hash_at(block.number) == block_hash:
                start = block.number
                break
        if start + 1 < self._archive.first:
            return
        for number in range(start + 1, end + 1):
            yield self._tree_block(self._hash_at(number)).block

    # --- lookups and elections ------------------------------------------------------------------------------------

    def _hash_at(self, number: int) -> bytes:
        """Return the hash at this number on the head's branch; empty above the head, or if it is pruned."""
        if 0 < number < self._archive.first:
            return b""
        return self._archive.hash_at(number) if 0 < number <= self._archive.height else self._canonical.get(number, b"")

    def _tree_block(self, block_hash: bytes) -> TreeBlock:
        """Return a known block. Raises StoreDamaged."""
        return self._tree_blocks.get(block_hash) or self._archive.tree_block(block_hash)

    def _find(self, block_hash: bytes) -> TreeBlock | None:
        """Return a block from memory or the archive; unlike `_tree_block`, None if it is unknown."""
        return self._tree_block(block_hash) if block_hash in self._tree_blocks or block_hash in self._archive else None

    def fruits_of(self, block_hash: bytes) -> tuple[bytes, ...]:
        """Return the hashes of the fruits in a known block."""
        body = self._tree_block(block_hash).body
        return tuple(fruit.hash for fruit in body.fruits) if body is not None else ()

    def _elect_seats(self, block: Block, body: Body) -> tuple[bytes, ...]:
        """Return a node id per seat: the miners of the last blocks, oldest first, or of drawn fruits (HYB-10)."""
        seat_count = self._rules.committee_size
        if not self._fruit_rules.expected:  # This chain has no fruits. A body's `claim` names its miner.
            last = islice(self._bodies(block, body), seat_count)
            return tuple(reversed([recent.claim.node_id for recent in last]))
        segment = islice(self._bodies(block, body), SEGMENT_WINDOWS * self._fruit_rules.freshness)
        candidates = [fruit for recent in segment for fruit in recent.fruits]
        work = self._work_of if self._fruit_rules.by_work else _equal_work
        return tuple(fruit.claim.node_id for fruit in elect(candidates, seat_count, block.number, work))

    def _work_of(self, fruit: Fruit) -> int:
        """Return a fruit's work: the difficulty of the earlier block that it points to (HYB-41)."""
        return self._tree_block(fruit.pointer).block.header.difficulty

    def _bodies(self, block: Block, body: Body) -> Iterator[Body]:
        """Yield the bodies of a new block and its ancestors, newest first."""
        current: Body | None = body
        while current is not None:
            yield current
            tree_block = self._tree_block(block.parent_hash)
            block, current = tree_block.block, tree_block.body


def _equal_work(fruit: Fruit) -> int:
    """Return 1, so that every fruit has the same chance."""
    return 1


def check_shape(block: Block) -> None:
    """Check that a snail header has empty state fields and commits to its records (HYB-3). Raises InvalidBlock."""
    header = block.header
    expected = Header(
        parent_hash=header.parent_hash,
        number=header.number,
        timestamp=header.timestamp,
        beneficiary=ZERO_ADDRESS,
        transactions_root=body_root(block.transactions),
        difficulty=header.difficulty,
        extra_data=header.extra_data,
        nonce=header.nonce,
    )
    if expected != header:
        raise InvalidBlock("snail-header", "its root does not match its records, or its state fields are not empty")
