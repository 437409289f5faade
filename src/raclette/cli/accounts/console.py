"""Command `raclette console`: an interactive prompt over the command line's commands.

The console saves repeating options and passphrases. Each line is split as in a shell and runs in this process, with the
console's options added: `use bob` runs as `raclette wallet use --wallet=FOLDER bob`.

Commands form a tree, whose inner nodes are *groups*. A *path* (`Words`) names a node, such as `("wallet", "new")`.

- `ENTRIES` has each path's name and summary; `SECTIONS` has the same entries under the headings of `raclette --help`.
- `find` splits words into the longest known path and the rest, and `below` lists a path's subcommands.
- `load` returns a path's Click command. The empty path is `raclette` itself.
"""

import re
import shlex
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from io import BufferedReader, TextIOWrapper
from json import detect_encoding
from pathlib import Path
from typing import BinaryIO, TextIO

import typer

from raclette.cli.app import load
from raclette.cli.commands import ENTRIES, GROUPS_THAT_LIST, SECTIONS, Words, below, examples, find
from raclette.cli.connection import at_node
from raclette.cli.help_text import describe
from raclette.cli.output import INTERRUPTED, OK, USAGE, Json, console, fail, one_line_errors, print_json
from raclette.cli.shared_options import DEFAULT_RPC, Folder, Rpc
from raclette.cli.tables import print_table
from raclette.ledgers.traits import CONTRACTS, ELECTIONS, MESSAGES, PAYMENTS
from raclette.primitives.errors import RacletteError
from raclette.primitives.text import BOM_BYTES_MAX, TextError, check_typed, with_plain_signs
from raclette.system import IS_WINDOWS
from raclette.wallet import folder as user_wallet

PROMPT = "raclette> "
HISTORY_LINES_MAX = 1_000


# Words that only the console has, with the commands that they stand for.
SHORTCUTS = {"accounts": "wallet list", "new": "wallet new", "use": "wallet use"}
# Other spellings that the console accepts but `help` does not list (from "design A" in docs/project/five-designs.md).
_HIDDEN_ALIASES: dict[Words, str] = {("get", "balance"): "balance", ("transfer",): "send"}
# `help` takes the sections Accounts and Applications, and the commands whose names start with one of these prefixes.
_LISTED = ("status", "chain", "node enroll", "help")
# The capability of a ledger without which `help` omits a command.
_REQUIRED_CAPABILITY = {
    "send": PAYMENTS,
    "balance": PAYMENTS,
    "inbox": MESSAGES,
    "contract": CONTRACTS,
    "election": ELECTIONS,
}
# The console refuses these commands: they run until stopped, and leave signal handlers and logging changed.
_SERVERS = ("up", "dev", "node", "node tracker", "join")
_QUIT = ("quit", "exit")
# A part of a word: quoted text, an escaped character or a plain one. An unclosed quote is left for `shlex` to refuse.
_PART = re.compile(r"""'[^']*'?|"(?:\\.|[^"\\])*"?|\\.?|[^ \t\r\n'"\\]""", re.DOTALL)
_WORD = re.compile(f"(?:{_PART.pattern})+", re.DOTALL)
# A noncharacter that stands for a backslash while a line is split on Windows, where that escapes nothing.
_PATH_BACKSLASH = "\uffff"


def split_line(line: str) -> list[str]:
    """Split a line as a shell does, without expansions: only an unquoted `#` that starts a word begins a comment.

    Raises ValueError for an unclosed quote.
    """
    words = shlex.split(_PART.sub(_unescape_expansion_signs, _without_comment(line)))
    return [word.replace(_PATH_BACKSLASH, "\\") for word in words] if IS_WINDOWS else words


def _without_comment(line: str) -> str:
    """Cut off the comment, turn pasted typographic quotes and dashes into ASCII, and mask backslashes on Windows."""
    line = with_plain_signs(line.replace("\\", _PATH_BACKSLASH) if IS_WINDOWS else line)
    comment_start = next((word.start() for word in _WORD.finditer(line) if word[0].startswith("#")), None)
    return line[:comment_start]


def _unescape_expansion_signs(part: re.Match[str]) -> str:
    """Remove the backslash before a dollar sign or backtick in double quotes, which `shlex` would keep."""
    # The first alternative keeps an escaped backslash, so that it is not taken to escape the next character.
    return re.sub(r"(\\\\)|\\([$`])", r"\1\2", part[0]) if part[0].startswith('"') else part[0]


def joined_lines(lines: Iterable[str]) -> Iterator[str]:
    """Yield a script's lines. As in a shell, a backslash at the end of one continues it on the next."""
    unfinished = ""
    for line in lines:
        whole = unfinished.removesuffix("\\") + line.removesuffix("\n")
        # A backslash is a part on its own only if it is unquoted, unescaped and has nothing after it.
        is_continued = _PART.findall(_without_comment(whole))[-1:] == ["\\"]
        unfinished = whole if is_continued else ""
        if not unfinished:
            yield whole
    if unfinished:
        yield unfinished  # `split_line` refuses it, since the script may be truncated


def has_message(line: str) -> bool:
    """Return whether a line may have a `--message`, even a mistyped one. That private text stays out of the history."""
    return any(word.startswith(("-m", "--mes")) for word in with_plain_signs(line).split())


class Prompt:
    """Interpreter of console lines. `code` is the exit code of the last failed line, or 0."""

    def __init__(self, rpc: str, wallet: Path | None, json: bool) -> None:
        self._options = {"--rpc": rpc, "--wallet": wallet}
        self._json = json
        self._rpc = rpc
        self.code = OK

    def run(self, lines: Iterator[str], *, is_script: bool = False) -> None:
        """Execute lines until they end or one is `quit`. A script also ends when a command is interrupted."""
        for line in lines:
            try:
                check_typed(line)
                words = split_line(line)
            except TextError as error:
                self.code = self._report_error(f"that line is {error}")
                continue
            except ValueError as error:
                self.code = self._report_error(f"cannot parse that line: {str(error).lower()}")
                continue
            if words and words[0] in _QUIT:
                return
            if words:
                self.code = self._run_command(words) or self.code
            if is_script and self.code == INTERRUPTED:
                return

    def _run_command(self, words: list[str]) -> int:
        """Run a command and return its exit code."""
        if words[0] == "raclette":
            words = words[1:] or ["help"]
        if words[0] == "help" and set(words[1:]) <= set(_QUIT):  # `help` alone, or about `quit` or `exit`
            return self._help()
        expanded = ["help", *_expanded(words[1:])] if words[0] == "help" else _expanded(words)
        path, rest = find(expanded)
        if path == ("console",):
            return self._report_error("the console is already open; `quit` leaves it")
        if " ".join(path) in _SERVERS and not {"-h", "--help"} & set(rest):
            return self._report_error(
                f"`raclette {' '.join(path)}` cannot run in the console; start it in another terminal"
            )
        if path in GROUPS_THAT_LIST and not rest:  # typed alone, such a group means its `list`, whose options apply
            path = (*path, "list")
        try:
            root = load(())
            arguments = [*path, *self._inherited_options(path, rest), *rest]
            # Outside standalone mode, Click returns the exit code instead of exiting; None if the command just returns.
            return root.main(arguments, "raclette", standalone_mode=False) or OK
        except typer.Abort, KeyboardInterrupt:
            self._report_error("interrupted")
            return INTERRUPTED

    def _inherited_options(self, path: Words, rest: list[str]) -> list[str]:
        """Return the console's options that a command takes; those on the line come later and take precedence."""
        # Add nothing if the line names no command, or an unknown subcommand of a group.
        if not path or (below(path) and rest and not rest[0].startswith("-")):
            return []
        supported = {parameter.opts[0] for parameter in load(path).params}  # each one's first spelling, as in "--rpc"
        options = [f"{option}={value}" for option, value in self._options.items() if value and option in supported]
        return [*options, "--json"] if self._json and "--json" in supported else options

    def _help(self) -> int:
        entries = [*SECTIONS["Accounts"], *SECTIONS["Applications"]]
        entries += [entry for entry in ENTRIES.values() if entry.name.startswith(_LISTED)]
        # JSON lists every runnable entry; a mere group has no `function`. The table has room only for the top level.
        if self._json:
            listed = [one for one in entries if one.function]
        else:
            lacking = self._unsupported_commands()
            listed = [one for one in entries if " " not in one.name and one.name not in lacking]
        rows = [(one.name, _arguments(one.name), one.summary) for one in listed if one.name != "console"]
        rows += [(word, _arguments(name), f"Short for `{name}`") for word, name in SHORTCUTS.items()]
        rows.append(("quit", "", "Leave the console (also Ctrl-D)"))
        if self._json:
            print_json([dict(zip(("verb", "usage", "about"), row, strict=True)) for row in rows])
        else:
            print_table("", ("command", "purpose"), [(name, summary) for name, _, summary in rows])
            console.print("`help send` explains a command, and `help chain` lists a group.")
            console.print("The rest of `raclette --help` works here too, except what starts nodes.")
        return OK

    def _unsupported_commands(self) -> set[str]:
        """Return the commands that the node's ledger does not support; none if the node does not say."""
        try:
            offered = at_node(self._rpc, lambda client: client.call("raclette_status"))["capabilities"]
            return {name for name, capability in _REQUIRED_CAPABILITY.items() if capability not in offered}
        except RacletteError, LookupError, TypeError:
            return set()

    @staticmethod
    def _report_error(message: str) -> int:
        """Print an error without leaving the console, and return the exit code of a usage error."""
        with suppress(typer.Exit):
            fail(message.replace("\n", " "))  # prints, then raises Exit
        return USAGE


def _expanded(words: list[str]) -> list[str]:
    """Replace an alias or shortcut by its command.

    `new` is both a shortcut and a group: `new ledger` creates an account called "ledger", whereas `new ledger NAME` is
    the group's command.
    """
    for alias, command in _HIDDEN_ALIASES.items():
        if tuple(words[: len(alias)]) == alias:
            return [command, *words[len(alias) :]]
    path, rest = find(words)
    is_subcommand_with_argument = len(path) > 1 and rest and not rest[0].startswith("-")
    if words[0] not in SHORTCUTS or is_subcommand_with_argument:
        return words
    return [*SHORTCUTS[words[0]].split(), *words[1:]]


def _arguments(name: str) -> str:
    """Return the positional arguments of a command, for its usage text."""
    path = tuple(name.split())
    return " ".join(describe(path, load(path))["arguments"])


@examples(
    "raclette console",
    'echo "balance alice" | raclette console',
    "raclette console --json < commands.txt",
)
@one_line_errors
def console_command(rpc: Rpc = DEFAULT_RPC, wallet: Folder = None, json: bool = Json) -> None:
    """Open an interactive prompt; `help` lists its commands. Reads standard input if that is not a terminal.

    A failing line prints its error and the console continues; the exit code is that of the last failure. Ctrl-C ends
    a script. A passphrase is requested once. The history omits lines with a message.
    """
    prompt = Prompt(rpc, wallet, json)
    with user_wallet.remembered():  # keeps unlocked keys for the session
        if sys.stdin.isatty():
            console.print(f"node {rpc}; `help` lists the commands", markup=False, soft_wrap=True)
            with _history(user_wallet.default_folder().parent / "history") as remember:
                prompt.run(_terminal_lines(remember))
        else:
            prompt.run(joined_lines(_piped_lines(sys.stdin)), is_script=True)
            if prompt.code:
                raise typer.Exit(prompt.code)


def _piped_lines(stream: TextIO) -> Iterator[str]:
    """Yield lines as they arrive, in the encoding that the first bytes indicate (a byte order mark, if any)."""
    if isinstance(stream, TextIOWrapper):
        encoding = detect_encoding(_beginning(stream.buffer))
        # Invalid UTF-8 becomes surrogates, for which `check_typed` later refuses only that line.
        errors = "surrogateescape" if encoding.startswith("utf-8") else "replace"
        stream.reconfigure(encoding=encoding, errors=errors, newline=None)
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


def _terminal_lines(remember: Callable[[str], None]) -> Iterator[str]:
    """Yield typed lines. Ctrl-C discards a line, Ctrl-D ends input."""
    while True:
        try:
            line = input(PROMPT)
            if line.strip() and not has_message(line):
                remember(line)
            yield line
        except KeyboardInterrupt:
            console.print()
        except EOFError:
            console.print()
            return


@contextmanager
def _history(file: Path) -> Iterator[Callable[[str], None]]:
    """Enable line editing, completion of commands and persistent history; yield the function that adds a line."""
    if sys.platform == "win32":  # its console edits lines itself
        yield lambda line: None
        return
    try:
        import readline
    except ImportError:  # not on every system
        yield lambda line: None
        return
    readline.set_completer_delims(" ")
    readline.set_completer(lambda _, index: completion(readline.get_line_buffer()[: readline.get_endidx()], index))
    is_libedit = "libedit" in (readline.__doc__ or "")  # as in most Pythons for macOS
    readline.parse_and_bind("bind ^I rl_complete" if is_libedit else "tab: complete")
    readline.set_history_length(HISTORY_LINES_MAX)
    with suppress(OSError):
        readline.read_history_file(file)
    readline.set_auto_history(False)  # it would also keep the answers to a command's prompts
    try:
        yield readline.add_history
    finally:
        readline.set_auto_history(True)
        with suppress(OSError):
            file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            readline.write_history_file(file)


def completion(line: str, index: int) -> str | None:
    """Return match number `index` for the last word of `line`. Readline counts up from 0 until it gets None."""
    *before, prefix = line.split(" ")
    path, rest = find([word for word in before if word not in ("", "help")])
    # Only command names are completed, not arguments. The console's own words exist only at the top level.
    if rest:
        return None
    names = below(path) if path else {*below(path), *SHORTCUTS, "quit"}
    matches = sorted(f"{name} " for name in names if name.startswith(prefix))
    return matches[index] if index < len(matches) else None
