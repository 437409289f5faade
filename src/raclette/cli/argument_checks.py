"""Checks that apply to the options and arguments of every command: no empty values, no infinite numbers.

`app` runs them before the command. A shell script passes an empty value when one of its variables is unset. If that
were read as the default, or as the current folder, the command could skip a check, use another account or write to the
wrong place. So every parameter refuses an empty value unless it is listed below.
"""

import os
from typing import Any

from raclette.primitives.errors import Misuse
from raclette.primitives.spelling import id_key

# Text that is signed or sent as it is typed.
FREE_TEXT = frozenset({"--message", "arguments", "data", "question"})
# Parameters that may be empty: that is their default, and it disables no check and selects no other key or source.
EMPTY_IS_DEFAULT = frozenset(
    {
        *("--derivation-path", "--hardfork", "--hosts", "--mutant", "--name"),
        *("--protocols", "--start", "--tracker", "protocol"),
    }
)
# The limit of float options without a `max`. Most are seconds: this is 31 years, whose nanoseconds fit into 64 bits.
FRACTIONAL_MAX = 10**9


def check_arguments(parent: Any, name: str, command: Any, words: list[str]) -> None:
    """Check the `words` after a command's name. Raises Misuse; other mistakes are left to Typer's own parsing."""
    context = command.context_class(command, info_name=name, parent=parent, resilient_parsing=True)
    # The text as typed: Typer has already turned an empty path into the current folder.
    raw_values = command.make_parser(context).parse_args(list(words))[0]
    if raw_values.get("help") is True:
        return
    converted = command.make_context(name, list(words), parent=parent, resilient_parsing=True).params
    for parameter in command.params:
        raw_value, label = raw_values.get(parameter.name), parameter.opts[0]
        label = label if label.startswith("-") else label.upper()
        if not isinstance(raw_value, (str, list, tuple)) and isinstance(parameter.envvar, str):
            raw_value, label = os.environ.get(parameter.envvar) or None, f"${parameter.envvar}"
        for text in _as_sequence(raw_value):
            if isinstance(text, str) and _is_refused_as_empty(parameter, text):
                advice = "" if parameter.required else ", or omit it"
                raise Misuse(f"{label} is empty ({text!r}); give a value{advice}")
        for number in _as_sequence(converted.get(parameter.name)):
            limit = getattr(parameter, "max", None) or FRACTIONAL_MAX
            if isinstance(number, float) and not abs(number) <= limit:  # also NaN, which passes Typer's ranges
                raise Misuse(f"{label} is {number}; accepted: a finite number of at most {limit:,}")


def _as_sequence(value: Any) -> Any:
    return value if isinstance(value, (list, tuple)) else (value,)


def _is_refused_as_empty(parameter: Any, text: str) -> bool:
    """Return whether `text` has no visible character besides commas, where a value is needed."""
    name = parameter.opts[0]
    if name in FREE_TEXT or (name in EMPTY_IS_DEFAULT and text == parameter.default):
        return False
    return not id_key(text.replace(",", ""))  # `id_key` strips spaces and invisible characters
