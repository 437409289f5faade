"""Command `raclette console`: an interactive prompt over the command line's commands.

A line is split as in a shell, its verb is looked up in `VERBS`, and that command runs with the console's node and
wallet. Features and error messages are therefore those of the command line.
"""

import shlex
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from io import BufferedReader, TextIOWrapper
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple, TextIO

import typer
from typer.main import get_command

from raclette.cli.app import app, examples
from raclette.cli.output import (
    OK,
    USAGE,
    Json,
    console,
    errors,
    one_line_errors,
    print_json,
    print_table,
)
from raclette.cli.payments import DEFAULT_RPC, Rpc
from raclette.cli.wallet import Folder
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.text import BOM_BYTES_MAX, TextError, check_typed, encoding_of, with_plain_signs
from raclette.wallet import folder as user_wallet

PROMPT = "raclette> "
HISTORY_LINES_MAX = 1_000


class Verb(NamedTuple):
    """A console verb: its command-line words (`command`) and the `options` that the console adds."""

    command: tuple[str, ...]
    usage: str
    about: str
    options: tuple[str, ...] = ("--rpc",)


_BOTH = ("--rpc", "--wallet")
VERBS: Mapping[str, Verb] = {
    "accounts": Verb(("wallet", "list"), "", "list the accounts of the wallet", ("--wallet",)),
    "new": Verb(("wallet", "new"), "NAME", "make an account", ("--wallet",)),
    "use": Verb(("wallet", "use"), "NAME", "choose the account that sends and reads", ("--wallet",)),
    "balance": Verb(("balance",), "[NAME…]", "show balances", _BOTH),
    "send": Verb(("send",), 'NAME AMOUNT [-m "TEXT"]', "send coins, and a sealed message", _BOTH),
    "inbox": Verb(("inbox",), "[--from NAME]", "read sealed messages", _BOTH),
    "register": Verb(("register",), "NAME [--fund AMOUNT]", "publish a name, with money from a faucet", _BOTH),
    "enroll": Verb(("enroll",), "[KEY_FILE]", "let a node vote with an account's money", _BOTH),
    "vote": Verb(("vote",), "ELECTION CHOICE", "vote in an election (ledger poll)", _BOTH),
    "reveal": Verb(("reveal",), "ELECTION", "make a sealed vote count", _BOTH),
    "tally": Verb(("tally",), "ELECTION", "count an election's votes"),
    "open-election": Verb(("open-election",), 'NAME "QUESTION" …', "ask for votes: `help open-election`", _BOTH),
    "add-voters": Verb(("add-voters",), "ELECTION -v NAME…", "enrol more voters", _BOTH),
    "elections": Verb(("elections",), "", "list the elections"),
    "add": Verb(("add",), "DATA", "sign data and add it (ledger data)", _BOTH),
    "entries": Verb(("entries",), "", "what has been added"),
    "share": Verb(("share",), "FILE [--for NAME]", "share a large file by its hash", _BOTH),
    "get": Verb(("get",), "ENTRY [-o FILE]", "fetch a shared file, and check it", _BOTH),
    "unshare": Verb(("unshare",), "ENTRY", "delete the stored copy of a shared file"),
    "deploy": Verb(("deploy",), "FILE [ARG…]", "put a contract on the chain (ledger evm)", _BOTH),
    "call": Verb(("call",), "ADDRESS FUNCTION [ARG…]", "call a contract: `help call`", _BOTH),
    "mine": Verb(("mine",), "", "make a block now, with what waits"),
    "status": Verb(("status",), "", "the node at a glance"),
    "peers": Verb(("peers",), "", "list the node's peers"),
    "block": Verb(("block",), "[NUMBER|HASH|TAG]", "show a block"),
    "votes": Verb(("votes",), "", "votes that are still open"),
    "leader": Verb(("leader",), "", "show the next proposer"),
}
# Verbs that exist only in the console: name, usage, description.
OWN = (
    ("help", "[VERB]", "this list, or all about a verb"),
    ("quit", "", "leave (also Ctrl-D)"),
)


class Prompt:
    """Interpreter of console lines. `code` is the exit code of the last failed line, or 0."""

    def __init__(self, rpc: str, wallet: Path | None, json: bool) -> None:
        self._rpc, self._wallet, self._json = rpc, wallet, json
        self._command = get_command(app)
        self._own: dict[str, Callable[[list[str]], int]] = {"help": self._help}
        self.code = OK

    def run(self, lines: Iterator[str]) -> None:
        """Execute lines until they end or one is `quit`."""
        for line in lines:
            try:
                check_typed(line)
                words = shlex.split(with_plain_signs(line), comments=True)
            except TextError as error:
                self.code = self._wrong(f"that line is {error}")
                continue
            except ValueError as error:
                self.code = self._wrong(f"cannot parse that line: {str(error).lower()}")
                continue
            if words and words[0] in ("quit", "exit"):
                return
            if words:
                self.code = self._do(words[0], words[1:]) or self.code

    def _do(self, name: str, rest: list[str]) -> int:
        if name in self._own:
            return self._own[name](rest)
        if name not in VERBS:
            return self._wrong(f"no verb {name!r}: {did_you_mean(name, VERBS)}`help` lists them")
        verb = VERBS[name]
        return self._run([*verb.command, *self._given(verb), *rest])

    def _given(self, verb: Verb) -> list[str]:
        """Return the console's options; those on the line come later and take precedence."""
        values = {"--rpc": self._rpc, "--wallet": None if self._wallet is None else str(self._wallet)}
        given = [word for option in verb.options if (value := values[option]) for word in (option, value)]
        return [*given, "--json"] if self._json else given

    def _run(self, words: list[str]) -> int:
        """Run a command and return its exit code."""
        try:
            return self._command.main(words, prog_name="raclette", standalone_mode=False) or OK
        except (typer.Abort, KeyboardInterrupt):
            return self._wrong("interrupted")
        except Exception as error:
            message = getattr(error, "format_message", None)  # a usage error of the command line's parser
            if message is None:
                raise
            return self._wrong(message())

    def _help(self, rest: list[str]) -> int:
        if rest:
            return self._run([*VERBS[rest[0]].command, "--help"]) if rest[0] in VERBS else self._help([])
        rows = [(name, verb.usage, verb.about) for name, verb in VERBS.items()] + list(OWN)
        if self._json:
            print_json([dict(zip(("verb", "usage", "about"), row, strict=True)) for row in rows])
        else:
            print_table("", ("verb", "", "what it does"), rows)
        return OK

    @staticmethod
    def _wrong(message: str) -> int:
        errors.print("[red]error:[/red]", message.replace("\n", " "), soft_wrap=True, markup=True)
        return USAGE


@app.command(
    "console",
    epilog=examples(
        "raclette console",
        'echo "balance alice" | raclette console',
        "raclette console --json < verbs.txt",
    ),
    rich_help_panel="Use",
)
@one_line_errors
def console_command(rpc: Rpc = DEFAULT_RPC, wallet: Folder = None, json: bool = Json) -> None:
    """Open an interactive prompt; `help` lists its commands. Reads standard input if that is not a terminal.

    A failing line prints its error and the console continues; the exit code is that of the last failure. A passphrase
    is requested once.
    """
    prompt = Prompt(rpc, wallet, json)
    with user_wallet.remembered():
        if sys.stdin.isatty():
            console.print(f"node {rpc}; `help` lists the verbs", markup=False, soft_wrap=True)
            with _history(user_wallet.default_folder().parent / "history"):
                prompt.run(_typed())
        else:
            prompt.run(_piped(sys.stdin))
            if prompt.code:
                raise typer.Exit(prompt.code)


def _piped(stream: TextIO) -> Iterator[str]:
    """Yield lines as they arrive, decoded as in `primitives.text`. Invalid UTF-8 affects only its own line."""
    if isinstance(stream, TextIOWrapper):
        encoding = encoding_of(_beginning(stream.buffer))
        stream.reconfigure(encoding=encoding, errors="surrogateescape" if encoding.startswith("utf-8") else "replace")
    for line in stream:
        yield line.removeprefix("\ufeff")


def _beginning(stream: BinaryIO) -> bytes:
    """Peek at the first bytes without consuming them."""
    if isinstance(stream, BufferedReader):
        return stream.peek(BOM_BYTES_MAX)
    start = stream.tell()
    data = stream.read(BOM_BYTES_MAX)
    stream.seek(start)
    return data


def _typed() -> Iterator[str]:
    """Yield typed lines. Ctrl-C discards a line, Ctrl-D ends input."""
    while True:
        try:
            yield input(PROMPT)
        except KeyboardInterrupt:
            console.print()
        except EOFError:
            console.print()
            return


@contextmanager
def _history(file: Path) -> Iterator[None]:
    """Enable line editing, verb completion and persistent history."""
    try:
        import readline
    except ImportError:  # not on every system
        yield
        return
    names = sorted([*VERBS, *(name for name, _, _ in OWN)])
    readline.set_completer(lambda text, index: _completion(names, text, index))
    readline.parse_and_bind("tab: complete")
    readline.set_history_length(HISTORY_LINES_MAX)
    with suppress(OSError):
        readline.read_history_file(file)
    try:
        yield
    finally:
        with suppress(OSError):
            file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            readline.write_history_file(file)


def _completion(names: list[str], text: str, index: int) -> str | None:
    found: list[Any] = [name + " " for name in names if name.startswith(text)]
    return found[index] if index < len(found) else None
