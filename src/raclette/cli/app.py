"""The Typer application, which imports only the invoked command's module, so that the program starts quickly.

Commands are not registered with Typer. They are rows of the table `commands.ENTRIES`, keyed by *path*: the words that
name a command or group, such as `("wallet", "new")`. The root's path is empty. A row's `function` is "module:name", or
empty for a group. A row with a function can have subcommands too, as `node` has `node enroll`.

For `raclette wallet new alice`, Click (on which Typer is built) calls `resolve_command` of the root `Group`. There:
1. `find` splits the words into the longest known path and the rest.
2. `load` imports the path's function and wraps it in a `Command`, which Click runs. Groups in between are skipped.

`ctx` is always Click's context. Its `resilient_parsing` is set during shell completion, which must not fail.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import cache
from importlib import import_module
from typing import Annotated, Any, NoReturn

import typer
from typer.core import TyperCommand, TyperGroup
from typer.main import get_command

from raclette.cli import print_version
from raclette.cli.argument_checks import check_arguments
from raclette.cli.commands import (
    ADVICE_BY_WORD,
    ENTRIES,
    GROUPS_THAT_LIST,
    NOT_ON_WINDOWS,
    SUGGESTED_COMMANDS,
    Words,
    below,
    examples,
    find,
)
from raclette.cli.design_options import with_own_options
from raclette.cli.help_text import help_of
from raclette.cli.streams import only_json_on_output
from raclette.primitives.errors import Misuse
from raclette.primitives.gc_tuning import resume_gc
from raclette.primitives.spelling import did_you_mean

# Click's UsageError. Newer versions of Typer have their own copy of Click, and do not export the class.
_UsageError: Any = typer.BadParameter.__base__


class Command(TyperCommand):
    """A command of the table."""

    path: Words = ()  # set by `load`, since Typer calls the constructor

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the arguments. A command with the decorator `takes_numbers` reads `-1` as a value, not as an option."""
        if hasattr(self.callback, "takes_numbers"):
            # Click takes -1, -.5 or -,5 for an option, but passes it on as an argument if told to ignore it.
            ctx.ignore_unknown_options = any(re.match(r"-[.,]?\d", word) for word in args)
        return super().parse_args(ctx, args)

    def invoke(self, ctx: Any) -> Any:
        """Run the command; with `--json`, nothing else reaches standard output."""
        is_json = any("--json" in option.opts and ctx.params.get(option.name) for option in self.params)
        with only_json_on_output() if is_json else nullcontext():
            return self._invoke_with_defaults(ctx)

    def _invoke_with_defaults(self, ctx: Any) -> Any:
        """Run the command. If the local test network `raclette up` runs, its node and wallet are the defaults."""
        takes_defaults = self.path == ("join",) or "rpc" in ctx.params or "wallet" in ctx.params
        if not takes_defaults:
            return super().invoke(ctx)
        from raclette.cli.sample_network import sample_defaults

        with sample_defaults(" ".join(self.path), ctx):
            return super().invoke(ctx)

    def shell_complete(self, ctx: Any, incomplete: str) -> Any:
        """Complete an option, or a command below this one, as in `node enroll`."""
        if incomplete.startswith("-") or not below(self.path):
            return super().shell_complete(ctx, incomplete)
        group = Group(path=self.path)  # Click completes subcommands only for groups
        return group.shell_complete(group.make_context(self.name, [], resilient_parsing=True), incomplete)

    def get_help(self, ctx: Any) -> str:
        """Return the help text."""
        return help_of(self.path, self)


class Group(TyperGroup):
    """The root or a group of the table. Its `commands` only have names and summaries, for shell completion."""

    def __init__(self, *, path: Words = (), **settings: Any) -> None:
        settings["commands"] = {name: TyperCommand(name, help=entry.summary) for name, entry in below(path).items()}
        super().__init__(**settings)
        self.path = path

    def get_help(self, ctx: Any) -> str:
        """Return the help text."""
        return help_of(self.path, self)

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the group's own options, such as --help, and leave the other words to `resolve_command`."""
        # A group without arguments runs its command `list`, or else shows its help.
        if not args and not ctx.resilient_parsing:
            if self.path not in GROUPS_THAT_LIST:
                typer.echo(self.get_help(ctx))
                raise typer.Exit(2)  # a usage error
            args = ["list"]
        if not args or args[0].startswith("-"):
            with _one_line_usage_errors(self.path):
                return super().parse_args(ctx, args)
        # A command comes first, so hide the group's options for this call: Typer would import pydantic to parse them.
        saved_params = self.params
        self.params, self.add_help_option = [], False
        try:
            return super().parse_args(ctx, args)
        finally:
            self.params, self.add_help_option = saved_params, True

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Return the name, the command and the checked arguments that `args` stand for."""
        path, rest = find([*self.path, *args])
        no_word_matched = path == self.path
        has_unknown_subcommand = below(path) and rest and not rest[0].startswith("-")
        if no_word_matched or has_unknown_subcommand:
            if ctx.resilient_parsing:
                return None, None, rest  # Click's way to say "no such command"
            _refuse_unknown(path, rest[0])
        if " ".join(path[:2]) in NOT_ON_WINDOWS and not ctx.resilient_parsing:
            from raclette.deploy.windows_limits import refuse_on_windows

            refuse_on_windows(f"`raclette {' '.join(path[:2])}`")
        name = " ".join(path[len(self.path) :])  # may be several words
        command = load(path)
        if ENTRIES[path].function and not ctx.resilient_parsing:
            rest = with_own_options(path, rest)  # rewrites the option spellings of `raclette docs lpos`
            check_arguments(ctx, name, command, rest)  # refuses values that Typer accepts, such as empty ones
        return name, command, rest

    def invoke(self, ctx: Any) -> Any:
        """Run the command that the arguments name."""
        with _one_line_usage_errors(self.path):
            return super().invoke(ctx)


@cache
def load(path: Words) -> Any:
    """Return the `Command` or `Group` at a path of the table, importing its module."""
    if not path:
        return get_command(app)
    module, _, name = ENTRIES[path].function.partition(":")
    if not module:
        return Group(path=path, name=path[-1], help=f"{ENTRIES[path].summary}.")
    # A temporary application turns the function into a Click command.
    one_command_app = typer.Typer(add_completion=False)
    one_command_app.command(path[-1], cls=Command)(getattr(import_module(f"raclette.cli.{module}"), name))
    command: Any = get_command(one_command_app)
    command.path = path
    resume_gc()  # `main` paused garbage collection for the imports
    return command


def _exit_with_usage_error(message: str) -> NoReturn:
    from raclette.cli.output import USAGE, fail

    fail(message, USAGE)


def _see_help(path: Sequence[str]) -> str:
    return f"`{' '.join(('raclette help', *path))}`"


def _refuse_unknown(path: Words, word: str) -> NoReturn:
    """Exit with a usage error that suggests the command closest to the unknown `word`.

    Within a group, the candidates are its subcommands, and `word` if it is a command at the root. At the root, they
    include the last word of every command and `SUGGESTED_COMMANDS`, so that "tally" leads to "election tally".
    """
    if not path and word in ADVICE_BY_WORD:
        _exit_with_usage_error(f"unknown command {word!r}: {ADVICE_BY_WORD[word]}")
    command_by_word = {name: entry.name for name, entry in below(path).items()}
    if not path:
        current_words = {current[-1]: " ".join(current) for current in ENTRIES}
        # If several commands share a word, the rightmost source wins.
        command_by_word = current_words | SUGGESTED_COMMANDS | command_by_word
    elif (word,) in ENTRIES:
        command_by_word[word] = word
    suggestion = did_you_mean(word, command_by_word)  # 'did you mean "tally"? ', or ""
    _, _, after_quote = suggestion.partition('"')
    closest, _, _ = after_quote.partition('"')
    guess = f'did you mean "{command_by_word[closest]}"? ' if closest else ""
    _exit_with_usage_error(f"unknown command {' '.join((*path, word))!r}: {guess}{_see_help(path)} lists the commands")


@contextmanager
def _one_line_usage_errors(path: Words) -> Iterator[None]:
    """Exit with a one-line message if the body raises `Misuse` or a usage error of Click. `path` is the group's."""
    try:
        yield
    except Misuse as error:
        _exit_with_usage_error(str(error))
    except _UsageError as error:
        message = " ".join(error.format_message().split()).removesuffix(".")
        failed_command = getattr(error.ctx, "command", None)  # the error may lack a context
        path = getattr(failed_command, "path", path)  # prefer its help to the group's
        _exit_with_usage_error(f"{message[:1].lower()}{message[1:]}; see {_see_help(path)}")


app = typer.Typer(
    name="raclette",
    cls=Group,
    help="A blockchain node and a network simulator that run the same code.",
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def _version(wanted: bool) -> None:
    if wanted:
        print_version()
        raise typer.Exit


@app.callback()
def root(
    version: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Print the version and exit.")
    ] = False,
) -> None:
    """Handle the global options."""


@examples("raclette help", "raclette help chain block")
def help_command(
    command: Annotated[list[str] | None, typer.Argument(help="A command or group. Default: list the commands.")] = None,
    json: Annotated[bool, typer.Option("--json", help="Print the result as JSON.")] = False,
) -> None:
    """Show the help of a command, as `--help` after it does."""
    path, rest = find(command or ())
    if rest:
        _refuse_unknown(path, rest[0])
    if json:
        from raclette.cli.help_text import describe
        from raclette.cli.output import print_json

        print_json(describe(path, load(path)))
    else:
        typer.echo(help_of(path, load(path)))
