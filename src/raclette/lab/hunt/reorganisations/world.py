"""Fixtures of the tactic `undo`: a node with a scripted engine, its genesis, transactions and a block builder."""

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
from raclette.node.pool.transactions import OWNER, SWEEP_INTERVAL
from raclette.node.wire import Transactions
from raclette.primitives.errors import ConfigError, InvalidBlock, Refused
from raclette.primitives.randomness import Random
from raclette.primitives.signing import NODE_ID_BYTES, IdealSignatures
from raclette.primitives.units import GWEI, MILLISECOND, SECOND
from raclette.protocols import PROTOCOLS
from raclette.sim.bad_clients import AttackAccounts, attacks_of
from raclette.sim.config import SimConfig, Workload, make_genesis
from raclette.store.memory import MemoryStore

ACCOUNTS, ATTACKS_PLAYED = 3, 2
# Transactions of each of the workloads, which spend the same money at another price each.
COUNT = 8
PRICES = (7, 10, 1_000)
# No account can pay for more than its own three or four of one workload.
VALUE_MAX = 3 * SAMPLE_BALANCE // 10
# The rule in genesis' `config.ledger` by which the base fee follows the demand.
MOVES = "movingBaseFee"
# Blocks with little gas have room for so many of the largest transactions.
FEW = 2
# The peer that relays transactions.
PEER = bytes((0xA0, 1)) * (NODE_ID_BYTES // 2)


@dataclass(frozen=True)
class Fixture:
    """Genesis and client transactions of a chain; immutable, and shared by all runs of a process."""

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
    load = Workload(count=COUNT, mischief=ATTACKS_PLAYED)
    # Headers have the fewest restrictions where a block needs only a nonce. That protocol's engine never runs here.
    protocol = next(name for name in PROTOCOLS if PROTOCOLS[name].declared.draft is not None)
    genesis = make_genesis(SimConfig(protocol=protocol, ledger=ledger, accounts=ACCOUNTS, workload=load), ids)
    genesis = replace(genesis, alloc=with_nodes(genesis.alloc, ids[:ACCOUNTS]))
    if moving:
        genesis = _with_moving_fee(genesis)
    if narrow:
        gas = FEW * max(transaction.gas for transaction in fixture_of(ledger, False, moving).clients)
        genesis = replace(genesis, gas_limit=gas)
    own = ledger_of(genesis)
    first, state = make_genesis_block(genesis, own, root_of_state)
    decode = DecodeMemo(own.decode)
    clients = []
    for raw in dict.fromkeys(_raws(genesis)):
        try:
            clients.append(decode(raw))
        except Refused:
            continue
    return Fixture(genesis, first, state, tuple(clients), decode)


def _with_moving_fee(genesis: Genesis) -> Genesis:
    moving = replace(genesis, base_fee=GWEI, ledger_parameters={**genesis.ledger_parameters, MOVES: True})
    try:
        ledger_of(moving)
    except ConfigError:
        return genesis
    return moving


def _raws(genesis: Genesis) -> list[bytes]:
    """Return interleaved workloads that spend the same funds differently, and adversarial transactions."""
    lists: list[Sequence[bytes]] = []
    plain = {key: value for key, value in genesis.ledger_parameters.items() if key != MOVES}
    for number, price in enumerate(PRICES):
        dearer = replace(genesis, base_fee=price + price * genesis.base_fee // 9, ledger_parameters=plain)
        lists.append(sample_transactions(dearer, Demand(COUNT, number, ACCOUNTS, value_max=VALUE_MAX)))
    raws = [raw for each in zip(*lists, strict=True) for raw in each]
    for index, attack in enumerate(attacks_of(genesis.ledger)):
        accounts = AttackAccounts(index % ATTACKS_PLAYED, ACCOUNTS, genesis.chain_id)
        raws += [attempt.raw for attempt in attack(accounts, Random(index))]
    leaves = partial(sign_transfer, chain_id=genesis.chain_id, to=ROLL_ADDRESS, value=0, fee=genesis.base_fee)
    raws += [leaves(sample_key(account), nonce=account) for account in range(ACCOUNTS)]
    return raws


class _ScriptedEngine:
    """Engine substitute that returns scripted effects when a block arrives."""

    def __init__(self, engine: Engine, chain: Chain) -> None:
        self._engine, self._chain = engine, chain
        self.orders: tuple[Effect, ...] = ()
        self.refused: InvalidBlock | None = None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._engine, name)

    def handle(self, event: Event) -> tuple[Effect, ...]:
        if not isinstance(event, BlockReceived):
            return ()
        try:
            self._chain.check(event.block)
        except InvalidBlock as refused:
            self.refused = refused
        orders, self.orders = self.orders, ()
        return orders


class NodeSubject:
    """A node as `equivalence.Subject`."""

    delivers = True

    def __init__(self, fixture: Fixture, limits: ChainLimits, pool: MempoolLimits, store: MemoryStore) -> None:
        signatures = IdealSignatures(b"undo")
        config = node_config(
            genesis=fixture.genesis,
            signer=signatures.signer(bytes((0xA0, 0)) * (NODE_ID_BYTES // 2)),
            beneficiary=fixture.clients[0].sender,
            verifier=signatures,
            has_peers=True,
            active=False,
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
        self._puppet = _ScriptedEngine(self.node.engine, self.chain)
        self.node.engine = cast(Engine, self._puppet)
        self._now = fixture.genesis.timestamp * SECOND
        self.node.handle(NodeStarted(self._now))
        self.node.handle(Connected(self._now, PEER))

    def submit(self, transaction: Transaction) -> None:
        self._now += MILLISECOND
        self.node.submit(self._now, transaction)

    def relay(self, transactions: Sequence[Transaction]) -> None:
        self._now += MILLISECOND
        parcel = Parcel("transactions", Transactions(tuple(transactions)), 0)
        self.node.handle(Delivered(self._now, PEER, parcel))

    def sweep(self) -> None:
        """Let one interval of the mempool's periodic sweep pass."""
        self._now += SWEEP_INTERVAL
        self.node.handle(Fired(self._now, f"{OWNER}/sweep"))

    def offer(self, block: Block) -> None:
        self._puppet.refused = None
        self._order(block)
        if self._puppet.refused is not None:
            raise self._puppet.refused

    def adopt(self, block_hash: bytes) -> None:
        self._order(self._known(block_hash), Adopt(block_hash))

    def finalize(self, block_hash: bytes, certificate: bytes) -> None:
        self._order(self._known(block_hash), Finalize(block_hash, certificate))

    def certify(self, block_hash: bytes, certificate: bytes) -> None:
        self._order(self._known(block_hash), Certify(block_hash, certificate))

    def _known(self, block_hash: bytes) -> Block:
        block = self.chain.block(block_hash)
        if block is None:
            raise InvalidBlock("unknown", block_hash.hex())
        return block

    def _order(self, block: Block, *orders: Effect) -> None:
        self._now += MILLISECOND
        self._puppet.orders = orders
        self.node.offer(self._now, block)


def builder_of(fixture: Fixture, limits: ChainLimits, *, pays: bool = True) -> Builder:
    """Return a builder of blocks for nodes with these limits. Unless it `pays`, blocks have no reward."""

    def open_chain(candidates: Candidates) -> Chain:
        return Chain.open(
            MemoryStore(),
            fixture.first,
            fixture.state,
            ledger_of(fixture.genesis),
            chain_id=fixture.genesis.chain_id,
            callbacks=ChainCallbacks(_rewards(fixture).reward if pays else lambda _: 0, candidates),
            decode=fixture.decode,
            limits=ChainLimits(limits.transactions_max, limits.bytes_max),
        )

    return Builder(open_chain)


# Engines that tell the reward of a block, by the hash of genesis.
ENGINES: dict[bytes, Engine] = {}


def _rewards(fixture: Fixture) -> Engine:
    """Return a cached engine that computes block rewards."""
    known = ENGINES.get(fixture.first.hash)
    if known is None:
        known = ENGINES[fixture.first.hash] = NodeSubject(
            fixture, ChainLimits(), MempoolLimits(), MemoryStore()
        ).node.engine
    return known
