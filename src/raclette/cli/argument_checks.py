"""Checks that apply to the options and arguments of every command: no empty values, no infinite numbers.

A script writes an empty value for an unset variable. Taken as the default, or as the current folder, it would skip a
check, use another account or write elsewhere. New options are refused when empty unless they are listed here.
"""

import os
from typing import Any

from raclette.primitives.errors import Misuse
from raclette.primitives.spelling import id_key

# Text that is signed or sent as it is typed.
FREE_TEXT = frozenset({"--message", "arguments", "data", "question"})
# Parameters whose default is the empty text, and which give up no check, key or source with it.
EMPTY_IS_DEFAULT = frozenset(
    {
        *("--derivation-path", "--hardfork", "--hosts", "--mutant", "--name"),
        *("--protocols", "--start", "--tracker", "protocol"),
    }
)
# Of fractional options, which are mostly seconds: 31 years, whose nanoseconds still fit into 64 bits.
FRACTIONAL_MAX = 10**9


def check_arguments(parent: Any, name: str, command: Any, words: list[str]) -> None:
    """Check the `words` after a command's name. Raises Misuse; other mistakes are left to Typer's own parsing."""
    context = command.context_class(command, info_name=name, parent=parent, resilient_parsing=True)
    # The text as typed: Typer has already turned an empty path into the current folder.
    typed = command.make_parser(context).parse_args(list(words))[0]
    if typed.get("help") is True:
        return
    converted = command.make_context(name, list(words), parent=parent, resilient_parsing=True).params
    for parameter in command.params:
        given, label = typed.get(parameter.name), parameter.opts[0]
        label = label if label.startswith("-") else label.upper()
        if not isinstance(given, (str, list, tuple)) and isinstance(parameter.envvar, str):
            given, label = os.environ.get(parameter.envvar) or None, f"${parameter.envvar}"
        for text in _each(given):
            if isinstance(text, str) and _is_refused_as_empty(parameter, text):
                advice = "" if parameter.required else ", or omit it"
                raise Misuse(f"{label} is empty ({text!r}); give a value{advice}")
        for number in _each(converted.get(parameter.name)):
            limit = getattr(parameter, "max", None) or FRACTIONAL_MAX
            if isinstance(number, float) and not abs(number) <= limit:  # also NaN, which passes Typer's ranges
                raise Misuse(f"{label} is {number}; accepted: a finite number of at most {limit:,}")


def _each(value: Any) -> Any:
    return value if isinstance(value, (list, tuple)) else (value,)


def _is_refused_as_empty(parameter: Any, text: str) -> bool:
    """Return whether `text` has no visible character besides commas, where a value is needed."""
    name = parameter.opts[0]
    if name in FREE_TEXT or (name in EMPTY_IS_DEFAULT and text == parameter.default):
        return False
    return not id_key(text.replace(",", ""))
