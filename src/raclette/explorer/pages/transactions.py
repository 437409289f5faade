"""The transaction list, and the transaction page: summary, finality, fields, events and trace."""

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
from raclette.explorer.transaction_stories import call_of
from raclette.explorer.transaction_summaries import is_letter, letter_bytes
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
DATA_SHOWN = 2_048
EVENTS_SHOWN = 100
# A transaction is traced without a request if it, and those before it in its block, used at most this much gas. That
# takes a few milliseconds.
QUICK_GAS, QUICK_GAS_BEFORE = 300_000, 3_000_000
# Most bytes of trace parsed for a page: about 10 milliseconds.
TRACE_BYTES_MAX = 4_000_000
# EVM errors in plain words.
_WHY = {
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
    """A transaction's call tree and state changes.

    There are none if the trace `is_long` and was not requested, or if the node cannot make it (`missing`). `why`
    explains a failure, and `words` is the revert reason.
    """

    is_long: bool = False
    why: str = ""
    words: str = ""
    missing: str = ""
    calls: Sequence[Call] = ()
    more: int = 0
    changes: Sequence[Change] = ()


async def show_many(reader: Reader) -> PageContent:
    """List the chain's transactions, newest first, from the query parameter `before` on."""
    cursor = read_cursor(reader, "before")
    rows, older = await latest_rows(reader, ROWS_A_PAGE, BLOCKS_SEEN_MAX, Place.decode(cursor) if cursor else END)
    values = {"rows": rows, "older": older and f"0x{older.encode().hex()}", "blocks_seen": BLOCKS_SEEN_MAX}
    return PageContent("transactions.html", "Transactions", values)


async def show_one(reader: Reader, name: str) -> PageContent:
    """Show an included, pending or removed transaction."""
    digest = as_bytes(name, 32)
    found = None if digest is None else find_transaction(reader, digest)
    if found is None:
        raise NotFound(f"This node knows no transaction {name[:80]}{pruning_note(reader.view.first)}.")
    transaction, where = found.transaction, found.where
    detail = transaction.detail if isinstance(transaction.detail, EthereumTransaction) else None
    outcome = None if where is None else await _outcome(reader, where, transaction)
    asked = None if detail is None else await call_of(reader, detail)
    ran = None if outcome is None else outcome["ran"]
    may_replay = outcome is not None and (outcome["is_early"] or "inside" in reader.visit.query)
    values = {
        "transaction": transaction,
        "detail": detail,
        "pieces": _pieces(transaction),
        "data": b"" if detail is None else detail.data,
        "data_shown": DATA_SHOWN,
        "row": await make_row(reader, transaction, where.header if where else None, ran),
        "asked": None if asked is None else CalledFunction(asked.entry.name, values_of(asked)),
        "letter": letter_bytes(transaction) if is_letter(transaction) else None,
        "where": where,
        "known": found,
        "unrecorded": UNRECORDED,
        "is_final": where is not None and where.header.number <= reader.view.finalized.number,
        "outcome": outcome,
        "authorizations": await read_authorizations(reader, transaction, replay=may_replay),
        "inside": await _inside(reader, transaction, outcome),
    }
    return PageContent("transaction.html", "Transaction", values)


def _pieces(transaction: Transaction) -> dict[str, list[tuple[bytes, int]]]:
    """Return (owner, amount) of the inputs and outputs of a `coins` transaction; empty for other ledgers."""
    spend = transaction.detail
    if not isinstance(spend, Spend):
        return {}
    spent, made = [coin.output for coin in spend.coins], [output for output in spend.outputs if output.amount]
    return {
        "Inputs": [(owner_of(output.lock), output.amount) for output in spent],
        "Outputs": [(owner_of(output.lock), output.amount) for output in made],
    }


async def _outcome(reader: Reader, where: Located, transaction: Transaction) -> dict[str, Any]:
    """Return the status, gas, gas price and events from the receipt."""
    receipts = await reader.context.lookup.receipts(reader.view, reader.block(where.header))
    receipt, gas = receipts[where.index], gas_used(receipts, where.index)
    detail = transaction.detail
    price = detail.price(where.header.base_fee) if isinstance(detail, EthereumTransaction) else 0
    events = [await read_event(reader, log) for log in receipt.logs[:EVENTS_SHOWN]]
    return {
        "ran": Outcome.at(receipts, where.index),
        "gas": gas,
        "is_early": receipt.cumulative_gas - gas <= QUICK_GAS_BEFORE,
        "price": price,
        "transfers": [one for log in receipt.logs[:EVENTS_SHOWN] if (one := await read_transfer(reader, log))],
        "events": events,
        "more_events": len(receipt.logs) - len(events),
    }


async def _inside(reader: Reader, transaction: Transaction, outcome: dict[str, Any] | None) -> TraceDetails | None:
    """Trace the transaction by re-executing its block up to it."""
    if outcome is None or not has_contracts(reader.view.ledger):
        return None
    is_quick = outcome["gas"] <= QUICK_GAS and outcome["is_early"]
    if not is_quick and "inside" not in reader.visit.query:
        return TraceDetails(is_long=True)
    try:
        reader.context.require("debug_traceTransaction")
        told = [
            (await trace_transaction(reader.context, transaction.hash, read_tracer(options))).text
            for options in ({"tracer": "callTracer"}, {"tracer": "prestateTracer", "tracerConfig": {"diffMode": True}})
        ]
        if sum(map(len, told)) > TRACE_BYTES_MAX:
            return TraceDetails(missing="it is too large for a page; use `debug_traceTransaction`")
        tree, changes = map(orjson.loads, told)
    except (RpcError, ValueError) as error:
        return TraceDetails(missing=str(error))
    calls, more = await read_calls(reader, tree)
    kind, _, words = calls[0].error.partition(": ")
    why = _WHY.get(kind, f"the EVM stopped it ({kind})") if kind else ""
    return TraceDetails(why=why, words=words, calls=calls, more=more, changes=read_changes(changes))
