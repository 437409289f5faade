"""Planted bugs of `ballot`: miscounted or repeated votes, unverified certificates, fork choice, rounds, floods.

A *mutant* is the real code with one bug, which shows whether the simulator's checkers notice such a bug. Each
`Swap(owner, attribute, value)` monkey-patches one function, and one of the checkers in `invariants` must then fire.
`source` says where the bug or its rule is described: in `lab.mutants.catalogue`, or as BAL-n in spec/ballot.md.

In `ballot`, miners propose *candidate* blocks, and voters elect one for each height by weight, in as many rounds as it
takes. The votes form its *certificate*. In a two-phase election, votes of the second phase are *confirmations*. Against
floods, a node *admits* only a limited number of candidates. Votes can admit more, but each voter pays for that from an
allowance per height that equals its weight.

Each replacement keeps the signature of its original, hence the unused arguments, and `self` for a method. `votes` maps
voters to their votes. `register` has the voters' `weights` and their number, `size`. `quorum` and `fault_bound` (the
tolerated Byzantine share) are fractions `part` / `whole`; `is_exceeded(a, b)` says whether a / b is greater.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from raclette.chain.header import Header
from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import SAFETY, Swap, mutant
from raclette.protocols.ballot import certificate, polls, records, tree, voter
from raclette.protocols.ballot.admission import Admission
from raclette.protocols.ballot.certificate import Certificate
from raclette.protocols.ballot.election import Outcome, Votes, support
from raclette.protocols.ballot.fractions import Fraction
from raclette.protocols.ballot.tree import BallotTree, Entry
from raclette.protocols.ballot.weights import Register

# The checkers that may notice almost any of these bugs. `SAFETY` names those of agreement and its preconditions.
_GENERAL_CHECKERS = (*SAFETY, "fork-choice", "liveness")


def _tally_ignoring_weights(votes: Votes, register: Register, quorum: Fraction) -> Outcome | None:
    """Count one vote per voter, ignoring weights (breaks BAL-23 and BAL-24)."""
    counts: dict[bytes, int] = {}
    for voter_id, vote in votes.items():
        if voter_id in register.weights:
            counts[vote.block_hash] = counts.get(vote.block_hash, 0) + 1
    if not quorum.is_exceeded(sum(counts.values()), register.size):
        return None
    elected = min(counts, key=lambda block_hash: (-counts[block_hash], block_hash))
    # With a quorum of one half or more, the winner alone must exceed the quorum too.
    if quorum.is_at_least(1, 2) and not quorum.is_exceeded(counts[elected], register.size):
        return None
    weight = sum(register.weights[voter_id] for voter_id, vote in votes.items() if vote.block_hash == elected)
    return Outcome(elected, weight)


def _at_least(self: Fraction, amount: int, total: int) -> bool:
    """Accept exactly the quorum, where BAL-22 and BAL-24 require more."""
    return amount * self.whole >= self.part * total


def _always_may_vote(own: Mapping[int, Any], height: int, round_number: int) -> bool:
    """Permit a vote although the voter has voted in this round (breaks BAL-16)."""
    return True


def _accept_any_certificate(
    received: Certificate, header: Header, register: Register, quorum: Fraction, *, two_phase: bool = False
) -> None:
    """Accept a certificate and its claimed weight without a check (breaks BAL-26)."""


def _none_possible(votes: Votes, register: Register, quorum: Fraction, fault_bound: Fraction) -> list[bytes]:
    """Assume that no candidate can have been elected at another node (breaks BAL-33)."""
    return []


def _turnout_by_voter_count(self: Register, voters: Iterable[bytes], quorum: Fraction) -> bool:
    """Measure turnout by the number of voters (breaks BAL-46)."""
    return quorum.is_exceeded(sum(1 for voter in voters if voter in self.weights), self.size)


def _none_locked(votes: Votes, register: Register, fault_bound: Fraction, blank: bytes) -> bytes | None:
    """Report no locked candidate, so that the voter ignores the previous round's confirmations (breaks BAL-50)."""
    return None


def _rank_by_height(entry: Entry) -> tuple[int, bytes]:
    """Rank a branch by height, with ties to the lower hash (breaks BAL-29)."""
    return entry.number, bytes(255 - byte for byte in entry.hash)  # inverted, since the highest rank wins


def _copy_no_vote(votes: Votes, register: Register, quorum: Fraction, fault_bound: Fraction) -> bytes | None:
    """Never join a round by copying other voters' votes in it (breaks BAL-56)."""
    return None


def _ignore_skipped_rounds(self: voter.Voter, register: Register) -> None:
    """Leave skipped rounds without a vote (breaks BAL-51)."""


def _no_leader(register: Register, parent: bytes, round_number: int) -> bytes | None:
    """Give no round a leader (breaks BAL-59)."""
    return None


def _copy_any_vote(votes: Votes, register: Register, quorum: Fraction, fault_bound: Fraction) -> bytes | None:
    """Copy a vote of the round however little weight it has (breaks BAL-56)."""
    return min(support(votes, register), default=None)  # the lowest hash that any registered voter voted for


def _any_depth(self: Admission, parent: Header) -> bool:
    """Admit a candidate however far its parent is from the head (breaks BAL-57)."""
    return True


def _decided_in_tree(self: Admission, parent: Header) -> bool:
    """Seek an elected child of `parent` only in the tree, which lacks old blocks after a restart (breaks BAL-40)."""
    return self._tree.is_decided(parent.hash)


def _voters_at_any_height(self: polls.Polls, header: Header) -> list[bytes]:
    """Let buffered votes admit a candidate even if they name another height (breaks BAL-58)."""
    # `_waiting` buffers the votes that arrived before their candidate.
    return [buffered.vote.voter for buffered in self._waiting.values() if buffered.vote.block_hash == header.hash]


def _charge_nothing(self: Admission, height: int, voters: Sequence[bytes]) -> dict[bytes, int]:
    """Charge the voters none of their weight for admitting a candidate (breaks BAL-58)."""
    return dict.fromkeys(voters, 0)  # not {}, which would mean that they cannot pay


_original_certify = BallotTree.certify  # saved before it is patched


def _first_certificate_only(self: BallotTree, header: Header, weight: int) -> None:
    """Ignore a heavier certificate of a block that already has one (breaks BAL-27)."""
    if not self.weight(header.hash):
        _original_certify(self, header, weight)


# The positional arguments are id (P4b is a variant of P4), protocol and title. A function is swapped in the
# modules that call it, since each has imported its own reference: hence the two swaps of `tally`.
MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "P4",
        "ballot",
        "voters are counted instead of their weight",
        source="catalogue P4: weighted votes counted by heads",
        invariants=_GENERAL_CHECKERS,
        swaps=(Swap(polls, "tally", _tally_ignoring_weights), Swap(certificate, "tally", _tally_ignoring_weights)),
    ),
    mutant(
        "P4c",
        "ballot",
        "turnout counts voters instead of weight, so accounts without stake can halt the chain",
        source="catalogue P4: weighted votes counted by heads",
        invariants=_GENERAL_CHECKERS,
        swaps=(Swap(Register, "has_turnout", _turnout_by_voter_count),),
    ),
    mutant(
        "P4b",
        "ballot",
        "the quorum check uses >= instead of >",
        source="catalogue P4: >= two thirds instead of >",
        invariants=("rules", *_GENERAL_CHECKERS),
        swaps=(Swap(Fraction, "is_exceeded", _at_least),),
    ),
    mutant(
        "H6",
        "ballot",
        "a voter votes twice at one height and round",
        source="catalogue H6: vote rule >= instead of > (HotShot, issue 3971)",
        invariants=("equivocation", *_GENERAL_CHECKERS),
        swaps=(Swap(records, "may_vote", _always_may_vote),),
    ),
    mutant(
        "H5",
        "ballot",
        "certificates are not verified: signers, quorum and weight are taken from the sender",
        source="catalogue H5 and S3: certificate not verified, weight from the sender",
        invariants=(*_GENERAL_CHECKERS, "rules"),
        swaps=(Swap(polls, "check_certificate", _accept_any_certificate),),
    ),
    mutant(
        "I1",
        "ballot",
        "a voter in a new round ignores which candidate may have been elected in the previous one",
        source="catalogue I1: IBFT without carrying the lock (Saltini, arXiv 1901.07160)",
        invariants=("rounds", *_GENERAL_CHECKERS),
        swaps=(Swap(voter, "possibly_elected", _none_possible),),
    ),
    mutant(
        "I1b",
        "ballot",
        "a voter in a new round ignores the candidate confirmed in the previous one",
        source="catalogue I1: IBFT without carrying the lock (Saltini, arXiv 1901.07160)",
        invariants=("rules", "rounds", *_GENERAL_CHECKERS),
        swaps=(Swap(voter, "locked_candidate", _none_locked),),
    ),
    mutant(
        "N1",
        "ballot",
        "fork choice compares the length of certified branches instead of their weight",
        source="catalogue N1: fork choice by height",
        invariants=("fork-choice", *_GENERAL_CHECKERS, "rules"),
        swaps=(Swap(tree, "_rank", _rank_by_height),),
    ),
    mutant(
        "R20",
        "ballot",
        "a voter joins a round only on the votes of the round before, which a liar or a restart can remove",
        source="raclette docs ballot, BAL-51 and BAL-56",
        invariants=("liveness",),
        swaps=(
            Swap(voter, "vote_to_copy", _copy_no_vote),
            Swap(voter.Voter, "_vote_in_skipped_rounds", _ignore_skipped_rounds),
        ),
    ),
    mutant(
        "R20b",
        "ballot",
        "no round has a leader, so a liar that times its votes keeps a balanced vote split",
        source="raclette docs ballot, BAL-59",
        invariants=("rules", "liveness"),
        swaps=(Swap(voter, "leader_of", _no_leader),),
    ),
    mutant(
        "R21",
        "ballot",
        "a candidate on an old block is executed, which reads the chain down to that block",
        source="raclette docs ballot, BAL-57",
        invariants=("work-of-event", "memory"),
        swaps=(Swap(Admission, "is_near_head", _any_depth), Swap(Admission, "_is_decided", _decided_in_tree)),
    ),
    mutant(
        "R22",
        "ballot",
        "any vote admits its candidate, whatever its height and weight, and however often",
        source="raclette docs ballot, BAL-58",
        invariants=("memory",),
        swaps=(Swap(polls.Polls, "_voters_of", _voters_at_any_height), Swap(Admission, "split_cost", _charge_nothing)),
    ),
    mutant(
        "R40",
        "ballot",
        "fork choice keeps a block's first certificate and ignores a heavier one",
        source="raclette docs ballot, BAL-27",
        invariants=("fork-choice",),
        swaps=(Swap(BallotTree, "certify", _first_certificate_only),),
    ),
    mutant(
        "R41",
        "ballot",
        "a voter copies a confirmation that only a liar has cast",
        source="raclette docs ballot, BAL-56",
        invariants=("rounds", *_GENERAL_CHECKERS),
        swaps=(Swap(voter, "vote_to_copy", _copy_any_vote),),
    ),
)
