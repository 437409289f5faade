"""Parsing of function signatures and arguments from the command line, and formatting of results.

A `kind` is the name of a type in Ethereum's contract ABI, such as `uint256`,
`address[]` or `(bool,bytes)`. Values are only converted here; the encoder checks that they fit their types.
"""

import json
import re
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from raclette.ledgers.evm.abi import Entry, Value
from raclette.ledgers.evm.abi.interface import Parameter
from raclette.ledgers.evm.abi.types import parse_type, split_types
from raclette.primitives.amounts import format_amount, parse_amount
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import checksum_address
from raclette.primitives.spelling import bare, parse_hex, parse_number

Find = Callable[[str], Awaitable[bytes]]
"""Resolver from the user's text for an account, such as its name, to the address."""

# The groups are the function's name, and everything from the first parenthesis on.
_FUNCTION = re.compile(r"(?:function )?([A-Za-z_$][\w$]*) ?(\(.*)")
# Solidity's keywords between arguments and results.
_MODIFIERS = re.compile(r"[\w ]*;?")
_YES_OR_NO = {"true": True, "yes": True, "false": False, "no": False}


def parse_signature(text: str) -> Entry:
    """Parse a signature such as `balanceOf(address)(uint256)`, or a Solidity declaration. Raises ConfigError.

    The optional second list has the result types. The `Entry` describes the function as a contract's ABI would.
    """
    signature = " ".join(bare(text).split())  # `bare` strips surrounding spaces and invisible characters
    match = _FUNCTION.fullmatch(signature)
    # After the name come "(inputs)", optional modifiers such as "view returns", and optional "(outputs)".
    inputs, rest = _split_group(match[2]) if match else ("", "")
    modifiers, parenthesis, tail = rest.partition("(")
    outputs, rest = _split_group(parenthesis + tail) if parenthesis else ("", "")
    if match is None or not inputs or not _MODIFIERS.fullmatch(modifiers) or rest.strip(" ;{}"):
        raise ConfigError(f"{text[:80]!r} is not a function signature such as 'transfer(address,uint256)'")
    return Entry("function", match[1], _parse_parameters(inputs), _parse_parameters(outputs))


def _split_group(text: str) -> tuple[str, str]:
    """Split `text` after its leading parenthesised group; the group is empty if it is not closed."""
    depth = 0
    for index, letter in enumerate(text):
        depth += (letter == "(") - (letter == ")")
        if not depth:
            return text[: index + 1], text[index + 1 :]
    return "", text


def _parse_parameters(group: str) -> tuple[Parameter, ...]:
    """Parse a parenthesised parameter list, such as `(address to, bytes memory data)`."""
    parts = [part.strip() for part in split_types(group[1:-1])]
    if parts in ([], [""]):
        return ()
    # Drop the data location and the parameter name.
    kinds = [re.sub(r"(?<=[\w\])]) [\w$ ]+$", "", part) for part in parts]
    return tuple(Parameter(name="", type=parse_type(kind.replace(" ", "")).name) for kind in kinds)


async def values_of(entry: Entry, texts: Sequence[str], resolve_address: Find) -> list[Value]:
    """Parse a function's arguments from text. Raises ConfigError."""
    if len(texts) != len(entry.inputs):
        raise ConfigError(f"{entry.signature} takes {len(entry.inputs)} values, not {len(texts)}")
    return [
        await _parse_value(parameter.type, text, resolve_address)
        for parameter, text in zip(entry.inputs, texts, strict=True)
    ]


async def _parse_value(kind: str, raw: Any, resolve_address: Find) -> Value:
    """Parse one argument from text, or from an element of a JSON list."""
    if kind.endswith(("]", ")")):
        return await _parse_array_or_tuple(kind, raw, resolve_address)
    if kind == "bool":
        return raw if isinstance(raw, bool) else _YES_OR_NO.get(bare(str(raw)).lower(), raw)
    if not isinstance(raw, str) or kind == "string":
        return raw
    if kind == "address":
        return await resolve_address(raw)
    if kind.startswith("bytes"):
        try:
            return parse_hex(raw)
        except ValueError as error:
            raise ConfigError(f"{kind}: {error}") from None
    # Any other type is read as an integer. Text that is not a plain integer may be an amount with a unit, which is
    # converted to wei.
    number = parse_number(raw)
    return number if isinstance(number, int) else parse_amount(raw, unit="wei")


async def _parse_array_or_tuple(kind: str, raw: Any, resolve_address: Find) -> Value:
    try:
        items = json.loads(raw) if isinstance(raw, str) else raw  # orjson would round integers beyond 64 bits
    except ValueError, RecursionError:
        items = None
    if not isinstance(items, list):
        raise ConfigError(f"{raw!r:.80} is not a valid {kind}; write a list in JSON, like '[1, 2]'")
    if kind.endswith(")"):
        item_kinds = list(split_types(kind[1:-1]))
        if len(item_kinds) != len(items):
            raise ConfigError(f"the tuple {kind} needs {len(item_kinds)} values, not {len(items)}")
    else:
        item_kinds = [kind[: kind.rindex("[")]] * len(items)
    return [
        await _parse_value(item_kind, item, resolve_address) for item_kind, item in zip(item_kinds, items, strict=True)
    ]


def abi_value_to_json(kind: str, value: Value) -> Any:
    """Convert a value for JSON output: checksummed addresses, other bytes as 0x text."""
    if kind == "address":
        return checksum_address(value)
    if kind.endswith("]"):
        return [abi_value_to_json(kind[: kind.rindex("[")], item) for item in value]
    if kind.endswith(")"):
        return [abi_value_to_json(part, item) for part, item in zip(split_types(kind[1:-1]), value, strict=True)]
    return f"0x{value.hex()}" if isinstance(value, bytes) else value


def format_abi_value(value: Any) -> str:
    """Format a value for display; a large integer is also shown in units of 10^18, the scale of most tokens."""
    if isinstance(value, int) and not isinstance(value, bool) and value >= 10**15:
        return f"{value} ({format_amount(value)} × 10^18)"
    # Not orjson, which refuses integers beyond 64 bits.
    return (
        value if isinstance(value, str) else json.dumps(value, default=str, ensure_ascii=False, separators=(",", ":"))
    )
