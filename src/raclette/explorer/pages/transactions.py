"""The transaction list, and the transaction page: summary, finality, fields, events and trace.

`show_many` and `show_one` each return a template's name, a title and the template's variables. Their `Reader` serves
one request: `visit` is that request, `view` the node's chain, and `context` gives access to the RPC layer.

The node stores receipts, but no *trace*: the calls and state changes inside a transaction. Getting one means executing
the block again up to that transaction. The page does so if that is cheap, or if the URL has the parameter `inside`.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple

import orjson

from raclette.chain.address_index import END, Place
from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.explorer.authorizations import read_authorizations
from raclette.explorer.decoding import Call, Change, NamedValue, read_calls, read_changes, read_event, values_of
from raclette.explorer.history import read_cursor, read_transfer
from raclette.explorer.reader import NotFound, Reader, as_bytes
from raclette.explorer.rendering import PageContent
from raclette.explorer.transaction_outcomes import Outcome
from raclette.explorer.transaction_rows import ROWS_A_PAGE, latest_rows, make_row
from raclette.explorer.transaction_status import find_transaction
from raclette.explorer.transaction_stories import decode_call
from raclette.explorer.transaction_summaries import has_encrypted_memo, memo_length
from raclette.ledgers.coins.script import owner_of
from raclette.ledgers.coins.transaction import Spend
from raclette.node.view import Located
from raclette.rpc.errors import RpcError
from raclette.rpc.lookup import has_contracts
from raclette.rpc.methods.traces import trace_transaction
from raclette.rpc.render import gas_used
from raclette.rpc.traces.options import read_tracer
from raclette.wallet.pruned_nodes import pruning_note
from raclette.wallet.status_reasons import UNRECORDED

# Most blocks searched for one page of the list.
BLOCKS_SEEN_MAX = 1_000
DATA_BYTES_SHOWN = 2_048
EVENTS_SHOWN = 100
# A trace is cheap if the transaction used at most QUICK_GAS, and the transactions before it in its block used at
# most QUICK_GAS_BEFORE together. It then takes a few milliseconds.
QUICK_GAS, QUICK_GAS_BEFORE = 300_000, 3_000_000
# Most bytes of trace parsed for a page: about 10 milliseconds.
TRACE_BYTES_MAX = 4_000_000
# EVM errors in plain words.
_ERROR_TEXTS = {
    "execution reverted": "the contract reverted",
    "out of gas": "it needed more gas than its sender allowed",
    "insufficient balance for transfer": "the balance was too low for a transfer",
    "max call depth exceeded": "contract calls were nested too deeply",
    "invalid opcode": "the contract executed an invalid opcode",
    "max code size exceeded": "the new contract is too large",
    "contract address collision": "there is a contract at its address already",
    "contract creation code storage out of gas": "it needed more gas than its sender allowed",
}


class CalledFunction(NamedTuple):
    """A called function and its arguments."""

    name: str
    values: list[NamedValue]


class TraceDetails(NamedTuple):
    """A transaction's call tree and state changes. Both are empty if `is_long` or `missing` is set."""

    is_long: bool = False  # the trace is expensive and was not requested
    why: str = ""  # why the transaction failed, in plain words
    words: str = ""  # the contract's revert reason
    missing: str = ""  # why the node cannot provide the trace
    calls: Sequence[Call] = ()
    more: int = 0  # the number of calls left out
    changes: Sequence[Change] = ()


async def show_many(reader: Reader) -> PageContent:
    """List the chain's transactions, newest first, from the query parameter `before` on."""
    cursor = read_cursor(reader, "before")
    start = Place.decode(cursor) if cursor else END  # a `Place` is a position in the chain; END is after all others
    rows, older = await latest_rows(reader, ROWS_A_PAGE, BLOCKS_SEEN_MAX, start)  # `older` starts the next page, if any
    values = {"rows": rows, "older": older and f"0x{older.encode().hex()}", "blocks_seen": BLOCKS_SEEN_MAX}
    return PageContent("transactions.html", "Transactions", values)


async def show_one(reader: Reader, name: str) -> PageContent:
    """Show a transaction that is in a block, pending, or removed from the mempool. `name` is its hash in the URL."""
    transaction_hash = as_bytes(name, size=32)  # None if malformed
    found = None if transaction_hash is None else find_transaction(reader, transaction_hash)
    if found is None:
        # The note says if the node has pruned old blocks; `view.first` is the oldest that it has.
        raise NotFound(f"This node knows no transaction {name[:80]}{pruning_note(reader.view.first)}.")
    transaction = found.transaction
    location = found.where  # its block's header and its index there; None unless it is in a block
    # `detail` is the ledger's decoded form. Call data and the gas price are shown only for Ethereum's format.
    detail = transaction.detail if isinstance(transaction.detail, EthereumTransaction) else None
    receipt_values = None if location is None else await _read_receipt(reader, location, transaction)
    call = None if detail is None else await decode_call(reader, detail)  # None if the function is unknown
    outcome = None if receipt_values is None else receipt_values["ran"]
    # Only re-executing the block shows which authorizations (EIP-7702) were applied. Unlike for a trace, only the
    # cost of the earlier transactions decides whether that is cheap.
    may_replay = receipt_values is not None and (receipt_values["is_early"] or "inside" in reader.visit.query)
    values = {
        "transaction": transaction,
        "detail": detail,
        "pieces": _inputs_and_outputs(transaction),
        "data": b"" if detail is None else detail.data,
        "data_shown": DATA_BYTES_SHOWN,
        # The summary, as in the list of transactions.
        "row": await make_row(reader, transaction, location.header if location else None, outcome),
        # The contract function that the sender called; `entry` is its ABI entry.
        "asked": None if call is None else CalledFunction(call.entry.name, values_of(call)),
        # The length of an encrypted message to the recipient, whose text cannot be shown.
        "letter": memo_length(transaction) if has_encrypted_memo(transaction) else None,
        "where": location,
        "known": found,  # what the node knows of the transaction's status
        "unrecorded": UNRECORDED,  # the text for a failure whose reason is unknown
        "is_final": location is not None and location.header.number <= reader.view.finalized.number,
        "outcome": receipt_values,  # all of `_read_receipt`, not just the `Outcome`
        "authorizations": await read_authorizations(reader, transaction, replay=may_replay),
        "inside": await _trace(reader, transaction, receipt_values),
    }
    return PageContent("transaction.html", "Transaction", values)


def _inputs_and_outputs(transaction: Transaction) -> dict[str, list[tuple[bytes, int]]]:
    """Return (owner, amount) of the inputs and non-zero outputs on the UTXO ledger `coins`; empty on others."""
    spend = transaction.detail
    if not isinstance(spend, Spend):
        return {}
    spent = [coin.output for coin in spend.coins]  # an input is an earlier transaction's output
    created = [output for output in spend.outputs if output.amount]
    # An output's `lock` is the script that says who may spend it.
    return {
        "Inputs": [(owner_of(output.lock), output.amount) for output in spent],
        "Outputs": [(owner_of(output.lock), output.amount) for output in created],
    }


async def _read_receipt(reader: Reader, location: Located, transaction: Transaction) -> dict[str, Any]:
    """Return what the receipt tells about the execution, for the template and for deciding whether to trace."""
    receipts = await reader.context.lookup.receipts(reader.view, reader.block(location.header))
    receipt = receipts[location.index]
    gas = gas_used(receipts, location.index)  # its own; `cumulative_gas` includes the block's earlier transactions
    detail = transaction.detail
    price = detail.price(location.header.base_fee) if isinstance(detail, EthereumTransaction) else 0
    events = [await read_event(reader, log) for log in receipt.logs[:EVENTS_SHOWN]]
    return {
        "ran": Outcome.at(receipts, location.index),  # success, gas and amounts moved, for the summary
        "gas": gas,
        # Whether the earlier transactions of the block are cheap to re-execute.
        "is_early": receipt.cumulative_gas - gas <= QUICK_GAS_BEFORE,
        "price": price,  # wei per gas
        # Those of the shown events that are token transfers.
        "transfers": [one for log in receipt.logs[:EVENTS_SHOWN] if (one := await read_transfer(reader, log))],
        "events": events,
        "more_events": len(receipt.logs) - len(events),
    }


async def _trace(
    reader: Reader, transaction: Transaction, receipt_values: dict[str, Any] | None
) -> TraceDetails | None:
    """Trace the transaction by re-executing its block up to it. None if it is in no block, or there is no EVM."""
    if receipt_values is None or not has_contracts(reader.view.ledger):
        return None
    is_quick = receipt_values["gas"] <= QUICK_GAS and receipt_values["is_early"]
    if not is_quick and "inside" not in reader.visit.query:
        return TraceDetails(is_long=True)
    try:
        reader.context.require("debug_traceTransaction")  # raises if the operator has disabled this method
        # Two of geth's tracers, each giving JSON text: the call tree, and the state before and after.
        traces = [
            (await trace_transaction(reader.context, transaction.hash, read_tracer(options))).text
            for options in ({"tracer": "callTracer"}, {"tracer": "prestateTracer", "tracerConfig": {"diffMode": True}})
        ]
        if sum(map(len, traces)) > TRACE_BYTES_MAX:
            return TraceDetails(missing="it is too large for a page; use `debug_traceTransaction`")
        call_tree, state_diff = map(orjson.loads, traces)
    except (RpcError, ValueError) as error:
        return TraceDetails(missing=str(error))
    calls, omitted_count = await read_calls(reader, call_tree)
    # The first call is the transaction itself. Its error is "" on success, else "KIND" or "KIND: REASON".
    kind, _, revert_reason = calls[0].error.partition(": ")
    why = _ERROR_TEXTS.get(kind, f"the EVM stopped it ({kind})") if kind else ""
    return TraceDetails(why=why, words=revert_reason, calls=calls, more=omitted_count, changes=read_changes(state_diff))
