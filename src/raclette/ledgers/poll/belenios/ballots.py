"""Elections, credentials and ballots of the Belenios voting protocol: encryption, JSON formats and verification.

Votes must be counted without decrypting any single ballot. So a ballot encrypts m = 0 or 1 for each possible answer
with ElGamal, whose ciphertexts can be added: only the sums are decrypted. A ciphertext is 64 bytes, the curve points
alpha = r * G and beta = r * K + m * G, with the generator G, the election's key K and a random r (the *nonce*).

Zero-knowledge proofs keep a voter from encrypting, say, 100. `_statements` lists what must be proven, for both the
voter (`make_ballot`) and the verifier (`check_ballot`). With three possible answers and blank votes allowed, a vote for
the second encrypts [0, 0, 1, 0] and a blank vote [1, 0, 0, 0]: the first value is the *blank flag*.

A *secret credential* is a voter's random text. It gives the *exponent* (`secret`) that signs the ballot, and the
ballot's `credential` is the matching public key. `election`, `ballot` and `question_h` are JSON structures of the
Belenios specification; see also spec/belenios.md.

From `group`: `base_times(x)` and the cached `small_multiple(x)` are x * G, `times(x, P)` is x * P, and `total` adds
points. `text_of` and `point_of` convert a point to and from hex, `cut` splits bytes into equal pieces, `compact`
serialises JSON, and `fingerprint` hashes a text. `entropy(n)` returns n random bytes, and `invalid` makes a Refused.
JSON texts are hashed, so the order of their keys is part of the format.
"""

import json
from collections.abc import Collection, Iterator, Sequence
from functools import lru_cache
from hashlib import sha256
from typing import Any, NamedTuple

from raclette.ledgers.poll.belenios.group import (
    GROUP,
    ORDER,
    POINT_BYTES,
    Entropy,
    add,
    base58,
    base_times,
    check_point,
    compact,
    cut,
    fingerprint,
    invalid,
    point_of,
    random_scalar,
    small_multiple,
    subtract,
    text_of,
    times,
    total,
)
from raclette.ledgers.poll.belenios.proofs import (
    PROOF_BYTES,
    check_knowledge,
    check_one_of,
    proof_json,
    proof_of,
    proofs_json,
    prove_knowledge,
    prove_one_of,
)
from raclette.primitives.errors import Refused

# The field `version` of an election under the specification 3.3.0.
VERSION = 1
CIPHERTEXT_BYTES = 2 * POINT_BYTES


class Question(NamedTuple):
    """A question: a voter selects `least` to `most` answers or, if `blank` allows it, none."""

    text: str
    answers: tuple[str, ...]  # the options' labels; the class `Answer` is a voter's response to the whole question
    least: int = 1
    most: int = 1
    blank: bool = False  # also used as a number: the count of blank flags, 0 or 1

    @property
    def size(self) -> int:
        """The number of ciphertexts: one for each answer, after a flag for a blank vote if that is allowed."""
        return len(self.answers) + self.blank

    def as_json(self) -> dict[str, Any]:
        """Return the `question_h`, Belenios' form of a question that is counted homomorphically."""
        blank = {"blank": True} if self.blank else {}
        return {"answers": list(self.answers), **blank, "min": self.least, "max": self.most, "question": self.text}

    @classmethod
    def of(cls, found: dict[str, Any]) -> Question:
        """Reverse `as_json`."""
        return cls(found["question"], tuple(found["answers"]), found["min"], found["max"], found.get("blank", False))


class Parameters(NamedTuple):
    """The fields of an `election` that ballots depend on. `fingerprint` is the hash of its exact text."""

    uuid: str
    fingerprint: str
    key: bytes
    questions: tuple[Question, ...]


def election_text(title: str, description: str, key: bytes, questions: Sequence[Question], uuid: str) -> str:
    """Serialise an `election`."""
    head = {"version": VERSION, "description": description, "name": title, "group": GROUP, "public_key": text_of(key)}
    return compact({**head, "questions": [question.as_json() for question in questions], "uuid": uuid})


@lru_cache(maxsize=64)
def parameters_of(text: str) -> Parameters:
    """Parse the result of `election_text`. Raises Refused for an invalid key."""
    fields = json.loads(text)
    key = check_point(point_of(fields["public_key"]), "the election's key")
    return Parameters(fields["uuid"], fingerprint(text), key, tuple(map(Question.of, fields["questions"])))


def new_credential(entropy: Entropy) -> str:
    """Draw a secret credential."""
    return grouped(base58(entropy(32)))  # `base58` keeps 22 digits of the 32 random bytes


def grouped(letters: str) -> str:
    """Format 22 characters as a credential. The hyphens belong to it: `credential_secret` hashes them too."""
    return "-".join((letters[:5], letters[5:11], letters[11:16], letters[16:]))


def credential_secret(uuid: str, credential: str) -> int:
    """Derive the exponent of a secret credential."""
    # Two hashes give 512 bits, whose remainder modulo the group's order has a negligible bias.
    halves = (sha256(f"derive_credential|{uuid}|{half}|{credential}".encode()).digest() for half in (0, 1))
    return int.from_bytes(b"".join(halves)) % ORDER


class Answer(NamedTuple):
    """A voter's encrypted response to one question. Each field concatenates ciphertexts or proofs."""

    choices: bytes  # `Question.size` ciphertexts
    individual: bytes  # proves for each ciphertext that it holds 0 or 1
    overall: bytes  # proves that `least` to `most` answers are selected, or that the blank flag is 1
    blank: bytes  # proves that the blank flag is 0, or that no answer is selected; empty if there is no flag


class Ballot(NamedTuple):
    """A voter's public key, one `Answer` per question, and a signature. `ballot_text` adds the election's identity."""

    credential: bytes
    answers: tuple[Answer, ...]
    signature: bytes

    @property
    def ciphertexts(self) -> bytes:
        """The ciphertexts of all answers."""
        return b"".join(answer.choices for answer in self.answers)


def ciphertexts_json(ciphertexts: bytes) -> list[dict[str, str]]:
    """Convert consecutive ciphertexts to JSON data."""
    pairs = (cut(ciphertext, POINT_BYTES) for ciphertext in cut(ciphertexts, CIPHERTEXT_BYTES))
    return [{"alpha": text_of(alpha), "beta": text_of(beta)} for alpha, beta in pairs]


def _unsigned_json(election: Parameters, ballot: Ballot) -> dict[str, Any]:
    """Return the JSON data of a `ballot` without its signature, which is what the signature covers."""
    answers = [
        {
            "choices": ciphertexts_json(answer.choices),
            "individual_proofs": [proofs_json(pair) for pair in cut(answer.individual, 2 * PROOF_BYTES)],
            "overall_proof": proofs_json(answer.overall),
            **({"blank_proof": proofs_json(answer.blank)} if answer.blank else {}),
        }
        for answer in ballot.answers
    ]
    head = {"election_uuid": election.uuid, "election_hash": election.fingerprint}
    return {**head, "credential": text_of(ballot.credential), "answers": answers}


def ballot_text(election: Parameters, ballot: Ballot) -> str:
    """Serialise a `ballot`. The `fingerprint` of this text is the voter's receipt."""
    unsigned = _unsigned_json(election, ballot)
    signature = {"hash": fingerprint(compact(unsigned)), "proof": proof_json(ballot.signature)}
    return compact({**unsigned, "signature": signature})


def ballot_of(text: str) -> Ballot:
    """Reverse `ballot_text`, without checks. Raises LookupError, TypeError, ValueError, OverflowError."""
    fields = json.loads(text)
    answers = tuple(
        Answer(
            b"".join(point_of(choice["alpha"]) + point_of(choice["beta"]) for choice in answer["choices"]),
            b"".join(proof_of(*pair) for pair in answer["individual_proofs"]),
            proof_of(*answer["overall_proof"]),
            proof_of(*answer.get("blank_proof", ())),
        )
        for answer in fields["answers"]
    )
    return Ballot(point_of(fields["credential"]), answers, proof_of(fields["signature"]["proof"]))


def _statements(start: str, question: Question, choices: bytes) -> Iterator[tuple[str, list[tuple[bytes, bytes]]]]:
    """Yield (prefix, cases) for each proof of an `Answer`, in the order of its fields.

    A proof shows that one of its *cases*, which are ciphertexts, encrypts 0, without revealing which. For "m is 0 or
    1", the cases are (alpha, beta) and (alpha, beta - G). The prefix begins the text that is hashed for the proof's
    challenge. It includes `start`, "election's fingerprint|credential", so that no other voter can reuse the proof.
    """

    def cases_for(alpha: bytes, beta: bytes, values: range) -> list[tuple[bytes, bytes]]:
        """Return for each value a case that encrypts 0 exactly if (alpha, beta) encrypts that value."""
        return [(alpha, subtract(beta, small_multiple(value)) if value else beta) for value in values]

    points = cut(choices, POINT_BYTES)
    for alpha, beta in zip(points[::2], points[1::2], strict=True):
        yield f"prove|{start}|{text_of(alpha)},{text_of(beta)}|", cases_for(alpha, beta, range(2))
    context = f"{start}|{','.join(map(text_of, points))}"
    # Without the blank flag, the sum of the ciphertexts encrypts the number of selected answers.
    answer_points = points[2 * question.blank :]
    alpha, beta = total(answer_points[::2]), total(answer_points[1::2])
    allowed = cases_for(alpha, beta, range(question.least, question.most + 1))
    if question.blank:
        flag_alpha, flag_beta = points[0], points[1]
        # "bproof1" is `Answer.overall`: the flag is 1, or the sum is allowed.
        # "bproof0" is `Answer.blank`: the flag is 0, or the sum is 0.
        yield f"bproof1|{context}|", [*cases_for(flag_alpha, flag_beta, range(1, 2)), *allowed]
        yield f"bproof0|{context}|", [(flag_alpha, flag_beta), (alpha, beta)]
    else:
        yield f"prove|{context}|{text_of(alpha)},{text_of(beta)}|", allowed


def _plaintexts(question: Question, selected: Collection[int]) -> list[int]:
    """Return the blank flag, if the question has one, then 0 or 1 for each possible answer. Raises Refused."""
    numbers = range(len(question.answers))
    if len(set(selected)) < len(selected) or not set(selected) <= set(numbers):
        accepted = f"different numbers from 0 to {numbers[-1]}"
        raise Refused("bad-choice", f"{question.text!r} got the answers {list(selected)}; accepted: {accepted}")
    is_blank = question.blank and not selected
    if not is_blank and not question.least <= len(selected) <= question.most:
        accepted = f"{question.least} to {question.most}" if question.least < question.most else str(question.most)
        accepted += ", or none" if question.blank else ""
        raise Refused("bad-choice", f"{question.text!r} got {len(selected)} answers; accepted: {accepted}")
    return [int(is_blank)] * question.blank + [int(number in selected) for number in numbers]


def _encrypt_answer(key: bytes, start: str, question: Question, values: Sequence[int], entropy: Entropy) -> Answer:
    """Encrypt the `values` from `_plaintexts` with the election's `key`, and prove each of the `_statements`."""
    nonces = [random_scalar(entropy) for _ in values]
    choices = b"".join(
        base_times(nonce) + add(times(nonce, key), small_multiple(value))
        for nonce, value in zip(nonces, values, strict=True)
    )
    # Each of the `_statements` needs a witness: (index of its true case, the r of that case's ciphertext).
    # In a proof of 0 or 1, that index is the value. The sum's cases begin at `least`, and its r is the nonces' sum.
    sum_case, sum_nonce = sum(values[question.blank :]) - question.least, sum(nonces[question.blank :])
    witnesses = list(zip(values, nonces, strict=True))
    if not question.blank:
        witnesses += [(sum_case, sum_nonce)]
    elif values[0]:  # a blank vote: the flag is 1 (overall proof), and the sum is 0 (blank proof)
        witnesses += [(0, nonces[0]), (1, sum_nonce)]
    else:  # the sum is allowed (overall proof, whose case 0 is the flag's), and the flag is 0 (blank proof)
        witnesses += [(sum_case + 1, sum_nonce), (0, nonces[0])]
    proofs = [
        prove_one_of(prefix, key, cases, index, nonce, entropy)
        for (prefix, cases), (index, nonce) in zip(_statements(start, question, choices), witnesses, strict=True)
    ]
    size = question.size
    return Answer(choices, b"".join(proofs[:size]), proofs[size], b"".join(proofs[size + 1 :]))


def make_ballot(election: Parameters, secret: int, selected: Sequence[Collection[int]], entropy: Entropy) -> Ballot:
    """Encrypt and sign the selected answers (numbers from 0) of each question. Raises Refused."""
    if len(selected) != len(election.questions):
        raise Refused("bad-choice", f"{len(selected)} questions are answered; accepted: {len(election.questions)}")
    credential = base_times(secret)
    start = f"{election.fingerprint}|{text_of(credential)}"
    answers = tuple(
        _encrypt_answer(election.key, start, question, _plaintexts(question, numbers), entropy)
        for question, numbers in zip(election.questions, selected, strict=True)
    )
    return sign_ballot(election, Ballot(credential, answers, signature=b""), secret, entropy)


def _signed_prefix(election: Parameters, ballot: Ballot) -> str:
    """Return the text to sign. The signature is a Schnorr proof of knowing the exponent, with this as its prefix."""
    return f"sig|{fingerprint(compact(_unsigned_json(election, ballot)))}|"


def sign_ballot(election: Parameters, ballot: Ballot, secret: int, entropy: Entropy) -> Ballot:
    """Return the ballot with the signature of its credential's exponent."""
    return ballot._replace(signature=prove_knowledge(_signed_prefix(election, ballot), secret, entropy))


def check_shape(election: Parameters, ballot: Ballot) -> None:
    """Raise Refused unless the ballot has the numbers of ciphertexts and proofs that the questions need."""
    # For each question, the sizes in bytes of the four fields of `Answer`. A proof has `PROOF_BYTES` for each case.
    # `individual` has two cases per ciphertext, `overall` one per allowed sum and one for a flag, `blank` two or none.
    expected = [
        [CIPHERTEXT_BYTES * question.size]
        + [
            PROOF_BYTES * count
            for count in (2 * question.size, question.most - question.least + 1 + question.blank, 2 * question.blank)
        ]
        for question in election.questions
    ]
    if (sizes := [list(map(len, answer)) for answer in ballot.answers]) != expected:
        raise invalid(f"the answers have {sizes!s:.200} bytes; accepted: {expected!s:.200}")


def check_ballot(election: Parameters, ballot: Ballot) -> None:
    """Verify a ballot's points, signature and proofs, but not whether its credential may vote. Raises Refused."""
    check_shape(election, ballot)
    check_point(ballot.credential, "the credential")
    check_knowledge(_signed_prefix(election, ballot), ballot.credential, ballot.signature, "the ballot's signature")
    for point in cut(ballot.ciphertexts, POINT_BYTES):
        check_point(point, "a part of a ciphertext")
    start = f"{election.fingerprint}|{text_of(ballot.credential)}"
    for number, (question, answer) in enumerate(zip(election.questions, ballot.answers, strict=True), 1):
        proofs = [*cut(answer.individual, 2 * PROOF_BYTES), answer.overall, *[answer.blank] * question.blank]
        statements = zip(_statements(start, question, answer.choices), proofs, strict=True)
        for place, ((prefix, cases), proof) in enumerate(statements, 1):
            check_one_of(prefix, election.key, cases, proof, f"proof {place} of answer {number}")
