"""Core of the development chain: mining, mempool, direct edits and snapshots, without any network I/O.

`DevBackend` and the test-only RPC methods call it. A *direct edit* changes the state without a transaction, as
`anvil_setBalance` does. Edits are visible at once in `DevChain.state`, and `DevLedger` applies them at the start of the
next block. Each block thus follows from its parent and the edits, state roots are correct, and a revert is an ordinary
change of head.

There are four ways back. Each hands `_restore_atomically` a `Moment`: a head, with the edits, pool and clock after it.

- `revert` returns to a numbered `snapshot`, and drops the later ones.
- `restore` returns to a `Point` from `remember`, and restores the list of snapshots too. This isolates tests.
- `go_back` removes the newest blocks, and `reset` all of them.

Edits, settings and pending transactions survive a restart. They are stored in `Table.CONSENSUS` (see `dev.records`).

Tests control block times through the clock: `clock.fixed` is the next block's timestamp, and `clock.step` is the number
of seconds between blocks. Each is None unless it was set.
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
from raclette.dev.console import block_output
from raclette.dev.fork.ledger import ForkLedger
from raclette.dev.fork.remote_state import Origin
from raclette.dev.idle_blocks import IdleRun
from raclette.dev.ledger import DevLedger, Edits
from raclette.dev.records import (
    ARRIVAL_NUMBER_BYTES,
    CHAIN_IDS_KEY,
    CLOCK_OFFSET_KEY,
    PENDING_PREFIX,
    SETTINGS_KEY,
    load_block_inputs,
    part_key,
    read_settings,
    read_waiting,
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

# Blocks are final at once, so no recent states are kept as layers in memory. All undo records are kept, so that the
# state of any block can be restored or proven. A proof takes some microseconds per row.
LIMITS = ChainLimits(layers_kept=0, history_depth=HISTORY_ALL, proof_rows_max=10_000_000)


class Mined(NamedTuple):
    """A new block, with each transaction's result and its lines of `console.log` output (`said`)."""

    executed: Executed
    results: Sequence[Result]
    said: Sequence[Sequence[str]] = ()


class DevChain:
    """One chain, of which this process makes every block.

    `chain` builds, executes and stores blocks, as in a real node. `state` is the head's state plus the direct edits
    since, which `state.changes()` returns; `_refresh_head` creates it anew for each head.

    `ledger.edits` and `ledger.randoms` hold what the user has set for a block (edits and base fee; PREVRANDAO), keyed
    by the hash of that block's parent.
    """

    def __init__(
        self,
        genesis: Genesis,
        open_store: Callable[[bytes], Store] = lambda genesis_hash: MemoryStore(),
        clock: DevClock | None = None,
        origin: Origin | None = None,
    ) -> None:
        """Create the chain, or resume it from its store. Raises ConfigError, StoreRefused, StoreDamaged.

        `origin` is the remote chain's state if this chain is a fork (`--fork`).
        """
        self.genesis = genesis
        self.clock = clock or DevClock()
        self.coinbase = genesis.coinbase
        self.origin = origin
        self.ledger = DevLedger(genesis) if origin is None else ForkLedger(genesis, origin)
        block, state = make_genesis_block(genesis, self.ledger, root_of_state)
        if origin is not None:
            block = Block(origin.fork_block.header(block.header))
        self.store = open_store(block.hash)
        self._writes = BatchedStore(self.store)  # the same store, with `as_one` to make several writes atomic
        self.pool = Mempool(self.ledger)
        # By hash, why the last call of `_drop` removed each transaction. `DevBackend` reads and clears it.
        self.dropped: dict[bytes, str] = {}
        # Block building takes `offered` (None: the pool), and reports invalid transactions to `_on_refused`.
        # `preview_block` replaces both for one build.
        self.offered: Sequence[Transaction] | None = None
        self._on_refused: Callable[[Sequence[tuple[Transaction, str]]], None] = self._drop
        # Minimum gas price in wei.
        self.least_price = 0
        # Counts changes other than blocks and transactions, so that `DevView.version` changes with them.
        self.edit_count = 0
        self._snapshots = Snapshots()
        # Counts the rollbacks by `go_back`. It goes into `extra_data`, so that replacement blocks get new hashes.
        self._rollback_count = 0
        # Must precede `Chain.open`, which re-executes a block that a crash interrupted.
        load_block_inputs(self.ledger, self.store)
        self.chain = Chain.open(
            self._writes,
            block,
            state,
            self.ledger,
            chain_id=genesis.chain_id,
            callbacks=ChainCallbacks(
                block_reward=no_reward,
                candidates=lambda skip: self.pool.candidates(skip) if self.offered is None else self.offered,
                on_refused=lambda refused: self._on_refused(refused),  # `preview_block` swaps the handler
            ),
            limits=LIMITS,
        )
        self.chain.flush()
        self._branches = Branches(self.chain, self.ledger, self._writes)  # moves the head, and appends idle blocks
        stored_offset = self._writes.get(Table.CONSENSUS, CLOCK_OFFSET_KEY)
        if stored_offset is None:
            self.clock.set(genesis.timestamp)
        else:
            self.clock.offset_s = int(stored_offset)
        # The fields `_stored_*` mirror the store, so that only changes are written.
        self._stored_offset_s = None if stored_offset is None else int(stored_offset)
        self._stored_settings = read_settings(self.store)
        # Tools tell chains apart by this id. It lasts until a reset, also across restarts.
        self.instance_id: str = self._stored_settings.get("instanceId") or secrets.token_hex(32)
        # Hashes of the pending transactions that the store has, as an ordered set.
        self._stored_pending: dict[bytes, None] = {}
        # Numbers the stored pending transactions, so that they can be loaded in their order of arrival.
        self._arrival_count = 0
        self._resume()

    def _resume(self) -> None:
        """Load the stored settings and pending transactions."""
        settings = self._stored_settings
        if "coinbase" in settings:
            self.coinbase = bytes.fromhex(settings["coinbase"])
        self.least_price = settings.get("leastPrice", self.least_price)
        if "step" in settings:  # `persist` stores both None and 0 as 0; "sameTime" tells them apart
            self.clock.step = 0 if settings.get("sameTime") else (settings["step"] or None)
        self.clock.fixed = settings.get("fixed")
        if (gas_limit := settings.get("gasLimit")) is not None:
            self.ledger.choose_gas_limit(gas_limit)
        self._refresh_head()
        waiting = list(read_waiting(self.store))
        self._stored_pending = dict.fromkeys(transaction_hash for transaction_hash, _ in waiting)
        self._arrival_count = len(waiting)
        for _, raw in waiting:
            with suppress(Refused):  # for example, it is in a block already
                self.pool.add(self.ledger.decode(raw), self.state)
        self.persist()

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

    def add_transaction(self, transaction: Transaction) -> None:
        """Add a transaction to the pool, and store it. Raises Refused.

        Two kinds of transaction that real networks refuse are accepted, because the tools Ape and Brownie send them.
        One that asks for a whole block's gas gets the maximum per transaction instead. One with a gas price of 0 sets
        the next base fee to 0.
        """
        # `detail` has the decoded Ethereum fields.
        if transaction.detail.max_fee < self.least_price:
            prices = f"gas price {transaction.detail.max_fee}, minimum needed {self.least_price}"
            raise Refused("underpriced", f"transaction underpriced: {prices}")
        base_fee, block_gas_limit = self.ledger.terms_after(self.head)
        if transaction.gas > block_gas_limit:
            raise Refused("gas-limit", f"exceeds block gas limit: gas {transaction.gas}, limit {block_gas_limit}")
        # `prepared` is the message for the EVM, whose gas the ledger has capped at the maximum per transaction.
        was_capped = transaction.gas > transaction.prepared.gas
        asks_for_whole_block = transaction.gas in (block_gas_limit, self.head.gas_limit)
        if was_capped and not asks_for_whole_block:
            uncapped = transaction.prepared._replace(gas=transaction.gas)
            raise Refused("gas-per-transaction", explain("gas-per-transaction", uncapped, self.ledger.begins[0].fork))
        with self.restoring_fee():
            if base_fee and not transaction.detail.max_fee and self._chosen_base_fee is None:
                self.choose_fee(0)
            self.pool.add(transaction, self.state)
        self._arrival_count += 1
        batch = Batch()
        batch.put(
            Table.CONSENSUS,
            PENDING_PREFIX + transaction.hash,
            self._arrival_count.to_bytes(ARRIVAL_NUMBER_BYTES) + transaction.raw,
        )
        self._writes.write(batch)
        self._stored_pending[transaction.hash] = None

    @contextmanager
    def restoring_fee(self) -> Iterator[None]:
        """If the body raises after `add_transaction` has set the next base fee to 0, undo that setting."""
        head_before, fee_before = self.head, self._chosen_base_fee
        try:
            yield
        except BaseException:
            if fee_before is None and self._chosen_base_fee == 0 and self.head == head_before:
                self.choose_fee(None)
            raise

    def mine(self, *, transactions_max: int = 0, may_be_empty: bool = True) -> Mined | None:
        """Mine a block with up to `transactions_max` transactions (0: all that fit).

        Returns None if the block would be empty and `may_be_empty` is false.
        """
        self.ledger.outcomes.clear()  # execution refills it with each result, keyed by (sender, nonce)
        timestamp = self.clock.next_timestamp(self.head.timestamp)
        extra = int_to_bytes(self._rollback_count)
        random = self.ledger.randoms.get(self.head.hash) or keccak256(self.head.hash)
        draft = Draft(timestamp, self.coinbase, extra_data=extra, transactions_max=transactions_max, mix_hash=random)
        block = self.chain.build(self.head, draft)
        if not (block.transactions or may_be_empty):
            return None
        self.chain.check(block)
        (executed,) = self.chain.adopt(block.hash).added
        self.clock.on_block_mined(timestamp)
        self._refresh_head()
        self.pool.included(executed.transactions, self.state)
        self.persist()
        outcomes = self.ledger.outcomes
        results = [outcomes[each.sender, each.detail.nonce] for each in executed.transactions]
        return Mined(executed, results, self._console_output(executed) if self.ledger.used_console else ())

    def mine_idle(self, count: int, interval: int = 0) -> Sequence[EncodedHeader]:
        """Append `count` empty blocks without executing them, and return their headers.

        They are `interval` seconds apart; with 0, the clock decides. This shortcut requires that the blocks change
        neither the base fee nor the state, apart from the history of block hashes (EIP-2935). Unless that is certain,
        nothing changes and the result is empty.
        """
        head, clock = self.head, self.clock
        parent = self.chain.header(head.parent_hash)
        if parent is None or head.gas_used or self.pool.stats()["pending"]:
            return ()
        first_time = head.timestamp + interval if interval else clock.next_timestamp(head.timestamp)
        step = interval or clock.step or 1
        last_time = first_time + (count - 1) * step
        if clock.fixed is not None or not self.ledger.stays_idle(head, head.number + count, last_time):
            return ()
        records_hashes = self.ledger.runs_system_code(head, self.state)
        # If blocks call the history contract, it must be the standard one, whose writes are known. Otherwise the empty
        # head block must have left the state unchanged.
        is_predictable = has_standard_history(self.state) if records_hashes else parent.state_root == head.state_root
        time_stands_still = clock.step == 0 and not interval
        if time_stands_still or not is_predictable:
            return ()
        run = IdleRun(head, count, first_time, step, self.coinbase, int_to_bytes(self._rollback_count), records_hashes)
        with collector_paused():
            headers = self._branches.append(run)
        if interval:
            clock.set(last_time)
        self._refresh_head()
        return headers

    def preview_block(
        self, draft: Draft, chosen: Sequence[Transaction] | None
    ) -> tuple[Block, Sequence[Result], Sequence[tuple[Transaction, str]]]:
        """Build a block without adopting it; return it, its results, and the refused transactions with reasons.

        The candidates are `chosen`, or the pool's transactions if that is None. None of them leaves the pool.
        """
        refused: list[tuple[Transaction, str]] = []
        randoms = self.ledger.randoms
        self.offered = chosen
        self._on_refused = refused.extend
        self.ledger.randoms = {**randoms, self.head.hash: draft.mix_hash}
        try:
            block = self.chain.build(self.head, draft)
        finally:
            self.offered = None
            self._on_refused = self._drop
            self.ledger.randoms = randoms
        transactions = map(self.ledger.decode, block.transactions)
        results = [self.ledger.outcomes[each.sender, each.detail.nonce] for each in transactions]
        return block, results, refused

    def _console_output(self, executed: Executed) -> Sequence[Sequence[str]]:
        """Re-execute a block, and return each transaction's `console.log` lines."""
        header, parent = executed.header, executed.header.parent_hash
        context = BlockContext.of(header, lambda number: self.chain.hash_before(parent, number))
        before = self.ledger.with_edits(self.chain.state(parent), parent)
        return block_output(self.ledger, context, [each.prepared for each in executed.transactions], before)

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
            account = account._replace(nonce=1)  # only contracts have storage, and their nonce begins at 1 (EIP-161)
        is_empty = account == (0, 0, EMPTY_CODE_HASH)  # nonce, balance, code hash
        change = AccountChange(None if is_empty else account, storage or {}, wiped=is_empty)  # None deletes it
        checkpoint = self.state.checkpoint()
        write_changes(Changes({address: change}, codes), self.state)
        self._store_edits_since(checkpoint, self._chosen_base_fee)

    def put(self, entries: Mapping[bytes, bytes | None]) -> None:
        """Write raw state entries as a direct edit; a value of None deletes its key."""
        checkpoint = self.state.checkpoint()
        for key, value in entries.items():
            self.state.set(key, value)
        self._store_edits_since(checkpoint, self._chosen_base_fee)

    def move_clock(self, seconds: int) -> int:
        """Move the clock by `seconds`; return its total offset."""
        self.clock.offset_s += seconds
        self._store_clock()
        return self.clock.offset_s

    def snapshot(self) -> int:
        """Take a snapshot and return its number, counted from 1."""
        return self._snapshots.add(self._capture_moment())

    def _capture_moment(self) -> Moment:
        waiting = tuple(filter(None, map(self.pool.get, self.pool.hashes())))
        edits = dict(self.state.changes())
        clock, head = self.clock, self.head.hash
        random, settings = self.ledger.randoms.get(head), self._settings_now()
        return Moment(
            head, edits, waiting, clock.now(), clock.fixed, self.coinbase, self._chosen_base_fee, random, settings
        )

    def remember(self) -> Point:
        """Return a restore point for `restore`."""
        return self._snapshots.remember(self._capture_moment())

    def restore(self, point: Point) -> Sequence[Header] | None:
        """Restore a point. Return the removed blocks, newest first; None if a `reset` has invalidated the point."""
        moment = self._snapshots.restore(point)
        return None if moment is None else self._restore_atomically(moment)

    def _settings_now(self) -> Settings:
        return Settings(self.ledger.chain_id, self.ledger.chosen_gas_limit, self.least_price, self.clock.step)

    def _restore_settings(self, settings: Settings) -> None:
        """Set the rules for the next blocks as they were at a snapshot."""
        self.least_price, self.clock.step = settings.least_price, settings.step
        if settings.gas_limit != self.ledger.chosen_gas_limit:
            self.choose_gas_limit(settings.gas_limit)
        if settings.chain_id != self.ledger.chain_id:
            self.choose_chain_id(settings.chain_id)

    def revert(self, number: int) -> Sequence[Header] | None:
        """Revert to a snapshot and drop later ones. Return the removed blocks, newest first; None if unknown."""
        moment = self._snapshots.revert(number)
        return None if moment is None else self._restore_atomically(moment)

    def reset(self) -> Sequence[Header]:
        """Return to genesis with the current time, and drop all snapshots."""
        self.instance_id = secrets.token_hex(32)
        self._snapshots.clear()
        genesis = self.chain.genesis
        self.clock.offset_s = 0
        now = max(self.clock.now(), genesis.timestamp)
        return self._restore_atomically(
            Moment(genesis.hash, edits={}, waiting=(), now=now, fixed=None, coinbase=self.genesis.coinbase)
        )

    def reset_copy(self) -> DevChain:
        """Return another chain in memory with the same genesis, clock and settings, as `reset` would leave this one."""
        another = DevChain(self.genesis, clock=self.clock)
        another._restore_settings(self._settings_now())
        another.reset()
        return another

    def snapshots(self) -> dict[str, tuple[int, str]]:
        """Return the head's number and hash for each snapshot id."""
        heads = {}
        for snapshot_id, moment in self._snapshots.moments.items():
            header = self.chain.header(moment.head)
            heads[hex(snapshot_id)] = (0 if header is None else header.number, "0x" + moment.head.hex())
        return heads

    def go_back(self, depth: int) -> Sequence[Header]:
        """Remove the newest `depth` blocks and the edits since. Pending transactions stay."""
        target = self.chain.canonical(self.head.number - depth)
        if target is None or not depth:
            return ()
        self._rollback_count += 1
        waiting = tuple(filter(None, map(self.pool.get, self.pool.hashes())))
        now, fixed = self.clock.now(), self.clock.fixed
        moment = Moment(target.hash, edits={}, waiting=waiting, now=now, fixed=fixed, coinbase=self.coinbase)
        return self._restore_atomically(moment)

    def _restore_atomically(self, moment: Moment) -> Sequence[Header]:
        """Put the chain into the state of `moment`. Return the removed blocks, newest first."""
        # Head and edits must be stored atomically: after a crash the newest blocks are re-executed, and they need the
        # edits of their own branch.
        with collector_paused(), self._writes.as_one():
            return self._restore_moment(moment)

    def _restore_moment(self, moment: Moment) -> Sequence[Header]:
        removed = self._branches.switch_to(moment.head)
        self._branches.prune(self._snapshots.heads)  # forgets removed blocks that nothing can restore
        self.clock.set(moment.now)
        self.clock.fixed = moment.fixed
        self.coinbase = moment.coinbase
        write_edits(self.ledger, self._writes, moment.head, dict(moment.edits), moment.next_fee)
        write_random(self.ledger, self._writes, moment.head, moment.random)
        if moment.settings is not None:
            self._restore_settings(moment.settings)
        self.empty_pool()
        self._refresh_head()
        for transaction in moment.waiting:
            with suppress(Refused):
                self.add_transaction(transaction)
        self.persist()
        return removed

    def empty_pool(self) -> None:
        """Drop all pending transactions."""
        self.edit_count += 1
        self.pool = Mempool(self.ledger)
        self.pool.expect(self.head)
        self.persist()

    def choose_fee(self, base_fee: int | None) -> None:
        """Set the next block's base fee in wei per gas (None: by EIP-1559); later ones adjust from there."""
        self._store_edits_since(self.state.checkpoint(), base_fee)  # an edit with no state writes, only the fee
        self.pool.expect(self.head)

    def choose_gas_limit(self, gas_limit: int | None) -> None:
        """Set the gas limit of all blocks from now on. None restores the limit of genesis."""
        self.ledger.choose_gas_limit(gas_limit)
        self.edit_count += 1
        self.pool.expect(self.head)
        self.persist()

    def choose_chain_id(self, chain_id: int) -> None:
        """Set the chain id of future blocks. Old transactions stay valid."""
        self.chain.flush()  # contracts can read the id, so old blocks must not be re-executed with the new one
        self.ledger.choose_chain_id(chain_id)
        self.edit_count += 1
        batch = Batch()
        earlier_ids = self._writes.get(Table.CONSENSUS, CHAIN_IDS_KEY) or b""  # as in b",5,7"; a restart replays them
        batch.put(Table.CONSENSUS, CHAIN_IDS_KEY, earlier_ids + b",%d" % chain_id)
        self._writes.write(batch)

    def choose_random(self, word: bytes) -> None:
        """Set PREVRANDAO of the next block."""
        self.edit_count += 1
        write_random(self.ledger, self._writes, self.head.hash, word)

    @property
    def _chosen_base_fee(self) -> int | None:
        """The next block's base fee, if it was set."""
        edits = self.ledger.edits.get(self.head.hash)
        return None if edits is None else edits.fee

    def _refresh_head(self) -> None:
        """Refresh state, pool and stored clock after a change of the head or its edits."""
        self.state = self.ledger.with_edits(self.chain.state(self.head.hash), self.head.hash)
        self.pool.expect(self.head)  # re-ranks the pool by the fees of the next block
        self._store_clock()

    def _store_edits_since(self, checkpoint: int, fee: int | None) -> None:
        """Store the state writes since `checkpoint` as direct edits, with `fee` as the next base fee."""
        self.edit_count += 1
        head, entries = self.head.hash, self.state.changes()
        stored = self.ledger.edits.get(head)
        # `changes()` returns the state's own dictionary, so `is` tells whether this very `self.state` was stored.
        if stored is None or stored.entries is not entries:
            write_edits(self.ledger, self._writes, head, entries, fee)
            return
        # Its earlier writes are stored, so append a row with only the new ones; `parts` counts such rows. A row borrows
        # the encoding of an undo record: one integer and a set of state entries.
        batch = Batch()
        new_entries = self.state.changes_since(checkpoint)
        encoded_fee = 0 if fee is None else fee + 1
        batch.put(Table.CONSENSUS, part_key(head, stored.parts), encode_undo(encoded_fee, new_entries))
        self.ledger.edits[head] = Edits(entries, fee, stored.parts + 1)
        self._writes.write(batch)

    def persist(self) -> None:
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
        if settings != self._stored_settings:
            self._stored_settings = settings
            batch.put(Table.CONSENSUS, SETTINGS_KEY, json.dumps(settings).encode())
        for transaction_hash in [each for each in self._stored_pending if self.pool.get(each) is None]:
            del self._stored_pending[transaction_hash]
            batch.delete(Table.CONSENSUS, PENDING_PREFIX + transaction_hash)
        if batch.operations:
            self._writes.write(batch)

    def _store_clock(self) -> None:
        """Persist the clock's offset if it changed."""
        if self.clock.offset_s != self._stored_offset_s:
            self._stored_offset_s = self.clock.offset_s
            batch = Batch()
            batch.put(Table.CONSENSUS, CLOCK_OFFSET_KEY, str(self._stored_offset_s).encode())
            self._writes.write(batch)
