"""Tests of Ed25519 verification: all replicas must accept the same signatures, whatever the library's version."""

from hashlib import sha512

from nacl.bindings import crypto_scalarmult_ed25519_base_noclamp

from raclette.primitives.signing import Claim, Ed25519Signer, Ed25519Verifier

FIELD = 2**255 - 19
ORDER = 2**252 + 27742317777372353535851937790883648493


def test_a_signature_that_holds_only_up_to_the_cofactor_is_refused() -> None:
    """RFC 8032, 5.1.7, allows both. A key's owner can make such a signature, and split the nodes on it."""
    seed, digest = bytes(32), b"\x07" * 32
    author = Ed25519Signer(seed).public_key
    secret = int.from_bytes(sha512(seed).digest()[:32], "little") & 2**254 - 8 | 2**254
    point = crypto_scalarmult_ed25519_base_noclamp((5).to_bytes(32, "little"))
    odd, y = divmod(int.from_bytes(point, "little"), 2**255)
    # First the point itself, then its sum with the point of order 2, (0, -1), which is (-x, -y).
    for added, r in ((False, point), (True, ((1 - odd) * 2**255 + FIELD - y).to_bytes(32, "little"))):
        challenge = int.from_bytes(sha512(r + author + digest).digest(), "little")
        s = (5 + challenge * secret) % ORDER
        assert Ed25519Verifier().holds(Claim(author, digest, r + s.to_bytes(32, "little"))) is not added
