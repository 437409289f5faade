"""Unverified contract uploads, kept in memory under a token that the uploader's browser holds.

Other visitors never see these names and functions. Memory is bounded in total and per client (`rpc.http.clients`); the
oldest uploads are evicted first.
"""

import secrets
from collections import OrderedDict
from collections.abc import Sequence
from typing import NamedTuple

import orjson

from raclette.explorer.known_contracts import KnownContract, printable, sources_of
from raclette.ledgers.evm.compiled import Compiled
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import KIBIBYTE, MEBIBYTE

# Most bytes of uploads, in total and per client.
BYTES_MAX = 64 * MEBIBYTE
CLIENT_BYTES_MAX = BYTES_MAX // 4
# Most bytes of one contract's ABI; its code has at most 24 KiB.
ABI_BYTES_MAX = 256 * KIBIBYTE
# A character takes up to 4 bytes of memory, and a byte of ABI up to 16 once parsed.
_LETTER_BYTES, _ABI_FACTOR = 4, 16
_TOKEN_BYTES = 16
# Fixed memory overhead per contract, including the visitor's entry.
_CONTRACT_BYTES = 4 * KIBIBYTE


class _Shown(NamedTuple):
    client: str
    size: int
    contracts: tuple[Compiled, ...]


class Visitors:
    """Uploaded contracts by visitor token."""

    def __init__(self) -> None:
        self._shown: OrderedDict[str, _Shown] = OrderedDict()

    def show(self, visitor: str, client: str, found: Sequence[Compiled]) -> str:
        """Add contracts to a visitor's uploads; return the token, new if it was unknown. Raises ConfigError."""
        size = sum(map(_size, found))
        known = self._shown.pop(visitor, None)
        if known is None:
            visitor, known = secrets.token_hex(_TOKEN_BYTES), _Shown(client, 0, ())
        if known.size + size > CLIENT_BYTES_MAX:
            known = _Shown(client, 0, ())
        if size > CLIENT_BYTES_MAX:
            raise ConfigError("these files are too large for the explorer; choose those of one contract")
        self._shown[visitor] = _Shown(client, known.size + size, (*known.contracts, *found))
        while self._used(client) > CLIENT_BYTES_MAX:
            del self._shown[next(name for name, one in self._shown.items() if one.client == client)]
        while self._used() > BYTES_MAX:
            self._shown.popitem(last=False)
        return visitor

    def _used(self, client: str | None = None) -> int:
        return sum(one.size for one in self._shown.values() if client in (None, one.client))

    def find(self, visitor: str, code: bytes) -> KnownContract | None:
        """Return this visitor's upload that matches the code, or None."""
        shown = self._shown.get(visitor)
        contracts = shown.contracts if shown else ()
        fitting = next((one for one in reversed(contracts) if one.runtime.matches(code)), None)
        if fitting is None:
            return None
        return KnownContract(printable(fitting.name), fitting.interface, dict(sources_of(code, contracts)))


def _size(one: Compiled) -> int:
    """Estimate a contract's memory in bytes. Raises ConfigError if its ABI is too large."""
    abi = len(orjson.dumps([entry._asdict() for entry in one.interface.entries], default=str))
    if abi > ABI_BYTES_MAX:
        raise ConfigError(f"{one.name[:40]} has an ABI of {abi} bytes; accepted: {ABI_BYTES_MAX}")
    texts = len(one.metadata) + sum(len(name) + len(text) for name, text in one.sources.items())
    return _CONTRACT_BYTES + len(one.code) + len(one.runtime.template) + _LETTER_BYTES * texts + _ABI_FACTOR * abi
