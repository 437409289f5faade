"""The account page: balance and history; for a token, its supply and transfers; for a contract, forms to call it."""

import shlex
from collections.abc import Sequence
from typing import NamedTuple

from raclette.explorer.decoding import NamedValue, value_shown
from raclette.explorer.history import gather
from raclette.explorer.known_contracts import KnownContract
from raclette.explorer.pages.search import show_meanings
from raclette.explorer.reader import NotFound, Reader, as_bytes
from raclette.explorer.rendering import PageContent
from raclette.ledgers.coins.limits import OUTPUTS_SHOWN_MAX
from raclette.ledgers.evm.abi import Entry, decode, encode
from raclette.ledgers.evm.abi.typed import values_of
from raclette.ledgers.evm.addresses import delegate_of
from raclette.primitives.amounts import parse_amount
from raclette.primitives.errors import ConfigError, DecodeError, Misuse, Refused
from raclette.primitives.keys import checksum_address
from raclette.primitives.text import STEERING
from raclette.rpc.errors import RpcError
from raclette.rpc.read_only_calls import failure_of, prepare_call

# Most unspent outputs shown.
PIECES_MAX = 100
# Most function forms, input fields of all forms, and characters of source code shown.
FUNCTIONS_MAX = 200
INPUTS_MAX = 1_000
SOURCE_LETTERS_MAX = 200_000
QUESTIONS = ("view", "pure")


class Answer(NamedTuple):
    """The result of a function form with the inputs `typed`.

    It holds an error (`wrong`), the returned `values`, or call `data` to sign with the shell `command` that does so.
    `amount` is the text typed for a payable function, `wei` its value.
    """

    signature: str
    typed: list[str]
    wrong: str = ""
    values: Sequence[NamedValue] = ()
    data: bytes = b""
    command: str = ""
    amount: str = ""
    wei: int = 0


class Pieces(NamedTuple):
    """The listed unspent outputs of an account that has `total`, or more unless that `is_exact`.

    A row is (amount, creating transaction); the transaction is None if the node has none with that hash.
    """

    rows: list[tuple[int, bytes | None]]
    total: int
    is_exact: bool


async def show(reader: Reader, name: str) -> PageContent:
    """Show an account by address; redirect if `name` is a name."""
    address = as_bytes(name, 20)
    if address is None:
        if not (meanings := await reader.meanings(name)):
            raise _no_account(name)
        return show_meanings(name, meanings)
    code = reader.code(address)
    delegate = delegate_of(code)
    known = await reader.contract(address) if code else None
    token = await reader.token(address) if code else None
    history = await gather(reader, address, is_contract=bool(code))
    profile = await reader.kept.tokens.profile(reader.context, address) if token or history["has_transfers"] else None
    called, kind = reader.name(address), "Token" if profile else "Contract" if code and not delegate else "Account"
    values = {
        "address": address,
        "name": called,
        "kind": kind,
        "own_name": (profile.name if profile else "") or (known.name if known else ""),
        "announced": reader.announced_names(address),
        "registered": reader.registered_name(address),
        "balance": reader.ask("balance", address) or 0,
        "nonce": reader.ask("nonce", address),
        "code": b"" if delegate else code,
        "delegate": delegate,
        "pieces": _pieces(reader, address),
        "contract": known,
        "token": profile,
        "questions": (questions := _functions(known, are_questions=True)),
        "questions_shown": _count_shown(questions),
        "orders": (orders := _functions(known, are_questions=False)),
        "orders_shown": _count_shown(orders),
        "sources": _sources(known),
        "answer": await _answer(reader, address, known),
        **history,
    }
    return PageContent("account.html", called or kind, values)


def _pieces(reader: Reader, address: bytes) -> Pieces:
    coins = reader.ask("outputs", address) or ()
    rows = []
    for coin in coins[:PIECES_MAX]:
        made_by = bytes.fromhex(coin["hash"][2:])
        rows.append((coin["amount"], made_by if reader.view.locate(made_by) else None))
    return Pieces(rows, len(coins), len(coins) < OUTPUTS_SHOWN_MAX)


def find_name(reader: Reader, name: str) -> bytes:
    """Resolve a name in a form. Raises NotFound, also if it has several accounts."""
    address = reader.whose(name)
    if address is None:
        raise _no_account(name)
    if reader.has_namesake(name, address):
        raise NotFound(f"Several accounts are called {name[:80]!r}: search for the name, and enter the address.")
    return address


def _no_account(name: str) -> NotFound:
    return NotFound(f"There is no account {name[:80]!r}: expected an address or a registered name.")


def _sources(known: KnownContract | None) -> dict[str, str]:
    """Return the sources, truncated to fit a page."""
    left, found = SOURCE_LETTERS_MAX, {}
    for file, text in known.sources.items() if known else ():
        if left > 0:
            found[file] = text if len(text) <= left else text[:left] + "\n…"
            left -= len(text)
    return found


def _functions(known: KnownContract | None, *, are_questions: bool) -> list[Entry]:
    if known is None:
        return []
    functions = [entry for entry in known.interface.entries if entry.kind == "function"]
    return [entry for entry in functions if (entry.mutability in QUESTIONS) is are_questions]


def _count_shown(functions: Sequence[Entry]) -> int:
    """Return how many functions get a form; thousands of input fields would take a second to render."""
    shown = inputs = 0
    for entry in functions[:FUNCTIONS_MAX]:
        inputs += len(entry.inputs)
        if inputs > INPUTS_MAX:
            break
        shown += 1
    return shown


def command_for(address: bytes, signature: str, typed: Sequence[str], amount: str = "") -> str:
    """Return the quoted shell command that sends this call; "" if it would contain control characters."""
    words = [checksum_address(address), signature, *typed]
    options = ["--send", *(["--value", amount] if amount else ())]
    if any(STEERING.search(word) for word in (*words, amount)):
        return ""
    # POSIX quoting, whatever the system of this server: the reader may be on another.
    if any(word.startswith("-") for word in typed):
        return shlex.join(["raclette", "contract", "call", *options, "--", *words])  # noqa: TID251
    return shlex.join(["raclette", "contract", "call", *words, *options])  # noqa: TID251


async def _answer(reader: Reader, address: bytes, known: KnownContract | None) -> Answer | None:
    """Handle a submitted form: call a read-only function, or prepare a transaction to sign."""
    query = reader.visit.query
    if known is None or "function" not in query:
        return None
    signature = query["function"]
    typed = [query.get(str(place), "") for place in range(len(query))]
    amount = query.get("amount", "").strip()
    try:
        entry = known.interface.function(signature)
        typed = typed[: len(entry.inputs)]
        values = await values_of(entry, typed, lambda who: _find(reader, who))
        data = entry.hash[:4] + encode([part.type for part in entry.inputs], values)
        if entry.mutability not in QUESTIONS:
            command, wei = command_for(address, signature, typed, amount), parse_amount(amount) if amount else 0
            return Answer(signature, typed, data=data, command=command, amount=amount, wei=wei)
        return Answer(signature, typed, values=await _ask(reader, address, known, entry, data))
    except (ConfigError, DecodeError, Misuse, NotFound, Refused, RpcError) as error:
        return Answer(signature, typed, wrong=str(error), amount=amount)


async def _find(reader: Reader, who: str) -> bytes:
    return as_bytes(who, 20) or find_name(reader, who.strip())


async def _ask(reader: Reader, address: bytes, known: KnownContract, entry: Entry, data: bytes) -> Sequence[NamedValue]:
    """Call a read-only function. Raises Refused with the revert reason if there is one, else RpcError."""
    question = await prepare_call(reader.context, {"to": address, "input": data}, reader.view.head, {}, {})
    result = await question.ask()
    if result.error is not None:
        reason = known.interface.reason(result.output)
        raise failure_of(result) if reason is None else Refused("reverted", reason)
    kinds = [part.type for part in entry.outputs]
    answers = decode(kinds, result.output)
    return [value_shown(part, value) for part, value in zip(entry.outputs, answers, strict=True)]
