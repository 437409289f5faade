"""Signature precompiles: secp256k1 address recovery and P-256 verification.

Each function takes a call's input, which consists of 32-byte *words*: (digest, v, r, s) for `recover`, and (digest, r,
s, public key's x, y) for `verify_p256`.
"""

from raclette.ledgers.evm.precompiles.contract import read_words
from raclette.primitives.errors import DecodeError
from raclette.primitives.keys import recover_address

_TRUE = (1).to_bytes(32)
# Parameters of secp256r1 (SEC 2 v2.0, section 2.4.2): the field's prime, and the number of points.
_P256_FIELD = 2**256 - 2**224 + 2**192 + 2**96 - 1
_P256_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


def recover(data: bytes) -> bytes:
    """Return the signer's address as a word, or empty bytes (Yellow Paper, appendix E: ECREC)."""
    digest, v, r, s = read_words(data, count=4)  # short input is padded with zeros
    if v not in (27, 28):  # 27 plus the recovery bit
        return b""
    try:
        return recover_address(digest.to_bytes(32), r, s, v - 27).rjust(32, b"\0")
    except DecodeError:
        return b""


def verify_p256(data: bytes) -> bytes:
    """Return the word 1 for a valid secp256r1 signature, else empty bytes (EIP-7951)."""
    # Imported on first use, since that takes 20 ms and few chains need it. A failed import must raise: treating it as
    # an invalid signature would make this node disagree with the others.
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives.asymmetric import ec, utils
    from cryptography.hazmat.primitives.hashes import SHA256

    if len(data) != 160:
        return b""
    _, r, s, x, y = read_words(data, count=5)
    if not (0 < r < _P256_ORDER and 0 < s < _P256_ORDER and x < _P256_FIELD and y < _P256_FIELD):
        return b""
    try:
        key = ec.EllipticCurvePublicNumbers(x, y, ec.SECP256R1()).public_key()
        key.verify(utils.encode_dss_signature(r, s), data[:32], ec.ECDSA(utils.Prehashed(SHA256())))
    except ValueError, InvalidSignature:
        return b""
    return _TRUE
