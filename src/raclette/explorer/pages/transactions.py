"""A transaction: what it did, whether it can still be undone, and all that it says."""

from collections.abc import Sequence
from typing import Any, NamedTuple

import orjson

from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.explorer.decoding import Call, Change, Given, read_calls, read_changes, read_event, values_of
from raclette.explorer.drawing import Shown
from raclette.explorer.reader import NotThere, Reader, as_bytes
from raclette.explorer.transaction_summaries import is_letter, letter_bytes
from raclette.ledgers.coins.script import owner_of
from raclette.ledgers.coins.transaction import Spend
from raclette.node.view import Located
from raclette.rpc.errors import RpcError
from raclette.rpc.lookup import ContractLedger
from raclette.rpc.methods.traces import trace_transaction
from raclette.rpc.render import gas_used
from raclette.rpc.traces.options import read_tracer

DATA_SHOWN = 2_048
EVENTS_SHOWN = 100
# What used no more gas than this is executed again for its page without being asked, if no more than that was used
# before it in its block: some milliseconds.
QUICK_GAS, QUICK_GAS_BEFORE = 300_000, 3_000_000
# Bytes of a trace that are read for a page: some ten milliseconds.
TRACE_BYTES_MAX = 4_000_000
# Why a contract came to nothing, for people. `execution reverted` is the contract's own wish.
_WHY = {
    "execution reverted": "the contract refused",
    "out of gas": "it needed more gas than its sender allowed",
    "insufficient balance for transfer": "it was to pay more than there was",
    "max call depth exceeded": "contracts called each other too often",
    "invalid opcode": "the contract came to a place that its makers took for impossible",
    "max code size exceeded": "the new contract is too large",
    "contract address collision": "there is a contract at its address already",
    "contract creation code storage out of gas": "it needed more gas than its sender allowed",
}


class Asked(NamedTuple):
    """A function that is called, and with what."""

    name: str
    values: list[Given]


class Inside(NamedTuple):
    """Who called whom, and what has changed; or why that is not here: it `is_long` and nobody has asked, or the node
    lacks what it takes. `why` it failed, with the contract's own `words`."""

    is_long: bool = False
    why: str = ""
    words: str = ""
    missing: str = ""
    calls: Sequence[Call] = ()
    more: int = 0
    changes: Sequence[Change] = ()


async def show(reader: Reader, name: str) -> Shown:
    """One in a block, or one that waits."""
    digest = as_bytes(name, 32)
    found = None if digest is None else reader.find_transaction(digest)
    if found is None:
        raise NotThere(f"This node knows no transaction {name[:80]}.")
    where = found if isinstance(found, Located) else None
    transaction = found.transaction if isinstance(found, Located) else found
    detail = transaction.detail if isinstance(transaction.detail, EthereumTransaction) else None
    outcome = None if where is None else await _outcome(reader, where, transaction)
    asked = None if detail is None else await reader.asked(detail)
    values = {
        "transaction": transaction,
        "detail": detail,
        "pieces": _pieces(transaction),
        "data": b"" if detail is None else detail.data,
        "data_shown": DATA_SHOWN,
        "story_parts": await reader.story(transaction),
        "asked": None if asked is None else Asked(asked.entry.name, values_of(asked)),
        "letter": letter_bytes(transaction) if is_letter(transaction) else None,
        "where": where,
        "is_final": where is not None and where.header.number <= reader.view.finalized.number,
        "outcome": outcome,
        "inside": await _inside(reader, transaction, outcome),
    }
    return Shown("transaction.html", "Transaction", values)


def _pieces(transaction: Transaction) -> dict[str, list[tuple[bytes, int]]]:
    """Coins that went in, and those that came out: owner and amount of each. Only the ledger `coins` has them."""
    spend = transaction.detail
    if not isinstance(spend, Spend):
        return {}
    spent, made = [coin.output for coin in spend.coins], [output for output in spend.outputs if output.amount]
    return {
        "Melted down": [(owner_of(output.lock), output.amount) for output in spent],
        "Made": [(owner_of(output.lock), output.amount) for output in made],
    }


async def _outcome(reader: Reader, where: Located, transaction: Transaction) -> dict[str, Any]:
    """What it left behind."""
    receipts = await reader.context.lookup.receipts(reader.view, reader.block(where.header))
    receipt, gas = receipts[where.index], gas_used(receipts, where.index)
    detail = transaction.detail
    price = detail.price(where.header.base_fee) if isinstance(detail, EthereumTransaction) else 0
    events = [await read_event(reader, log) for log in receipt.logs[:EVENTS_SHOWN]]
    return {
        "succeeded": receipt.succeeded,
        "gas": gas,
        "is_early": receipt.cumulative_gas - gas <= QUICK_GAS_BEFORE,
        "price": price,
        "fee": gas * price,
        "events": events,
        "more_events": len(receipt.logs) - len(events),
    }


async def _inside(reader: Reader, transaction: Transaction, outcome: dict[str, Any] | None) -> Inside | None:
    """The block is executed again up to there."""
    if outcome is None or not isinstance(reader.view.ledger, ContractLedger):
        return None
    is_quick = outcome["gas"] <= QUICK_GAS and outcome["is_early"]
    if not is_quick and "inside" not in reader.visit.query:
        return Inside(is_long=True)
    try:
        told = [
            (await trace_transaction(reader.context, transaction.hash, read_tracer(options))).text
            for options in ({"tracer": "callTracer"}, {"tracer": "prestateTracer", "tracerConfig": {"diffMode": True}})
        ]
        if sum(map(len, told)) > TRACE_BYTES_MAX:
            return Inside(missing="it is too much for a page; `debug_traceTransaction` tells it")
        tree, changes = map(orjson.loads, told)
    except (RpcError, ValueError) as error:
        return Inside(missing=str(error))
    calls, more = await read_calls(reader, tree)
    kind, _, words = calls[0].error.partition(": ")
    why = _WHY.get(kind, f"the machine stopped it ({kind})") if kind else ""
    return Inside(why=why, words=words, calls=calls, more=more, changes=read_changes(changes))
