"""Reorganisation scenarios for a chain and its mempool; each ends with `equivalence.compare`.

A scenario is a list of small steps. Steps that name a missing block are skipped, so every sublist is a valid scenario
and failures can be shrunk.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, TypeAlias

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
    """Creation of block `name` on block `on` (0: genesis) from the first `most` (0: all) valid transactions listed.

    A `late` block reaches the chain only when it is needed. With `own`, the chain builds it from its mempool.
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
    """Adoption of the block as head."""

    name: int


@dataclass(frozen=True, slots=True)
class Settle:
    """Finalisation of the block `depth` below the head."""

    depth: int


@dataclass(frozen=True, slots=True)
class Prove:
    """Arrival of a certificate for a block on any branch."""

    name: int


@dataclass(frozen=True, slots=True)
class Restart:
    """A restart that loses the last `lost` write batches of the previous step."""

    lost: int = 0


@dataclass(frozen=True, slots=True)
class Compare:
    """A comparison with the reference chain, after which a fresh chain starts."""


@dataclass(frozen=True, slots=True)
class Look:
    """A round of queries that fills all caches."""


@dataclass(frozen=True, slots=True)
class Examine:
    """A database check, run once as is and once with a flipped bit in the row that `place` selects."""

    place: int


Step: TypeAlias = Send | Relay | Make | Spoil | Adopt | Settle | Prove | Restart | Look | Compare | Examine
Note: TypeAlias = Callable[[int, str, dict[str, Any]], None]


class Builder:
    """Builder of blocks on any parent, using a separate chain that never adopts them."""

    def __init__(self, open_chain: Callable[[Candidates], Chain]) -> None:
        self._offered: Sequence[Transaction] = ()
        self.chain = open_chain(lambda skip: (item for item in self._offered if item.hash not in skip))

    def build(self, parent: Block, plan: Plan, offered: Sequence[Transaction]) -> Block:
        """Build a block with the valid transactions of `offered`."""
        self._offered = offered
        return self.chain.build(parent.header, plan)


class ScenarioRunner:
    """Runner of one scenario. `step` is the current step's index; `happened` counts outcomes by kind."""

    def __init__(
        self, make: MakeSubject, builder: Builder, clients: Sequence[Transaction], note: Note | None = None
    ) -> None:
        self._make, self._builder, self._clients = make, builder, clients
        self._note = note or (lambda step, what, detail: None)
        self._blocks = {0: Block(builder.chain.genesis)}
        self._names = {builder.chain.genesis.hash: 0}
        self.step = 0
        self.happened: dict[str, int] = {}
        self._begin()

    def _begin(self) -> None:
        self._open(MemoryStore(crash_model=True))
        self._certificates: dict[bytes, bytes] = {}
        # Client transactions that were acknowledged: in earlier steps (synced), and in this one.
        self._promised: list[Transaction] = []
        self._told: list[Transaction] = []

    def _open(self, store: MemoryStore) -> None:
        self._subject = subject = self._make(store)
        self._index = Index(subject.chain, subject.ledger, store)

    def run(self, steps: Iterable[Step]) -> None:
        """Run all steps and the final comparison. Raises Unlike."""
        for step in steps:
            if not isinstance(step, Restart):
                self._subject.store.sync()
                self._promised += self._told
                self._told = []
            self._play(step)
            self.step += 1
        self._compare()

    def _play(self, step: Step) -> None:
        match step:
            case Send(numbers):
                self._send(self._chosen(numbers))
            case Relay(numbers):
                self._relay(self._chosen(numbers))
            case Make():
                self._make_block(step)
            case Spoil(on, numbers):
                self._spoil(on, self._chosen(numbers))
            case Adopt(name):
                if name in self._blocks and self._bring(self._blocks[name]):
                    self._adopt(self._blocks[name])
            case Settle(depth):
                self._settle(depth)
            case Prove(name):
                if name and name in self._blocks and self._subject.chain.header(self._blocks[name].hash) is not None:
                    self._subject.certify(self._blocks[name].hash, b"for %d" % name)
            case Restart(lost):
                self._restart(lost)
            case Look():
                self._look()
            case Examine(place):
                examine_copies(self._make, self._subject.store, place)
                self._tell("examined")
            case Compare():
                self._compare()
                self._begin()

    def _compare(self) -> None:
        self._tell("compared", head=self._names[self._subject.chain.head.hash])
        while self._index.turn():
            pass
        compare(
            self._subject, ReferenceChain(self._make, self._subject, self._certificates), self._clients, self._names
        )

    def _tell(self, what: str, **detail: Any) -> None:
        self.happened[what] = self.happened.get(what, 0) + 1
        self._note(self.step, what, detail)

    def _chosen(self, numbers: Iterable[int]) -> list[Transaction]:
        return [self._clients[number % len(self._clients)] for number in numbers]

    def _send(self, transactions: Iterable[Transaction]) -> None:
        for transaction in transactions:
            answer = "taken"
            try:
                self._subject.submit(transaction)
            except Refused as refused:
                answer = refused.reason
            else:
                self._told.append(transaction)
            self._tell("sent", transaction=transaction.hash.hex()[:12], answer=answer)

    def _relay(self, transactions: Sequence[Transaction]) -> None:
        """Relay the transactions until the pool gains no other, since some depend on others."""
        pool = self._subject.pool
        evicted, seen = pool.stats()["evicted"], set(pool.hashes())
        self._subject.relay(transactions)
        while not seen.issuperset(pool.hashes()):
            seen.update(pool.hashes())
            self._subject.relay(transactions)
        self._tell("relayed", transactions=[transaction.hash.hex()[:12] for transaction in transactions])
        self._claim_nothing_lost(transactions, evicted)

    # Blocks

    def _make_block(self, step: Make) -> None:
        parent = self._blocks.get(step.on)
        if parent is None or step.name in self._blocks:
            return
        plan = self._plan(parent, step.name, step.most)
        if not step.own:
            block = self._builder.build(parent, plan, self._chosen(step.numbers))
        elif self._bring(parent):
            block = self._subject.chain.build(parent.header, plan)
        else:
            return
        self._builder.chain.check(block)
        self._blocks[step.name], self._names[block.hash] = block, step.name
        contents = [item.hex()[:12] for item in block.transaction_hashes]
        self._tell("made", block=step.name, on=step.on, transactions=contents)
        if not step.late:
            self._bring(block)

    def _plan(self, parent: Block, name: int, most: int) -> Plan:
        """Plan a block; every third one has a client as its beneficiary."""
        beneficiary = self._clients[name % len(self._clients)].sender if name % 3 == 0 else keccak256(b"miner")[:20]
        return Plan(parent.header.timestamp + 1, b"%d" % name, beneficiary, most)

    def _spoil(self, on: int, transactions: Sequence[Transaction]) -> None:
        parent = self._blocks.get(on)
        if parent is None or not self._bring(parent):
            return
        good = self._builder.build(parent, self._plan(parent, 1, 0), transactions)
        bad = Block(replace(good.header, state_root=keccak256(good.header.state_root)), good.transactions)
        self._tell("spoiled", on=on)
        with suppress(InvalidBlock):
            self._subject.offer(bad)
        if self._subject.chain.header(bad.hash) is not None:
            raise Mismatch("blocks", "a block with a false state root was taken")

    def _bring(self, block: Block) -> bool:
        """Give the chain this block, and what it lacks below it. False if it can no longer be adopted."""
        chain = self._subject.chain
        branch = list(self._down(block))
        if all(each.hash != chain.finalized.hash for each in branch):
            return False
        for each in reversed(branch):
            if chain.header(each.hash) is None:
                self._subject.offer(each)
        return True

    def _down(self, block: Block) -> Iterator[Block]:
        """Yield the block and its ancestors."""
        yield block
        while block.hash != self._blocks[0].hash:
            block = self._blocks[self._names[block.parent_hash]]
            yield block

    # The head

    def _adopt(self, block: Block) -> None:
        subject, chain, pool = self._subject, self._subject.chain, self._subject.pool
        before = [transaction for item in pool.hashes() if (transaction := pool.get(item)) is not None]
        old = self._blocks[self._names[chain.head.hash]]
        kept = {each.hash for each in self._down(block)}
        left = [each for each in self._down(old) if each.hash not in kept]
        for each in left:
            before += chain.executed(each.hash).transactions
        evicted = pool.stats()["evicted"]
        subject.adopt(block.hash)
        self._tell("reorganised" if left else "adopted", block=self._names[block.hash], left=len(left))
        if chain.head.hash != block.hash:
            raise Mismatch("blocks", f"the head is {chain.head.number}, and not the adopted {block.number}")
        self._claim_nothing_lost(before, evicted)

    def _claim_nothing_lost(self, before: Iterable[Transaction], evicted: int = 0) -> None:
        """Check that each transaction of `before` is in the pool, unless it would be refused.

        The check stops if the eviction count is no longer `evicted`: evictions also remove dependent transactions.
        """
        subject, pool = self._subject, self._subject.pool
        state = subject.chain.state(subject.chain.head.hash)
        for transaction in before:
            if transaction.hash in pool:
                continue
            if pool.stats()["evicted"] != evicted:
                return
            try:
                instead = pool.add(transaction, state, relayed=True)
            except Refused:
                continue
            if instead is None and pool.stats()["evicted"] == evicted:
                raise Mismatch("pool", f"{transaction.hash.hex()[:12]} left the mempool, though it is still valid")

    def _settle(self, depth: int) -> None:
        chain = self._subject.chain
        header = chain.canonical(max(chain.finalized.number, chain.head.number - depth))
        if header is None or header.hash == chain.finalized.hash:
            return
        self._certificates[header.hash] = b"proof of " + header.hash
        self._subject.finalize(header.hash, self._certificates[header.hash])
        self._tell("final", block=self._names[header.hash])

    def _restart(self, lost: int) -> None:
        store, chain = self._subject.store, self._subject.chain
        self._promised += [] if lost else self._told
        self._told = []
        self._open(store.crash(max(0, store.unsynced - lost)))
        again = self._subject.chain
        self._tell("restarted", lost=lost, head=self._names[again.head.hash])
        if not lost and (again.head, again.finalized) != (chain.head, chain.finalized):
            raise Mismatch("blocks", "after a restart the head or the final block is another one")
        if self._subject.delivers:
            self._claim_nothing_lost(self._promised)

    def _look(self) -> None:
        """Check that each block's ancestors, state and receipts do not depend on the head."""
        chain, other = self._subject.chain, self._builder.chain
        self._index.turn(2)
        keys = [ROLL_KEY, *{transaction.sender: None for transaction in self._clients}]
        for block in self._blocks.values():
            header, state = chain.header(block.hash), chain.state_or_none(block.hash)
            if header is None or state is None:
                continue
            name, right = self._names[block.hash], other.state(block.hash)
            for key in keys:
                if state.get(key) != right.get(key):
                    raise Mismatch("state", f"what {key.hex()} holds after block {name} is another block's")
            for each in self._down(block):
                if chain.hash_before(block.hash, each.number) != each.hash:
                    raise Mismatch("blocks", f"block {name} does not know its ancestor {self._names[each.hash]}")
            if chain.receipts(block.hash) != other.receipts(block.hash):
                raise Mismatch("blocks", f"the receipts of block {name} are another block's")
            chain.members(block.hash)
            chain.prove(block.hash, ROLL_KEY)
        chain.build(chain.head, Plan(chain.head.timestamp + 1, b"look"))
        self._tell("looked")


# Random scenarios

# Number of client transaction lists; each is valid in its order and conflicts with the others.
LISTS = 3


def draw_steps(random: Random, count: int, clients: int, *, finality: bool) -> list[Step]:
    """Draw a scenario of at least `count` steps over `clients` transactions."""
    steps: list[Step] = []
    names = [0]
    while len(steps) < count:
        match random.below(16):
            case 0 | 1 | 2 | 3 | 4 | 5 | 6:
                steps += _branch(random, names, clients, finality)
            case 7 | 8 | 9:
                steps.append(Send(_numbers(random, clients, 5)))
            case 10 | 11:
                steps += _head(random, random.choice(names), finality)
            case 12:
                steps.append(Prove(random.choice(names)))
            case 13:
                steps.append(Restart())
            case 14:
                steps.append(Look())
            case _:
                steps.append(Spoil(random.choice(names), numbers=(random.below(clients),)))
    return steps


def _branch(random: Random, names: list[int], clients: int, finality: bool) -> list[Step]:
    """Draw a short branch from a random block; usually adopt its tip."""
    steps: list[Step] = []
    on = random.choice(names[-2:] if random.chance(1, 3) else names)
    for _ in range(random.choice((1, 1, 2, 3, 4))):
        name = len(names)
        numbers, most = _numbers(random, clients, 8), random.choice((0, 1, 2, 3))
        steps.append(Make(name, on, numbers, most, late=random.chance(1, 4), own=random.chance(1, 4)))
        names.append(name)
        on = name
    return steps + (_head(random, on, finality) if random.chance(3, 4) else [])


def _numbers(random: Random, clients: int, most: int) -> tuple[int, ...]:
    """Draw transaction numbers: a prefix of the interleaved lists, or a random subset."""
    if random.chance(1, 2):
        return tuple(range(random.below(LISTS), clients, random.choice((1, LISTS))))[: 2 * most]
    return tuple(sorted(random.sample(range(clients), random.between(0, min(clients, most)))))


def _head(random: Random, name: int, finality: bool) -> list[Step]:
    """Adopt a block, sometimes followed by queries, a crash or finalisation."""
    steps: list[Step] = [Adopt(name)]
    if random.chance(1, 4):
        steps.append(Look())
    elif random.chance(1, 6):
        steps.append(Restart(random.between(1, 3)))
    elif finality and random.chance(1, 5):
        steps.append(Settle(random.between(0, 3)))
    return steps
