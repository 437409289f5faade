"""`Blockchain`: the ordinary node without a network, driven by method calls in the caller's thread. Thread-safe.

The node is a state machine that takes events and returns *effects*, such as "set a timer" or "search for a nonce"
(`Seal`). This class is its host: `_carry` records the effects, and only `mine_block()` performs them, so nothing
happens in the background. Every change of the node takes place inside `with self._turn()`. Blocks are made in two ways:

- `add_data(value)`, then `mine_block()`: the *engine* (the consensus protocol) makes and adds a block from the mempool.
- `mine_block(value)`, then `add_block(block)`: the module `miner` builds the block, and the caller decides on its use.

The *rule* is the program's validation function `valid`. The *ledger* defines the transactions and the state; if its
`model` is "entries", each transaction (an *entry*) is a signed value. A block's *certificate* is the proof that the
validators voted for it, and is empty with proof of work.

The base class `WithoutDataCrit` only tells programs that use the attribute `data_crit` to pass `valid` instead.
"""

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from threading import RLock
from typing import Any, overload

from raclette.chain import block as chain_block
from raclette.chain.archive import number_key
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.engine.effects import CancelTimer, Seal, SetTimer, StopSealing
from raclette.ledgers import traits_of
from raclette.ledgers.data import sign_entry
from raclette.library import miner, reading, validation
from raclette.library.answer import Answer, Status
from raclette.library.block import Block
from raclette.library.design_advice import WithoutDataCrit
from raclette.library.fates import Fates
from raclette.library.genesis import find_genesis, make_genesis, make_ledger
from raclette.library.hashes import Hash, read_hash
from raclette.library.identity import Identity
from raclette.library.library_node import check_again, open_library_node
from raclette.library.values import Record, Valid, as_repeat, encode_value
from raclette.node.config import NodeConfig, node_config
from raclette.node.host import Fired, HostEffect, NodeStarted, NonceFound
from raclette.node.view import NodeView
from raclette.primitives.errors import (
    DecodeError,
    InvalidBlock,
    MachineRefuses,
    Misuse,
    RacletteError,
    Refused,
    StoreDamaged,
    Unjudged,
)
from raclette.primitives.signing import Ed25519Verifier
from raclette.store.contract import Store, Table
from raclette.store.memory import MemoryStore

# Timers and nonce searches after which `mine_block` gives up. An engine with pending data needs two or three.
TURNS_MAX = 64
# The default of `mine_block(data)`, since None is a valid value.
_NO_DATA = object()
_ENGINE_TIMER_PREFIX = "engine/"  # tells the engine's timers from the node's others, which never fire here


class Blockchain(WithoutDataCrit):
    """A local chain to add data to, mine, verify, save and load.

    An `Answer` is true if the input was accepted; otherwise `reason` says why not.
    """

    def __init__(
        self,
        genesis: Genesis | None = None,
        *,
        valid: Valid | None = None,
        protocol: str = "nakamoto",
        parameters: Mapping[str, Any] | None = None,
        members: Sequence[bytes] = (),
        identity: Identity | None = None,
        store: Store | None = None,
    ) -> None:
        """Open the chain of `genesis`, or of one made from `valid`, `protocol`, `parameters` and `members`.

        `identity` (default: a new one) signs data; `store` defaults to memory. Raises ConfigError, StoreRefused,
        StoreDamaged.
        """
        self.identity = identity or Identity()
        self.valid = valid
        if not members and genesis is None:
            members = (self.identity.node_id,)  # the validators' node ids: by default only this node
        self.genesis = genesis or make_genesis(valid, protocol, parameters, members)
        if genesis is None and store is not None:
            # A new genesis spells out the recommended parameters (`written_out`), but a stored chain of an earlier
            # release lacks them, and so has another hash. Choose the variant that matches the stored block 0.
            without_recommended = make_genesis(valid, protocol, parameters, members, written_out=False)
            stored_hash = store.get(Table.CANONICAL, number_key(0))
            self.genesis = find_genesis(
                stored_hash, self.genesis, without_recommended, make_ledger(self.genesis, valid)
            )
        config = node_config(
            self.genesis,
            self.identity.signer,
            self.identity.account.address,
            Ed25519Verifier(),
            has_peers=False,
            ledger=make_ledger(self.genesis, valid),
            gather=0,  # the time to wait for more transactions to batch
            restarts_engine=False,  # an engine's error must reach the caller
        )
        # Guards the node. `mine_block(data)` releases it during the nonce search.
        self._lock = RLock()
        # Hashes of the blocks that `mine_block(data)` has returned and that were not added yet. `_claim` uses them to
        # return no block twice, and `verify_block` to recognise this object's own blocks.
        self._mined: set[bytes] = set()
        self._now = 0  # the last result of `_clock`
        self._is_interrupted = False  # true during a change, and after one that did not finish; see `_turn`
        self._open(config, store or MemoryStore())

    def _open(self, config: NodeConfig, store: Store) -> None:
        """Create and start `_node` on `store`, forgetting the effects that an earlier node has requested."""
        self._seal: Seal | None = None  # the nonce search that the engine has requested
        # Each timer's due time in nanoseconds, by name.
        self._timers: dict[str, int] = {}
        # `Fates` tracks what becomes of each value that this account adds.
        self._node = open_library_node(config, store, Fates("this chain", self.identity.account.address, store))
        self._carry(self._node.handle(NodeStarted(self._clock())))

    @contextmanager
    def _turn(self) -> Iterator[None]:
        """Lock the node for a change. If Ctrl-C or a bug has left the last one half done, restart the node first."""
        with self._lock:
            if self._is_interrupted:
                self._restart()
            self._is_interrupted = True
            try:
                yield
            except RacletteError:  # an expected error does not count as an interruption
                self._is_interrupted = False
                raise
            self._is_interrupted = False

    def _restart(self) -> None:
        """Open the node again from its store. Raises Misuse if the interruption has torn a write."""
        try:
            self._open(self._node.config, self._node.store)
            problem = next(iter(self._node.chain.verify()), "")  # the first inconsistency, if any
        except StoreDamaged as damage:
            problem = damage.what
        if problem:
            raise Misuse(f"this chain was interrupted while it wrote ({problem}); create or load a new Blockchain")

    # Reading

    @property
    def view(self) -> NodeView:
        """The node's read side, with all that RPC can ask. Not thread-safe."""
        return self._node.view

    @property
    def head(self) -> Header:
        """The newest block's header."""
        with self._lock:
            return self.view.head

    @property
    def blocks(self) -> list[Block]:
        """All blocks of the head's branch, genesis first."""
        with self._lock:
            return [self._known(block) for block in reading.blocks(self.view)]

    @property
    def chain(self) -> list[Block]:
        """The same as `blocks`."""
        return self.blocks

    def __len__(self) -> int:
        return self.head.number + 1

    @property
    def length(self) -> int:
        """Number of blocks, genesis among them."""
        return len(self)

    def get_length(self) -> int:
        """Return `length`."""
        return len(self)

    def get_last_hash(self) -> bytes:
        """Return the hash of the newest block: 32 bytes, which print as hexadecimal digits."""
        return Hash(self.head.hash)

    @property
    def difficulty(self) -> int:
        """Hashes that the next block takes on average; 1 where blocks need no proof of work."""
        with self._lock:
            return miner.difficulty_after(self._node, self.genesis, self.head)

    def _known(self, block: chain_block.Block) -> Block:
        """Convert a node's block, whose transactions are bytes, to the library's `Block`, which can decode them."""
        return Block.of(block, self._node.decode)

    def get_data(self, number: int | None = None) -> list[Record]:
        """Return all records, oldest first, or one block's. Raises Misuse (no such block; another ledger)."""
        with self._lock:
            return reading.records(self.view, number)

    def query(self, path: str, *arguments: Any) -> Any:
        """Run a ledger query on the head's state. Raises Misuse."""
        with self._lock:
            return self.view.ledger.query(path, arguments, self._node.chain.state(self.head.hash))

    # Adding

    def add_data(self, value: Any) -> Answer:
        """Sign a JSON value and add it to the mempool. Raises Misuse (not JSON; another ledger).

        RETRY: the mempool is full. INVALID: a block has this value from this author, or the rule forbids it after the
        chain and the mempool. Repeating a pending value is ACCEPTED and adds nothing.
        """
        if traits_of(self.genesis.ledger).model != "entries":
            raise Misuse(
                f"the ledger {self.genesis.ledger!r} keeps no data records, so add_data cannot be used; pass a signed "
                "transaction to `submit`"
            )
        return self.submit(sign_entry(self.identity.account, chain_id=self.genesis.chain_id, data=encode_value(value)))

    def submit(self, raw: bytes) -> Answer:
        """Add a raw transaction of the ledger to the mempool."""
        with self._turn():
            # A transaction that is malformed, already pending, or in conflict with a pending one is answered here.
            early_answer = validation.objection_to(self._node, raw)
            if early_answer is not None:
                return early_answer
            transaction = self._node.decode(raw)
            try:
                self._carry(self._node.submit(self._clock(), transaction))
            except Refused as refusal:
                return Answer.refused(refusal, transaction.hash)
            return Answer(Status.ACCEPTED, "", transaction.hash)

    @overload
    def mine_block(self) -> Block | None: ...
    @overload
    def mine_block(self, data: Any, prev_hash: bytes | str = b"") -> Block: ...

    def mine_block(self, data: Any = _NO_DATA, prev_hash: bytes | str = b"") -> Block | None:
        """Mine (or vote on) a block of the pending data and add it; None if none waits or votes are missing.

        With `data`, return a sealed block with this value on `prev_hash` (default: the head) for `add_block`, without
        adding it. Other threads may use the chain meanwhile. Without a rule, a value may be repeated. Raises Refused
        if the chain has a rule and the value breaks it or is a duplicate, and Misuse for an unknown block or a protocol
        without proof of work.
        """
        if data is not _NO_DATA:
            return self._mine_on(data, read_hash(prev_hash or self.head.hash, "prev_hash"))
        with self._turn():
            return self._mine_pending()

    def _mine_on(self, data: Any, parent_hash: bytes) -> Block:
        """Mine a block with one value on the given parent, without adding it to the chain."""
        if traits_of(self.genesis.ledger).model != "entries":
            raise Misuse(
                f"the ledger {self.genesis.ledger!r} keeps no data records, so mine_block takes no data; pass a "
                "signed transaction to `submit`, then call mine_block()"
            )
        encoded = encode_value(data)
        with self._turn():
            try:
                draft = self._draft(encoded, parent_hash)
            except Refused as refusal:
                parent = self._node.chain.header(parent_hash)
                has_rule = "rule" in self.genesis.ledger_parameters
                if refusal.reason != "duplicate" or parent is None or has_rule:
                    raise
                # A chain without a rule allows repeats, but equal transactions are refused. So pad the value in a way
                # that depends on the new block's height.
                draft = self._draft(as_repeat(encoded, parent.number + 1), parent_hash)
        block = miner.seal(draft)  # the nonce search, which runs without the lock
        while not self._claim(block.hash):
            block = miner.seal(block)  # continues above the block's present nonce
        return self._known(block)

    def _claim(self, block_hash: bytes) -> bool:
        """Reserve a mined block's hash; return False if it is taken.

        Two calls with equal data can find the same block. The second must then search for another nonce.
        """
        with self._lock:
            if block_hash in self._mined or self._node.chain.header(block_hash) is not None:
                return False
            self._mined.add(block_hash)
            return True

    def _draft(self, data: bytes, parent_hash: bytes) -> chain_block.Block:
        """Build a block with `data` as its only entry, still without proof of work. Raises Refused."""
        entry = sign_entry(self.identity.account, chain_id=self.genesis.chain_id, data=data)
        return miner.draft(self._node, self.genesis, parent_hash, entry, self._clock())

    def _mine_pending(self) -> Block | None:
        """Run the engine's nonce searches and timers until the head changes; return the new block, or None."""
        before = self.head.hash
        for _ in range(TURNS_MAX):
            if self.head.hash != before:
                block = self.view.block(self.head.hash)
                return None if block is None else self._known(block)
            if self._seal is not None:
                self._search(self._seal)
            elif not self._fire_next_timer():
                break
        # No block was made. Validate the pending values again: an impure rule may now refuse one that it had accepted.
        self._carry(check_again(self._node, self._clock()))
        return None

    def add_block(self, block: chain_block.Block | None, certificate: bytes = b"") -> Answer:
        """Verify a block and add it; the protocol decides whether it becomes the head.

        A block of a side branch is ACCEPTED, but `get_data` shows only the head's branch.
        RETRY: its parent is unknown, or it is early. INVALID also for None, which `mine_block` may return.
        """
        if block is None:
            return Answer(Status.INVALID, "no-block: there is no block to add")
        plain = chain_block.Block(block.header, block.transactions)  # without the additions of the library's `Block`
        with self._turn():
            answer = validation.offer(self._node, plain, certificate, self._clock(), self._carry)
            if answer:
                self._mined.discard(plain.hash)
            return answer

    # Verifying

    def verify_block(self, block: chain_block.Block, certificate: bytes = b"") -> Answer:
        """Check everything about a block on its parent, and change nothing.

        RETRY also for a new block of this chain's own `mine_block` that would not become the head: mine it again.
        """
        plain = chain_block.Block(block.header, block.transactions)
        with self._turn():
            answer = validation.verify(self._node, plain, certificate, self._clock())
            is_own_valid_block = bool(answer) and plain.hash in self._mined
            if is_own_valid_block and not miner.would_lead(self._node, self.genesis, plain.header):
                return Answer(Status.RETRY, "stale: the chain has moved on; mine again on its last hash", plain.hash)
            return answer

    def verify_chain(self) -> Answer:
        """Check the store's consistency, then replay all blocks on a new node."""
        try:
            with self._lock:
                head = self.head.hash
                for problem in self._node.chain.verify():  # the first one is enough
                    return Answer(Status.INVALID, problem, head)
                text = self.to_json()
            self.load_json(text, valid=self.valid)
        except (InvalidBlock, DecodeError) as error:
            return Answer(Status.INVALID, str(error), head)
        except (MachineRefuses, Unjudged) as error:
            return Answer(Status.RETRY, str(error), head)
        return Answer(Status.ACCEPTED, "", head)

    # Files

    def to_json(self) -> str:
        """Return the whole chain as JSON text."""
        with self._lock:
            return reading.write(self.view, self.genesis)

    @classmethod
    def load_json(
        cls,
        text: str | bytes,
        *,
        valid: Valid | None = None,
        identity: Identity | None = None,
        store: Store | None = None,
    ) -> Blockchain:
        """Load the text or bytes of `to_json`, verifying every block. `valid` must be the rule in genesis.

        Raises DecodeError (malformed document), InvalidBlock (with the block's number), ConfigError.
        """
        genesis, certified_blocks, head = reading.read(text)
        chain = cls(genesis, valid=valid, identity=identity, store=store)
        if problem := validation.offer_chain(chain._node, certified_blocks, chain._clock, chain._carry):
            raise InvalidBlock("document", problem)
        if chain.head.hash != head:
            raise InvalidBlock("document", f"its blocks lead to {chain.head.hash.hex()}, not to {head.hex()}")
        return chain

    # The host

    def _clock(self) -> int:
        """Return the Unix time in nanoseconds, strictly increasing."""
        self._now = max(self._now + 1, time.time_ns())
        return self._now

    def _carry(self, effects: tuple[HostEffect, ...]) -> None:
        """Record the node's requests for timers and nonce searches. Other effects are ignored: there is no network."""
        for effect in effects:
            match effect:
                case Seal():
                    self._seal = effect
                case StopSealing():
                    self._seal = None
                case SetTimer(name, delay):
                    self._timers[name] = self._now + delay
                case CancelTimer(name):
                    self._timers.pop(name, None)

    def _fire_next_timer(self) -> bool:
        """Fire the engine's earliest timer without waiting until it is due; return False if there is none."""
        due = [(at, name) for name, at in self._timers.items() if name.startswith(_ENGINE_TIMER_PREFIX)]
        if not due:
            return False
        _, name = min(due)
        del self._timers[name]
        self._carry(self._node.handle(Fired(self._clock(), name)))
        return True

    def _search(self, seal: Seal) -> None:
        """Find the requested nonce in this thread, and report it to the node."""
        sealed = miner.search(seal.header, seal.target)
        self._seal = None
        self._carry(self._node.handle(NonceFound(self._clock(), sealed)))
