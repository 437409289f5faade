"""Ledger exam: after any reorganisations, a chain and its mempool equal those that saw only the head's branch.

Blocks of sample transactions are built on many parents, and the head switches between them. Tight limits force the
eviction of states, undo records and pooled transactions.

This module sets up the chains; `branches` draws and runs the scenarios. The *ledger* under test is the application that
executes transactions. An *undo record* holds the state values that one block overwrote.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, partial
from typing import Any

from raclette.chain.block import Block
from raclette.chain.chain import Candidates, Chain, ChainCallbacks
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Ledger, Transaction
from raclette.chain.limits import ChainLimits
from raclette.chain.mempool import Mempool, MempoolLimits
from raclette.chain.trie.bulk import root_of_state
from raclette.exams.ledger.branches import Builder, ScenarioRunner, draw_steps
from raclette.primitives.randomness import Random
from raclette.primitives.units import MEBIBYTE
from raclette.store.memory import MemoryStore

CHAIN_ID = 7
# The number of random scenarios, and the minimum number of steps in each.
SCENARIOS, STEPS = 12, 14


@dataclass(frozen=True)
class ChainSetup:
    """Genesis, ledger and limits shared by all chains of one exam."""

    make_ledger: Callable[[], Ledger]
    first: Block  # the genesis block, whose state is `state`
    state: dict[bytes, bytes]
    reward: int
    decode: Callable[[bytes], Transaction]
    limits: ChainLimits = field(default_factory=ChainLimits)
    pool: MempoolLimits = field(default_factory=MempoolLimits)

    def open(self, store: MemoryStore, ledger: Ledger, candidates: Candidates, limits: ChainLimits) -> Chain:
        """Open the chain in `store`. It takes the transactions for new blocks from `candidates`."""
        return Chain.open(
            store,
            self.first,
            self.state,
            ledger,
            chain_id=CHAIN_ID,
            callbacks=ChainCallbacks(lambda number: self.reward, candidates),
            decode=self.decode,
            limits=limits,
        )

    def builder(self) -> Builder:
        """Return a block builder that keeps all states."""
        return Builder(lambda offered: self.open(MemoryStore(), self.make_ledger(), offered, ChainLimits()))


class MinimalSubject:
    """The chain and mempool under test, without a node around them. `equivalence.Subject` documents the methods."""

    # Acknowledged transactions do not survive a restart, since this mempool is not persisted.
    delivers = False

    def __init__(self, setup: ChainSetup, store: MemoryStore) -> None:
        self.store, self.ledger = store, setup.make_ledger()
        self.pool = Mempool(self.ledger, setup.pool)
        self.chain = setup.open(store, self.ledger, self.pool.candidates, setup.limits)
        self.pool.expect(self.chain.head)  # rank transactions by the fees of the next block

    def submit(self, transaction: Transaction) -> None:
        self.pool.add(transaction, self.chain.state(self.chain.head.hash))

    def relay(self, transactions: Sequence[Transaction]) -> None:
        # `returned` adds transactions as relayed ones, and skips those that are refused.
        self.pool.returned(transactions, self.chain.state(self.chain.head.hash))

    def offer(self, block: Block) -> None:
        self.chain.check(block)

    def adopt(self, block_hash: bytes) -> None:
        moved = self.chain.adopt(block_hash)
        # The pool takes back the transactions of reverted blocks, and drops those that the new branch includes.
        self.pool.follow(self.chain.head, self.chain.state(block_hash), moved.returned, moved.included)

    def finalize(self, block_hash: bytes, certificate: bytes) -> None:
        self.chain.finalize(block_hash, certificate)

    def certify(self, block_hash: bytes, certificate: bytes) -> None:
        self.chain.keep_certificate(block_hash, certificate)


def make_setup(make_ledger: Callable[[], Ledger], alloc: Mapping[str, Any], context: BlockContext) -> ChainSetup:
    """Return a setup with the initial accounts `alloc`, whose genesis is the parent of the block `context`."""
    ledger = make_ledger()
    state = ledger.genesis(alloc)
    genesis = Header(
        context.parent_hash,
        context.number - 1,
        max(0, context.timestamp - 1),
        state_root=root_of_state(state),
        gas_limit=context.gas_limit,
        base_fee=context.base_fee,
    )
    return ChainSetup(make_ledger, Block(genesis), state, context.reward, cache(ledger.decode))


def check_undo(
    make_ledger: Callable[[], Ledger], alloc: Mapping[str, Any], context: BlockContext, raws: Iterable[bytes]
) -> None:
    """Run random reorganisation scenarios. Raises Mismatch.

    `raws` are encoded transactions, some of which are valid in `context`.
    """
    common = make_setup(make_ledger, alloc, context)
    transactions = [common.decode(raw) for raw in raws]
    for number in range(SCENARIOS):
        random = Random(number)
        limits, pool = draw_limits(random)
        setup = replace(common, limits=limits, pool=pool)
        steps = draw_steps(random, STEPS, len(transactions), finality=random.chance(1, 2))
        ScenarioRunner(partial(MinimalSubject, setup), setup.builder(), transactions).run(steps)


def draw_limits(random: Random) -> tuple[ChainLimits, MempoolLimits]:
    """Draw chain and mempool limits, mostly small enough for every scenario to reach them.

    `ChainLimits` and `MempoolLimits` describe the fields. The large values leave a limit out of reach.
    """
    depth = random.choice((2, 4, 256))
    chain = ChainLimits(
        layers_kept=random.choice((1, 1, 2, 128)),
        flush_blocks=random.choice((1, 1, 2, 3)),
        flush_keys=random.choice((5, 2048)),
        history_depth=random.choice((depth, 256)),
        undo_depth=depth,
        side_layers_max=random.choice((1, 3, 64)),
        bodies_kept=random.choice((1, 2, 32)),
        built_max=random.choice((1, 16)),
        trie_nodes_max=random.choice((8, 300_000)),
    )
    pool = MempoolLimits(
        count_max=random.choice((3, 5, 10_000, 10_000)),
        bytes_max=random.choice((600, 32 * MEBIBYTE, 32 * MEBIBYTE)),
        sender_count_max=random.choice((2, 2_500, 2_500)),
        gap_max=random.choice((1, 1_024, 1_024)),
        # Held transactions wait for a dependency, on ledgers without nonces.
        held_max=random.choice((1, 1_024, 1_024)),
        held_sender_max=random.choice((2, 64)),
    )
    return chain, pool
