"""The account page: balance and history; for a token, its supply and transfers; for a contract, forms to call it.

`show` collects the variables of the template `account.html` from a `Reader`, one HTTP request's view of the chain.
If a contract's ABI is known, each function (an `Entry`) gets a form, which submits to this same page, as in
`?function=balanceOf(address)&0=alice`. A read-only function is called at once. For any other, the page only prepares
the transaction, which the visitor must sign.
"""

import shlex
from collections.abc import Sequence
from typing import NamedTuple

from raclette.explorer.decoding import NamedValue, format_value
from raclette.explorer.history import read_account_history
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
# Most forms and input fields (for read-only and other functions each), and characters of source code shown.
FUNCTIONS_MAX = 200
INPUTS_MAX = 1_000
SOURCE_LETTERS_MAX = 200_000
# Solidity's mutabilities of functions that can be called without a transaction.
READ_ONLY = ("view", "pure")


class FormResult(NamedTuple):
    """The result of a submitted form: an error, a read-only function's return values, or a transaction to sign."""

    signature: str  # the function's, such as "balanceOf(address)"
    typed: list[str]  # the arguments as the visitor entered them
    wrong: str = ""  # the error message; "" on success
    values: Sequence[NamedValue] = ()  # what a read-only function has returned
    data: bytes = b""  # the transaction's call data
    command: str = ""  # the shell command that sends the transaction: see `command_for`
    amount: str = ""  # the coins to send to a payable function, as entered
    wei: int = 0  # `amount`, parsed


class UnspentOutputs(NamedTuple):
    """An account's unspent outputs (UTXOs). `total` counts them, and is only a lower bound unless `is_exact`.

    A row is (amount, hash of the creating transaction). The hash is None if the node does not have that
    transaction.
    """

    rows: list[tuple[int, bytes | None]]
    total: int
    is_exact: bool


async def show(reader: Reader, name: str) -> PageContent:
    """Show the account whose hex address is `name`. Other text redirects to the account so named, or lists several."""
    address = as_bytes(name, size=20)
    if address is None:
        if not (meanings := await reader.meanings(name)):
            raise _no_account(name)
        return show_meanings(name, meanings)
    code = reader.code(address)
    delegate = delegate_of(code)  # the contract whose code an EIP-7702 account runs
    contract = await reader.contract(address) if code else None
    token = await reader.token(address) if code else None  # None unless the contract answers as a token does
    history = await read_account_history(reader, address, is_contract=bool(code))  # further template variables
    may_be_token = token or history["has_transfers"]
    # The profile has what the page shows of a token, including its name and supply.
    profile = await reader.caches.tokens.profile(reader.context, address) if may_be_token else None
    account_name = reader.name(address)  # this node's label for it, else the registered name, else ""
    if profile:
        kind = "Token"
    elif code and not delegate:
        kind = "Contract"
    else:
        kind = "Account"
    values = {
        "address": address,
        "name": account_name,
        "kind": kind,
        "own_name": (profile.name if profile else "") or (contract.name if contract else ""),
        "announced": reader.announced_names(address),  # names of the peers that claim this account, unverified
        "registered": reader.registered_name(address),  # in the chain's directory of names
        "balance": reader.query_ledger("balance", address) or 0,
        "nonce": reader.query_ledger("nonce", address),
        "code": b"" if delegate else code,
        "delegate": delegate,
        "pieces": _unspent_outputs(reader, address),
        "contract": contract,
        "token": profile,
        # The template calls read-only functions "questions", and functions that need a transaction "orders".
        "questions": (read_functions := _functions(contract, read_only=True)),
        "questions_shown": _count_shown(read_functions),
        "orders": (write_functions := _functions(contract, read_only=False)),
        "orders_shown": _count_shown(write_functions),
        "sources": _sources(contract),
        "answer": await _handle_form(reader, address, contract),
        **history,
    }
    return PageContent("account.html", account_name or kind, values)


def _unspent_outputs(reader: Reader, address: bytes) -> UnspentOutputs:
    # The query gives None on a ledger without UTXOs, and cuts its list at OUTPUTS_SHOWN_MAX.
    coins = reader.query_ledger("outputs", address) or ()
    rows = []
    for coin in coins[:PIECES_MAX]:
        made_by = bytes.fromhex(coin["hash"][2:])
        rows.append((coin["amount"], made_by if reader.view.locate(made_by) else None))
    return UnspentOutputs(rows, total=len(coins), is_exact=len(coins) < OUTPUTS_SHOWN_MAX)


def find_name(reader: Reader, name: str) -> bytes:
    """Resolve a name in a form. Raises NotFound, also if it has several accounts."""
    address = reader.resolve_name(name)
    if address is None:
        raise _no_account(name)
    if reader.has_namesake(name, address):
        raise NotFound(f"Several accounts are called {name[:80]!r}: search for the name, and enter the address.")
    return address


def _no_account(name: str) -> NotFound:
    return NotFound(f"There is no account {name[:80]!r}: expected an address or a registered name.")


def _sources(contract: KnownContract | None) -> dict[str, str]:
    """Return the sources, truncated to fit a page."""
    chars_left, sources = SOURCE_LETTERS_MAX, {}
    for file, text in contract.sources.items() if contract else ():
        if chars_left > 0:
            sources[file] = text if len(text) <= chars_left else text[:chars_left] + "\n…"
            chars_left -= len(text)
    return sources


def _functions(contract: KnownContract | None, *, read_only: bool) -> list[Entry]:
    if contract is None:
        return []
    functions = [entry for entry in contract.interface.entries if entry.kind == "function"]
    return [entry for entry in functions if (entry.mutability in READ_ONLY) is read_only]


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
    if any(STEERING.search(word) for word in (*words, amount)):  # these could disguise a pasted command
        return ""
    # Always use POSIX quoting: the visitor's operating system may differ from this server's.
    if any(word.startswith("-") for word in typed):  # "--" keeps it from being read as an option
        return shlex.join(["raclette", "contract", "call", *options, "--", *words])  # noqa: TID251
    return shlex.join(["raclette", "contract", "call", *words, *options])  # noqa: TID251


async def _handle_form(reader: Reader, address: bytes, contract: KnownContract | None) -> FormResult | None:
    """Handle a submitted form: call a read-only function, or prepare a transaction to sign."""
    query = reader.visit.query
    if contract is None or "function" not in query:
        return None
    signature = query["function"]
    # The form names its inputs "0", "1" and so on. Until the function is known, `len(query)` bounds their number.
    typed = [query.get(str(index), "") for index in range(len(query))]
    amount = query.get("amount", "").strip()
    try:
        entry = contract.interface.function(signature)
        typed = typed[: len(entry.inputs)]
        values = await values_of(entry, typed, lambda who: _resolve_account(reader, who))
        data = entry.hash[:4] + encode([parameter.type for parameter in entry.inputs], values)  # selector, arguments
        if entry.mutability not in READ_ONLY:
            command = command_for(address, signature, typed, amount)
            wei = parse_amount(amount) if amount else 0
            return FormResult(signature, typed, data=data, command=command, amount=amount, wei=wei)
        return FormResult(signature, typed, values=await _call_read_only(reader, address, contract, entry, data))
    except (ConfigError, DecodeError, Misuse, NotFound, Refused, RpcError) as error:
        return FormResult(signature, typed, wrong=str(error), amount=amount)


async def _resolve_account(reader: Reader, address_or_name: str) -> bytes:
    return as_bytes(address_or_name, size=20) or find_name(reader, address_or_name.strip())


async def _call_read_only(
    reader: Reader, address: bytes, contract: KnownContract, entry: Entry, data: bytes
) -> Sequence[NamedValue]:
    """Call a read-only function. Raises Refused with the revert reason if there is one, else RpcError."""
    # As `eth_call` at the head, with no overrides of accounts or block fields.
    call = await prepare_call(reader.context, {"to": address, "input": data}, reader.view.head, accounts={}, block={})
    result = await call.ask()
    if result.error is not None:
        reason = contract.interface.reason(result.output)
        raise failure_of(result) if reason is None else Refused("reverted", reason)
    types = [parameter.type for parameter in entry.outputs]
    answers = decode(types, result.output)
    return [format_value(parameter, value) for parameter, value in zip(entry.outputs, answers, strict=True)]
