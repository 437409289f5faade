"""Typed data (EIP-712): the bytes to sign, and the checks of values against their types that eth-account omits."""

import re
from collections.abc import Mapping
from typing import Any

import orjson

from raclette.rpc.errors import invalid_parameters

_ARRAY = re.compile(r"(.+)\[(\d*)\]")
_FIXED_BYTES = re.compile(r"bytes(\d+)")
_DOMAIN = "EIP712Domain"


def encode_typed(typed: Any) -> bytes:
    """Return the bytes to sign for typed data, given as an object or JSON text. Raises RpcError."""
    from eth_account.messages import encode_typed_data

    try:
        whole = orjson.loads(typed) if isinstance(typed, str) else typed
        message = encode_typed_data(full_message=whole)
        types = whole["types"]
        used = {field["type"].partition("[")[0] for name in types for field in types[name] if field["type"] != name}
        primary = whole.get("primaryType") or next(name for name in types if name not in used | {_DOMAIN})
        _check(whole["domain"], _DOMAIN, types, "domain")
        _check(whole["message"], primary, types, "message")
    except Exception as wrong:  # eth_account raises arbitrary types
        raise invalid_parameters(f"invalid argument 1: no typed data: {wrong!r:.200}") from None
    return bytes(b"\x19" + message.version + message.header + message.body)


def _check(value: Any, kind: str, types: Mapping[str, Any], path: str) -> None:
    """Raise ValueError if the value does not fit its type, where eth-account would pad or convert it."""
    if array := _ARRAY.fullmatch(kind):
        fits = isinstance(value, list) and (not array[2] or len(value) == int(array[2]))
        for place, item in enumerate(value if fits else ()):
            _check(item, array[1], types, f"{path}[{place}]")
    elif kind in types:
        fits = True
        for field in types[kind] if value is not None else ():  # version 4 allows a missing structure
            _check(value.get(field["name"]), field["type"], types, f"{path}.{field['name']}")
    elif size := _FIXED_BYTES.fullmatch(kind):
        fits = isinstance(value, str) and re.fullmatch(f"0[xX][0-9a-fA-F]{{{2 * int(size[1])}}}", value) is not None
    elif kind == "bool":
        fits = value in (True, False, "true", "false")
    else:
        fits = kind != "string" or isinstance(value, str)
    if not fits:
        raise ValueError(f"{path} is {value!r:.60}; expected {kind}")
