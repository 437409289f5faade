"""Help of commands and groups, as data and as text for the terminal.

`app` uses it in place of Typer's own help. A `path` is the tuple of words that names a command; the root's is empty.
"""

import re
import shutil
import textwrap
from collections.abc import Iterable, Mapping
from enum import Enum
from pathlib import Path
from typing import Any, TypedDict, get_args, get_type_hints

import typer

from raclette.cli.commands import ENTRIES, SECTIONS, Words, below

WIDTH_MIN, WIDTH_MAX = 40, 100
# A longer name stands on a line of its own, above its description.
NAME_COLUMN_MAX = 24
# Placeholders by option, unless the option has a `metavar`. The others follow from the type or the name.
_PLACEHOLDERS = {
    option: placeholder
    for placeholder, options in {
        "NAME": "--protocol --ledger --from --for --account --voter --only --without --mutant --tactic --metric "
        "--hardfork --network --kernel --load",
        "URL": "--rpc --link --fork --origin",
        "DIR": "--wallet --folder --out --keep",
        "FILE": "--abi --replay",
        "NAMES": "--protocols",
        "PERIOD": "--lasting --revealing",
        "SECONDS": "--seconds --block-time --warm-up --shrink",
        "MINUTES": "--minutes",
        "AMOUNT": "--fee --fund --value --coins",
        "KEY=VALUE": "--set",
        "KEY=VALUES": "--over",
        "TEXT": "--message --choice --label",
        "PORT": "--port --rpc-port",
    }.items()
    for option in options.split()
}
_PLACEHOLDER_BY_TYPE = {int: "N", float: "NUMBER", Path: "FILE"}
_ROOT_FOOTER = (
    "`raclette help COMMAND` shows a command's options and examples; `raclette docs` shows the manual.",
    "Exit codes: 0 done, 1 a check failed, 2 bad arguments or files, 3 bad database, 4 no node answers, 5 refused, "
    "6 sent and pending, 75 try later, 130 interrupted.",
)


class Help(TypedDict):
    """Contents of a command's help. The mappings go from what is typed to its description."""

    usage: list[str]
    description: list[str]
    commands: dict[str, str]
    arguments: dict[str, str]
    options: dict[str, str]
    examples: list[str]


def describe(path: Words, command: Any) -> Help:
    """Return the help of the command or group at `path`. `command` is the object that Typer has built for it."""
    is_group = hasattr(command, "commands")
    types = {} if is_group else get_type_hints(command.callback)
    arguments, options = {}, {}
    for parameter in command.params:
        if parameter.param_type_name == "argument":
            arguments[_argument(parameter)] = _describe_parameter(parameter)
        elif not parameter.hidden:
            options[_option(parameter, types.get(parameter.name))] = _describe_parameter(parameter)
    name = " ".join(("raclette", *path))
    text = command.help or ENTRIES[path].summary  # `python -OO` removes docstrings
    usage = [] if is_group else [" ".join((name, "[OPTIONS]", *arguments))]
    return Help(
        usage=usage + [f"{name} COMMAND"] * bool(below(path)),
        description=[" ".join(paragraph.split()) for paragraph in text.split("\n\n")],
        commands={word: entry.summary for word, entry in below(path).items()},
        arguments=arguments,
        options=options,
        examples=list(getattr(command.callback, "examples", ())),
    )


def _argument(parameter: Any) -> str:
    name = (parameter.metavar or parameter.name.upper()) + ("..." if parameter.nargs == -1 else "")
    return name if parameter.required else f"[{name}]"


def _option(parameter: Any, annotation: Any) -> str:
    names = ", ".join(sorted(parameter.opts, key=len) + parameter.secondary_opts)
    return names if parameter.is_flag else f"{names} {_placeholder(parameter, annotation)}"


def _placeholder(parameter: Any, annotation: Any) -> str:
    while get_args(annotation):  # `list[X] | None` is X
        annotation = get_args(annotation)[0]
    if isinstance(annotation, type) and issubclass(annotation, Enum):
        return "|".join(str(member.value) for member in annotation)
    name = max(parameter.opts, key=len)
    return str(
        parameter.metavar
        or _PLACEHOLDERS.get(name)
        or _PLACEHOLDER_BY_TYPE.get(annotation)
        or name.split("-")[-1].upper()
    )


def _describe_parameter(parameter: Any) -> str:
    """Return a parameter's description with its default and its environment variable."""
    default = parameter.default.value if isinstance(parameter.default, Enum) else parameter.default
    if isinstance(parameter.show_default, str):
        default = parameter.show_default
    elif default is True and parameter.secondary_opts:  # a pair of flags, such as --wait and --no-wait
        default = parameter.opts[0]
    elif isinstance(default, float):
        default = f"{default:g}"
    elif isinstance(default, (list, tuple)):
        default = ", ".join(map(str, default))
    notes = ["required"] if parameter.required and parameter.param_type_name == "option" else []
    # Zero and the empty text stand for "not set"; the description says what happens then.
    if parameter.show_default and default not in (None, "", 0, "0"):
        notes.append(f"default: {default}")
    if parameter.envvar:
        notes.append(f"env: {parameter.envvar}")
    return " ".join([parameter.help or "", *(f"[{note}]" for note in notes)]).strip()


def help_of(path: Words, command: Any) -> str:
    """Return the help at the terminal's width, with styles that `typer.echo` removes for pipes."""
    width = max(WIDTH_MIN, min(shutil.get_terminal_size().columns, WIDTH_MAX))
    content = describe(path, command)
    parts = ["\n".join(_wrap(paragraph, width)) for paragraph in content["description"]]
    usage = [line for one in content["usage"] for line in _wrap(one, width - len("Usage: "))]
    parts.append(f"{_heading('Usage')} " + "\n       ".join(usage))
    if path:
        parts.append(_tables({"Commands": content["commands"]}, width))
    else:
        listed = {
            title: {one.name: one.summary for one in entries if one.name in content["commands"]}
            for title, entries in SECTIONS.items()
        }
        parts.append(_tables(listed, width))
    options = content["options"] | {"-h, --help": "Show this help."}
    parts.append(_tables({"Arguments": content["arguments"], "Options": options}, width))
    if content["examples"]:
        parts.append("\n".join([_heading("Examples"), *(_example(line, width) for line in content["examples"])]))
    if not path:
        parts += ["\n".join(_wrap(paragraph, width)) for paragraph in _ROOT_FOOTER]
    return "\n\n".join(part for part in parts if part)


def _wrap(text: str, width: int) -> list[str]:
    """Wrap between words, but not within a note such as "[default: 4]"."""
    # A NUL stands in for the note's space while the text is wrapped.
    joined = re.sub(r"(\[(?:default|env):) ", "\\1\0", text)
    lines = textwrap.wrap(joined, width, break_long_words=False, break_on_hyphens=False)
    return [line.replace("\0", " ") for line in lines]


def _heading(title: str) -> str:
    return typer.style(f"{title}:", bold=True)


def _tables(tables: Mapping[str, Mapping[str, str]], width: int) -> str:
    """Format the tables that have rows, with one column for all names."""
    limit = min(NAME_COLUMN_MAX, width // 3)
    column = max((len(name) for rows in tables.values() for name in rows if len(name) <= limit), default=0)
    return "\n\n".join(
        "\n".join([_heading(title), *(line for row in rows.items() for line in _row(*row, column, width))])
        for title, rows in tables.items()
        if rows
    )


def _row(name: str, about: str, column: int, width: int) -> Iterable[str]:
    """Return a row's lines: two spaces, the name padded to `column`, two spaces, and the wrapped description."""
    lines = _wrap(about, width - column - 4)
    beside = " " * (column - len(name) + 2) + lines.pop(0) if lines and len(name) <= column else ""
    return [f"  {typer.style(name, fg='cyan')}{beside}", *(" " * (column + 4) + line for line in lines)]


def _example(line: str, width: int) -> str:
    """Format an example, continued with backslashes so that it can be pasted into a shell."""
    lines = ["  $"]
    # The pattern keeps quoted text together, and an option together with a value of under 40 characters.
    for word in re.findall(r"""(?:-[\w-]+ (?!-|\S{40}))?(?:"[^"]*"|'[^']*'|\S)+""", line):
        if len(f"{lines[-1]} {word} \\") > width:
            lines.append("     ")
        lines[-1] += f" {word}"
    return " \\\n".join(lines)
