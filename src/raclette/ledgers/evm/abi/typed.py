"""Parsing of function signatures and arguments from the command line, and formatting of results."""

import re
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

import orjson

from raclette.ledgers.evm.abi import Entry, Value
from raclette.ledgers.evm.abi.interface import Parameter
from raclette.ledgers.evm.abi.types import split_types, type_called
from raclette.primitives.amounts import format_amount, parse_amount
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import checksum_address
from raclette.primitives.spelling import bare, parse_hex, parse_number

Find = Callable[[str], Awaitable[bytes]]
"""Whose address a name means."""

_FUNCTION = re.compile(r"(?:function )?([A-Za-z_$][\w$]*) ?(\(.*)")
# Solidity's keywords between arguments and results.
_MODIFIERS = re.compile(r"[\w ]*;?")
_YES_OR_NO = {"true": True, "yes": True, "false": False, "no": False}


def function_of(text: str) -> Entry:
    """Parse a signature such as `balanceOf(address)(uint256)`, or a Solidity declaration. Raises ConfigError."""
    typed = " ".join(bare(text).split())
    found = _FUNCTION.fullmatch(typed)
    inputs, rest = _group(found[2]) if found else ("", "")
    said, opened, returned = rest.partition("(")
    returns, rest = _group(opened + returned) if opened else ("", "")
    if found is None or not inputs or not _MODIFIERS.fullmatch(said) or rest.strip(" ;{}"):
        raise ConfigError(f"{text[:80]!r} is not a function signature such as 'transfer(address,uint256)'")
    return Entry("function", found[1], _parameters(inputs), _parameters(returns))


def _group(text: str) -> tuple[str, str]:
    """Split `text` after its leading parenthesised group; the group is empty if it is not closed."""
    depth = 0
    for place, letter in enumerate(text):
        depth += (letter == "(") - (letter == ")")
        if not depth:
            return text[: place + 1], text[place + 1 :]
    return "", text


def _parameters(group: str) -> tuple[Parameter, ...]:
    parts = [part.strip() for part in split_types(group[1:-1])]
    if parts in ([], [""]):
        return ()
    # Drop the data location and the parameter name.
    kinds = [re.sub(r"(?<=[\w\])]) [\w$ ]+$", "", part) for part in parts]
    return tuple(Parameter("", type_called(kind.replace(" ", "")).name) for kind in kinds)


async def values_of(entry: Entry, typed: Sequence[str], find: Find) -> list[Value]:
    """Parse a function's arguments from text. Raises ConfigError."""
    if len(typed) != len(entry.inputs):
        raise ConfigError(f"{entry.signature} takes {len(entry.inputs)} values, not {len(typed)}")
    return [await _value(part.type, text, find) for part, text in zip(entry.inputs, typed, strict=True)]


async def _value(kind: str, given: Any, find: Find) -> Value:
    """Parse one argument from text, or from an element of a JSON list."""
    if kind.endswith(("]", ")")):
        return await _several(kind, given, find)
    if kind == "bool":
        return given if isinstance(given, bool) else _YES_OR_NO.get(bare(str(given)).lower(), given)
    if not isinstance(given, str) or kind == "string":
        return given
    if kind == "address":
        return await find(given)
    if kind.startswith("bytes"):
        try:
            return parse_hex(given)
        except ValueError as error:
            raise ConfigError(f"{kind}: {error}") from None
    number = parse_number(given)
    return number if isinstance(number, int) else parse_amount(given, unit="wei")


async def _several(kind: str, given: Any, find: Find) -> Value:
    try:
        items = orjson.loads(given) if isinstance(given, str) else given
    except orjson.JSONDecodeError:
        items = None
    if not isinstance(items, list):
        raise ConfigError(f"{given!r:.80} is no {kind}; accepted: a list in JSON, like '[1, 2]'")
    if kind.endswith(")"):
        parts = list(split_types(kind[1:-1]))
        if len(parts) != len(items):
            raise ConfigError(f"{kind} has {len(parts)} values, not {len(items)}")
    else:
        parts = [kind[: kind.rindex("[")]] * len(items)
    return [await _value(part, item, find) for part, item in zip(parts, items, strict=True)]


def plain_value(kind: str, value: Value) -> Any:
    """Convert a value for JSON output: checksummed addresses, other bytes as 0x text."""
    if kind == "address":
        return checksum_address(value)
    if kind.endswith("]"):
        return [plain_value(kind[: kind.rindex("[")], item) for item in value]
    if kind.endswith(")"):
        return [plain_value(part, item) for part, item in zip(split_types(kind[1:-1]), value, strict=True)]
    return f"0x{value.hex()}" if isinstance(value, bytes) else value


def shown_value(value: Any) -> str:
    """Format a value for display; a large integer is also shown in units of 10^18."""
    if isinstance(value, int) and not isinstance(value, bool) and value >= 10**15:
        return f"{value} ({format_amount(value)} × 10^18)"
    return value if isinstance(value, str) else orjson.dumps(value, default=str).decode()
