"""In-memory block tree of the snail chain, which the proof-of-work engine uses as its chain.

A snail block has an ordinary header with empty state fields; its transactions root commits to its `records`
(`fruits.body_root`). The tree keeps the committee schedule after each block and validates records against it.
"""

from collections.abc import Callable, Container, Iterator
from itertools import islice
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import ZERO_ADDRESS, Header
from raclette.chain.ledger import StateReader
from raclette.chain.validator_registry import Member
from raclette.engine.contract import Draft
from raclette.engine.lightchain import NoState
from raclette.primitives.errors import DecodeError, InvalidBlock, Misuse, UnknownParent
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.signing import Claim
from raclette.protocols.hybrid.committee_schedule import Day, Rules, Schedule
from raclette.protocols.hybrid.fruit_pool import FruitRules
from raclette.protocols.hybrid.fruits import Fruit, body_root, elect
from raclette.protocols.hybrid.records import Body, Proof, decode_records

# Seats are drawn from the fruits of this many freshness windows, so hoarding for a whole window gains a share a at most
# a (1 - a) / 10 (see `fruits.elect`).
SEGMENT_WINDOWS = 10
# What a block on this parent shall record: (schedule after the parent, parent) -> records.
Fill = Callable[[Schedule, Header], tuple[bytes, ...]]


class Leaf(NamedTuple):
    """A snail block with what follows from it."""

    block: Block
    body: Body | None
    schedule: Schedule
    # Of the block and all its ancestors, in expected hashes.
    work: int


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
    """Tree of all snail blocks, kept in memory (about a kilobyte each) and in the engine's records."""

    def __init__(self, chain_id: int, genesis: Header, rules: Rules, fruit_rules: FruitRules, fill: Fill) -> None:
        self.chain_id = chain_id
        self.genesis = genesis
        self.head = genesis
        self.finalized = genesis
        # As the log's chain says: see `engine.contract.time_of_day`.
        self.ahead = 0
        self._rules = rules
        self._fruit_rules = fruit_rules
        self._fill = fill
        self._leaves: dict[bytes, Leaf] = {
            genesis.hash: Leaf(Block(genesis), None, rules.first(genesis.hash), 0),
        }
        # The head's branch.
        self._canonical: list[bytes] = [genesis.hash]
        # Blocks that entered the tree since `take_news`.
        self._news: list[Block] = []

    def __len__(self) -> int:
        return len(self._leaves)

    # --- chain view of the proof-of-work engine -------------------------------------------------------------------

    def header(self, block_hash: bytes) -> Header | None:
        leaf = self._leaves.get(block_hash)
        return leaf.block.header if leaf is not None else None

    def block(self, block_hash: bytes) -> Block | None:
        leaf = self._leaves.get(block_hash)
        return leaf.block if leaf is not None else None

    def canonical(self, number: int) -> Header | None:
        if not 0 <= number < len(self._canonical):
            return None
        return self._leaves[self._canonical[number]].block.header

    def certificate(self, block_hash: bytes) -> bytes:
        return b""

    def state(self, block_hash: bytes) -> StateReader:
        return NoState()

    def members(self, block_hash: bytes) -> tuple[Member, ...]:
        return ()

    def has_pending(self, parent: Header) -> bool:
        return True

    def waiting(self, without: Container[bytes], of: Callable[[bytes], bool]) -> tuple[bytes, ...]:
        return ()

    def pending_from(self, account: bytes) -> bool:
        return False

    def sends(self, block_hash: bytes, account: bytes) -> bool:
        return False

    def build(self, parent: Header, draft: Draft) -> Block:
        """Build an unsealed block. It joins the tree once it is sealed."""
        leaf = self._leaves.get(parent.hash)
        if leaf is None:
            raise Misuse(f"building on unknown snail block {parent.number}")
        records = self._fill(leaf.schedule, parent)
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
        if block.hash in self._leaves:
            return
        parent = self._leaves.get(block.parent_hash)
        if parent is None:
            raise UnknownParent("unknown-parent", block.parent_hash.hex())
        check_shape(block)
        try:
            body = decode_records(self.chain_id, block.transactions)
        except DecodeError as error:
            raise InvalidBlock(error.reason, error.detail) from error
        self._fruit_rules.check(body.fruits, parent.block.header, self.header, self.fruits_of)
        schedule = self._rules.step(parent.schedule, block.hash, body.said, lambda: self._seats(block, body))
        self._leaves[block.hash] = Leaf(block, body, schedule, parent.work + block.header.difficulty)
        self._news.append(block)

    # --- queries of the hybrid engine -----------------------------------------------------------------------------

    def adopt(self, block_hash: bytes) -> int:
        """Make a known block the head. Returns how many blocks of the former branch were left."""
        branch: list[bytes] = []
        leaf = self._leaves[block_hash]
        self.head = leaf.block.header
        while self._at(leaf.block.number) != leaf.block.hash:
            branch.append(leaf.block.hash)
            leaf = self._leaves[leaf.block.parent_hash]
        left = len(self._canonical) - 1 - leaf.block.number
        del self._canonical[leaf.block.number + 1 :]
        self._canonical += reversed(branch)
        return left

    def take_news(self) -> list[Block]:
        """Return the blocks that entered the tree since the last call."""
        news, self._news = self._news, []
        return news

    def schedule(self, depth: int = 0) -> Schedule:
        """Return the schedule after the block `depth` below the head, or after genesis if there is none."""
        return self._leaves[self._canonical[max(0, len(self._canonical) - 1 - depth)]].schedule

    def signatures_in(self, block_hash: bytes) -> tuple[Claim, ...]:
        """Return the signatures in a known block's records."""
        body = self._leaves[block_hash].body
        return body.signatures if body is not None else ()

    def elected_at(self, block_hash: bytes) -> Day | None:
        """Return the day that this block elected; None if it is unknown or elected none."""
        leaf = self._leaves.get(block_hash)
        day = leaf.schedule.day if leaf is not None else None
        return day if day is not None and day.snail_hash == block_hash else None

    def elected_before(self, day: Day) -> Day | None:
        """Return the day before `day` on its electing block's branch."""
        leaf = self._leaves.get(day.snail_hash)
        return leaf.schedule.before if leaf is not None else None

    def depth_of(self, block_hash: bytes) -> int | None:
        """Return a block's depth below the head; None if it is not on the head's branch."""
        leaf = self._leaves.get(block_hash)
        if leaf is None or self._at(leaf.block.number) != block_hash:
            return None
        return self.head.number - leaf.block.number

    def recorded(self, day: Day, number: int) -> Proof | None:
        """Return the lowest proof that the head's branch records for log block `number` of `day` or a later one."""
        leaf, lowest = self._leaves[self.head.hash], None
        while leaf.body is not None and leaf.block.number > day.elected:
            proof = leaf.body.proof
            if proof is not None and proof.entry.election == day.snail_hash:
                if proof.entry.number < number:
                    break
                lowest = proof
            leaf = self._leaves[leaf.block.parent_hash]
        return lowest

    def work(self, block_hash: bytes) -> int:
        """Return the cumulative work of a known block, in expected hashes."""
        return self._leaves[block_hash].work

    def on_branch(self, block_hash: bytes) -> Header | None:
        """Return a block's header if it is on the head's branch."""
        return self.header(block_hash) if self.depth_of(block_hash) is not None else None

    def locator(self) -> tuple[bytes, ...]:
        """Return hashes of the head's branch, newest first: the last few, then ever sparser, and genesis."""
        numbers: list[int] = []
        number, stride = self.head.number, 1
        while number > 0:
            numbers.append(number)
            if len(numbers) >= 8:
                stride *= 2
            number -= stride
        return tuple(self._canonical[number] for number in (*numbers, 0))

    def after(self, locator: tuple[bytes, ...], target: bytes) -> Iterator[Block]:
        """Yield, oldest first, the blocks from the first matching `locator` hash to `target` (unknown: the head)."""
        tip = self._leaves.get(target) or self._leaves[self.head.hash]
        if self._at(tip.block.number) == tip.block.hash:
            yield from self._after_on_branch(locator, tip.block.number)
            return
        side: list[Block] = []
        known = set(locator)
        while self._at(tip.block.number) != tip.block.hash and tip.block.hash not in known:
            side.append(tip.block)
            tip = self._leaves[tip.block.parent_hash]
        if tip.block.hash not in known:
            yield from self._after_on_branch(locator, tip.block.number)
        yield from reversed(side)

    def _after_on_branch(self, locator: tuple[bytes, ...], end: int) -> Iterator[Block]:
        start = 0
        for block_hash in locator:
            leaf = self._leaves.get(block_hash)
            if leaf is not None and leaf.block.number <= end and self._at(leaf.block.number) == block_hash:
                start = leaf.block.number
                break
        for number in range(start + 1, end + 1):
            yield self._leaves[self._canonical[number]].block

    # --- inside ---------------------------------------------------------------------------------------------------

    def _at(self, number: int) -> bytes:
        return self._canonical[number] if number < len(self._canonical) else b""

    def fruits_of(self, block_hash: bytes) -> tuple[bytes, ...]:
        """Return the hashes of the fruits in a known block."""
        body = self._leaves[block_hash].body
        return tuple(fruit.hash for fruit in body.fruits) if body is not None else ()

    def _seats(self, block: Block, body: Body) -> tuple[bytes, ...]:
        """Return the miners of the last blocks, oldest first, or of the fruits that the lottery picks (HYB-10)."""
        wanted = self._rules.length
        if not self._fruit_rules.expected:
            last = islice(self._bodies(block, body), wanted)
            return tuple(reversed([step.claim.node_id for step in last]))
        segment = islice(self._bodies(block, body), SEGMENT_WINDOWS * self._fruit_rules.freshness)
        found = [fruit for step in segment for fruit in step.fruits]
        work = self._work_of if self._fruit_rules.by_work else _equal
        return tuple(fruit.claim.node_id for fruit in elect(found, wanted, block.number, work))

    def _work_of(self, fruit: Fruit) -> int:
        """Return the difficulty of a fruit's pointer block (HYB-41)."""
        return self._leaves[fruit.pointer].block.header.difficulty

    def _bodies(self, block: Block, body: Body) -> Iterator[Body]:
        """Yield the bodies of a new block and its ancestors, newest first."""
        step: Body | None = body
        while step is not None:
            yield step
            leaf = self._leaves[block.parent_hash]
            block, step = leaf.block, leaf.body


def _equal(fruit: Fruit) -> int:
    """Return 1, so that every fruit has the same chance."""
    return 1


def check_shape(block: Block) -> None:
    """Check that a snail header has empty state fields and commits to its records (HYB-3). Raises InvalidBlock."""
    header = block.header
    bare = Header(
        parent_hash=header.parent_hash,
        number=header.number,
        timestamp=header.timestamp,
        beneficiary=ZERO_ADDRESS,
        transactions_root=body_root(block.transactions),
        difficulty=header.difficulty,
        extra_data=header.extra_data,
        nonce=header.nonce,
    )
    if bare != header:
        raise InvalidBlock("snail-header", "its root does not match its records, or its state fields are not empty")
