"""The slow proof checks of secret elections, as pure functions, and the cache of their results (SEC-23).

A *claim* (`ProofCheck`) is a deferred call of one of the `*_holds` functions, and to *settle* it is to get its result.
These functions raise Refused for a false proof. Otherwise they return the bytes that execution needs, which may be
empty. An `election` of type str is the election's JSON text in the Belenios voting protocol.

A *credential* is the key with which a voter signs ballots. *Trustees* generate the election's key in a *ceremony*, and
later send *factors*, their partial decryptions of the ballots' sum. SEC-n are rules of spec/belenios.md.

A cache entry is keyed by the hash of the function's name and all its arguments, so a hit equals a new computation.
Any thread may call `settle`: each step is one operation on a dictionary, atomic in CPython.
"""

from collections.abc import Callable
from hashlib import sha256
from typing import NamedTuple

from raclette.ledgers.poll.belenios.ballots import Ballot, Parameters, ballot_text, check_ballot, parameters_of
from raclette.ledgers.poll.belenios.ceremony import Ceremony, check_contribution, election_key
from raclette.ledgers.poll.belenios.group import fingerprint, text_of
from raclette.ledgers.poll.belenios.proofs import check_message
from raclette.ledgers.poll.belenios.tally import check_counts, check_decryption, plain_points, weighted
from raclette.ledgers.poll.secret.actions import Cast, Contribute, Decrypt, Publish, encodable
from raclette.primitives import rlp
from raclette.primitives.errors import Refused
from raclette.primitives.units import MEBIBYTE

# Size of each of the cache's two generations: about 15,000 ballots with five choices.
GENERATION_BYTES = 8 * MEBIBYTE
# Bytes charged for each entry in addition to its result.
_ENTRY_BYTES = 200


def receipt_of(election: Parameters, ballot: Ballot) -> str:
    """Return a ballot's receipt: the hash of its JSON text, which Belenios calls its tracker."""
    return fingerprint(ballot_text(election, ballot))


def binding_text(election: Parameters, ballot: Ballot, account: bytes, nonce: int) -> str:
    """Return the message by which a credential binds a ballot to one transaction (SEC-13)."""
    parts = text_of(ballot.credential), election.fingerprint, account.hex(), str(nonce), receipt_of(election, ballot)
    return "|".join(("raclette/ballot", *parts))


def ballot_holds(election: str, action: Cast, account: bytes, weight: int) -> bytes:
    """Verify a ballot that `account` has sent, and return its ciphertexts multiplied by the voter's `weight`.

    The action's `binding` must be the credential's signature of `binding_text`, which prevents copies and replays.
    """
    parameters, ballot = parameters_of(election), action.ballot
    check_ballot(parameters, ballot)
    message = binding_text(parameters, ballot, account, action.nonce)
    check_message(message, ballot.credential, action.binding, "the binding of the ballot to this account and nonce")
    return weighted(ballot.ciphertexts, weight)


def contribution_holds(ceremony: Ceremony, action: Contribute) -> bytes:
    """Verify a trustee's message. Return the election's key if the message completes the ceremony, else b""."""
    check_contribution(ceremony, action.round, action.trustee, action.message)
    after = ceremony.with_message(action.round, action.trustee, action.message)
    return b"" if after.round else election_key(after)  # `round` is 0 once the ceremony is complete


def decryption_holds(election: str, ciphertexts: bytes, key: bytes, action: Decrypt) -> bytes:
    """Verify a partial decryption of the summed `ciphertexts` against the trustee's verification `key`."""
    check_decryption(parameters_of(election), ciphertexts, key, action.decryption)
    return b""


def result_holds(ciphertexts: bytes, factors: tuple[tuple[int, bytes], ...], is_shared: bool, action: Publish) -> bytes:
    """Verify the counts against the factors of enough trustees.

    `factors` has pairs of a trustee's number and its factors. `is_shared` means that fewer than all trustees suffice.
    """
    # `plain_points` decrypts each ciphertext to its count times the group's generator.
    check_counts(plain_points(ciphertexts, dict(factors), is_shared=is_shared), action.counts)
    return b""


class ProofCheck(NamedTuple):
    """A call of one of the functions above, which return bytes or raise Refused."""

    function: Callable[..., bytes]
    arguments: tuple[object, ...]

    @property
    def digest(self) -> bytes:
        """The claim's key in the cache."""
        return sha256(rlp.encode(encodable((self.function.__name__, *self.arguments)))).digest()


class Verdicts:
    """Bounded cache of the results of claims: their bytes, or the message of their refusal.

    New and reused results enter the young generation. When that is full, it replaces the old one.
    """

    def __init__(self) -> None:
        self.clear()

    def clear(self) -> None:
        """Forget all results."""
        self._young: dict[bytes, bytes | str] = {}
        self._old: dict[bytes, bytes | str] = {}
        # Size of the young generation; races may undercount slightly.
        self._bytes = 0

    def knows(self, claim: ProofCheck) -> bool:
        """Return whether `settle` would be quick."""
        digest = claim.digest
        return digest in self._young or digest in self._old

    def settle(self, claim: ProofCheck) -> bytes | str:
        """Return a claim's result, or the message that says why it is false."""
        digest = claim.digest
        if (verdict := self._young.get(digest)) is not None:
            return verdict
        if (verdict := self._old.get(digest)) is None:
            try:
                verdict = claim.function(*claim.arguments)
            except Refused as refused:
                verdict = str(refused)
        if self._bytes >= GENERATION_BYTES:
            self._old, self._young, self._bytes = self._young, {}, 0
        self._young[digest] = verdict
        self._bytes += _ENTRY_BYTES + len(verdict)
        return verdict

    def require(self, claim: ProofCheck) -> bytes:
        """Return a claim's result. Raises Refused if it is false."""
        if isinstance(verdict := self.settle(claim), str):
            raise Refused("bad-proof", verdict)
        return verdict


# The one cache of this process.
VERDICTS = Verdicts()
