"""Typed data (EIP-712): the bytes to sign, and the checks of values against their types that eth-account omits."""

import re
from collections.abc import Mapping
from typing import Any

import orjson

from raclette.rpc.errors import invalid_parameters

_ARRAY = re.compile(r"(.+)\[(\d*)\]")
_FIXED_BYTES = re.compile(r"bytes(\d+)")
_DOMAIN = "EIP712Domain"
# The fields of a domain that eth-account would pad or convert.
_DOMAIN_TYPES = {"name": "string", "version": "string", "salt": "bytes32"}


def encode_typed(typed: Any) -> bytes:
    """Return the bytes to sign for typed data, given as an object or JSON text. Raises RpcError."""
    from eth_account.messages import encode_typed_data

    try:
        whole = orjson.loads(typed) if isinstance(typed, str) else typed
        types = whole["types"]
        inner = {other for name in types for other in _parts(name, types) - {name}}
        primary = whole.get("primaryType") or next((name for name in types if name not in inner | {_DOMAIN}), "")
        # viem sends all the types that it was given; eth-account accepts only those in use.
        used = _used(primary, types) if whole.get("primaryType") else types
        message = encode_typed_data(full_message=whole | {"types": used})
        fields = [{"name": name, "type": _DOMAIN_TYPES[name]} for name in whole["domain"] if name in _DOMAIN_TYPES]
        _check(whole["domain"], _DOMAIN, {_DOMAIN: fields}, "domain")
        _check(whole["message"], primary, types, "message")
    except Exception as wrong:  # eth_account raises arbitrary types
        raise invalid_parameters(f"invalid argument 1: no typed data: {wrong!r:.200}") from None
    return bytes(b"\x19" + message.version + message.header + message.body)


def _parts(name: str, types: Mapping[str, Any]) -> set[str]:
    """Return the structures that the fields of a structure hold, directly or in arrays."""
    return {field["type"].partition("[")[0] for field in types[name]} & set(types)


def _used(primary: str, types: Mapping[str, Any]) -> dict[str, Any]:
    """Return the definitions of the domain, the primary type and all structures within it."""
    names = [primary]
    for name in names:
        names += _parts(name, types).difference(names)
    return {name: fields for name, fields in types.items() if name in (_DOMAIN, *names)}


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
