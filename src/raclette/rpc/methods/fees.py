"""RPC methods for fees: gas price, priority fee and fee history.

Under EIP-1559 a transaction pays, for each unit of gas, its block's *base fee* plus a *tip* (the priority fee). Wallets
use these methods to choose what to offer. The base fee may rise while a transaction waits, so there are two forecasts:

- `terms_after(ledger, header)` gives the base fee and gas limit of the block after `header`.
- `lasting_fee` gives the base fee after two more full blocks. Suggested prices use this one.

A *ledger* is the chain's state machine. If it `has_accounts`, its transactions are Ethereum's, whose price depends on
the base fee. Other ledgers' transactions offer a fixed `fee`. The handlers' docstrings are published as documentation.
"""

import asyncio
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.ledger import optional_members
from raclette.chain.next_block_fees import has_free_gas, lasting_fee, terms_after
from raclette.ledgers.evm.schedule import GAS_BLOB
from raclette.node.view import NodeView
from raclette.rpc.encoding import ResultCache
from raclette.rpc.lookup import has_accounts, in_memory, require_header
from raclette.rpc.parameter_types import BLOCK, COUNT, PERCENTILES, BlockRef
from raclette.rpc.render import BLOB_BASE_FEE, gas_used, price_paid
from raclette.rpc.table import Context, Finds, MethodTable, Parameter, Reads
from raclette.rpc.tips import TIPS_PER_TURN, tip_of

# The mempool is *busy* above this percentage of its capacity. The suggested tip then outbids, by 1 wei, the last of the
# TOP_TRANSACTIONS that a block would take first.
BUSY_PERCENT = 50
TOP_TRANSACTIONS = 200
# Blocks whose tips stay in memory.
TIPS_KEPT_MAX = 256

# One block's pairs of (tip in wei per gas, total gas of the transactions that paid it), cheapest first.
_Tips = list[tuple[int, int]]


def suggested_tip(view: NodeView) -> int:
    """Return the tip to suggest, in wei per gas: the node's default, unless gas has a price and the mempool is busy."""
    stats = view.mempool()
    if has_free_gas(view.ledger) or stats["pending"] * 100 <= stats["limit"] * BUSY_PERCENT:
        return view.usual_tip
    best = view.pooled_transactions(TOP_TRANSACTIONS)
    if not best:
        return view.usual_tip
    base_fee = terms_after(view.ledger, view.head).base_fee
    # `detail` is the decoded Ethereum transaction, and `price` what it would pay per gas at this base fee.
    price = best[-1].detail.price(base_fee) if has_accounts(view.ledger) else best[-1].fee
    return int(max(0, price - base_fee)) + 1


def max_priority_fee(context: Context) -> str:
    """Suggest a priority fee for the next blocks, in wei per gas. It can rise once the mempool is half full."""
    return hex(suggested_tip(context.view))


def gas_price(context: Context) -> str:
    """Return base fee plus suggested priority fee, in wei per gas; enough even after two full blocks."""
    return hex(lasting_fee(context.view.ledger, context.view.head) + suggested_tip(context.view))


def fees_with_defaults(view: NodeView, fields: Mapping[str, Any]) -> tuple[int, int]:
    """Return (tip, max fee) in wei per gas for a request's parsed transaction, suggesting whichever is missing.

    A legacy `gasPrice` counts as both. A suggested tip never exceeds the caller's max fee.
    """
    price = fields.get("gasPrice")
    if price is not None:
        return price, price
    max_fee, tip = fields.get("maxFeePerGas"), fields.get("maxPriorityFeePerGas")
    if tip is None:
        tip = suggested_tip(view) if max_fee is None else min(max_fee, suggested_tip(view))
    return tip, (lasting_fee(view.ledger, view.head) + tip if max_fee is None else max_fee)


def base_fee(context: Context) -> str:
    """Return the next block's base fee, in wei per gas."""
    return hex(terms_after(context.view.ledger, context.view.head).base_fee)


def blob_base_fee(_: Context) -> str:
    """Return the price of blob gas in wei, always the minimum. Only development chains have blobs."""
    return hex(BLOB_BASE_FEE)


class FeeHistory:
    """Handler of `eth_feeHistory`, with a cache of each block's tips."""

    def __init__(self) -> None:
        self._tips: ResultCache[_Tips] = ResultCache(TIPS_KEPT_MAX)

    async def answer(
        self, context: Context, count: int, newest: BlockRef, percentiles: tuple[float, ...] | None
    ) -> dict[str, Any]:
        """Return base fees, gas usage and gas-weighted priority fee percentiles of the blocks up to `newest`.

        The last base fee is that of the following block. A block count above the limit is reduced to it.
        """
        view, limits = context.view, context.limits
        if count == 0:
            return {"oldestBlock": "0x0", "baseFeePerGas": [], "gasUsedRatio": []}
        # Percentiles ("reward" in the answer) need each block's body and receipts, so they have their own limit.
        count = min(count, limits.reward_history_max if percentiles else limits.fee_history_max)
        last = require_header(view, newest)
        headers, next_base_fee = await _last_headers(view, last, count), terms_after(view.ledger, last).base_fee
        blob_gas_limit = GAS_BLOB * optional_members(view.ledger).blobs_per_block
        history: dict[str, Any] = {
            "oldestBlock": hex(headers[0].number),
            "baseFeePerGas": [hex(fee) for fee in (*(header.base_fee for header in headers), next_base_fee)],
            "gasUsedRatio": [header.gas_used / header.gas_limit if header.gas_limit else 0.0 for header in headers],
            "baseFeePerBlobGas": [hex(BLOB_BASE_FEE)] * (len(headers) + 1),
            "blobGasUsedRatio": [header.blob_gas / (blob_gas_limit or 1) for header in headers],
        }
        if percentiles:
            history["reward"] = rewards = []
            for header in headers:
                tips = await self._tips_of(context, header)
                rewards.append([hex(tip) for tip in pick_percentiles(tips, percentiles)])
        return history

    async def _tips_of(self, context: Context, header: Header) -> _Tips:
        """Return a block's tips. A block whose body the node lacks counts as empty."""

        async def make() -> _Tips:
            block = context.view.block(header.hash)
            return [] if block is None else await _read_tips(context, block)

        return await self._tips.recall(header.hash, make)  # calls `make` unless the result is cached


async def _last_headers(view: NodeView, last: Header, count: int) -> list[Header]:
    """Return up to `count` headers ending with `last`, oldest first. Blocks below `view.first` are pruned."""
    headers = [last]
    while len(headers) < count and headers[-1].number > view.first:
        await asyncio.sleep(0)  # lets the node's other tasks run during a long walk
        parent = view.header(headers[-1].parent_hash)
        if parent is None:
            break
        headers.append(parent)
    return headers[::-1]


async def _read_tips(context: Context, block: Block) -> _Tips:
    """Return the gas that the block's transactions used at each tip."""
    view = context.view
    receipts = await context.lookup.receipts(view, block)
    base_fee = block.header.base_fee
    is_ethereum = has_accounts(view.ledger)
    # Decoding is slow, so use the decoded transactions if the chain still holds them (else None). Failing that,
    # `tip_of` reads an Ethereum transaction's fee fields without recovering its sender. Other ledgers must decode.
    executed = in_memory(view, block)
    gas_by_tip: dict[int, int] = defaultdict(int)
    for i, raw in enumerate(block.transactions):
        if executed is not None:
            tip = price_paid(executed.transactions[i], block.header) - base_fee
        else:
            tip = tip_of(raw, base_fee) if is_ethereum else view.ledger.decode(raw).fee - base_fee
        gas_by_tip[tip] += gas_used(receipts, i)
        # Yield to the event loop regularly, and after each `ledger.decode`, which may be slow.
        if not i % TIPS_PER_TURN or not (executed or is_ethereum):
            await asyncio.sleep(0)
    return sorted(gas_by_tip.items())


def pick_percentiles(tips: _Tips, percentiles: tuple[float, ...]) -> list[int]:
    """Return the tip at each of the ascending `percentiles` of the block's gas; zeros for an empty block.

    With 30 gas at tip 1 and 70 gas at tip 5, percentiles up to 30 give 1, and higher ones give 5.
    """
    if not tips:
        return [0] * len(percentiles)
    total = sum(gas for _, gas in tips)
    picked, position, cumulative_gas = [], 0, tips[0][1]
    for percentile in percentiles:
        threshold = total * percentile / 100
        while cumulative_gas < threshold and position < len(tips) - 1:
            position += 1
            cumulative_gas += tips[position][1]
        picked.append(tips[position][0])
    return picked


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    history = FeeHistory()

    async def fee_history(
        context: Context, count: int, newest: BlockRef, percentiles: tuple[float, ...] | None
    ) -> dict[str, Any]:
        return await history.answer(context, count, newest, percentiles)

    fee_history.__doc__ = FeeHistory.answer.__doc__  # a handler's docstring is the RPC method's documentation
    table.add("eth_gasPrice", Reads.NODE, returns="quantity", example="0x0")(gas_price)
    table.add("eth_baseFee", Reads.NODE, returns="quantity", example="0x7")(base_fee)
    table.add("eth_blobBaseFee", Reads.NODE, returns="quantity", example="0x1")(blob_base_fee)
    table.add("eth_maxPriorityFeePerGas", Reads.NODE, returns="quantity", example="0x0")(max_priority_fee)
    table.add(
        "eth_feeHistory",
        Finds.FEES,
        Parameter("blocks", COUNT),
        Parameter("newest", BLOCK),
        Parameter("percentiles", PERCENTILES, None),
        returns="object",
        example={
            "oldestBlock": "0xa",
            "baseFeePerGas": ["0x0", "0x0"],
            "gasUsedRatio": [0.1],
            "reward": [["0x0", "0x1"]],
        },
    )(fee_history)
