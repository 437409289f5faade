"""Removal of the sidecar from blob transactions (EIP-4844, EIP-7594); blobs are not stored.

Counts and commitment hashes are checked. The KZG proofs are not, since that would take seconds.
"""

from raclette.chain.transaction import BLOB
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.hashing import sha256

# In a block: Ethereum's figure since EIP-7691.
BLOBS_MAX = 9
_BLOB_BYTES = 131_072
_POINT_BYTES = 48
# Proofs per blob, by wrapper version.
_PROOFS = {b"": 1, b"\1": 128}
_HASHES = 10  # index of the blob hashes among a transaction's fields


def without_blobs(raw: bytes) -> bytes:
    """Return a blob transaction without its sidecar, and others unchanged. Raises Refused."""
    if raw[:1] != bytes((BLOB,)):
        return raw
    try:
        body, *rest = rlp.decode_list(raw[1:])
        if not isinstance(body, list):
            raise Refused("no-blobs", "missing sidecar in blob transaction")
        version = b"" if len(rest) == 3 else rlp.as_bytes(rest.pop(0))
        if len(rest) != 3 or version not in _PROOFS:
            raise DecodeError("rlp-count", "beside a transaction there are blobs, commitments and proofs")
        blobs, commitments, proofs = map(rlp.as_list, rest)
        hashes = rlp.as_list(body[_HASHES]) if len(body) > _HASHES else []
        for each, size in ((blobs, _BLOB_BYTES), (commitments, _POINT_BYTES), (proofs, _POINT_BYTES)):
            for item in each:
                rlp.as_bytes(item, size)
    except DecodeError as wrong:
        raise Refused(wrong.reason, str(wrong)) from None
    if not len(hashes) == len(blobs) == len(commitments) == len(proofs) / _PROOFS[version]:
        raise Refused("blob-count", f"{len(hashes)} hashes, {len(blobs)} blobs, {len(proofs)} proofs")
    if hashes != [b"\1" + sha256(rlp.as_bytes(commitment))[1:] for commitment in commitments]:
        raise Refused("blob-hash", "a hash of the transaction is not that of its commitment")
    return raw[:1] + rlp.encode(body)
