"""Encoding of typed data (EIP-712) for `eth_signTypedData`.

The library eth-account does the encoding. It silently pads or converts values that do not fit their type, so this
module checks the values too.
"""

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
        document = orjson.loads(typed) if isinstance(typed, str) else typed
        types = document["types"]
        nested_types = {other for name in types for other in _member_structs(name, types) - {name}}
        # Without "primaryType", the message's type is the one that no other structure contains.
        primary = document.get("primaryType") or next(
            (name for name in types if name not in nested_types | {_DOMAIN}), ""
        )
        # viem sends all the types that it was given; eth-account accepts only those in use.
        used = _used_types(primary, types) if document.get("primaryType") else types
        message = encode_typed_data(full_message=document | {"types": used})
        fields = [{"name": name, "type": _DOMAIN_TYPES[name]} for name in document["domain"] if name in _DOMAIN_TYPES]
        _check_value(document["domain"], _DOMAIN, {_DOMAIN: fields}, "domain")
        _check_value(document["message"], primary, types, "message")
    except Exception as error:  # eth_account raises arbitrary types
        raise invalid_parameters(f"invalid argument 1: not valid EIP-712 typed data: {error!r:.200}") from None
    return bytes(b"\x19" + message.version + message.header + message.body)


def _member_structs(name: str, types: Mapping[str, Any]) -> set[str]:
    """Return the structures that the fields of a structure hold, directly or in arrays."""
    return {field["type"].partition("[")[0] for field in types[name]} & set(types)


def _used_types(primary: str, types: Mapping[str, Any]) -> dict[str, Any]:
    """Return the definitions of the domain, the primary type and all structures within it."""
    names = [primary]
    # A breadth-first search: the list grows during the loop.
    for name in names:
        names += _member_structs(name, types).difference(names)
    return {name: fields for name, fields in types.items() if name in (_DOMAIN, *names)}


def _check_value(value: Any, type_name: str, types: Mapping[str, Any], path: str) -> None:
    """Raise ValueError if the value does not fit its type, where eth-account would pad or convert it."""
    if array := _ARRAY.fullmatch(type_name):
        item_type, length = array.groups()
        fits = isinstance(value, list) and (not length or len(value) == int(length))
        for index, item in enumerate(value if fits else ()):
            _check_value(item, item_type, types, f"{path}[{index}]")
    elif type_name in types:
        fits = True
        for field in types[type_name] if value is not None else ():  # eth_signTypedData_v4 allows a missing structure
            _check_value(value.get(field["name"]), field["type"], types, f"{path}.{field['name']}")
    elif size := _FIXED_BYTES.fullmatch(type_name):
        fits = isinstance(value, str) and re.fullmatch(f"0[xX][0-9a-fA-F]{{{2 * int(size[1])}}}", value) is not None
    elif type_name == "bool":
        fits = value in (True, False, "true", "false")
    else:
        fits = type_name != "string" or isinstance(value, str)
    if not fits:
        raise ValueError(f"{path} is {value!r:.60}; expected {type_name}")
