"""Zero-knowledge proofs and signatures of the Belenios voting protocol, over Ed25519.

A proof is 64 bytes: challenge and response, big-endian. The challenge is the hash of `prefix` followed by the prover's
commitments (Fiat-Shamir), so a proof is bound to whatever the caller puts in `prefix`. `what` names a proof in error
messages. Below, G is the generator, and `base_times(x)` is x * G.

`times(x, P)` is x * P, `text_of` formats a point as hex, `cut` splits bytes into equal pieces, and `invalid` builds a
Refused. `entropy` returns random bytes, like `os.urandom`.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.ledgers.poll.belenios.group import (
    ORDER,
    Entropy,
    add,
    base_times,
    cut,
    hash_to_scalar,
    invalid,
    random_scalar,
    text_of,
    times,
)

PROOF_BYTES = 64


def pack(challenge: int, response: int) -> bytes:
    """Encode a proof."""
    return (challenge % ORDER).to_bytes(32) + (response % ORDER).to_bytes(32)


def unpack(proof: bytes) -> tuple[int, int]:
    """Return challenge and response. Raises Refused unless both are below the order, so a proof has one encoding."""
    challenge, response = int.from_bytes(proof[:32]), int.from_bytes(proof[32:])
    if len(proof) != PROOF_BYTES or challenge >= ORDER or response >= ORDER:
        raise invalid(f"a proof is 0x{proof[:PROOF_BYTES].hex()}; accepted: two numbers below the group's order")
    return challenge, response


def proofs_json(proofs: bytes) -> list[dict[str, str]]:
    """Convert consecutive proofs to JSON data."""
    return [proof_json(proof) for proof in cut(proofs, PROOF_BYTES)]


def proof_json(proof: bytes) -> dict[str, str]:
    """Convert a proof to JSON data."""
    return {"challenge": str(int.from_bytes(proof[:32])), "response": str(int.from_bytes(proof[32:]))}


def proof_of(*proofs: Mapping[str, Any]) -> bytes:
    """Reverse `proof_json`, for consecutive proofs. Raises LookupError, TypeError, ValueError, OverflowError."""
    return b"".join(int(proof[field]).to_bytes(32) for proof in proofs for field in ("challenge", "response"))


def prove_knowledge(prefix: str, secret: int, entropy: Entropy) -> bytes:
    """Make a Schnorr proof that the prover knows `secret`, the discrete logarithm of the public key `secret` * G."""
    nonce = random_scalar(entropy)
    challenge = hash_to_scalar(prefix + text_of(base_times(nonce)))
    return pack(challenge, nonce - secret * challenge)


def check_knowledge(prefix: str, public: bytes, proof: bytes, what: str) -> None:
    """Verify a Schnorr proof. Raises Refused."""
    challenge, response = unpack(proof)
    # For a true proof, response * G + challenge * `public` is the prover's commitment, nonce * G.
    if challenge != hash_to_scalar(prefix + text_of(add(base_times(response), times(challenge, public)))):
        raise invalid(f"{what} is false")


def sign_message(message: str, secret: int, entropy: Entropy) -> bytes:
    """Return a Schnorr signature, as in the structure `signed_msg` of the Belenios specification."""
    return prove_knowledge(f"sigmsg|{message}|", secret, entropy)


def check_message(message: str, public: bytes, signature: bytes, what: str) -> None:
    """Verify the signature of a `signed_msg`. Raises Refused."""
    check_knowledge(f"sigmsg|{message}|", public, signature, what)


def _commitments(base: bytes, case: tuple[bytes, bytes], challenge: int, response: int) -> str:
    """Return, as text to hash, the two commitments with which this challenge and response are valid for `case`."""
    first = add(base_times(response), times(challenge, case[0]))
    second = add(times(response, base), times(challenge, case[1]))
    return f"{text_of(first)},{text_of(second)}"


def prove_one_of(
    prefix: str, base: bytes, cases: Sequence[tuple[bytes, bytes]], true_index: int, secret: int, entropy: Entropy
) -> bytes:
    """Prove that one of the `cases` is (`secret` * G, `secret` * `base`), without revealing which one (`true_index`).

    This is a disjunctive Chaum-Pedersen proof. It has a (challenge, response) pair for each case, and the challenges
    must add up to the hash of `prefix` and all commitments.
    """
    pairs = [(random_scalar(entropy), random_scalar(entropy)) for _ in cases]
    # Simulate all cases with random pairs, including the true one, so that the work does not depend on the vote.
    commitments = [_commitments(base, case, *pair) for case, pair in zip(cases, pairs, strict=True)]
    # Shift the true case's challenge to reach the required sum. Its response compensates, so that its nonce, response +
    # secret * challenge, and hence its commitments stay the same.
    shift = hash_to_scalar(prefix + ",".join(commitments)) - sum(challenge for challenge, _ in pairs)
    true_challenge, true_response = pairs[true_index]
    pairs[true_index] = true_challenge + shift, true_response - secret * shift
    return b"".join(pack(*pair) for pair in pairs)


def check_one_of(prefix: str, base: bytes, cases: Sequence[tuple[bytes, bytes]], proofs: bytes, what: str) -> None:
    """Verify the result of `prove_one_of`. Raises Refused."""
    if len(proofs) != PROOF_BYTES * len(cases):
        raise invalid(f"{what} has {len(proofs)} bytes; accepted: {PROOF_BYTES * len(cases)}")
    pairs = [unpack(proof) for proof in cut(proofs, PROOF_BYTES)]
    commitments = [_commitments(base, case, *pair) for case, pair in zip(cases, pairs, strict=True)]
    if hash_to_scalar(prefix + ",".join(commitments)) != sum(challenge for challenge, _ in pairs) % ORDER:
        raise invalid(f"{what} is false")
