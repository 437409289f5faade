"""The encrypted tally of the Belenios voting protocol, its partial decryptions, and the resulting counts.

An ElGamal ciphertext of m is the two points (alpha, beta) = (r * G, r * K + m * G), with the generator G, the
election's key K and a random r. Adding ciphertexts adds their plaintexts. `ciphertexts` is always their concatenation
over all answers of all questions.

Each *trustee* holds a share of the private key, and publishes a *factor*, share * alpha, for each ciphertext of the
sum. Enough factors together give r * K, and so m * G. SEC-n are rules of spec/belenios.md.

From `group`: `base_times(x)` is x * G, `times(x, P)` is x * P, and `total` adds points. `text_of` and `point_of`
convert a point to and from hex. `cut` splits bytes into equal pieces, so [::2] of the points are the alphas.
`invalid` creates a `Refused` error.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import accumulate
from math import isqrt, prod
from typing import Any, NamedTuple

from raclette.ledgers.poll.belenios.ballots import Parameters, Question
from raclette.ledgers.poll.belenios.group import (
    IDENTITY,
    ORDER,
    POINT_BYTES,
    Entropy,
    add,
    base_times,
    check_point,
    cut,
    invalid,
    point_of,
    subtract,
    text_of,
    times,
    total,
)
from raclette.ledgers.poll.belenios.proofs import PROOF_BYTES, check_one_of, proof_of, proofs_json, prove_one_of


def empty_sum(questions: Sequence[Question]) -> bytes:
    """Return the sum of no ballots: two identity points for each of a question's `size` ciphertexts."""
    return IDENTITY * 2 * sum(question.size for question in questions)


def weighted(ciphertexts: bytes, weight: int) -> bytes:
    """Multiply the plaintexts by a weight."""
    return b"".join(times(weight, point) for point in cut(ciphertexts, POINT_BYTES))


def combine(first: bytes, second: bytes, operation: Callable[[bytes, bytes], bytes] = add) -> bytes:
    """Add, or subtract, ciphertexts one by one."""
    return b"".join(map(operation, cut(first, POINT_BYTES), cut(second, POINT_BYTES), strict=False))


def by_question[Item](questions: Sequence[Question], items: Sequence[Item]) -> list[list[Item]]:
    """Split a flat list, which has an item for each ciphertext, into one list for each question."""
    ends = accumulate(question.size for question in questions)
    return [list(items[end - question.size : end]) for question, end in zip(questions, ends, strict=True)]


class Decryption(NamedTuple):
    """A trustee's partial decryption. Each field concatenates one value for each ciphertext.

    `proofs` are Belenios's proofs that the factors are correct. A *binding* is a second proof of the same statement,
    whose challenge also hashes alpha and the factor (SEC-18).
    """

    factors: bytes
    proofs: bytes
    bindings: bytes

    def as_json(self, questions: Sequence[Question]) -> dict[str, Any]:
        """Return the structure `partial_decryption` of the Belenios specification, which has no bindings."""
        return {
            "decryption_factors": by_question(questions, [*map(text_of, cut(self.factors, POINT_BYTES))]),
            "decryption_proofs": by_question(questions, proofs_json(self.proofs)),
        }

    @classmethod
    def of(cls, data: Mapping[str, Any]) -> Decryption:
        """Read a `partial_decryption` with the additional field `bindings`."""
        factors = b"".join(point_of(text) for row in data["decryption_factors"] for text in row)
        proofs, bindings = (b"".join(proof_of(*row) for row in data[key]) for key in ("decryption_proofs", "bindings"))
        return cls(factors, proofs, bindings)


def _prefix(election: Parameters, key: bytes) -> str:
    """Return the start of the text that is hashed for a proof's challenge. `key` is the trustee's share * G."""
    return f"decrypt|{election.fingerprint}|{text_of(key)}|"


def _binding_prefix(election: Parameters, key: bytes, alpha: bytes, factor: bytes) -> str:
    """Return the start of the text that is hashed for a binding's challenge.

    It includes alpha and the factor. With `_prefix` alone, a trustee could choose a false factor after its challenge.
    """
    return f"raclette/{_prefix(election, key)}{text_of(alpha)},{text_of(factor)}|"


def decrypt(election: Parameters, ciphertexts: bytes, secret: int, entropy: Entropy) -> Decryption:
    """Make a partial decryption with a trustee's share of the key."""
    key = base_times(secret)
    pairs = [(alpha, times(secret, alpha)) for alpha in cut(ciphertexts, POINT_BYTES)[::2]]

    def prove(prefix: str, alpha: bytes, factor: bytes) -> bytes:
        # With a single case, this proves that `key` and `factor` were made with the same secret.
        return prove_one_of(prefix, alpha, [(key, factor)], true_index=0, secret=secret, entropy=entropy)

    return Decryption(
        b"".join(factor for _, factor in pairs),
        b"".join(prove(_prefix(election, key), *pair) for pair in pairs),
        b"".join(prove(_binding_prefix(election, key, *pair), *pair) for pair in pairs),
    )


def check_decryption(election: Parameters, ciphertexts: bytes, key: bytes, decryption: Decryption) -> None:
    """Verify a partial decryption against the trustee's verification key. Raises Refused."""
    # `units` are the bytes per ciphertext in each of the three fields of `Decryption`.
    alphas, units = cut(ciphertexts, POINT_BYTES)[::2], (POINT_BYTES, PROOF_BYTES, PROOF_BYTES)
    sizes, expected = tuple(map(len, decryption)), tuple(unit * len(alphas) for unit in units)
    if sizes != expected:
        raise invalid(f"factors, proofs and bindings have {sizes} bytes; accepted: {expected}")
    factors, proofs, bindings = map(cut, decryption, units, strict=True)
    for number, (alpha, factor, proof, binding) in enumerate(zip(alphas, factors, proofs, bindings, strict=True), 1):
        # `check_point` refuses the identity. But voters can choose their r so that they add up to 0, and then alpha and
        # the true factor are the identity.
        if factor != IDENTITY:
            check_point(factor, "a decryption factor")
        check_one_of(_prefix(election, key), alpha, [(key, factor)], proof, f"the proof of decryption {number}")
        bound = _binding_prefix(election, key, alpha, factor)
        check_one_of(bound, alpha, [(key, factor)], binding, f"the binding of decryption {number}")


def plain_points(ciphertexts: bytes, factors: Mapping[int, bytes], *, is_shared: bool) -> list[bytes]:
    """Decrypt each ciphertext to count * G. `factors` maps the numbers of enough trustees to their verified factors.

    If `is_shared`, the key is Shamir-shared, and each factor is multiplied by its trustee's Lagrange coefficient.
    Otherwise the key is the plain sum of all shares, and each coefficient is 1.
    """

    def coefficient(trustee: int) -> int:
        others = [other for other in factors if other != trustee] if is_shared else []
        return prod(other * pow(other - trustee, -1, ORDER) for other in others)

    columns = [cut(weighted(points, coefficient(trustee)), POINT_BYTES) for trustee, points in factors.items()]
    betas = cut(ciphertexts, POINT_BYTES)[1::2]
    return [subtract(beta, total(parts)) for beta, *parts in zip(betas, *columns, strict=True)]


def find_counts(points: Sequence[bytes], most: int) -> list[int]:
    """Recover each count from count * G, by the baby-step giant-step algorithm.

    `most` is the greatest possible count. Raises Refused if the giant steps pass it without finding a point's count.
    """
    stride = isqrt(most) + 1
    generator, giant_step = base_times(1), base_times(stride)
    baby_steps = {
        point: step for step, point in enumerate(accumulate([generator] * (stride - 1), add, initial=IDENTITY))
    }

    def logarithm(point: bytes) -> int:
        for start in range(0, most + 1, stride):
            if point in baby_steps:
                return start + baby_steps[point]
            point = subtract(point, giant_step)
        raise invalid(f"a count is above the total weight, {most}")

    return [logarithm(point) for point in points]


def check_counts(points: Sequence[bytes], counts: Sequence[int]) -> None:
    """Raise Refused unless the counts, which are below the order, are the logarithms of the points."""
    if [base_times(count) for count in counts] != list(points):
        raise invalid(f"the counts {list(counts)!s:.200} are not what the trustees have decrypted")
