"""Planted bugs of `ballot`: miscounted or repeated votes, unverified certificates, fork choice, rounds, floods.

A *mutant* is the real code with one bug, which shows whether the simulator's checkers notice such a bug. Each
`Swap(owner, name, value)` monkey-patches one function, and one of the checkers in `invariants` must then fire. `source`
says where the bug or its rule is described. BAL-n are rules of spec/ballot.md.

The replacements keep the engine's signatures: `register` has the voters' weights, `needed` is the quorum, and `liars`
is the tolerated Byzantine share. A *candidate* is a block that stands for election.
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
_CAUGHT = (*SAFETY, "fork-choice", "liveness")


def _by_heads(votes: Votes, register: Register, needed: Fraction) -> Outcome | None:
    """Count one vote per voter, ignoring weights (breaks BAL-23 and BAL-24)."""
    counts: dict[bytes, int] = {}
    for name, vote in votes.items():
        if name in register.weights:
            counts[vote.block_hash] = counts.get(vote.block_hash, 0) + 1
    if not needed.is_exceeded(sum(counts.values()), register.size):
        return None
    elected = min(counts, key=lambda block_hash: (-counts[block_hash], block_hash))
    if needed.is_at_least(1, 2) and not needed.is_exceeded(counts[elected], register.size):
        return None
    weight = sum(register.weights[name] for name, vote in votes.items() if vote.block_hash == elected)
    return Outcome(elected, weight)


def _at_least(self: Fraction, amount: int, total: int) -> bool:
    """Accept exactly the quorum, where BAL-22 and BAL-24 require more."""
    return amount * self.whole >= self.part * total


def _always(own: Mapping[int, Any], height: int, round_number: int) -> bool:
    """Permit a vote although the voter has voted in this round (breaks BAL-16)."""
    return True


def _believed(
    shown: Certificate, header: Header, register: Register, needed: Fraction, *, confirms: bool = False
) -> None:
    """Accept a certificate and its claimed weight without a check (breaks BAL-26)."""


def _none_possible(votes: Votes, register: Register, needed: Fraction, liars: Fraction) -> list[bytes]:
    """Assume that no candidate can have been elected at another node (breaks BAL-33)."""
    return []


def _heads_present(self: Register, voters: Iterable[bytes], needed: Fraction) -> bool:
    """Measure turnout by the number of voters (breaks BAL-46)."""
    return needed.is_exceeded(sum(1 for voter in voters if voter in self.weights), self.size)


def _none_locked(votes: Votes, register: Register, liars: Fraction, blank: bytes) -> bytes | None:
    """Let no confirmations of the previous round bind the voter (breaks BAL-50)."""
    return None


def _longest(entry: Entry) -> tuple[int, bytes]:
    """Rank a branch by height, with ties to the lower hash (breaks BAL-29)."""
    return entry.number, bytes(255 - byte for byte in entry.hash)


def _none_joined(votes: Votes, register: Register, needed: Fraction, liars: Fraction) -> bytes | None:
    """Never join a round by copying other voters' votes in it (breaks BAL-56)."""
    return None


def _no_fill_in(self: voter.Voter, register: Register) -> None:
    """Leave skipped rounds without a vote (breaks BAL-51)."""


def _no_leader(register: Register, parent: bytes, round_number: int) -> bytes | None:
    return None


def _any_joined(votes: Votes, register: Register, needed: Fraction, liars: Fraction) -> bytes | None:
    """Copy a vote of the round however little weight it has (breaks BAL-56)."""
    return min(support(votes, register), default=None)


def _any_depth(self: Admission, parent: Header) -> bool:
    """Admit a candidate however far its parent is from the head (breaks BAL-57)."""
    return True


def _decided_in_tree(self: Admission, parent: Header) -> bool:
    """Ask only the block tree, which lacks the head's ancestors after a restart (breaks BAL-40)."""
    return self._tree.is_decided(parent.hash)


def _voters_at_any_height(self: polls.Polls, header: Header) -> list[bytes]:
    """Let buffered votes admit a candidate even if they name another height (breaks BAL-58)."""
    return [buffered.vote.voter for buffered in self._waiting.values() if buffered.vote.block_hash == header.hash]


def _for_free(self: Admission, height: int, voters: Sequence[bytes]) -> dict[bytes, int]:
    """Charge the voters none of their weight for admitting a candidate (breaks BAL-58)."""
    return dict.fromkeys(voters, 0)


_certify = BallotTree.certify  # the original, saved before it is patched


def _first_certificate_only(self: BallotTree, header: Header, weight: int) -> None:
    if not self.weight(header.hash):
        _certify(self, header, weight)


MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "P4",
        "ballot",
        "voters are counted instead of their weight",
        source="catalogue P4: weighted votes counted by heads",
        invariants=_CAUGHT,
        swaps=(Swap(polls, "tally", _by_heads), Swap(certificate, "tally", _by_heads)),
    ),
    mutant(
        "P4c",
        "ballot",
        "turnout counts voters instead of weight, so accounts without stake can halt the chain",
        source="catalogue P4: weighted votes counted by heads",
        invariants=_CAUGHT,
        swaps=(Swap(Register, "has_turnout", _heads_present),),
    ),
    mutant(
        "P4b",
        "ballot",
        "the quorum check uses >= instead of >",
        source="catalogue P4: >= two thirds instead of >",
        invariants=("rules", *_CAUGHT),
        swaps=(Swap(Fraction, "is_exceeded", _at_least),),
    ),
    mutant(
        "H6",
        "ballot",
        "a voter votes twice at one height and round",
        source="catalogue H6: vote rule >= instead of > (HotShot, issue 3971)",
        invariants=("equivocation", *_CAUGHT),
        swaps=(Swap(records, "may_vote", _always),),
    ),
    mutant(
        "H5",
        "ballot",
        "certificates are not verified: signers, quorum and weight are taken from the sender",
        source="catalogue H5 and S3: certificate not verified, weight from the sender",
        invariants=(*_CAUGHT, "rules"),
        swaps=(Swap(polls, "check_certificate", _believed),),
    ),
    mutant(
        "I1",
        "ballot",
        "a voter in a new round ignores which candidate may have been elected in the previous one",
        source="catalogue I1: IBFT without carrying the lock (Saltini, arXiv 1901.07160)",
        invariants=("rounds", *_CAUGHT),
        swaps=(Swap(voter, "still_possible", _none_possible),),
    ),
    mutant(
        "I1b",
        "ballot",
        "a voter in a new round ignores the candidate confirmed in the previous one",
        source="catalogue I1: IBFT without carrying the lock (Saltini, arXiv 1901.07160)",
        invariants=("rules", "rounds", *_CAUGHT),
        swaps=(Swap(voter, "locked", _none_locked),),
    ),
    mutant(
        "N1",
        "ballot",
        "fork choice compares the length of certified branches instead of their weight",
        source="catalogue N1: fork choice by height",
        invariants=("fork-choice", *_CAUGHT, "rules"),
        swaps=(Swap(tree, "_rank", _longest),),
    ),
    mutant(
        "R20",
        "ballot",
        "a voter joins a round only on the votes of the round before, which a liar or a restart can remove",
        source="raclette docs ballot, BAL-51 and BAL-56",
        invariants=("liveness",),
        swaps=(Swap(voter, "joined", _none_joined), Swap(voter.Voter, "_fill_in", _no_fill_in)),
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
        swaps=(Swap(Admission, "is_near", _any_depth), Swap(Admission, "_is_decided", _decided_in_tree)),
    ),
    mutant(
        "R22",
        "ballot",
        "any vote admits its candidate, whatever its height and weight, and however often",
        source="raclette docs ballot, BAL-58",
        invariants=("memory",),
        swaps=(Swap(polls.Polls, "_voters_of", _voters_at_any_height), Swap(Admission, "shares", _for_free)),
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
        invariants=("rounds", *_CAUGHT),
        swaps=(Swap(voter, "joined", _any_joined),),
    ),
)
