"""Core of the development chain: mining, mempool and direct state edits, without any network I/O.

Direct edits overlay the head's state and are applied at the start of the next block (`ledger`). Each block thus follows
from its parent and the edits, state roots are correct, and a revert is an ordinary change of head.
"""

import json
import secrets
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.chain import Chain, ChainCallbacks, no_reward
from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.header import EncodedHeader, Header
from raclette.chain.ledger import BlockContext, Executed, Transaction
from raclette.chain.limits import HISTORY_ALL, ChainLimits
from raclette.chain.mempool import Mempool
from raclette.chain.trie.bulk import root_of_state
from raclette.chain.undo import encode_undo
from raclette.dev.branches import Branches
from raclette.dev.clock import DevClock
from raclette.dev.console import listen
from raclette.dev.fork.ledger import ForkLedger
from raclette.dev.fork.remote_state import Origin
from raclette.dev.idle_blocks import IdleRun
from raclette.dev.ledger import DevLedger, Edits
from raclette.dev.records import (
    CHAIN_IDS,
    PLACE_BYTES,
    SETTINGS_KEY,
    SHIFT_KEY,
    WAITING,
    part_key,
    read_settings,
    read_waiting,
    recall,
    write_edits,
    write_random,
)
from raclette.dev.snapshots import Moment, Point, Settings, Snapshots
from raclette.engine.contract import Draft
from raclette.ledgers.evm.admission import explain
from raclette.ledgers.evm.block_hashes import has_standard_history
from raclette.ledgers.evm.contract import EMPTY_CODE_HASH, AccountChange, Changes, Result
from raclette.ledgers.evm.records import read_account, write_changes
from raclette.primitives.errors import Refused
from raclette.primitives.gc_tuning import collector_paused
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import int_to_bytes
from raclette.store.batched_store import BatchedStore
from raclette.store.contract import Batch, Store, Table
from raclette.store.memory import MemoryStore

# No state layers are kept, since blocks need no votes. All undo records are, so any block can be restored and any state
# proven, at some microseconds a row.
LIMITS = ChainLimits(layers_kept=0, history_depth=HISTORY_ALL, proof_rows_max=10_000_000)


class Mined(NamedTuple):
    """A new block with each transaction's result and console output."""

    executed: Executed
    results: Sequence[Result]
    said: Sequence[Sequence[str]] = ()


class DevChain:
    """One chain, of which this process makes every block."""

    def __init__(
        self,
        genesis: Genesis,
        open_store: Callable[[bytes], Store] = lambda genesis_hash: MemoryStore(),
        clock: DevClock | None = None,
        origin: Origin | None = None,
    ) -> None:
        """Create or resume the chain; `origin` is for a fork. Raises ConfigError, StoreRefused, StoreDamaged."""
        self.genesis = genesis
        self.clock = clock or DevClock()
        self.coinbase = genesis.coinbase
        self.origin = origin
        self.ledger = DevLedger(genesis) if origin is None else ForkLedger(genesis, origin)
        block, state = make_genesis_block(genesis, self.ledger, root_of_state)
        if origin is not None:
            block = Block(origin.place.header(block.header))
        self.store = open_store(block.hash)
        self._writes = BatchedStore(self.store)
        self.pool = Mempool(self.ledger)
        # Reasons why transactions were dropped from the pool as invalid.
        self.dropped: dict[bytes, str] = {}
        # Transactions for the next block in place of the pool's.
        self.offered: Sequence[Transaction] | None = None
        self._on_refused: Callable[[Sequence[tuple[Transaction, str]]], None] = self._drop
        # Minimum gas price in wei.
        self.least_price = 0
        # Count of direct changes, part of the view's version.
        self.edit_count = 0
        self._snapshots = Snapshots()
        # Rollback count. It goes into `extra_data`, so that replacement blocks get new hashes.
        self._returns = 0
        # Must precede `Chain.open`, which re-executes a block that a crash interrupted.
        recall(self.ledger, self.store)
        self.chain = Chain.open(
            self._writes,
            block,
            state,
            self.ledger,
            chain_id=genesis.chain_id,
            callbacks=ChainCallbacks(
                block_reward=no_reward,
                candidates=lambda skip: self.pool.candidates(skip) if self.offered is None else self.offered,
                on_refused=lambda refused: self._on_refused(refused),
            ),
            limits=LIMITS,
        )
        self.chain.flush()
        self._branches = Branches(self.chain, self.ledger, self._writes)
        shift = self._writes.get(Table.CONSENSUS, SHIFT_KEY)
        if shift is None:
            self.clock.set(genesis.timestamp)
        else:
            self.clock.shift = int(shift)
        # The stored clock offset.
        self._shift = None if shift is None else int(shift)
        # Settings, and hashes of waiting transactions, as the store has them.
        self._settings = read_settings(self.store)
        # Tools tell chains apart by this id. It lasts until a reset, also across restarts.
        self.instance_id: str = self._settings.get("instanceId") or secrets.token_hex(32)
        self._waiting: dict[bytes, None] = {}
        self._arrivals = 0
        self._resume()

    def _resume(self) -> None:
        """Load the stored settings and pending transactions."""
        settings = self._settings
        if "coinbase" in settings:
            self.coinbase = bytes.fromhex(settings["coinbase"])
        self.least_price = settings.get("leastPrice", self.least_price)
        if "step" in settings:  # a stored 0 means that there is none
            self.clock.step = 0 if settings.get("sameTime") else settings["step"] or None
        self.clock.fixed = settings.get("fixed")
        if (gas_limit := settings.get("gasLimit")) is not None:
            self.ledger.choose_gas_limit(gas_limit)
        self._stand()
        waiting = list(read_waiting(self.store))
        self._waiting, self._arrivals = dict.fromkeys(transaction_hash for transaction_hash, _ in waiting), len(waiting)
        for _, raw in waiting:
            with suppress(Refused):  # it is in a block already
                self.pool.add(self.ledger.decode(raw), self.state)
        self.keep()

    # Reading

    @property
    def head(self) -> Header:
        """The newest block."""
        return self.chain.head

    def entries(self) -> Iterator[tuple[bytes, bytes]]:
        """Yield all state entries, unordered."""
        self.chain.flush()
        edits = self.state.changes()
        yield from ((key, value) for key, value in self.store.scan(Table.STATE) if key not in edits)
        yield from ((key, value) for key, value in edits.items() if value is not None)

    # Blocks

    def take(self, transaction: Transaction) -> None:
        """Add a transaction to the pool. Raises Refused.

        Two requests that networks refuse are accepted, since Ape and Brownie make them on development chains: the gas
        of a whole block means the most that a transaction may use, and the price 0 sets the next base fee to 0.
        """
        if transaction.detail.max_fee < self.least_price:
            offered = f"gas price {transaction.detail.max_fee}, minimum needed {self.least_price}"
            raise Refused("underpriced", f"transaction underpriced: {offered}")
        base_fee, room = self.ledger.terms_after(self.head)
        if transaction.gas > room:
            raise Refused("gas-limit", f"exceeds block gas limit: gas {transaction.gas}, limit {room}")
        if transaction.gas > transaction.prepared.gas and transaction.gas not in (room, self.head.gas_limit):
            named = transaction.prepared._replace(gas=transaction.gas)
            raise Refused("gas-per-transaction", explain("gas-per-transaction", named, self.ledger.begins[0].fork))
        with self.restoring_fee():
            if base_fee and not transaction.detail.max_fee and self._fee is None:
                self.choose_fee(0)
            self.pool.add(transaction, self.state)
        batch, self._arrivals = Batch(), self._arrivals + 1
        batch.put(Table.CONSENSUS, WAITING + transaction.hash, self._arrivals.to_bytes(PLACE_BYTES) + transaction.raw)
        self._writes.write(batch)
        self._waiting[transaction.hash] = None

    @contextmanager
    def restoring_fee(self) -> Iterator[None]:
        """Undo the base fee 0 that `take` sets if an exception follows, such as a refusal or missing forked state."""
        head, fee = self.head, self._fee
        try:
            yield
        except BaseException:
            if fee is None and self._fee == 0 and self.head == head:
                self.choose_fee(None)
            raise

    def mine(self, *, most: int = 0, may_be_empty: bool = True) -> Mined | None:
        """Mine a block with up to `most` transactions (0: all that fit). None if it is empty and may not be."""
        self.ledger.outcomes.clear()
        timestamp = self.clock.due(self.head.timestamp)
        extra = int_to_bytes(self._returns)
        random = self.ledger.randoms.get(self.head.hash) or keccak256(self.head.hash)
        draft = Draft(timestamp, self.coinbase, extra_data=extra, transactions_max=most, mix_hash=random)
        block = self.chain.build(self.head, draft)
        if not (block.transactions or may_be_empty):
            return None
        self.chain.check(block)
        (executed,) = self.chain.adopt(block.hash).added
        self.clock.passed(timestamp)
        self._stand()
        self.pool.included(executed.transactions, self.state)
        self.keep()
        outcomes = self.ledger.outcomes
        results = [outcomes[each.sender, each.detail.nonce] for each in executed.transactions]
        return Mined(executed, results, self._listen(executed) if self.ledger.has_said else ())

    def mine_idle(self, count: int, interval: int = 0) -> Sequence[EncodedHeader]:
        """Append `count` empty blocks without executing them, `interval` seconds apart (0: as the clock has them).

        Returns their headers; none, and nothing changes, unless the head shows that such blocks leave the base fee as
        it is, and the state too, except for the standard history of block hashes.
        """
        head, clock = self.head, self.clock
        parent = self.chain.header(head.parent_hash)
        if parent is None or head.gas_used or self.pool.stats()["pending"]:
            return ()
        first, step = head.timestamp + interval if interval else clock.due(head.timestamp), interval or clock.step or 1
        last = first + (count - 1) * step
        if clock.fixed is not None or not self.ledger.stays_idle(head, head.number + count, last):
            return ()
        records_hashes = self.ledger.runs_system_code(head, self.state)
        is_predictable = has_standard_history(self.state) if records_hashes else parent.state_root == head.state_root
        if (clock.step == 0 and not interval) or not is_predictable:
            return ()
        run = IdleRun(head, count, first, step, self.coinbase, int_to_bytes(self._returns), records_hashes)
        with collector_paused():
            headers = self._branches.append(run)
        if interval:
            clock.set(last)
        self._stand()
        return headers

    def sketch(
        self, draft: Draft, chosen: Sequence[Transaction] | None
    ) -> tuple[Block, Sequence[Result], Sequence[tuple[Transaction, str]]]:
        """Build a block without adopting it; return it, its results, and the refused transactions with reasons."""
        refused: list[tuple[Transaction, str]] = []
        randoms = self.ledger.randoms
        self.offered, self._on_refused = chosen, refused.extend
        self.ledger.randoms = {**randoms, self.head.hash: draft.mix_hash}
        try:
            block = self.chain.build(self.head, draft)
        finally:
            self.offered, self._on_refused, self.ledger.randoms = None, self._drop, randoms
        transactions = map(self.ledger.decode, block.transactions)
        results = [self.ledger.outcomes[each.sender, each.detail.nonce] for each in transactions]
        return block, results, refused

    def _listen(self, executed: Executed) -> Sequence[Sequence[str]]:
        header, parent = executed.header, executed.header.parent_hash
        context = BlockContext.of(header, lambda number: self.chain.hash_before(parent, number))
        before = self.ledger.changed(self.chain.state(parent), parent)
        return listen(self.ledger, context, [each.prepared for each in executed.transactions], before)

    def _drop(self, refused: Sequence[tuple[Transaction, str]]) -> None:
        self.dropped = {transaction.hash: reason for transaction, reason in refused}
        for transaction_hash in self.dropped:
            self.pool.discard(transaction_hash)

    # Direct edits and snapshots

    def edit(
        self,
        address: bytes,
        *,
        balance: int | None = None,
        nonce: int | None = None,
        code: bytes | None = None,
        storage: Mapping[int, int] | None = None,
    ) -> None:
        """Change an account; fields that are None keep their values."""
        account = read_account(self.state, address)
        codes = {keccak256(code): code} if code else {}
        if balance is not None:
            account = account._replace(balance=balance)
        if nonce is not None:
            account = account._replace(nonce=nonce)
        if code is not None:
            account = account._replace(code_hash=keccak256(code))
        if storage and not account.nonce and account.code_hash == EMPTY_CODE_HASH:
            account = account._replace(nonce=1)  # only contracts have storage, and theirs begins at 1 (EIP-161)
        is_nothing = account == (0, 0, EMPTY_CODE_HASH)
        change = AccountChange(None if is_nothing else account, storage or {}, wiped=is_nothing)
        mark = self.state.checkpoint()
        write_changes(Changes({address: change}, codes), self.state)
        self._keep_since(mark, self._fee)

    def put(self, entries: Mapping[bytes, bytes | None]) -> None:
        """Write raw state entries."""
        mark = self.state.checkpoint()
        for key, value in entries.items():
            self.state.set(key, value)
        self._keep_since(mark, self._fee)

    def move_clock(self, seconds: int) -> int:
        """Move the clock by `seconds`; return its total offset."""
        self.clock.shift += seconds
        self._keep_clock()
        return self.clock.shift

    def snapshot(self) -> int:
        """Take a snapshot and return its number, counted from 1."""
        return self._snapshots.add(self._moment())

    def _moment(self) -> Moment:
        waiting = tuple(filter(None, map(self.pool.get, self.pool.hashes())))
        edits = dict(self.state.changes())
        clock, head = self.clock, self.head.hash
        random, settings = self.ledger.randoms.get(head), self._settings_now()
        return Moment(head, edits, waiting, clock.now(), clock.fixed, self.coinbase, self._fee, random, settings)

    def remember(self) -> Point:
        """Return a restore point for `restore`."""
        return self._snapshots.remember(self._moment())

    def restore(self, point: Point) -> Sequence[Header] | None:
        """Restore a point, even across reverts. Return the removed blocks, newest first; None after a reset."""
        moment = self._snapshots.restore(point)
        return None if moment is None else self._go(moment)

    def _settings_now(self) -> Settings:
        return Settings(self.ledger.chain_id, self.ledger.chosen_gas_limit, self.least_price, self.clock.step)

    def _restore(self, settings: Settings) -> None:
        """Set the rules for the next blocks as they were at a snapshot."""
        self.least_price, self.clock.step = settings.least_price, settings.step
        if settings.gas_limit != self.ledger.chosen_gas_limit:
            self.choose_gas_limit(settings.gas_limit)
        if settings.chain_id != self.ledger.chain_id:
            self.choose_chain_id(settings.chain_id)

    def revert(self, number: int) -> Sequence[Header] | None:
        """Revert to a snapshot and drop later ones. Return the removed blocks, newest first; None if unknown."""
        moment = self._snapshots.revert(number)
        return None if moment is None else self._go(moment)

    def reset(self) -> Sequence[Header]:
        """Return to genesis with the current time, and drop all snapshots."""
        self.instance_id = secrets.token_hex(32)
        self._snapshots.clear()
        genesis = self.chain.genesis
        self.clock.shift = 0
        now = max(self.clock.now(), genesis.timestamp)
        return self._go(Moment(genesis.hash, {}, (), now, None, self.genesis.coinbase))

    def anew(self) -> "DevChain":
        """Return another chain in memory with the same genesis, clock and settings, as `reset` would leave this one."""
        another = DevChain(self.genesis, clock=self.clock)
        another._restore(self._settings_now())
        another.reset()
        return another

    def snapshots(self) -> dict[str, tuple[int, str]]:
        """Return the head's number and hash for each snapshot id."""
        found = {}
        for taken, moment in self._snapshots.moments.items():
            header = self.chain.header(moment.head)
            found[hex(taken)] = (0 if header is None else header.number, "0x" + moment.head.hex())
        return found

    def go_back(self, depth: int) -> Sequence[Header]:
        """Remove the newest `depth` blocks and the edits since. Pending transactions stay."""
        target = self.chain.canonical(self.head.number - depth)
        if target is None or not depth:
            return ()
        self._returns += 1
        waiting, clock = tuple(filter(None, map(self.pool.get, self.pool.hashes()))), self.clock
        return self._go(Moment(target.hash, {}, waiting, clock.now(), clock.fixed, self.coinbase))

    def _go(self, moment: Moment) -> Sequence[Header]:
        # Atomic: after a crash, blocks above the base are re-executed and need the edits of the head's branch.
        with collector_paused(), self._writes.as_one():
            return self._go_to(moment)

    def _go_to(self, moment: Moment) -> Sequence[Header]:
        left = self._branches.travel(moment.head)
        self._branches.prune(self._snapshots.heads)
        self.clock.set(moment.now)
        self.clock.fixed = moment.fixed
        self.coinbase = moment.coinbase
        write_edits(self.ledger, self._writes, moment.head, dict(moment.edits), moment.next_fee)
        write_random(self.ledger, self._writes, moment.head, moment.random)
        if moment.settings is not None:
            self._restore(moment.settings)
        self.empty_pool()
        self._stand()
        for transaction in moment.waiting:
            with suppress(Refused):
                self.take(transaction)
        self.keep()
        return left

    def empty_pool(self) -> None:
        """Drop all pending transactions."""
        self.edit_count += 1
        self.pool = Mempool(self.ledger)
        self.pool.expect(self.head)
        self.keep()

    def choose_fee(self, base_fee: int | None) -> None:
        """Set the next block's base fee in wei per gas (None: by EIP-1559); later ones adjust from there."""
        self._keep_since(self.state.checkpoint(), base_fee)
        self.pool.expect(self.head)

    def choose_gas_limit(self, gas_limit: int | None) -> None:
        """Set the gas limit of all blocks from now on. None: as genesis has it."""
        self.ledger.choose_gas_limit(gas_limit)
        self.edit_count += 1
        self.pool.expect(self.head)
        self.keep()

    def choose_chain_id(self, chain_id: int) -> None:
        """Set the chain id of future blocks. Old transactions stay valid."""
        self.chain.flush()  # contracts can read the id, so old blocks must not be re-executed with the new one
        self.ledger.choose_chain_id(chain_id)
        self.edit_count += 1
        batch, known = Batch(), self._writes.get(Table.CONSENSUS, CHAIN_IDS) or b""
        batch.put(Table.CONSENSUS, CHAIN_IDS, known + b",%d" % chain_id)
        self._writes.write(batch)

    def choose_random(self, word: bytes) -> None:
        """Set PREVRANDAO of the next block."""
        self.edit_count += 1
        write_random(self.ledger, self._writes, self.head.hash, word)

    @property
    def _fee(self) -> int | None:
        """The next block's base fee, if it was set."""
        found = self.ledger.by_hand.get(self.head.hash)
        return None if found is None else found.fee

    def _stand(self) -> None:
        """Refresh state, pool and stored clock after a change of the head or its edits."""
        self.state = self.ledger.changed(self.chain.state(self.head.hash), self.head.hash)
        self.pool.expect(self.head)
        self._keep_clock()

    def _keep_since(self, mark: int, fee: int | None) -> None:
        """Append the state writes since `mark` to the head's direct edits."""
        self.edit_count += 1
        head, entries = self.head.hash, self.state.changes()
        known = self.ledger.by_hand.get(head)
        if known is None or known.entries is not entries:
            write_edits(self.ledger, self._writes, head, entries, fee)
            return
        batch, new = Batch(), self.state.changes_since(mark)
        batch.put(Table.CONSENSUS, part_key(head, known.parts), encode_undo(0 if fee is None else fee + 1, new))
        self.ledger.by_hand[head] = Edits(entries, fee, known.parts + 1)
        self._writes.write(batch)

    def keep(self) -> None:
        """Persist settings and pool removals. Call after changing `coinbase`, `least_price`, `clock` or `pool`."""
        settings = {
            "coinbase": self.coinbase.hex(),
            "gasLimit": self.ledger.chosen_gas_limit,
            "instanceId": self.instance_id,
            "leastPrice": self.least_price,
            "step": self.clock.step or 0,
            "sameTime": self.clock.step == 0,
            "fixed": self.clock.fixed,
        }
        batch = Batch()
        if settings != self._settings:
            self._settings = settings
            batch.put(Table.CONSENSUS, SETTINGS_KEY, json.dumps(settings).encode())
        for transaction_hash in [each for each in self._waiting if self.pool.get(each) is None]:
            del self._waiting[transaction_hash]
            batch.delete(Table.CONSENSUS, WAITING + transaction_hash)
        if batch.operations:
            self._writes.write(batch)

    def _keep_clock(self) -> None:
        """Persist the clock's offset if it changed."""
        if self.clock.shift != self._shift:
            self._shift, batch = self.clock.shift, Batch()
            batch.put(Table.CONSENSUS, SHIFT_KEY, str(self._shift).encode())
            self._writes.write(batch)
