"""The key ceremony of the Belenios voting protocol: distributed generation of an election's key by its trustees.

Ballots are encrypted to one public key. Its secret is split among the trustees, so that it takes `threshold` of them to
decrypt. In each round, every trustee runs `make_message` in private. Nodes verify the text with `check_contribution`
and add it to the public `Ceremony`. After the last round, anyone can compute `election_key`.

Trustees and rounds are numbered from 1. A trustee keeps only its secret `seed`, from which it derives:

- a *signing key*, whose public half its certificate calls "verification";
- a *channel key*, which opens what is encrypted for this trustee; its public half is called "encryption";
- its `decryption_key`, its part of the election's secret, using the shares below; see `verification_keys` for the
  public halves.

Secret keys are integers modulo `ORDER`. Public keys are curve points, as bytes, and G is the generator. Messages are
JSON texts (`Any` once parsed), with the field names and hash prefixes of the Belenios specification (spec/belenios.md).

If all trustees are needed, each is a "Single" trustee and sends one `trustee_public_key`: a key with a proof of
knowledge ("pok") of its secret. Otherwise they run the "Pedersen" protocol, in three rounds:

1. `cert`: each trustee publishes a self-signed certificate with its two public keys.
2. `polynomial`: each trustee, as a *dealer*, draws a secret polynomial f and encrypts the share f(j) for trustee j. It
   commits to f by publishing each coefficient times G ("coefexps").
3. `voutput`: each trustee adds up the shares that it received, and publishes the public key of that sum.

From `group`: `base_times(x)` is x * G, `times(x, P)` is x * P, and `total` adds points. `text_of` and `point_of`
convert a point to and from hex, `compact` serialises JSON, and `invalid` builds a Refused. From `proofs`:
`proof_json` and `proof_of` convert a proof or signature to and from JSON, and `check_message` verifies a signature.
`check_point` returns its point, unless that is outside the group or the identity. Every `check_*` raises Refused; the
imported ones take a name for the error text as their last argument. `entropy(n)` returns n random bytes.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from hashlib import sha256
from typing import Any, NamedTuple

import orjson
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from raclette.ledgers.poll.belenios.group import (
    GROUP,
    ORDER,
    Entropy,
    add,
    base_times,
    check_point,
    compact,
    hash_to_scalar,
    invalid,
    point_of,
    random_scalar,
    subtract,
    text_of,
    times,
    total,
)
from raclette.ledgers.poll.belenios.proofs import (
    check_knowledge,
    check_message,
    proof_json,
    proof_of,
    prove_knowledge,
    sign_message,
)
from raclette.primitives.errors import Refused

# The exact form of a result of `send`. `data` has 16 (AES-GCM's tag alone) to 2,048 bytes.
_ENCRYPTED = re.compile(
    r'\{"algorithm":"AES-GCM","alpha":"[0-9a-f]{64}","beta":"[0-9a-f]{64}","data":"[0-9a-f]{32,4096}"\}'
)


class Ceremony(NamedTuple):
    """The public messages so far: `messages[round - 1][trustee - 1]` is a text, or "" if it was not sent yet."""

    threshold: int
    messages: tuple[tuple[str, ...], ...]

    @property
    def size(self) -> int:
        """Number of trustees."""
        return len(self.messages[0])

    @property
    def is_shared(self) -> bool:
        """Whether the trustees run the Pedersen protocol."""
        return self.threshold < self.size

    @property
    def round(self) -> int:
        """The first round that lacks a message, from 1; 0 if the ceremony is complete."""
        return next((number for number, texts in enumerate(self.messages, 1) if not all(texts)), 0)

    def parsed(self, round_: int) -> list[Any]:
        """Return the messages of a complete round as JSON data."""
        return [orjson.loads(text) for text in self.messages[round_ - 1]]

    def with_message(self, round_: int, trustee: int, text: str) -> Ceremony:
        """Return the ceremony with one more message."""
        messages = [list(texts) for texts in self.messages]
        messages[round_ - 1][trustee - 1] = text
        return self._replace(messages=tuple(map(tuple, messages)))


def rounds_of(threshold: int, size: int) -> int:
    """Return the number of rounds for `size` trustees: three for "Pedersen", one for "Single"."""
    return 3 if threshold < size else 1


@contextmanager
def reading(what: str) -> Iterator[None]:
    """Turn the errors of JSON data with an unexpected form into Refused."""
    try:
        yield
    except LookupError, TypeError, ValueError, OverflowError, AttributeError, InvalidTag:
        raise invalid(f"{what} is malformed") from None


def _signing_key(seed: str) -> int:
    return hash_to_scalar(f"sk|{seed}")


def _channel_key(seed: str) -> int:
    return hash_to_scalar(f"dk|{seed}")


def _signed_json(message: str, signature: bytes) -> dict[str, Any]:
    return {"message": message, "signature": proof_json(signature)}


def _sign(message: str, seed: str, entropy: Entropy) -> dict[str, Any]:
    return _signed_json(message, sign_message(message, _signing_key(seed), entropy))


def _cipher(shared: bytes, alpha: bytes) -> tuple[AESGCM, bytes]:
    """Derive the AES key from the secret point `shared`, and an initialisation vector of 32 bytes from `alpha`."""
    key, vector = (sha256(text.encode()).digest() for text in (f"key|{text_of(shared)}", f"iv|{text_of(alpha)}"))
    return AESGCM(key), vector


def send(seed: str, recipient: bytes, content: dict[str, Any], entropy: Entropy) -> str:
    """Return `content`, signed and encrypted for the public channel key `recipient`. Nothing is transmitted.

    The AES key derives from the random point `shared`, whose ElGamal encryption is (alpha, beta). The recipient
    recovers it as beta - channel key * alpha.
    """
    signed = _sign(compact({"recipient": text_of(recipient), "message": compact(content)}), seed, entropy)
    secret, shared = random_scalar(entropy), base_times(random_scalar(entropy))
    alpha, beta = base_times(secret), add(times(secret, recipient), shared)
    cipher, vector = _cipher(shared, alpha)
    data = cipher.encrypt(vector, compact(signed).encode(), None).hex()
    return compact({"algorithm": "AES-GCM", "alpha": text_of(alpha), "beta": text_of(beta), "data": data})


def _decrypt_and_verify(seed: str, sender: bytes, text: str) -> Any:
    """Decrypt a result of `send`, verify its signature against the public key `sender`, and return its content."""
    envelope, key = orjson.loads(text), _channel_key(seed)
    alpha, beta = (check_point(point_of(envelope[field]), field) for field in ("alpha", "beta"))
    cipher, vector = _cipher(subtract(beta, times(key, alpha)), alpha)
    signed = orjson.loads(cipher.decrypt(vector, bytes.fromhex(envelope["data"]), None))
    check_message(signed["message"], sender, proof_of(signed["signature"]), "its signature")
    inner = orjson.loads(signed["message"])
    if inner["recipient"] != text_of(base_times(key)):
        raise invalid("it is for another recipient")
    return orjson.loads(inner["message"])


def _certificate_keys(text: str) -> tuple[bytes, bytes]:
    """Return a certificate's public signing key ("verification") and public channel key ("encryption")."""
    keys = orjson.loads(orjson.loads(text)["message"])
    return point_of(keys["verification"]), point_of(keys["encryption"])


def _public_signing_key(ceremony: Ceremony, trustee: int) -> bytes:
    """Return the key that verifies a trustee's signatures, from its certificate of round 1."""
    verification, _ = _certificate_keys(ceremony.messages[0][trustee - 1])
    return verification


def _certificate_text(ceremony: Ceremony, trustee: int, verification: bytes, encryption: bytes) -> str:
    context = {"group": GROUP, "size": ceremony.size, "threshold": ceremony.threshold, "index": trustee}
    return compact({"context": context, "verification": text_of(verification), "encryption": text_of(encryption)})


def _coefficients(polynomial: Any) -> list[bytes]:
    """Return the commitments, coefficient * G, of a parsed message of round 2, with the constant term first."""
    return [point_of(text) for text in orjson.loads(polynomial["coefexps"]["message"])["coefexps"]]


def _dealer_texts(ceremony: Ceremony, coefficients: Sequence[bytes]) -> tuple[str, str]:
    """Return the two texts that a dealer signs: its commitments alone, and together with all certificates."""
    coefexps = {"coefexps": [text_of(point) for point in coefficients]}
    return compact(coefexps), "certs_sig|" + compact({"certs": ceremony.parsed(1), **coefexps})


def _evaluate(coefficients: Sequence[bytes], trustee: int) -> bytes:
    """Return f(trustee) * G, from the commitments to the coefficients of a polynomial f."""
    return total(times(trustee**power, point) for power, point in enumerate(coefficients))


def _key_json(key: bytes, proof: bytes, signature: bytes = b"") -> dict[str, Any]:
    """Return a `trustee_public_key`. Only in the Pedersen protocol does it have a signature."""
    signed = {"signature": proof_json(signature)} if signature else {}
    return {"pok": proof_json(proof), "public_key": text_of(key), **signed}


def _knowledge_prefix(key: bytes) -> str:
    """Return the start of the text that is hashed for the challenge of a key's proof of knowledge."""
    return f"pok|{GROUP}|{text_of(key)}|"


def first_key(ceremony: Ceremony, text: str) -> bytes:
    """Return the public key that identifies the author of a checked message of round 1."""
    return _certificate_keys(text)[0] if ceremony.is_shared else point_of(orjson.loads(text)["public_key"])


def trustee_with(ceremony: Ceremony, seed: str) -> int | None:
    """Return the trustee whose message of round 1 was made from this seed."""
    key = base_times(_signing_key(seed))
    texts = enumerate(ceremony.messages[0], 1)
    return next((trustee for trustee, text in texts if text and first_key(ceremony, text) == key), None)


def decryption_key(ceremony: Ceremony, trustee: int, seed: str) -> int:
    """Return a trustee's share of the election's key, after round 2. Raises Refused, naming a dealer that lied."""
    if not ceremony.is_shared:
        return _signing_key(seed)  # a "Single" trustee has this one key only
    key = 0
    for dealer, polynomial in enumerate(ceremony.parsed(2), 1):
        sender = _public_signing_key(ceremony, dealer)
        try:
            with reading("it"):  # "it" is the share, in the message that is built below
                share = int(_decrypt_and_verify(seed, sender, polynomial["secrets"][trustee - 1])["secret"])
            if base_times(share) != _evaluate(_coefficients(polynomial), trustee):
                raise invalid("it contradicts the published polynomial")
        except Refused as refused:
            message = f"trustee {dealer} sent a false share ({refused}); the organiser must restart the ceremony"
            raise Refused("false-share", message) from None
        key += share
    return key % ORDER


def make_message(ceremony: Ceremony, trustee: int, seed: str, entropy: Entropy) -> str:
    """Return a trustee's message for the current round. Raises Refused as `decryption_key`."""
    signing_key, own_key = _signing_key(seed), base_times(_channel_key(seed))
    if ceremony.is_shared and ceremony.round == 1:
        return compact(_sign(_certificate_text(ceremony, trustee, base_times(signing_key), own_key), seed, entropy))
    if ceremony.round == 2:  # only "Pedersen" has this round
        coefficients = [random_scalar(entropy) for _ in range(ceremony.threshold)]
        shares = []
        for recipient, certificate in enumerate(ceremony.messages[0], 1):
            share = sum(coefficient * recipient**power for power, coefficient in enumerate(coefficients)) % ORDER
            _, recipient_key = _certificate_keys(certificate)
            shares.append(send(seed, recipient_key, {"secret": str(share)}, entropy))
        # The message also carries the secret polynomial, encrypted for the dealer itself.
        own_copy = send(seed, own_key, {"polynomial": [str(coefficient) for coefficient in coefficients]}, entropy)
        coefexps, certs = (
            _sign(text, seed, entropy) for text in _dealer_texts(ceremony, [*map(base_times, coefficients)])
        )
        return compact(
            {"polynomial": own_copy, "secrets": shares, "coefexps": coefexps, "signature": certs["signature"]}
        )
    # Round 3, or the only round of a "Single" trustee.
    secret = decryption_key(ceremony, trustee, seed)
    key = base_times(secret)
    proof = prove_knowledge(_knowledge_prefix(key), secret, entropy)
    if not ceremony.is_shared:
        return compact(_key_json(key, proof))
    public = _key_json(key, proof, sign_message(text_of(key), signing_key, entropy))
    return compact({"private_key": send(seed, own_key, {"decryption_key": str(secret)}, entropy), "public_key": public})


def _check_encrypted(text: str) -> str:
    """Return `text` if it has the form that `send` produces, else raise ValueError. Only its recipient can read it."""
    if not _ENCRYPTED.fullmatch(text):
        raise ValueError(text)
    return text


def _check_single(ceremony: Ceremony, trustee: int, parsed: Any) -> Any:
    """Check a key's proof of knowledge; return the rebuilt message. The unused parameters match `_CHECKS`."""
    key, proof = check_point(point_of(parsed["public_key"]), "the trustee's key"), proof_of(parsed["pok"])
    check_knowledge(_knowledge_prefix(key), key, proof, "the proof of the trustee's key")
    return _key_json(key, proof)


def _check_certificate(ceremony: Ceremony, trustee: int, parsed: Any) -> Any:
    """Check round 1: the signature must cover the keys, this ceremony's size and threshold, and the trustee's index."""
    keys = orjson.loads(parsed["message"])
    verification, encryption = (
        check_point(point_of(keys[role]), f"the {role} key") for role in ("verification", "encryption")
    )
    message, signature = _certificate_text(ceremony, trustee, verification, encryption), proof_of(parsed["signature"])
    check_message(message, verification, signature, f"the signature of certificate {trustee}")
    return _signed_json(message, signature)


def _check_polynomial(ceremony: Ceremony, trustee: int, parsed: Any) -> Any:
    """Check round 2's counts, points and signatures. Only its recipient can check a share, in `decryption_key`."""
    coefficients, shares = _coefficients(parsed), parsed["secrets"]
    if (len(coefficients), len(shares)) != (ceremony.threshold, ceremony.size):
        accepted = f"{ceremony.threshold} and {ceremony.size}"
        raise invalid(f"there are {len(coefficients)} coefficients and {len(shares)} shares; accepted: {accepted}")
    coefexps, whole = _dealer_texts(ceremony, [check_point(point, "a coefficient") for point in coefficients])
    coefexps_signature, whole_signature = proof_of(parsed["coefexps"]["signature"]), proof_of(parsed["signature"])
    author = _public_signing_key(ceremony, trustee)
    check_message(coefexps, author, coefexps_signature, "the signature of the coefficients")
    check_message(whole, author, whole_signature, "the signature of the certificates")
    encrypted = {"polynomial": _check_encrypted(parsed["polynomial"]), "secrets": [*map(_check_encrypted, shares)]}
    return {
        **encrypted,
        "coefexps": _signed_json(coefexps, coefexps_signature),
        "signature": proof_json(whole_signature),
    }


def _check_output(ceremony: Ceremony, trustee: int, parsed: Any) -> Any:
    """Check round 3: the trustee knows the secret of its key, has signed the key, and the commitments imply it."""
    public = parsed["public_key"]
    _check_single(ceremony, trustee, public)
    key, signature = point_of(public["public_key"]), proof_of(public["signature"])
    # The trustee's share must lie on the sum of all dealers' polynomials. Column i has their i-th commitments.
    columns = zip(*map(_coefficients, ceremony.parsed(2)), strict=True)
    if key != _evaluate([total(column) for column in columns], trustee):
        raise invalid(f"the key of trustee {trustee} contradicts the published polynomials")
    author = _public_signing_key(ceremony, trustee)
    check_message(text_of(key), author, signature, "the signature of the trustee's key")
    encrypted = _check_encrypted(parsed["private_key"])
    return {"private_key": encrypted, "public_key": _key_json(key, proof_of(public["pok"]), signature)}


# The checks of rounds 1 to 3. Like `_check_single`, each returns the message, rebuilt from its checked values.
_CHECKS: tuple[Callable[[Ceremony, int, Any], Any], ...] = (_check_certificate, _check_polynomial, _check_output)


def check_contribution(ceremony: Ceremony, round_: int, trustee: int, text: str) -> None:
    """Verify a trustee's message against the earlier rounds. Raises Refused.

    The text must equal the one that is rebuilt from its checked values. So a message has one valid spelling, and nodes
    agree on it however lenient their JSON parsers are.
    """
    check = _CHECKS[round_ - 1] if ceremony.is_shared else _check_single
    with reading(f"message {round_} of trustee {trustee}"):
        if compact(check(ceremony, trustee, orjson.loads(text))) != text:
            raise ValueError(text)


def verification_keys(ceremony: Ceremony) -> list[bytes]:
    """Return the public key of each trustee's share in a complete ceremony."""
    keys = [output["public_key"] for output in ceremony.parsed(3)] if ceremony.is_shared else ceremony.parsed(1)
    return [point_of(key["public_key"]) for key in keys]


def election_key(ceremony: Ceremony) -> bytes:
    """Return the election's public key: the sum of the dealers' f(0) * G, or of the "Single" trustees' keys.

    The ceremony must be complete. Raises Refused if that sum is the identity, which would hide no vote.
    """
    is_shared = ceremony.is_shared
    parts = [_coefficients(message)[0] for message in ceremony.parsed(2)] if is_shared else verification_keys(ceremony)
    return check_point(total(parts), "the election's key")


def trustees_text(ceremony: Ceremony) -> str:
    """Return a complete ceremony's public results as the JSON list that Belenios calls `trustees`."""
    if not ceremony.is_shared:
        return compact([["Single", key] for key in ceremony.parsed(1)])
    parameters = {
        "threshold": ceremony.threshold,
        "certs": ceremony.parsed(1),
        "coefexps": [message["coefexps"] for message in ceremony.parsed(2)],
        "signatures": [message["signature"] for message in ceremony.parsed(2)],
        "verification_keys": [message["public_key"] for message in ceremony.parsed(3)],
    }
    return compact([["Pedersen", parameters]])
