"""Parsers of other programs' state files: Anvil's file and `anvil_dumpState`, `geth dump`, and a genesis `alloc`.

geth is an Ethereum node, and Anvil a development chain. `alloc` is the mapping from addresses to initial accounts in a
genesis file. Callers use `unpack` (bytes to text), `parse_state` (text to JSON) and `accounts_in` (JSON to `alloc`).
"""

import gzip
import io
import re
import zlib
from collections.abc import Mapping
from typing import Any

from raclette.chain.header import ZERO_ADDRESS
from raclette.primitives.errors import ConfigError
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import parse_address
from raclette.primitives.spelling import parse_hex, quoted
from raclette.primitives.text import TextError, decode, parse_json, repeated_key
from raclette.primitives.units import MEBIBYTE

# Limit of the decompressed text.
BYTES_MAX = 256 * MEBIBYTE
# Advice in error messages. geth stores only the hashes of addresses and storage slots, unless it ran with
# --cache.preimages when it wrote them.
PREIMAGES = "init and sync a new geth node, both with --cache.preimages, in --syncmode full, and dump there"
_HEX_STRING = re.compile(r'\s*"?0x[0-9a-fA-F]+"?\s*')
# Account fields of `geth dump` that are ignored.
_IGNORED_GETH_FIELDS = {"root", "codeHash", "address", "key"}
# Older releases of geth write the zero address's line with its `key` only.
_ZERO, _ZERO_KEY = "0x" + ZERO_ADDRESS.hex(), "0x" + keccak256(ZERO_ADDRESS).hex()


def unpack(data: bytes) -> str:
    """Return a state's text from plain or gzipped bytes, or from `anvil_dumpState`'s hex. Raises ConfigError."""
    text = decode(_gunzip(data))
    digits = hex_in(text)
    return text if digits is None else decode(_gunzip(parse_hex(digits)))


def _gunzip(packed: bytes) -> bytes:
    """Decompress data that begins with gzip's magic number; return other data unchanged."""
    if packed[:2] != b"\x1f\x8b":
        return packed
    try:
        with gzip.open(io.BytesIO(packed)) as file:
            text = file.read(BYTES_MAX + 1)
    except (OSError, EOFError, zlib.error) as error:
        raise ConfigError(f"this is not a saved state: its gzip data cannot be unpacked: {error}") from None
    if len(text) > BYTES_MAX:
        raise ConfigError(f"this state is larger than {BYTES_MAX} bytes")
    return text


def hex_in(text: str) -> str | None:
    """Return the hex digits of `anvil_dumpState`, bare or in a JSON-RPC response; None for other text."""
    if _HEX_STRING.fullmatch(text):
        return text.strip().strip('"')[2:]
    if '"jsonrpc"' in text[:200]:
        answer = parse_json(text)
        result = answer.get("result") if isinstance(answer, dict) else None
        if isinstance(result, dict):  # `debug_dumpBlock` returns plain JSON
            return None
        if not isinstance(result, str) or not _HEX_STRING.fullmatch(result):
            raise ConfigError("this JSON-RPC response contains no state; save the result of anvil_dumpState")
        return result[2:]
    return None


def parse_state(text: str) -> Any:
    """Parse JSON, a JSON-RPC response's result, or one account per line as `geth dump` writes. Raises TextError."""
    lines = text.strip().split("\n", 2)
    # A second object that begins on the second line reveals the format of `geth dump`.
    if len(lines) > 1 and lines[0].rstrip().endswith("}") and lines[1].startswith("{"):
        return _parse_geth_dump(text)
    document = parse_json(text, _without_repeated_keys)
    return document.get("result") if isinstance(document, dict) and "jsonrpc" in document else document


def _parse_geth_dump(text: str) -> dict[str, Any]:
    """Parse `geth dump`: one line with the state root, and one JSON object per account."""
    root = None
    accounts: dict[str, Any] = {}
    for number, line in enumerate(text.split("\n"), 1):
        if not line.strip():
            continue
        try:
            entry = parse_json(line, _without_repeated_keys)
        except TextError as error:
            raise TextError(f"{error.said}; the dump is truncated, or has other text in it", number) from None
        if isinstance(entry, dict) and entry.keys() == {"root"} and root is None:
            root = entry["root"]
        elif not isinstance(entry, dict) or "balance" not in entry:
            raise TextError("is not an account; a dump has one line with the root, and one line per account", number)
        elif not isinstance(address := entry.get("address", _ZERO if entry.get("key") == _ZERO_KEY else None), str):
            raise TextError(f"an account has no address: {PREIMAGES}", number)
        elif accounts.setdefault(address, entry) is not entry:
            raise TextError(f"the account {quoted(address)} is repeated; list each account only once", number)
    return {"root": root or "", "accounts": accounts}


def _without_repeated_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        raise TextError(f"the key {quoted(repeated_key(pairs))} is repeated; remove the duplicate")
    return found


def accounts_in(document: Any) -> Mapping[str, Any] | None:
    """Return the accounts in genesis format, or None if there are none. Raises ConfigError."""
    if not isinstance(document, dict):
        return None
    accounts = document.get("accounts", document.get("alloc"))
    if accounts is None and document and all(map(_is_address, document)):  # an `alloc` by itself
        accounts = document
    if not isinstance(accounts, dict):
        return None
    return (
        {address: _convert_geth_account(address, entry) for address, entry in accounts.items()}
        if "root" in document  # the state root, which marks a dump of geth
        else accounts
    )


def _is_address(text: str) -> bool:
    try:
        return len(parse_address(text)) > 0
    except ValueError:
        return False


def _convert_geth_account(address: str, entry: Any) -> Any:
    """Convert an account of `geth dump`, whose storage has hex digits without 0x."""
    if address.startswith("pre("):  # geth writes pre(HASH) for an unknown address
        raise ConfigError(
            f"{quoted(address)}: geth did not know this address: it wrote only its hash; for a complete dump, "
            f"{PREIMAGES}"
        )
    if not isinstance(entry, dict):
        return entry
    account = {key: value for key, value in entry.items() if key not in _IGNORED_GETH_FIELDS}
    storage = account.get("storage")
    if isinstance(storage, dict):
        account["storage"] = _without_repeated_keys(
            [("0x" + slot.removeprefix("0x"), "0x" + str(word).removeprefix("0x")) for slot, word in storage.items()]
        )
    return account
