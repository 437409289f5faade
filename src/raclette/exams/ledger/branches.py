"""Scenarios that test whether a reorganisation leaves any trace of the abandoned branch in a chain.

The *subject*, a chain with its mempool and store, goes through forks and restarts. It must then equal a reference chain
that got only the head's branch (`equivalence.compare`). `draw_steps` makes a scenario, and `ScenarioRunner` runs it:

    [Make(1, on=0, numbers=(0,)), Adopt(1), Make(2, on=0), Adopt(2)]  # transaction 0 must return to the mempool

A block's `name` is an integer label, not its height; genesis is 0. `numbers` are indices into the runner's `clients`, a
list of signed transactions, modulo its length. Steps that name a missing block are skipped, so every sublist is a valid
scenario and failures can be shrunk.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.chain import Candidates, Chain
from raclette.chain.indexing import Index
from raclette.chain.ledger import Transaction
from raclette.chain.validator_registry import ROLL_KEY
from raclette.exams.ledger.damage import examine_copies
from raclette.exams.ledger.equivalence import MakeSubject, Mismatch, Plan, ReferenceChain, compare
from raclette.primitives.errors import InvalidBlock, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.randomness import Random
from raclette.store.memory import MemoryStore


@dataclass(frozen=True, slots=True)
class Send:
    """Submission of these transactions by clients."""

    numbers: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Relay:
    """Relay of these transactions by a peer, possibly a block too early or repeatedly."""

    numbers: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Make:
    """Creation of block `name` as a child of block `on`, from the valid ones among the transactions `numbers`.

    It holds at most `most` transactions (0: no limit). A `late` block reaches the subject only when a later step needs
    it. With `own`, the subject builds the block from its mempool instead.
    """

    name: int
    on: int
    numbers: tuple[int, ...] = ()
    most: int = 0
    late: bool = False
    own: bool = False


@dataclass(frozen=True, slots=True)
class Spoil:
    """Arrival of a child of block `on` with a wrong state root."""

    on: int
    numbers: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class Adopt:
    """Adoption of the block as head, unless it conflicts with finality. There is no fork choice."""

    name: int


@dataclass(frozen=True, slots=True)
class Settle:
    """Finalisation of the block `depth` below the head."""

    depth: int


@dataclass(frozen=True, slots=True)
class Prove:
    """Arrival of a certificate (opaque bytes here) for a block on any branch. It is stored, and finalises nothing."""

    name: int


@dataclass(frozen=True, slots=True)
class Restart:
    """A restart that loses the last `lost` write batches of the previous step."""

    lost: int = 0


@dataclass(frozen=True, slots=True)
class Compare:
    """A comparison with the reference chain, which modifies the subject; so a new subject then starts from genesis."""


@dataclass(frozen=True, slots=True)
class Look:
    """A round of queries that fills all caches."""


@dataclass(frozen=True, slots=True)
class Examine:
    """A database check, run once as is and once with a flipped bit. `place` is any integer, and selects that bit."""

    place: int


Step = Send | Relay | Make | Spoil | Adopt | Settle | Prove | Restart | Look | Compare | Examine
# A logging callback: (step index, kind of outcome, details).
type LogOutcome = Callable[[int, str, dict[str, Any]], None]


class Builder:
    """Builder of blocks on any parent, using a separate chain that never adopts them."""

    def __init__(self, open_chain: Callable[[Candidates], Chain]) -> None:
        self._offered: Sequence[Transaction] = ()
        # The lambda stands in for a mempool; `skip` has the hashes that the chain wants left out.
        self.chain = open_chain(lambda skip: (item for item in self._offered if item.hash not in skip))

    def build(self, parent: Block, plan: Plan, offered: Sequence[Transaction]) -> Block:
        """Build a block with the valid transactions of `offered`."""
        self._offered = offered
        return self.chain.build(parent.header, plan)


class ScenarioRunner:
    """Runner of one scenario. `step` is the current step's index; `happened` counts outcomes by kind."""

    def __init__(
        self, make: MakeSubject, builder: Builder, clients: Sequence[Transaction], note: LogOutcome | None = None
    ) -> None:
        self._make_subject, self._builder, self._transactions = make, builder, clients
        self._log = note or (lambda step, what, detail: None)
        self._blocks = {0: Block(builder.chain.genesis)}  # by name, whether or not the subject has them
        self._names = {builder.chain.genesis.hash: 0}
        self.step = 0
        self.happened: dict[str, int] = {}
        self._start_subject()

    def _start_subject(self) -> None:
        """Start a new subject on an empty store. The blocks made so far stay available."""
        self._open(MemoryStore(crash_model=True))
        self._certificates: dict[bytes, bytes] = {}  # by hash of each finalised block, for the reference chain
        # Client transactions that the subject acknowledged. Those of earlier steps are synced to disk; those of the
        # current step may still be lost in a crash.
        self._acked_synced: list[Transaction] = []
        self._acked_unsynced: list[Transaction] = []

    def _open(self, store: MemoryStore) -> None:
        self._subject = subject = self._make_subject(store)
        self._index = Index(subject.chain, subject.ledger, store)

    def run(self, steps: Iterable[Step]) -> None:
        """Run all steps and the final comparison. Raises Mismatch."""
        for step in steps:
            # Sync between steps, except before a restart, which needs unsynced writes to lose.
            if not isinstance(step, Restart):
                self._subject.store.sync()
                self._acked_synced += self._acked_unsynced
                self._acked_unsynced = []
            self._run_step(step)
            self.step += 1
        self._compare()

    def _run_step(self, step: Step) -> None:
        match step:
            case Send(numbers):
                self._send(self._transactions_at(numbers))
            case Relay(numbers):
                self._relay(self._transactions_at(numbers))
            case Make():
                self._make_block(step)
            case Spoil(on, numbers):
                self._offer_invalid_block(on, self._transactions_at(numbers))
            case Adopt(name):
                if name in self._blocks and self._deliver_branch(self._blocks[name]):
                    self._adopt(self._blocks[name])
            case Settle(depth):
                self._finalise(depth)
            case Prove(name):
                # Skip genesis (name 0), and blocks that the subject does not have.
                if name and name in self._blocks and self._subject.chain.header(self._blocks[name].hash) is not None:
                    self._subject.certify(self._blocks[name].hash, b"for %d" % name)
            case Restart(lost):
                self._restart(lost)
            case Look():
                self._query_all_blocks()
            case Examine(place):
                examine_copies(self._make_subject, self._subject.store, place)
                self._record_outcome("examined")
            case Compare():
                self._compare()
                self._start_subject()

    def _compare(self) -> None:
        self._record_outcome("compared", head=self._names[self._subject.chain.head.hash])
        # Bring the address index up to date. `turn` does a slice of that work, and returns False if none is left.
        while self._index.turn():
            pass
        compare(
            self._subject,
            ReferenceChain(self._make_subject, self._subject, self._certificates),
            self._transactions,
            self._names,
        )

    def _record_outcome(self, what: str, **detail: Any) -> None:
        """Count and log an outcome."""
        self.happened[what] = self.happened.get(what, 0) + 1
        self._log(self.step, what, detail)

    def _transactions_at(self, numbers: Iterable[int]) -> list[Transaction]:
        return [self._transactions[number % len(self._transactions)] for number in numbers]

    def _send(self, transactions: Iterable[Transaction]) -> None:
        for transaction in transactions:
            answer = "taken"
            try:
                self._subject.submit(transaction)
            except Refused as refused:
                answer = refused.reason
            else:
                self._acked_unsynced.append(transaction)
            self._record_outcome("sent", transaction=transaction.hash.hex()[:12], answer=answer)

    def _relay(self, transactions: Sequence[Transaction]) -> None:
        """Relay the transactions repeatedly until the pool gains no new one, since some depend on others."""
        pool = self._subject.pool
        evicted_before, seen = pool.stats()["evicted"], set(pool.hashes())
        self._subject.relay(transactions)
        while not seen.issuperset(pool.hashes()):
            seen.update(pool.hashes())
            self._subject.relay(transactions)
        self._record_outcome("relayed", transactions=[transaction.hash.hex()[:12] for transaction in transactions])
        self._check_nothing_lost(transactions, evicted_before)

    # Blocks

    def _make_block(self, step: Make) -> None:
        parent = self._blocks.get(step.on)
        if parent is None or step.name in self._blocks:
            return
        plan = self._plan(parent, step.name, step.most)
        if not step.own:
            block = self._builder.build(parent, plan, self._transactions_at(step.numbers))
        elif self._deliver_branch(parent):
            block = self._subject.chain.build(parent.header, plan)
        else:
            return
        self._builder.chain.check(block)  # also stores the block, so that the builder can extend it
        self._blocks[step.name], self._names[block.hash] = block, step.name
        contents = [item.hex()[:12] for item in block.transaction_hashes]
        self._record_outcome("made", block=step.name, on=step.on, transactions=contents)
        if not step.late:
            self._deliver_branch(block)

    def _plan(self, parent: Block, name: int, transactions_max: int) -> Plan:
        """Return a block's settings. Its name makes it unique, and every third block rewards a transaction's sender."""
        beneficiary = (
            self._transactions[name % len(self._transactions)].sender if name % 3 == 0 else keccak256(b"miner")[:20]
        )
        return Plan(parent.header.timestamp + 1, b"%d" % name, beneficiary, transactions_max)

    def _offer_invalid_block(self, on: int, transactions: Sequence[Transaction]) -> None:
        parent = self._blocks.get(on)
        if parent is None or not self._deliver_branch(parent):
            return
        # This block never enters `_blocks`, so its name need not be unused.
        good = self._builder.build(parent, self._plan(parent, name=1, transactions_max=0), transactions)
        bad = Block(replace(good.header, state_root=keccak256(good.header.state_root)), good.transactions)
        self._record_outcome("spoiled", on=on)
        with suppress(InvalidBlock):
            self._subject.offer(bad)
        if self._subject.chain.header(bad.hash) is not None:
            raise Mismatch("blocks", "a block with a false state root was taken")

    def _deliver_branch(self, block: Block) -> bool:
        """Have the subject validate this block and its missing ancestors; return False if finality has excluded it."""
        chain = self._subject.chain
        branch = list(self._with_ancestors(block))
        if all(ancestor.hash != chain.finalized.hash for ancestor in branch):
            return False
        for ancestor in reversed(branch):
            if chain.header(ancestor.hash) is None:
                self._subject.offer(ancestor)
        return True

    def _with_ancestors(self, block: Block) -> Iterator[Block]:
        """Yield the block and its ancestors."""
        yield block
        while block.hash != self._blocks[0].hash:
            block = self._blocks[self._names[block.parent_hash]]
            yield block

    # The head

    def _adopt(self, block: Block) -> None:
        """Move the head, and check that no valid transaction of the mempool or of a reverted block is lost."""
        subject, chain, pool = self._subject, self._subject.chain, self._subject.pool
        expected = [transaction for tx_hash in pool.hashes() if (transaction := pool.get(tx_hash)) is not None]
        old_head = self._blocks[self._names[chain.head.hash]]
        new_branch = {ancestor.hash for ancestor in self._with_ancestors(block)}
        reverted = [ancestor for ancestor in self._with_ancestors(old_head) if ancestor.hash not in new_branch]
        for ancestor in reverted:
            expected += chain.executed(ancestor.hash).transactions
        evicted_before = pool.stats()["evicted"]
        subject.adopt(block.hash)
        self._record_outcome(
            "reorganised" if reverted else "adopted", block=self._names[block.hash], left=len(reverted)
        )
        if chain.head.hash != block.hash:
            raise Mismatch("blocks", f"the head is {chain.head.number}, and not the adopted {block.number}")
        self._check_nothing_lost(expected, evicted_before)

    def _check_nothing_lost(self, expected: Iterable[Transaction], evicted_before: int = 0) -> None:
        """Check that each transaction of `expected` is in the pool, unless it would be refused.

        It tries to add each missing one, and so may change the pool. It stops if the pool's eviction count is no longer
        `evicted_before` (0 for a new pool), since an eviction rightly removes a transaction and its dependants.
        """
        subject, pool = self._subject, self._subject.pool
        state = subject.chain.state(subject.chain.head.hash)
        for transaction in expected:
            if transaction.hash in pool:
                continue
            if pool.stats()["evicted"] != evicted_before:
                return
            # If the pool takes the missing transaction back without displacing another, it had no reason to drop it.
            try:
                replaced = pool.add(transaction, state, relayed=True)
            except Refused:
                continue
            if replaced is None and pool.stats()["evicted"] == evicted_before:
                raise Mismatch("pool", f"{transaction.hash.hex()[:12]} left the mempool, though it is still valid")

    def _finalise(self, depth: int) -> None:
        chain = self._subject.chain
        header = chain.canonical(max(chain.finalized.number, chain.head.number - depth))
        if header is None or header.hash == chain.finalized.hash:
            return
        self._certificates[header.hash] = b"proof of " + header.hash
        self._subject.finalize(header.hash, self._certificates[header.hash])
        self._record_outcome("final", block=self._names[header.hash])

    def _restart(self, lost: int) -> None:
        """Crash the store so that it loses its last `lost` unsynced batches, then open the subject on what is left."""
        store, chain = self._subject.store, self._subject.chain
        self._acked_synced += [] if lost else self._acked_unsynced  # any of them may be in a lost batch
        self._acked_unsynced = []
        self._open(store.crash(keep=max(0, store.unsynced - lost)))
        reopened = self._subject.chain
        self._record_outcome("restarted", lost=lost, head=self._names[reopened.head.hash])
        if not lost and (reopened.head, reopened.finalized) != (chain.head, chain.finalized):
            raise Mismatch("blocks", "after a restart the head or the final block is another one")
        # `delivers` means that the subject persists acknowledged transactions.
        if self._subject.delivers:
            self._check_nothing_lost(self._acked_synced)

    def _query_all_blocks(self) -> None:
        """Check each block's ancestors, state and receipts against the builder's, which no reorganisation touched."""
        chain, builder_chain = self._subject.chain, self._builder.chain
        # Index only two transactions, so that a later step can meet an unfinished index.
        self._index.turn(2)
        # The state keys of the validator registry (roll) and of each sender's account.
        keys = [ROLL_KEY, *{transaction.sender: None for transaction in self._transactions}]
        for block in self._blocks.values():
            header, state = chain.header(block.hash), chain.state_or_none(block.hash)
            if header is None or state is None:
                continue
            name, expected = self._names[block.hash], builder_chain.state(block.hash)
            for key in keys:
                if state.get(key) != expected.get(key):
                    raise Mismatch("state", f"what {key.hex()} holds after block {name} is another block's")
            for ancestor in self._with_ancestors(block):
                if chain.hash_before(block.hash, ancestor.number) != ancestor.hash:
                    raise Mismatch("blocks", f"block {name} does not know its ancestor {self._names[ancestor.hash]}")
            if chain.receipts(block.hash) != builder_chain.receipts(block.hash):
                raise Mismatch("blocks", f"the receipts of block {name} are another block's")
            # These calls and the `build` below only fill caches, which a later reorganisation could leave stale.
            chain.members(block.hash)
            chain.prove(block.hash, ROLL_KEY)
        chain.build(chain.head, Plan(chain.head.timestamp + 1, b"look"))
        self._record_outcome("looked")


# Random scenarios

# `clients` may interleave this many lists of transactions. Each list is valid in order and conflicts with the others.
LISTS = 3


def draw_steps(random: Random, count: int, transaction_count: int, *, finality: bool) -> list[Step]:
    """Draw a scenario of at least `count` steps that uses `transaction_count` transactions.

    It never has `Relay`, `Compare` or `Examine`, and has `Settle` only with `finality`. The odds are tuning choices.
    """
    steps: list[Step] = []
    names = [0]
    while len(steps) < count:
        match random.below(16):
            case 0 | 1 | 2 | 3 | 4 | 5 | 6:
                steps += _draw_branch(random, names, transaction_count, finality)
            case 7 | 8 | 9:
                steps.append(Send(_draw_numbers(random, transaction_count, size=5)))
            case 10 | 11:
                steps += _draw_adoption(random, random.choice(names), finality)
            case 12:
                steps.append(Prove(random.choice(names)))
            case 13:
                steps.append(Restart())
            case 14:
                steps.append(Look())
            case _:
                steps.append(Spoil(random.choice(names), numbers=(random.below(transaction_count),)))
    return steps


def _draw_branch(random: Random, names: list[int], transaction_count: int, finality: bool) -> list[Step]:
    """Draw a short branch from a random block, and append its names to `names`; usually adopt its tip."""
    steps: list[Step] = []
    parent = random.choice(names[-2:] if random.chance(1, 3) else names)  # favour recent blocks, for longer branches
    for _ in range(random.choice((1, 1, 2, 3, 4))):
        name = len(names)
        numbers, most = _draw_numbers(random, transaction_count, size=8), random.choice((0, 1, 2, 3))
        steps.append(Make(name, parent, numbers, most, late=random.chance(1, 4), own=random.chance(1, 4)))
        names.append(name)
        parent = name
    return steps + (_draw_adoption(random, parent, finality) if random.chance(3, 4) else [])


def _draw_numbers(random: Random, transaction_count: int, size: int) -> tuple[int, ...]:
    """Draw transaction numbers: up to `2 * size` in order, from one list or all; or up to `size` at random."""
    if random.chance(1, 2):
        # List k has the numbers k, k + LISTS, ...; a stride of 1 mixes the lists, and so includes conflicts.
        return tuple(range(random.below(LISTS), transaction_count, random.choice((1, LISTS))))[: 2 * size]
    return tuple(sorted(random.sample(range(transaction_count), random.between(0, min(transaction_count, size)))))


def _draw_adoption(random: Random, name: int, finality: bool) -> list[Step]:
    """Adopt a block, sometimes followed by queries, a crash or finalisation."""
    steps: list[Step] = [Adopt(name)]
    if random.chance(1, 4):
        steps.append(Look())
    elif random.chance(1, 6):
        steps.append(Restart(lost=random.between(1, 3)))
    elif finality and random.chance(1, 5):
        steps.append(Settle(depth=random.between(0, 3)))
    return steps
