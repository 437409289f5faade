"""Output of `raclette dev`: the funded accounts, then a line for each block and transaction.

`raclette dev` is a local chain for contract development. If it forks a remote chain, that chain is its `origin`.

`Screen` prints JSON at once. Text names the called functions, whose ABIs must be searched on disk, so it is delayed:
`block` buffers, `_print_soon` searches in a thread, and `catch_up` prints. Other output first calls `catch_up`, to keep
the order. Untrusted text goes through `readable`, which escapes control characters.

A `Mined` is a new block (`executed`) with, for each transaction, its result and its console.log lines (`said`, which
may be empty altogether). A transaction's `detail` has its Ethereum fields; `to` is None if it creates a contract.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from ipaddress import ip_address
from typing import Any
from urllib.parse import urlsplit

from rich.segment import Segment, Segments
from rich.style import Style
from rich.text import Text

from raclette.chain.ledger import Transaction
from raclette.cli.ethereum.dev_functions import FunctionNames
from raclette.cli.output import console, print_json, readable
from raclette.dev.chain import DevChain, Mined
from raclette.dev.fork.remote_state import Origin
from raclette.dev.plan import keys_of
from raclette.ledgers.evm.abi import Interface
from raclette.ledgers.evm.contract import Result
from raclette.primitives.amounts import format_amount
from raclette.primitives.keys import checksum_address
from raclette.rpc.read_only_calls import failure_of
from raclette.rpc.render import hex_data
from raclette.store.times import WITHOUT_ZONE, format_time

# Accounts that are shown with their keys, in two lines each.
SHOWN_MAX = 10
# Rows of a terminal that stay free for the warnings below the accounts, folded lines and the cursor.
SPARE_ROWS = 9
# Seconds for which block output is buffered: printing a block costs more than making one.
PRINT_S = 0.05
# Characters shown of a function's name.
FUNCTION_NAME_MAX = 28
_NUMBER_STYLE, _LOG_STYLE, _ERROR_STYLE = Style.parse("bold"), Style.parse("cyan"), Style.parse("red")
_INDENT = " " * 15  # for the lines below a transaction


class Screen:
    """Printer of the chain's events as text or JSON. `quiet` omits blocks."""

    def __init__(self, json: bool = False, quiet: bool = False, functions: FunctionNames | None = None) -> None:
        self._json, self._quiet = json, quiet
        self._functions = functions or FunctionNames()
        # Returns the contract code at an address, on the head's state. The command replaces this placeholder.
        self.code_at: Callable[[bytes], bytes] = lambda address: b""
        # Blocks to print, with the code of the contract that each transaction calls.
        self._buffered: list[tuple[Mined, list[bytes]]] = []
        self._last_warning = ""
        # Programs expect the event "ready" in the first line of JSON, so earlier warnings wait for it.
        self._is_ready = False
        self._early_warnings: list[dict[str, str]] = []

    def begin(self, chain: DevChain, url: str, block_time: float | None) -> None:
        """Announce that the chain is ready. `block_time` is None for a block per transaction, 0 for manual mining."""
        self._is_ready = True
        if self._json:
            for event in (ready_event(chain, url), *self._early_warnings):
                print_json(event)
        else:
            print_banner(chain, url, block_time)

    def block(self, mined: Mined) -> None:
        """Report a new block."""
        if self._quiet:
            return
        if self._json:
            print_json(block_event(mined))
            return
        if not self._buffered:  # the first block schedules the printing of all that follow it meanwhile
            asyncio.get_running_loop().call_later(PRINT_S, self._print_soon)
        details = [transaction.detail for transaction in mined.executed.transactions]
        # Read the code now: the state may change before printing. Only call data or an error needs an ABI; b"" means
        # that none is searched.
        codes = [
            self.code_at(detail.to) if detail.to and (detail.data or result.error) else b""
            for detail, result in zip(details, mined.results, strict=True)
        ]
        self._buffered.append((mined, codes))

    def _print_soon(self) -> None:
        """Search the compiler's output for ABIs in a thread, so that RPC goes on meanwhile; then print."""
        contracts = {code for _, codes in self._buffered for code in codes}
        search = asyncio.get_running_loop().run_in_executor(None, self._functions.of, contracts)
        # The search only warms the index that `catch_up` asks again.
        search.add_done_callback(lambda _: self.catch_up())

    def catch_up(self) -> None:
        """Print the buffered lines."""
        if self._buffered:
            blocks, self._buffered = self._buffered, []
            lines = [part for mined, codes in blocks for part in block_segments(mined, self._functions.of(codes))]
            console.print(Segments(lines), soft_wrap=True, end="")

    def print_console_log(self, lines: Sequence[str]) -> None:
        """Print the console.log output of a contract call."""
        self.catch_up()
        if self._json:
            print_json({"event": "console", "lines": lines})
        elif not self._quiet:
            for line in lines:
                console.print(Text(_INDENT + readable(line), style=_LOG_STYLE), soft_wrap=True)

    def trouble(self, line: str) -> None:
        """Print a warning, unless it repeats the previous one; clients retry often."""
        if line == self._last_warning:
            return
        self._last_warning = line
        self.catch_up()
        if self._json:
            event = {"event": "trouble", "message": line}
            if self._is_ready:
                print_json(event)
            else:
                self._early_warnings.append(event)
        else:
            console.print(Text(readable(line), style="yellow"), soft_wrap=True)


def ready_event(chain: DevChain, url: str) -> dict[str, Any]:
    """Return the first line of --json."""
    keys = [{"address": checksum_address(key.address), "key": hex_data(key.secret)} for key in keys_of(chain.genesis)]
    fork_fields = {} if chain.origin is None else {"continues": chain.origin.fork_block.to_json()}
    return {
        "event": "ready",
        "rpc": url,
        "explorer": f"{url}/explorer",
        "chain_id": chain.genesis.chain_id,
        "accounts": keys,
    } | fork_fields


def print_banner(chain: DevChain, url: str, block_time: float | None) -> None:
    """Print the endpoint, the accounts and the warnings."""
    keys = keys_of(chain.genesis)
    if block_time is None:
        blocks = "a block for each transaction"
    else:
        blocks = f"a block every {block_time:g} s" if block_time else "blocks when asked for"
    lines = [f"Chain {chain.genesis.chain_id} on {url}, {blocks}.", f"See it: {url}/explorer"]
    if chain.origin is not None:
        lines += _about_origin(chain.origin)
    lines.append("")
    count = SHOWN_MAX
    if console.is_terminal:  # the URL must not scroll away
        count = min(count, max(1, (console.height - len(lines) - SPARE_ROWS) // 2))
    for index, key in enumerate(keys[:count]):
        money = format_amount(chain.ledger.query("balance", [key.address], chain.state))
        lines += [f"{index:2}  {checksum_address(key.address)}  {money} ETH", f"    {hex_data(key.secret)}"]
    if len(keys) > count:
        lines.append(f"    and {len(keys) - count} more: --json lists them")
    for line in lines:
        console.print(line, markup=False, highlight=False, soft_wrap=True)
    console.print()
    console.print(Text("These keys are public. Real funds sent to these accounts will be lost.", style="bold red"))
    if not is_loopback_url(url):
        warning = "Any client that reaches this port can use them, change the chain and make it request any URL."
        console.print(Text(warning, style="bold red"), soft_wrap=True)
    console.print("Ctrl-C ends it.")
    console.print()


def _about_origin(origin: Origin) -> list[str]:
    """Return the banner's lines on the forked chain. Without a remote `node`, only cached state is available."""
    node = "what is already here" if origin.node is None else origin.node.name
    return [
        f"It continues {origin.fork_block.description}, from {node}.",
        "Its state roots are its own: they hold what changes here, not that chain's state.",
    ]


def is_loopback_url(url: str) -> bool:
    """Return whether the URL's host is loopback. Raises ValueError unless it is localhost or an IP address."""
    name = urlsplit(url).hostname or ""
    return name == "localhost" or ip_address(name).is_loopback


# Blocks


def block_event(mined: Mined) -> dict[str, Any]:
    """Return a block's line of --json."""
    header, transactions = mined.executed.header, mined.executed.transactions
    console_logs = mined.said or [()] * len(transactions)
    return {
        "event": "block",
        "number": header.number,
        "hash": hex_data(header.hash),
        "timestamp": header.timestamp,
        "gas_used": header.gas_used,
        "transactions": [
            {
                "hash": hex_data(transaction.hash),
                "from": checksum_address(transaction.sender),
                "to": None if transaction.detail.to is None else checksum_address(transaction.detail.to),
                "created": None if result.created is None else checksum_address(result.created),
                "gas_used": result.gas_used,
                "failure": why_failed(result),
                "console": list(lines),
            }
            for transaction, result, lines in zip(transactions, mined.results, console_logs, strict=True)
        ],
    }


def block_segments(mined: Mined, interfaces: Sequence[Interface | None] = ()) -> Iterator[Segment]:
    """Yield a block's text lines. `interfaces` has the ABI of the contract that each transaction calls, or None."""
    header = mined.executed.header
    count = len(mined.executed.transactions)
    what = f"{count} transaction{'' if count == 1 else 's'}, {header.gas_used:,} gas" if count else "empty"
    clock = format_time(header.timestamp, WITHOUT_ZONE, zone=None)  # local time
    yield Segment(f"block {header.number}", _NUMBER_STYLE)
    yield Segment(f"  {clock}  {what}\n")
    console_logs = mined.said or [()] * count
    rows = zip(mined.executed.transactions, mined.results, console_logs, interfaces or [None] * count, strict=True)
    for transaction, result, lines, interface in rows:
        call = interface.asked(transaction.detail.data) if interface else None  # decodes the call data
        function = call.entry.name if call else ""
        yield Segment(f"  {hex_data(transaction.hash[:4])}…  {describe_transaction(transaction, result, function)}\n")
        for text in lines:
            yield Segment(f"{_INDENT}{readable(text)}\n", _LOG_STYLE)
        if (failure := why_failed(result, interface)) is not None:
            yield Segment(f"{_INDENT}{readable(failure)}\n", _ERROR_STYLE)


def describe_transaction(transaction: Transaction, result: Result, function: str = "") -> str:
    """Describe a transaction in one line; without the name of its `function`, by the selector."""
    detail, gas = transaction.detail, f"{result.gas_used:,} gas"
    if count := len(detail.authorizations):
        gas = f"carries {count} authorization{'' if count == 1 else 's'} to change an account's code, {gas}"
    if detail.to is None:
        return f"creates {'nothing' if result.created is None else checksum_address(result.created)}, {gas}"
    value = f"{format_amount(detail.value)} ETH" if detail.value else ""
    if detail.authorizations and not (detail.data or value):
        return f"calls {_short(detail.to)}, {gas}"
    if not detail.data:
        return f"sends {value or 'nothing'} to {_short(detail.to)}, {gas}"
    cut = function if len(function) <= FUNCTION_NAME_MAX else function[: FUNCTION_NAME_MAX - 1] + "…"
    called = readable(cut) or hex_data(detail.data[:4])
    return f"calls {called} of {_short(detail.to)}{value and ' with ' + value}, {gas}"


def why_failed(result: Result, interface: Interface | None = None) -> str | None:
    """Return the failure reason, or the selector of a custom error that `interface` lacks; None on success."""
    if result.error is None:
        return None
    message = str(failure_of(result))
    # `failure_of` appends a standard revert reason after a colon. Other revert data (`output`) is taken for a Solidity
    # custom error, whose first four bytes, the selector, identify it in the ABI.
    is_custom_error = result.error == "revert" and ":" not in message and result.output
    if not is_custom_error:
        return message
    decoded = interface.reason(result.output) if interface else None
    return f"{message}: {decoded}" if decoded else f"{message}: error {hex_data(result.output[:4])}"


def _short(address: bytes) -> str:
    text = checksum_address(address)
    return f"{text[:6]}…{text[-4:]}"
