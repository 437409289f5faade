"""Removal of the sidecar from blob transactions (EIP-4844, EIP-7594); blobs are not stored.

A client sends `type byte | RLP [transaction, version, blobs, commitments, proofs]`, without the version before
EIP-7594. All that follows the transaction is the *sidecar*, which `DevLedger` strips before decoding.

Counts and commitment hashes are checked. The KZG proofs are not, since that would take seconds.
"""

from raclette.chain.transaction import BLOB
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.hashing import sha256

# Maximum blobs in a block, as in EIP-7691.
BLOBS_MAX = 9
_BLOB_BYTES = 131_072
# Size of a KZG commitment or proof.
_POINT_BYTES = 48
# Proofs per blob, by wrapper version.
_PROOFS_PER_BLOB = {b"": 1, b"\1": 128}
_HASHES_INDEX = 10  # index of the blob hashes among a transaction's fields


def without_blobs(raw: bytes) -> bytes:
    """Return a blob transaction without its sidecar, and others unchanged. Raises Refused."""
    if raw[:1] != bytes((BLOB,)):
        return raw
    try:
        body, *sidecar = rlp.decode_list(raw[1:])
        if not isinstance(body, list):
            raise Refused("no-blobs", "missing sidecar in blob transaction")
        version = b"" if len(sidecar) == 3 else rlp.as_bytes(sidecar.pop(0))
        if len(sidecar) != 3 or version not in _PROOFS_PER_BLOB:
            raise DecodeError(
                "rlp-count", "invalid sidecar: expected an optional version, blobs, commitments and proofs"
            )
        blobs, commitments, proofs = map(rlp.as_list, sidecar)
        hashes = rlp.as_list(body[_HASHES_INDEX]) if len(body) > _HASHES_INDEX else []
        for items, size in ((blobs, _BLOB_BYTES), (commitments, _POINT_BYTES), (proofs, _POINT_BYTES)):
            for item in items:
                rlp.as_bytes(item, size)
    except DecodeError as error:
        raise Refused(error.reason, str(error)) from None
    if not len(hashes) == len(blobs) == len(commitments) == len(proofs) / _PROOFS_PER_BLOB[version]:
        raise Refused(
            "blob-count",
            f"the counts in the blob transaction do not match: {len(hashes)} hashes, {len(blobs)} blobs, "
            f"{len(proofs)} proofs, {len(commitments)} commitments",
        )
    # A blob's hash is the SHA-256 of its commitment, with the first byte replaced by the version 1.
    if hashes != [b"\1" + sha256(rlp.as_bytes(commitment))[1:] for commitment in commitments]:
        raise Refused("blob-hash", "a blob hash in the transaction does not match its commitment")
    return raw[:1] + rlp.encode(body)
