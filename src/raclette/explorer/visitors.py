"""What visitors show of contracts, for themselves: in memory, each with the token that his browser got.

Nothing proves these names and functions, so no other visitor sees them. They share a bounded memory: a client
(`rpc.clients`) has a part of it at most, and the oldest leave first.
"""

import secrets
from collections import OrderedDict
from collections.abc import Sequence
from typing import NamedTuple

import orjson

from raclette.explorer.known_contracts import Known, printable, sources_of
from raclette.ledgers.evm.compiled import Compiled
from raclette.ledgers.evm.contracts import is_made_by
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import KIBIBYTE, MEBIBYTE

# Bytes that visitors may leave, all together and each client.
BYTES_MAX = 64 * MEBIBYTE
CLIENT_BYTES_MAX = BYTES_MAX // 4
# Functions and events of one contract, with all that they take: a contract's code has 24 KiB.
ABI_BYTES_MAX = 256 * KIBIBYTE
# A letter of a text takes up to 4 bytes, and a byte of an ABI up to 16 once it is read.
_LETTER_BYTES, _ABI_FACTOR = 4, 16
_TOKEN_BYTES = 16
# What a contract takes at least, however short its files are, with the visitor's own entry.
_CONTRACT_BYTES = 4 * KIBIBYTE


class _Shown(NamedTuple):
    client: str
    size: int
    contracts: tuple[Compiled, ...]


class Visitors:
    """Contracts by visitor."""

    def __init__(self) -> None:
        self._shown: OrderedDict[str, _Shown] = OrderedDict()

    def show(self, visitor: str, client: str, found: Sequence[Compiled]) -> str:
        """Add contracts to what this visitor has shown. Returns his token, a new one if he had none. Raises
        ConfigError."""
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

    def find(self, visitor: str, code: bytes) -> Known | None:
        """What this visitor has shown of the contract with this code."""
        shown = self._shown.get(visitor)
        contracts = shown.contracts if shown else ()
        fitting = next((one for one in reversed(contracts) if is_made_by(one.code, code)), None)
        if fitting is None:
            return None
        return Known(printable(fitting.name), fitting.interface, dict(sources_of(code, contracts)))


def _size(one: Compiled) -> int:
    """Bytes of memory, roughly. Raises ConfigError if the contract has too many functions."""
    abi = len(orjson.dumps([entry._asdict() for entry in one.interface.entries], default=str))
    if abi > ABI_BYTES_MAX:
        raise ConfigError(f"{one.name[:40]} has an ABI of {abi} bytes; accepted: {ABI_BYTES_MAX}")
    texts = len(one.metadata) + sum(len(name) + len(text) for name, text in one.sources.items())
    return _CONTRACT_BYTES + len(one.code) + _LETTER_BYTES * texts + _ABI_FACTOR * abi
