"""The encoding of references to stale blocks in a header's extra data (MIN-5, MIN-6).

A header carries the headers that it references, so a node needs no stale block to validate a chain. Those may have
references themselves. To bound the size, work is done on a header's *sealed form*, in which a hash replaces the
references, and references are sealed forms.

A *stale* block is a mined block outside the chain (an uncle). Extra data is the miner's *tag*, a prefix of its node id,
followed by the RLP list of references, if any. It exceeds `EXTRA_BYTES_MAX` only if there are references. MIN-n are
rules of spec/mining.md.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache

from raclette.chain.header import Header
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvalidHeader
from raclette.primitives.hashing import HASH_BYTES, sha256
from raclette.protocols.nakamoto.mining import TAG_BYTES
from raclette.protocols.nakamoto.rules import EXTRA_BYTES_MAX

SEALED_EXTRA_BYTES = TAG_BYTES + HASH_BYTES


def extra_data(tag: bytes, references: Sequence[Header]) -> bytes:
    """Return the extra data of a miner's header that references these sealed forms."""
    return tag + rlp.encode([header.encoded for header in references]) if references else tag


def sealed_form(header: Header) -> Header:
    """Return the header on which the work is done: itself, unless it has references."""
    return header if len(header.extra_data) <= EXTRA_BYTES_MAX else _with_hash(header)


def references_in(header: Header) -> tuple[Header, ...]:
    """Return the sealed forms that a header references. Raises InvalidHeader."""
    return () if len(header.extra_data) <= EXTRA_BYTES_MAX else _decode_references(header.extra_data)


@lru_cache(maxsize=512)
def _with_hash(header: Header) -> Header:
    return replace(header, extra_data=header.extra_data[:TAG_BYTES] + sha256(header.extra_data[TAG_BYTES:]))


@lru_cache(maxsize=512)
def _decode_references(data: bytes) -> tuple[Header, ...]:
    try:
        headers = tuple(Header.decode(rlp.as_bytes(item)) for item in rlp.decode_list(data[TAG_BYTES:]))
    except DecodeError as error:
        raise InvalidHeader("extra-data", f"{len(data)} bytes that are no list of headers: {error}") from error
    for header in headers:
        # A sealed form has either short extra data (no references), or exactly a tag and a hash.
        if EXTRA_BYTES_MAX < len(header.extra_data) != SEALED_EXTRA_BYTES:
            raise InvalidHeader("reference", f"{len(header.extra_data)} bytes of extra data: not a sealed form")
    return headers
