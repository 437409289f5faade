"""Conversion of plain command lines without Typer's validators, which take 0.1 s to import pydantic.

Plain values are flags, text, and decimal numbers within their range. Typer parses every command line with another
value, such as a path or a choice, and reports all wrong values.
"""

import re
from typing import Any, get_type_hints

import typer

# The releases with which the tests compare this module. Typer's parameters change between releases, so any other
# parses everything itself.
COMPARED = "0.29."
_KINDS = {hint: kind for kind in (bool, int, float, str) for hint in (kind, kind | None)}
_NUMBERS = {int: r"[0-9]{1,18}", float: r"[0-9]{1,15}(\.[0-9]{1,15})?"}


class _NotPlain(Exception):
    """A value that Typer must convert or refuse."""


def parse_plain(context: Any, words: list[str]) -> bool:
    """Fill the parameters of a command's context from `words`; return False if Typer must parse them instead."""
    if not typer.__version__.startswith(COMPARED):
        return False
    command = context.command
    if any(one.callback or getattr(one, "prompt", None) for one in command.params):
        return False
    typed, rest, _ = command.make_parser(context).parse_args(list(words))
    if rest or "help" in typed:
        return False
    hints, values = get_type_hints(command.callback), {}
    for parameter in command.params:
        value, source = parameter.consume_value(context, typed)
        try:
            values[parameter.name] = _convert(parameter, _KINDS.get(hints[parameter.name]), value)
        except _NotPlain:
            return False
        context.set_parameter_source(parameter.name, source)
    context.params.update(values)
    return True


def _convert(parameter: Any, kind: type | None, value: Any) -> Any:
    """Return a typed or default value as Typer would. Raises _NotPlain."""
    if value is None and not parameter.required:
        return () if parameter.multiple or parameter.nargs == -1 else None
    if kind in (bool, str) and type(value) is kind:
        return value
    if kind in _NUMBERS and re.fullmatch(_NUMBERS[kind], str(value)):
        number, low, high = kind(value), parameter.min, parameter.max
        if (low is None or low <= number) and (high is None or number <= high):
            return number
    raise _NotPlain
