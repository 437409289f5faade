"""Test-only RPC methods for time, mining, block settings and snapshots.

`rpc_table` registers them. The handlers' docstrings appear in the RPC reference. A handler that changes the chain's
settings or pool directly calls `persist`, which writes them to the database.

`DevChain` holds the blocks, the pool of pending transactions and the clock. `DevBackend` decides when to mine: for each
transaction (*automine*), at an interval of real time, or on request. A block's timestamp is a separate matter. It
follows the clock, unless `clock.fixed` sets it for the next block, or `clock.step` sets its distance from the parent's.

Source: the references of Anvil (`anvil_*`), Hardhat (`hardhat_*`) and Ganache (`evm_*`).
Where these differ, Anvil's behaviour applies.
"""

from typing import Any

import orjson

from raclette.dev.backend import DevBackend
from raclette.dev.chain import DevChain
from raclette.dev.method_prefixes import register_prefixed
from raclette.dev.parameter_types import (
    BLOCKS,
    CHAIN_ID,
    GAS,
    MINE_OPTIONS,
    NUMBER,
    REPLACEMENTS,
    TIME,
    TIME_MAX,
    MineOptions,
    Replacement,
)
from raclette.dev.signing import Signing
from raclette.primitives.errors import Refused
from raclette.rpc.errors import invalid_parameters, refusal, server_error
from raclette.rpc.methods.blocks import block_by_ref
from raclette.rpc.parameter_types import ADDRESS, BOOLEAN, HASH, BlockRef
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, MethodTable, Parameter

# Anvil's clients give the mining interval in seconds, and Hardhat's in milliseconds, under one method name. Values up
# to this count as seconds, and larger ones as milliseconds.
INTERVAL_MAX = 100
# From this number on a time is in milliseconds: in seconds, it would be the year 5138.
MILLISECONDS_MIN = 10**11


class Controls:
    """The handlers. Each gets the request's `Context`, then the parsed parameters that `register` lists for it."""

    def __init__(self, backend: DevBackend, signing: Signing) -> None:
        self._backend, self._signing = backend, signing

    @property
    def _dev(self) -> DevChain:
        return self._backend.dev  # not cached, since a reset of the chain replaces it

    # Time

    def increase_time(self, _: Context, seconds: int) -> int:
        """Make the next block at least `seconds` later than the head; return the clock's total offset."""
        now = self._dev.clock.now()
        # Each block is at least a second later than its parent, so after many quick blocks the head is ahead of the
        # clock. Add that lead.
        seconds += max(0, self._dev.head.timestamp - now)
        if now + seconds > TIME_MAX:
            raise invalid_parameters(f"invalid argument 0: the new time would exceed the maximum timestamp, {TIME_MAX}")
        return self._dev.move_clock(seconds)

    def set_time(self, _: Context, time: int) -> int:
        """Set the clock, in Unix seconds or milliseconds; return the seconds that it moved forward."""
        seconds = time // 1_000 if time >= MILLISECONDS_MIN else time
        change_s = seconds - self._dev.clock.now()
        self._dev.move_clock(change_s)
        return max(0, change_s)

    def set_next_timestamp(self, _: Context, timestamp: int) -> None:
        """Set the next block's timestamp in Unix seconds; the clock continues from there."""
        self._dev.clock.fixed = self._check_after_head(timestamp)
        self._dev.persist()

    def set_step(self, _: Context, seconds: int) -> None:
        """Fix the seconds between block timestamps; with 0, all get their parent's."""
        self._dev.clock.step = seconds
        self._dev.persist()

    def set_step_ms(self, context: Context, milliseconds: int) -> None:
        """Fix the milliseconds between block timestamps."""
        self.set_step(context, milliseconds // 1_000)

    def remove_step(self, _: Context) -> bool:
        """Let timestamps follow the clock again; return whether an interval was set."""
        had_one, self._dev.clock.step = self._dev.clock.step is not None, None
        self._dev.persist()
        return had_one

    def _check_after_head(self, timestamp: int) -> int:
        last = self._dev.head.timestamp
        if timestamp <= last:
            raise server_error(f"timestamp {timestamp} is not after the newest block's, which is {last}")
        return timestamp

    # Blocks

    async def evm_mine(self, _: Context, wanted: MineOptions) -> str:
        """Mine the pending transactions now, at the given timestamp if any."""
        if wanted.timestamp is not None:
            self._dev.clock.fixed = self._check_after_head(wanted.timestamp)
        await self._backend.mine_many(wanted.blocks)
        return "0x0"

    async def mine_detailed(self, context: Context, wanted: MineOptions) -> list[Any]:
        """Mine as `evm_mine` does; return the new blocks with their transactions."""
        before = self._dev.head.number
        await self.evm_mine(context, wanted)
        numbers = range(before + 1, self._dev.head.number + 1)
        blocks = [await block_by_ref(context, BlockRef(number=number), full=True) for number in numbers]
        return [orjson.Fragment(block.text) for block in blocks if block is not None]  # `text` is already JSON

    async def mine(self, _: Context, blocks: int, interval: int) -> None:
        """Mine `blocks` blocks whose timestamps are `interval` seconds apart."""
        await self._backend.mine_many(blocks, interval)

    def set_automine(self, _: Context, wanted: bool) -> None:
        """Mine a block for each transaction, or only on request."""
        self._backend.mine_every(0)  # stops interval mining
        self._backend.automine = wanted

    def start_mining(self, context: Context) -> None:
        """Mine a block for each transaction."""
        self.set_automine(context, True)

    def stop_mining(self, context: Context) -> None:
        """Mine only on request."""
        self.set_automine(context, False)

    def get_automine(self, _: Context) -> bool:
        """Return whether automine is on."""
        return self._backend.automine

    def set_interval(self, _: Context, seconds: int) -> None:
        """Mine only at this interval; 0: only on request."""
        self._backend.mine_every(seconds if seconds <= INTERVAL_MAX else seconds / 1_000)

    def get_interval(self, _: Context) -> float | None:
        """Return the mining interval in seconds; null if interval mining is off."""
        return self._backend.interval or None

    def drop(self, _: Context, transaction_hash: bytes) -> str | None:
        """Drop a pending transaction; return its hash, or null if there is none."""
        dropped = self._dev.pool.discard(transaction_hash)
        self._dev.persist()
        return None if dropped is None else hex_data(transaction_hash)

    def drop_and_confirm(self, context: Context, transaction_hash: bytes) -> bool:
        """Drop a pending transaction; return whether it existed."""
        return self.drop(context, transaction_hash) is not None

    def drop_from_sender(self, _: Context, sender: bytes) -> None:
        """Drop the sender's pending transactions."""
        for transaction in list(map(self._dev.pool.get, self._dev.pool.hashes())):
            if transaction is not None and transaction.sender == sender:
                self._dev.pool.discard(transaction.hash)
        self._dev.persist()

    def drop_all(self, _: Context) -> None:
        """Drop all pending transactions."""
        self._dev.empty_pool()

    def set_coinbase(self, _: Context, address: bytes) -> None:
        """Set the beneficiary of the next blocks."""
        self._dev.coinbase = address
        self._dev.persist()

    def choose_fee(self, _: Context, base_fee: int) -> None:
        """Set the next block's base fee in wei per gas; later ones adjust from there."""
        self._dev.choose_fee(base_fee)

    def choose_gas_limit(self, _: Context, gas_limit: int) -> bool:
        """Set the gas limit of future blocks."""
        self._dev.choose_gas_limit(gas_limit)
        return True

    def set_min_gas_price(self, _: Context, price: int) -> None:
        """Set the minimum gas price in wei."""
        self._dev.least_price = price
        self._dev.persist()

    def choose_chain_id(self, _: Context, chain_id: int) -> None:
        """Set the chain id. Transactions signed for another one are refused."""
        self._dev.choose_chain_id(chain_id)

    def choose_random(self, _: Context, word: int) -> None:
        """Set PREVRANDAO of the next block."""
        self._dev.choose_random(word.to_bytes(32))

    # Snapshots and rollbacks

    def snapshot(self, _: Context) -> str:
        """Take a snapshot and return its id."""
        return hex(self._dev.snapshot())

    def revert(self, _: Context, number: int) -> bool:
        """Revert to a snapshot, which stays valid, and drop later ones. Return false if it is unknown."""
        removed = self._dev.revert(number)
        if removed is not None:
            self._backend.publish_reverted(removed)  # notifies subscribers of the removed blocks
        return removed is not None

    def rollback(self, _: Context, depth: int) -> None:
        """Remove the newest `depth` blocks."""
        self._backend.publish_reverted(self._dev.go_back(self._check_depth(depth)))

    async def reorganise(self, context: Context, depth: int, replacements: list[Replacement]) -> None:
        """Replace the newest `depth` blocks with as many new ones that contain these transactions."""
        removed = self._dev.go_back(self._check_depth(depth))
        self._backend.publish_reverted(removed)
        # Pause automine, or each replacement would get its own block. `block_index` 0 is the first new block.
        automine, self._backend.automine = self._backend.automine, False
        try:
            for index in range(depth):
                for transaction, block_index in replacements:
                    if block_index == index:
                        await self._send(context, transaction)
                await self._backend.mine()
        finally:
            self._backend.automine = automine

    async def _send(self, context: Context, transaction: Any) -> None:
        """Submit a replacement: a dict of fields as for `eth_sendTransaction`, or a signed transaction's bytes."""
        if isinstance(transaction, dict):
            await self._signing.send_unsigned(context, transaction)
            return
        try:
            await self._backend.submit(transaction)
        except Refused as refused:
            raise refusal(refused) from None

    def _check_depth(self, depth: int) -> int:
        blocks = self._dev.head.number - self._dev.chain.genesis.number  # on a fork, genesis need not be block 0
        if depth > blocks:
            raise invalid_parameters(
                f"invalid argument 0: cannot remove {depth} blocks; this chain has mined only {blocks}"
            )
        return depth

    def register(self, table: MethodTable) -> None:
        """Add these methods to the table, once per prefix: "evm anvil", "revert" gives evm_revert and anvil_revert."""

        def add(tools: str, name: str, handler: Any, *parameters: Parameter, returns: str = "null") -> None:
            register_prefixed(table, tools, name, handler, *parameters, returns=returns)

        # Parameter(name, type, default); without a default it is required. `returns` is only text for the reference.
        address, wanted = Parameter("address", ADDRESS), Parameter("wanted", BOOLEAN)
        seconds, timestamp = Parameter("seconds", TIME), Parameter("timestamp", TIME)
        mine_options = Parameter("wanted", MINE_OPTIONS, MineOptions())
        blocks, interval = Parameter("blocks", BLOCKS, 1), Parameter("interval", TIME, 0)
        amount, number = Parameter("amount", NUMBER), Parameter("number", NUMBER)
        transaction_hash, depth = Parameter("hash", HASH), Parameter("depth", BLOCKS, 1)
        add("evm anvil", "increaseTime", self.increase_time, seconds, returns="seconds")
        add("evm anvil", "setTime", self.set_time, timestamp, returns="seconds")
        add("evm anvil", "setNextBlockTimestamp", self.set_next_timestamp, timestamp)
        add("anvil", "setBlockTimestampInterval", self.set_step, seconds)
        add("hardhat", "setBlockTimestampInterval", self.set_step_ms, Parameter("milliseconds", TIME))
        add("anvil", "removeBlockTimestampInterval", self.remove_step, returns="boolean")
        add("evm", "mine", self.evm_mine, mine_options, returns="0x0")
        add("evm anvil", "mine_detailed", self.mine_detailed, mine_options, returns="array of blocks")
        add("anvil hardhat", "mine", self.mine, blocks, interval)
        add("evm anvil", "setAutomine", self.set_automine, wanted)
        add("anvil hardhat", "getAutomine", self.get_automine, returns="boolean")
        add("evm anvil", "setIntervalMining", self.set_interval, seconds)
        add("miner", "start", self.start_mining)
        add("miner", "stop", self.stop_mining)
        add("eth", "mining", self.get_automine, returns="boolean")
        add("anvil", "getIntervalMining", self.get_interval, returns="seconds or null")
        add("anvil", "dropTransaction", self.drop, transaction_hash, returns="hash or null")
        add("hardhat", "dropTransaction", self.drop_and_confirm, transaction_hash, returns="boolean")
        add("anvil hardhat", "dropAllTransactions", self.drop_all)
        add("anvil", "removePoolTransactions", self.drop_from_sender, address)
        add("anvil hardhat", "setCoinbase", self.set_coinbase, address)
        add("anvil hardhat", "setNextBlockBaseFeePerGas", self.choose_fee, amount)
        add("evm anvil", "setBlockGasLimit", self.choose_gas_limit, Parameter("gas", GAS), returns="true")
        add("anvil hardhat", "setMinGasPrice", self.set_min_gas_price, amount)
        add("anvil", "setChainId", self.choose_chain_id, Parameter("chain id", CHAIN_ID))
        add("anvil hardhat", "setPrevRandao", self.choose_random, Parameter("word", NUMBER))
        add("evm anvil", "snapshot", self.snapshot, returns="number")
        add("evm anvil", "revert", self.revert, number, returns="boolean")
        add("anvil", "rollback", self.rollback, depth)
        add("anvil", "reorg", self.reorganise, depth, Parameter("transactions", REPLACEMENTS, []))
