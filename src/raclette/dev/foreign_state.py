"""Parsers of other programs' state files: Anvil's file and `anvil_dumpState`, `geth dump`, and a genesis `alloc`."""

import re
from collections.abc import Mapping
from typing import Any

from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import parse_address
from raclette.primitives.text import TextError, parse_json

_PACKED = re.compile(r'\s*"?0x[0-9a-fA-F]+"?\s*')
# Account fields of `geth dump` that are ignored.
_GETHS = {"root", "codeHash", "address", "key"}


def hex_in(text: str) -> str | None:
    """Return the hex digits of `anvil_dumpState`, bare or in a JSON-RPC response; None for other text."""
    if _PACKED.fullmatch(text):
        return text.strip().strip('"')[2:]
    if '"jsonrpc"' in text[:200]:
        answer = parse_json(text)
        result = answer.get("result") if isinstance(answer, dict) else None
        if not isinstance(result, str) or not _PACKED.fullmatch(result):
            raise ConfigError("this is a node's answer without a state")
        return result[2:]
    return None


def parse_state(text: str) -> Any:
    """Parse JSON, or one account per line as `geth dump --iterative` writes. Raises TextError."""
    lines = text.strip().split("\n")
    if len(lines) > 1 and lines[0].rstrip().endswith("}") and lines[1].startswith("{"):
        parts = [parse_json(line) for line in lines if line.strip()]
        entries = [part for part in parts if "balance" in part]
        if any("address" not in entry for entry in entries):
            raise TextError("an account has no address: run geth with --cache.preimages, and dump again")
        return {"root": "", "accounts": {entry["address"]: entry for entry in entries}}
    return parse_json(text)


def accounts_in(found: Any) -> Mapping[str, Any] | None:
    """Return the accounts in genesis format, or None if there are none. Raises ConfigError."""
    if not isinstance(found, dict):
        return None
    accounts = found.get("accounts", found.get("alloc"))
    if accounts is None and found and all(map(_is_address, found)):  # an `alloc` by itself
        accounts = found
    if not isinstance(accounts, dict):
        return None
    return {text: _plain(text, entry) for text, entry in accounts.items()} if "root" in found else accounts


def _is_address(text: str) -> bool:
    try:
        return len(parse_address(text)) > 0
    except ValueError:
        return False


def _plain(text: str, entry: Any) -> Any:
    """Convert an account of `geth dump`, whose storage has hex digits without 0x."""
    if text.startswith("pre("):
        raise ConfigError(f"{text}: geth did not know this address: run it with --cache.preimages, and dump again")
    if not isinstance(entry, dict):
        return entry
    plain = {key: value for key, value in entry.items() if key not in _GETHS}
    storage = plain.get("storage")
    if isinstance(storage, dict):
        plain["storage"] = {
            "0x" + slot.removeprefix("0x"): "0x" + str(word).removeprefix("0x") for slot, word in storage.items()
        }
    return plain
