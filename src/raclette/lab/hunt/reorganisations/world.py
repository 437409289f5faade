"""Fixtures of the tactic `undo`: a node with a scripted engine, its genesis, transactions and a block builder.

That tactic is the randomised test of reorganisations, so it must decide which blocks a node adopts and finalises.
`NodeSubject` therefore replaces the consensus engine by a script; the *ledger*, which executes transactions, and the
rest of the node are real. `fixture_of` supplies a genesis and conflicting transactions, and `builder_of` a separate
chain on which the test builds competing branches from them.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import lru_cache, partial
from typing import Any, cast

from raclette.chain.block import Block
from raclette.chain.chain import Candidates, Chain, ChainCallbacks
from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.ledger import Transaction
from raclette.chain.limits import ChainLimits
from raclette.chain.mempool import MempoolLimits
from raclette.chain.presets import SAMPLE_BALANCE, sample_key
from raclette.chain.transaction import sign_transfer
from raclette.chain.trie.bulk import root_of_state
from raclette.chain.validator_registry import ROLL_ADDRESS, with_nodes
from raclette.engine.contract import Engine
from raclette.engine.effects import Adopt, Certify, Effect, Finalize
from raclette.engine.events import BlockReceived, Event
from raclette.exams.ledger.branches import Builder
from raclette.ledgers import ledger_of
from raclette.ledgers.samples import Demand, sample_transactions
from raclette.node.config import node_config
from raclette.node.decode_cache import DecodeMemo
from raclette.node.host import Connected, Delivered, Fired, NodeStarted, Parcel
from raclette.node.node import Node
from raclette.node.pool.transactions import DOUBTS, OWNER, SWEEP_INTERVAL
from raclette.node.wire import Transactions
from raclette.primitives.errors import ConfigError, InvalidBlock, Refused
from raclette.primitives.randomness import Random
from raclette.primitives.signing import NODE_ID_BYTES, IdealSignatures
from raclette.primitives.units import GWEI, MILLISECOND, SECOND
from raclette.protocols import PROTOCOLS
from raclette.sim.bad_clients import AttackAccounts, attacks_of
from raclette.sim.config import SimConfig, Workload, make_genesis
from raclette.store.memory import MemoryStore

# The number of paying accounts, and of sets of accounts for adversarial transactions.
ACCOUNTS, ATTACK_ACCOUNT_SETS = 3, 2
# Transactions in each workload. There is one workload for each of `PRICES`, and all spend the same money.
WORKLOAD_SIZE = 8
PRICES = (7, 10, 1_000)
# The largest payment, in wei. An account can afford its few payments of one workload, but hardly more.
VALUE_MAX = 3 * SAMPLE_BALANCE // 10
# The rule in genesis' `config.ledger` by which the base fee follows the demand.
MOVING_FEE_KEY = "movingBaseFee"
# A `narrow` block has gas for this many of the largest transactions.
NARROW_BLOCK_TRANSACTIONS = 2
# The peer that relays transactions: node 1 of the made-up ids in `fixture_of`. The node under test is node 0.
PEER = bytes((0xA0, 1)) * (NODE_ID_BYTES // 2)


@dataclass(frozen=True)
class Fixture:
    """Genesis and client transactions of a chain; immutable, and shared by all runs of a process.

    `first` is block 0 and `state` its state. `clients` are the transactions, and `decode` is a caching decoder.
    """

    genesis: Genesis
    first: Block
    state: dict[bytes, bytes]
    clients: tuple[Transaction, ...]
    decode: DecodeMemo


@lru_cache(maxsize=64)
def fixture_of(ledger: str, narrow: bool, moving: bool) -> Fixture:
    """Build the genesis of a registered ledger, with validators in its registry.

    `narrow` gives blocks very little gas; `moving` lets the base fee follow demand, if the ledger supports that.
    """
    ids = [bytes((0xA0, number)) * (NODE_ID_BYTES // 2) for number in range(4)]
    load = Workload(count=WORKLOAD_SIZE, mischief=ATTACK_ACCOUNT_SETS)  # `mischief` makes genesis fund those sets
    # Take a protocol whose blocks need only a nonce (it declares a `draft`), since it restricts headers least.
    protocol = next(name for name in PROTOCOLS if PROTOCOLS[name].declared.draft is not None)
    genesis = make_genesis(SimConfig(protocol=protocol, ledger=ledger, accounts=ACCOUNTS, workload=load), ids)
    # Register node i as the validator of paying account i.
    genesis = replace(genesis, alloc=with_nodes(genesis.alloc, ids[:ACCOUNTS]))
    if moving:
        genesis = _with_moving_fee(genesis)
    if narrow:
        gas = NARROW_BLOCK_TRANSACTIONS * max(
            transaction.gas for transaction in fixture_of(ledger, False, moving).clients
        )
        genesis = replace(genesis, gas_limit=gas)
    application = ledger_of(genesis)
    first, state = make_genesis_block(genesis, application, root_of_state)
    decode = DecodeMemo(application.decode)
    clients = []
    for raw in dict.fromkeys(_raw_transactions(genesis)):
        try:
            clients.append(decode(raw))
        except Refused:
            continue  # a transaction that does not even decode cannot be put into a block
    return Fixture(genesis, first, state, tuple(clients), decode)


def _with_moving_fee(genesis: Genesis) -> Genesis:
    """Return the genesis with a base fee that follows demand, or unchanged if its ledger lacks that rule."""
    moving = replace(genesis, base_fee=GWEI, ledger_parameters={**genesis.ledger_parameters, MOVING_FEE_KEY: True})
    try:
        ledger_of(moving)
    except ConfigError:
        return genesis
    return moving


def _raw_transactions(genesis: Genesis) -> list[bytes]:
    """Return interleaved workloads that spend the same funds differently, and adversarial transactions."""
    workloads: list[Sequence[bytes]] = []
    parameters = {key: value for key, value in genesis.ledger_parameters.items() if key != MOVING_FEE_KEY}
    for number, price in enumerate(PRICES):
        # `sample_transactions` takes its fees from a genesis, so give it a copy with a fixed base fee at this price.
        # With a moving base fee, the prices are about 7/9, 10/9 and 111 times its first value.
        priced_genesis = replace(genesis, base_fee=price + price * genesis.base_fee // 9, ledger_parameters=parameters)
        workloads.append(
            sample_transactions(
                priced_genesis, Demand(WORKLOAD_SIZE, seed=number, accounts=ACCOUNTS, value_max=VALUE_MAX)
            )
        )
    raws = [raw for row in zip(*workloads, strict=True) for raw in row]
    for index, attack in enumerate(attacks_of(genesis.ledger)):
        # An attack generates a malicious client's transactions. The attacks use the sets of accounts in rotation.
        accounts = AttackAccounts(index % ATTACK_ACCOUNT_SETS, ACCOUNTS, genesis.chain_id)
        raws += [attempt.raw for attempt in attack(accounts, Random(index))]
    # An empty transfer to the validator registry removes the sender's node from it.
    deregister = partial(sign_transfer, chain_id=genesis.chain_id, to=ROLL_ADDRESS, value=0, fee=genesis.base_fee)
    # Each account uses another nonce, so the removals become valid at different points of a workload.
    raws += [deregister(sample_key(account), nonce=account) for account in range(ACCOUNTS)]
    return raws


class _ScriptedEngine:
    """Engine substitute that returns scripted effects when a block arrives.

    *Effects* are an engine's orders to its node, such as `Adopt`. `next_effects` are returned once, for the next block,
    even if it is invalid; `refused` then holds the error. Everything but `handle` is delegated to the real engine.
    """

    def __init__(self, engine: Engine, chain: Chain) -> None:
        self._engine, self._chain = engine, chain
        self.next_effects: tuple[Effect, ...] = ()
        self.refused: InvalidBlock | None = None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._engine, name)

    def handle(self, event: Event) -> tuple[Effect, ...]:
        if not isinstance(event, BlockReceived):
            return ()
        try:
            self._chain.check(event.block)  # also executes the block and adds it to the block tree
        except InvalidBlock as refused:
            self.refused = refused
        effects, self.next_effects = self.next_effects, ()
        return effects


class NodeSubject:
    """The node under test, with the interface `exams.ledger.equivalence.Subject`. Reuse a `store` to restart it."""

    # Tells the test that transactions which this node has acknowledged must survive a restart.
    delivers = True

    def __init__(self, fixture: Fixture, limits: ChainLimits, pool: MempoolLimits, store: MemoryStore) -> None:
        signatures = IdealSignatures(b"undo")  # simulated signatures
        config = node_config(
            genesis=fixture.genesis,
            signer=signatures.signer(bytes((0xA0, 0)) * (NODE_ID_BYTES // 2)),
            beneficiary=fixture.clients[0].sender,
            verifier=signatures,
            has_peers=True,
            active=False,  # it neither proposes nor mines
            restarts_engine=False,  # the script takes the engine's place
            mempool=pool,
            first_block=fixture.first,
            first_state=fixture.state,
            decode=fixture.decode,
            history=limits.history_depth,
            limits=limits,
        )
        self.store = store
        self.node = Node(config, store)
        self.chain, self.pool, self.ledger = self.node.chain, self.node.mempool, self.node.ledger
        self._script = _ScriptedEngine(self.node.engine, self.chain)
        self.node.engine = cast(Engine, self._script)
        self._now = fixture.genesis.timestamp * SECOND  # virtual ns; each later input advances it
        self.node.handle(NodeStarted(self._now))
        self.node.handle(Connected(self._now, PEER))

    def submit(self, transaction: Transaction) -> None:
        self._now += MILLISECOND
        self.node.submit(self._now, transaction)

    def relay(self, transactions: Sequence[Transaction]) -> None:
        self._now += MILLISECOND
        parcel = Parcel("transactions", Transactions(tuple(transactions)), size=0)
        self.node.handle(Delivered(self._now, PEER, parcel))

    def sweep(self) -> None:
        """Let one interval of the mempool's periodic sweep pass, after the recheck of skipped transactions."""
        self.node.handle(Fired(self._now, f"{OWNER}/{DOUBTS}"))
        self._now += SWEEP_INTERVAL
        self.node.handle(Fired(self._now, f"{OWNER}/sweep"))  # the name of the mempool's timer

    def offer(self, block: Block) -> None:
        """Give the node a block without adopting it. Raises InvalidBlock."""
        self._script.refused = None
        self._deliver(block)
        if self._script.refused is not None:
            raise self._script.refused

    def adopt(self, block_hash: bytes) -> None:
        self._deliver(self._known_block(block_hash), Adopt(block_hash))

    def finalize(self, block_hash: bytes, certificate: bytes) -> None:
        self._deliver(self._known_block(block_hash), Finalize(block_hash, certificate))

    def certify(self, block_hash: bytes, certificate: bytes) -> None:
        self._deliver(self._known_block(block_hash), Certify(block_hash, certificate))

    def _known_block(self, block_hash: bytes) -> Block:
        block = self.chain.block(block_hash)
        if block is None:
            raise InvalidBlock("unknown", block_hash.hex())
        return block

    def _deliver(self, block: Block, *effects: Effect) -> None:
        """Give the node a block, so that the scripted engine runs and answers with these effects."""
        self._now += MILLISECOND
        self._script.next_effects = effects
        self.node.offer(self._now, block)


def builder_of(fixture: Fixture, limits: ChainLimits, *, pays: bool = True) -> Builder:
    """Return a builder of blocks for nodes with these limits. Unless it `pays`, blocks have no reward."""

    # `candidates` stands in for a mempool: through it, the builder supplies each block's transactions.
    def open_chain(candidates: Candidates) -> Chain:
        return Chain.open(
            MemoryStore(),
            fixture.first,
            fixture.state,
            ledger_of(fixture.genesis),
            chain_id=fixture.genesis.chain_id,
            callbacks=ChainCallbacks(_reward_engine(fixture).reward if pays else lambda _: 0, candidates),
            decode=fixture.decode,
            limits=ChainLimits(limits.transactions_max, limits.bytes_max),
        )

    return Builder(open_chain)


# Engines that tell the reward of a block, by the hash of genesis. `hunt.trial` clears this cache.
ENGINES: dict[bytes, Engine] = {}


def _reward_engine(fixture: Fixture) -> Engine:
    """Return the engine of a spare node, so that built blocks pay the reward that the node under test expects."""
    engine = ENGINES.get(fixture.first.hash)
    if engine is None:
        engine = ENGINES[fixture.first.hash] = NodeSubject(
            fixture, ChainLimits(), MempoolLimits(), MemoryStore()
        ).node.engine
    return engine
