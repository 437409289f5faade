"""Unverified contract uploads, kept in memory under a token that the uploader's browser holds.

Other visitors never see these names and functions. Memory is bounded in total and per client (`rpc.http.clients`); the
oldest uploads are evicted first.

A *visitor* is one browser, identified by its token. A *client* is the requests' origin as the RPC server's limits
count it, and can have many visitors.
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
_BYTES_PER_CHAR, _ABI_FACTOR = 4, 16
_TOKEN_BYTES = 16
# Fixed memory overhead per contract, including the visitor's entry.
_CONTRACT_BYTES = 4 * KIBIBYTE


class _Uploads(NamedTuple):
    client: str
    size: int
    contracts: tuple[Compiled, ...]


class VisitorUploads:
    """Uploaded contracts by visitor token."""

    def __init__(self) -> None:
        self._uploads: OrderedDict[str, _Uploads] = OrderedDict()

    def add(self, visitor: str, client: str, contracts: Sequence[Compiled]) -> str:
        """Add contracts to a visitor's uploads; return the token, new if it was unknown. Raises ConfigError."""
        size = sum(map(_size, contracts))
        if size > CLIENT_BYTES_MAX:
            raise ConfigError("these files are too large for the explorer; upload the files of only one contract")
        earlier = self._uploads.pop(visitor, None)
        if earlier is None:
            visitor, earlier = secrets.token_hex(_TOKEN_BYTES), _Uploads(client, 0, ())
        # If the visitor's earlier uploads do not fit beside the new ones, drop the earlier ones.
        if earlier.size + size > CLIENT_BYTES_MAX:
            earlier = _Uploads(client, 0, ())
        self._uploads[visitor] = _Uploads(client, earlier.size + size, (*earlier.contracts, *contracts))
        # Evict the oldest visitors: first of this client, then of any.
        while self._used_bytes(client) > CLIENT_BYTES_MAX:
            del self._uploads[next(token for token, one in self._uploads.items() if one.client == client)]
        while self._used_bytes() > BYTES_MAX:
            self._uploads.popitem(last=False)
        return visitor

    def _used_bytes(self, client: str | None = None) -> int:
        return sum(one.size for one in self._uploads.values() if client in (None, one.client))

    def find(self, visitor: str, code: bytes) -> KnownContract | None:
        """Return this visitor's latest upload that matches the deployed code, with its verified sources, or None."""
        uploads = self._uploads.get(visitor)
        contracts = uploads.contracts if uploads else ()
        matching = next((one for one in reversed(contracts) if one.runtime.matches(code)), None)
        if matching is None:
            return None
        return KnownContract(printable(matching.name), matching.interface, dict(sources_of(code, contracts)))


def _size(contract: Compiled) -> int:
    """Estimate a contract's memory in bytes. Raises ConfigError if its ABI is too large."""
    abi_bytes = len(orjson.dumps([entry._asdict() for entry in contract.interface.entries], default=str))
    if abi_bytes > ABI_BYTES_MAX:
        raise ConfigError(f"{contract.name[:40]} has an ABI of {abi_bytes} bytes; the limit is {ABI_BYTES_MAX} bytes")
    text_chars = len(contract.metadata) + sum(len(name) + len(text) for name, text in contract.sources.items())
    return (
        _CONTRACT_BYTES
        + len(contract.code)
        + len(contract.runtime.template)  # the deployed code
        + _BYTES_PER_CHAR * text_chars
        + _ABI_FACTOR * abi_bytes
    )
