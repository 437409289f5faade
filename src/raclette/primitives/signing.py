"""Node signatures: claims, signers and verifiers, in real (Ed25519) and simulated ("ideal") form.

A *claim* is a signature that is still to be verified, with its author and digest. Each message lists its claims. The
*host*, the real or simulated runtime of a node, verifies them before the node's state machines see the message, so
these check only the message's meaning.

A node's 32-byte public key is its id. The same key evaluates a verifiable random function (VRF). A VRF proof with its
output is called a *lot*, as in a lottery: a signer *draws* it, and it is verified as a claim too.
"""

from hashlib import blake2b
from typing import NamedTuple, Protocol

from nacl.bindings import crypto_sign, crypto_sign_open, crypto_sign_seed_keypair
from nacl.exceptions import BadSignatureError

from raclette.primitives import vrf
from raclette.primitives.hashing import sha256
from raclette.primitives.spelling import parse_hex

NODE_ID_BYTES = 32
SIGNATURE_BYTES = 64
# The size of a VRF proof followed by its output.
LOT_BYTES = vrf.PROOF_BYTES + vrf.OUTPUT_BYTES


def parse_node_id(text: str) -> bytes:
    """Parse 64 hex digits with an optional 0x or 0X. Raises ValueError."""
    try:
        node_id = parse_hex(text)
    except ValueError:
        node_id = b""
    if len(node_id) != NODE_ID_BYTES:
        raise ValueError(f"{text!r} is not a node id (0x and {2 * NODE_ID_BYTES} hex digits)")
    return node_id


class Claim(NamedTuple):
    """The assertion that `author` (32-byte node id) signed `digest` (32 bytes)."""

    author: bytes
    digest: bytes
    signature: bytes


class Lot(Claim):
    """A VRF claim: `signature` (144 bytes) is `author`'s proof and unique output for the input `digest`.

    Verifiers recognise a lot by the signature's length, so a plain `Claim` with the same fields is checked alike.
    """

    __slots__ = ()

    @property
    def proof(self) -> bytes:
        """The 80-byte proof."""
        return self.signature[: vrf.PROOF_BYTES]

    @property
    def output(self) -> bytes:
        """The 64-byte output, indistinguishable from random without the key."""
        return self.signature[vrf.PROOF_BYTES :]


class Signer(Protocol):
    """The holder of one private key, which it never reveals."""

    @property
    def public_key(self) -> bytes:
        """The 32-byte node id."""

    def sign(self, digest: bytes) -> bytes:
        """Return the deterministic 64-byte signature of `digest`."""

    def draw(self, alpha: bytes) -> bytes:
        """Return the VRF proof and output (144 bytes together) for `alpha` (32 bytes)."""


class Verifier(Protocol):
    """A checker of claims. Pure and thread-safe."""

    def holds(self, claim: Claim) -> bool:
        """Return whether the signature, or the VRF proof and output of a `Lot`, is valid."""


# The length prefix of an integer in a digest.
_INTEGER_PREFIX = (8).to_bytes(4, "big")


def digest_of(domain: str, *fields: bytes | int) -> bytes:
    """Return the 32 bytes to sign: SHA-256 over the domain and length-prefixed fields.

    Integers are unsigned 64-bit. Domain and lengths prevent one kind of statement from being read as another.
    """
    parts = [len(domain).to_bytes(2, "big"), domain.encode()]
    for field in fields:
        if isinstance(field, int):
            parts.append(_INTEGER_PREFIX)
            parts.append(field.to_bytes(8, "big"))
        else:
            parts.append(len(field).to_bytes(4, "big"))
            parts.append(field)
    return sha256(b"".join(parts))


class Ed25519Signer:
    """A real key (RFC 8032, RFC 9381)."""

    __slots__ = ("_secret", "_vrf_key", "public_key")

    def __init__(self, seed: bytes) -> None:
        """Derive the keys from a secret 32-byte seed."""
        self.public_key, self._secret = crypto_sign_seed_keypair(seed)
        self._vrf_key = vrf.vrf_key(seed)

    def sign(self, digest: bytes) -> bytes:
        return crypto_sign(digest, self._secret)[:SIGNATURE_BYTES]  # NaCl appends the message to the signature

    def draw(self, alpha: bytes) -> bytes:
        proof = vrf.prove(self._vrf_key, alpha)
        # `proof_to_hash` gives the output. It returns None only for a malformed proof, which this one is not.
        return proof + (vrf.proof_to_hash(proof) or b"")


class Ed25519Verifier:
    """Real verification. Releases the GIL while it works."""

    __slots__ = ()

    def holds(self, claim: Claim) -> bool:
        if len(claim.author) != NODE_ID_BYTES:
            return False
        if len(claim.signature) == LOT_BYTES:
            proof, output = claim.signature[: vrf.PROOF_BYTES], claim.signature[vrf.PROOF_BYTES :]
            return vrf.verify(claim.author, claim.digest, proof) == output
        if len(claim.signature) != SIGNATURE_BYTES:
            return False
        try:
            crypto_sign_open(claim.signature + claim.digest, claim.author)
        except BadSignatureError:
            return False
        return True


class IdealSignatures:
    """Unforgeable signatures for the simulator, computed as a hash keyed by one global secret.

    State machines never see the secret, so a Byzantine node can sign only with the signers that it was given.
    """

    __slots__ = ("_secret",)

    def __init__(self, world_secret: bytes) -> None:
        self._secret = world_secret[:64]  # one secret per simulation; BLAKE2b's key has at most 64 bytes

    def signer(self, public_key: bytes) -> IdealSigner:
        """Return the signer of one node."""
        return IdealSigner(self, public_key)

    def tag(self, author: bytes, digest: bytes) -> bytes:
        """Return the only valid signature of `author` over `digest`."""
        return blake2b(author + digest, key=self._secret, digest_size=SIGNATURE_BYTES).digest()

    def lot(self, author: bytes, alpha: bytes) -> bytes:
        """Return the only valid VRF proof and output of `author` for `alpha`."""
        # Three hashes of 64 bytes are needed to fill LOT_BYTES.
        tags = [blake2b(author + alpha, key=self._secret, person=b"lot %d" % part).digest() for part in range(3)]
        return b"".join(tags)[:LOT_BYTES]

    def holds(self, claim: Claim) -> bool:
        if len(claim.signature) == LOT_BYTES:
            return claim.signature == self.lot(claim.author, claim.digest)
        return claim.signature == self.tag(claim.author, claim.digest)


class IdealSigner:
    """One node's signer under `IdealSignatures`."""

    __slots__ = ("_world", "public_key")

    def __init__(self, world: IdealSignatures, public_key: bytes) -> None:
        self._world = world
        self.public_key = public_key

    def sign(self, digest: bytes) -> bytes:
        return self._world.tag(self.public_key, digest)

    def draw(self, alpha: bytes) -> bytes:
        return self._world.lot(self.public_key, alpha)
