"""Verification of contract sources without compiling, by the metadata hash at the end of the code.

The Solidity compiler writes a JSON file of metadata, which lists the Keccak hash of every
source. It appends that file's IPFS digest (UnixFS in dag-pb) to the code. The code thus commits to the metadata, and
the metadata to the sources.

Source: Solidity's documentation, "Contract Metadata".
"""

from collections.abc import Mapping
from typing import Any

import orjson

from raclette.primitives.hashing import keccak256, sha256

# CBOR: the key "ipfs", then 34 bytes: a multihash of SHA-256.
_DIGEST_PREFIX = b"\x64ipfs\x58\x22\x12\x20"
_DIGEST_BYTES = 32
# Bytes searched at the end of the code: digest, compiler version and room for future fields.
_TAIL_BYTES = 256
# IPFS splits a larger file into chunks, and computes its digest differently.
_FILE_BYTES_MAX = 256 * 1024


def embedded_metadata_digest(code: bytes) -> bytes | None:
    """Return the metadata digest embedded in the code, or None."""
    offset = code.rfind(_DIGEST_PREFIX, -_TAIL_BYTES)
    digest = code[offset + len(_DIGEST_PREFIX) :][:_DIGEST_BYTES]
    return digest if offset >= 0 and len(digest) == _DIGEST_BYTES else None


def digest_of_file(content: bytes) -> bytes | None:
    """Return a file's IPFS digest; None if the file exceeds one chunk."""
    if len(content) > _FILE_BYTES_MAX:
        return None
    size = _varint(len(content))
    # Two protobuf messages: UnixFS {Type: File, Data: content, filesize: size}, as the Data of a dag-pb node.
    unixfs = b"\x08\x02\x12" + size + content + b"\x18" + size
    return sha256(b"\x0a" + _varint(len(unixfs)) + unixfs)


def proven_sources(code: bytes, metadata: str, sources: Mapping[str, str]) -> dict[str, str]:
    """Return the `sources` that provably produced the code, under their names in the metadata.

    `sources` maps file names to texts. A text is matched by its hash alone, so its given name does not matter.
    """
    if not matches_metadata(code, metadata):
        return {}
    by_digest = {"0x" + keccak256(text.encode()).hex(): text for text in sources.values()}
    try:
        listed = orjson.loads(metadata)["sources"]
        digest_by_name = {name: str(entry.get("keccak256")) for name, entry in listed.items()}
    except ValueError, KeyError, AttributeError, TypeError:
        return {}
    return {name: by_digest[digest] for name, digest in digest_by_name.items() if digest in by_digest}


def matches_metadata(code: bytes, metadata: str) -> bool:
    """Return whether the code embeds the digest of this metadata."""
    digest = embedded_metadata_digest(code)
    return digest is not None and digest_of_file(metadata.encode()) == digest


def name_and_abi_of(metadata: str) -> tuple[str, list[Any]]:
    """Return the contract's name and ABI from its metadata; empty if they are missing."""
    try:
        parsed = orjson.loads(metadata)
        name = next(iter(parsed["settings"]["compilationTarget"].values()))  # {source file: contract name}
        abi = parsed["output"]["abi"]
    except ValueError, KeyError, AttributeError, TypeError, StopIteration:
        return "", []
    return (name, abi) if isinstance(name, str) and isinstance(abi, list) else ("", [])


def _varint(number: int) -> bytes:
    """Encode an integer with seven bits per byte, lowest first."""
    out = bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes((*out, number))
