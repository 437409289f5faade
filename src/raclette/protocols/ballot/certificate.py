"""Election certificates of the ballot protocol: encoding and verification.

A certificate proves that a candidate block was elected. It holds the votes of one round, for all candidates, so that
any node can recount turnout and majority (BAL-25). That needs the *register*: the voters and their weights at the
block's parent, derived from the chain's validator registry (the *roll*).

A received certificate is proof only after three checks:

- `decode_certificate` checks its form, and needs no chain state.
- The node verifies the signatures, which `claims_of` lists as claims (signer, digest, signature).
- `check_certificate` recounts the votes. It repeats neither of the other two.

BAL-n are rules of spec/ballot.md.
"""

from collections.abc import Iterable
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.chain.validator_registry import MEMBERS_MAX
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, InvalidCertificate
from raclette.primitives.rlp import Encodable, as_bytes, as_list, bytes_to_int, int_to_bytes
from raclette.primitives.signing import NODE_ID_BYTES, SIGNATURE_BYTES, Claim
from raclette.protocols.ballot.election import is_decisive, tally
from raclette.protocols.ballot.fractions import Fraction
from raclette.protocols.ballot.messages import Vote, vote_digest
from raclette.protocols.ballot.phases import is_confirmation
from raclette.protocols.ballot.weights import Register

# A voter with its signature takes 101 bytes of RLP. The rest allows for each voter naming a different candidate.
CERTIFICATE_BYTES_MAX = MEMBERS_MAX * (NODE_ID_BYTES + SIGNATURE_BYTES + 64) + 64


class Certificate(NamedTuple):
    """The votes of one round, sorted by (candidate, voter).

    `weight` is the summed weight of the votes for the elected candidate, in the register's unit. It is trusted in a
    certificate from the local store, and recomputed in a received one.
    """

    weight: int
    round: int
    votes: tuple[Vote, ...]


def make_certificate(weight: int, round_number: int, votes: Iterable[Vote]) -> Certificate:
    """Build a certificate with the votes in canonical order."""
    return Certificate(weight, round_number, tuple(sorted(votes, key=lambda vote: (vote.block_hash, vote.voter))))


def encode_certificate(certificate: Certificate) -> bytes:
    """Return the RLP of [weight, round, [[candidate, [[voter, signature]...]]...]]."""
    groups: dict[bytes, list[Encodable]] = {}
    for vote in certificate.votes:
        groups.setdefault(vote.block_hash, []).append([vote.voter, vote.claim.signature])
    group_items: list[Encodable] = [[block_hash, voters] for block_hash, voters in groups.items()]
    return rlp.encode([int_to_bytes(certificate.weight), int_to_bytes(certificate.round), group_items])


def decode_certificate(chain_id: int, height: int, data: bytes, rounds_max: int | None = None) -> Certificate:
    """Decode a certificate; check order, distinct signers and `rounds_max` (BAL-26). Raises InvalidCertificate.

    `chain_id` and `height`, the elected block's number, are not in `data`. They enter the digests, so with wrong ones
    the signatures fail. `rounds_max` is the highest round allowed; None allows any.
    """
    if len(data) > CERTIFICATE_BYTES_MAX:
        raise InvalidCertificate("certificate-size", f"{len(data)} bytes, at most {CERTIFICATE_BYTES_MAX}")
    try:
        weight, round_item, groups = rlp.decode_list(data, 3)
        round_number = bytes_to_int(round_item, size_max=8)
        votes: list[Vote] = []
        for group in as_list(groups):
            votes += _decode_group(chain_id, height, round_number, as_list(group))
        certificate = Certificate(bytes_to_int(weight, size_max=8), round_number, tuple(votes))
    except DecodeError as error:
        raise InvalidCertificate(error.reason, error.detail) from error
    if not votes:
        raise InvalidCertificate("certificate-empty", "no votes")
    if len(votes) > MEMBERS_MAX or (rounds_max is not None and round_number > rounds_max):
        raise InvalidCertificate("certificate-size", f"{len(votes)} votes of round {round_number}")
    if len({vote.voter for vote in votes}) < len(votes):
        raise InvalidCertificate("repeated-signer", "a voter is listed twice")
    if make_certificate(certificate.weight, round_number, votes) != certificate:
        raise InvalidCertificate("certificate-order", "votes are not in the order of candidate and voter")
    return certificate


def _decode_group(chain_id: int, height: int, round_number: int, items: list[rlp.Item]) -> list[Vote]:
    """Decode the votes for one candidate from [candidate, [[voter, signature]...]]. Raises DecodeError."""
    if len(items) != 2 or not as_list(items[1]):
        raise DecodeError("certificate-group", "a candidate and its voters belong here")
    candidate_item, voter_items = items
    block_hash = as_bytes(candidate_item, 32)
    digest = vote_digest(chain_id, height, round_number, block_hash)
    votes = []
    for item in as_list(voter_items):
        pair = as_list(item)
        if len(pair) != 2:
            raise DecodeError("certificate-vote", "a voter and a signature belong here")
        voter, signature = pair
        claim = Claim(as_bytes(voter, NODE_ID_BYTES), digest, as_bytes(signature, SIGNATURE_BYTES))
        votes.append(Vote(height, round_number, block_hash, claim))
    return votes


def claims_of(certificate: Certificate) -> tuple[Claim, ...]:
    """Return the certificate's signatures to verify."""
    return tuple(vote.claim for vote in certificate.votes)


def check_certificate(
    certificate: Certificate, header: Header, register: Register, quorum: Fraction, *, two_phase: bool = False
) -> None:
    """Check that the votes elect `header` under its parent's register (BAL-26, BAL-47). Raises InvalidCertificate.

    `quorum` is the fraction that turnout must exceed. From 1/2 on it is *decisive*: the winner's own weight must exceed
    it too. With `two_phase`, even rounds only choose a candidate, and odd rounds confirm and thereby elect it.
    """
    votes = {vote.voter: vote for vote in certificate.votes}  # loses no vote: decoding refuses repeated voters
    non_members = [voter for voter in votes if voter not in register.weights]
    if non_members:
        membership = "on the roll without stake" if non_members[0] in register.unweighted else "not on the roll"
        raise InvalidCertificate("unweighted-signer", f"{non_members[0].hex()[:16]} is {membership}")
    if certificate.round and not is_decisive(quorum):  # BAL-32: a quorum below 1/2 has only round 0.
        raise InvalidCertificate("certificate-round", f"round {certificate.round} where there is only one")
    if two_phase and not is_confirmation(certificate.round):  # BAL-47
        raise InvalidCertificate(
            "certificate-round", f"votes of round {certificate.round} only choose and cannot elect"
        )
    # `tally` returns the winner and its weight, or None if the votes fall short of the quorum.
    outcome = tally(votes, register, quorum)
    if outcome is None:
        raise InvalidCertificate("no-quorum", f"{len(votes)} of {register.size} voters elect no candidate")
    if outcome.block_hash != header.hash:
        raise InvalidCertificate("not-elected", "its votes elect another candidate")
    # No signature covers `weight`, so only this recount keeps a peer from inflating it.
    if outcome.weight != certificate.weight:
        raise InvalidCertificate("certificate-weight", f"says {certificate.weight}, its votes give {outcome.weight}")
