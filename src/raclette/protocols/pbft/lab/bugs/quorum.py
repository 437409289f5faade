"""Planted quorum bugs of PBFT: quorums too small, voters counted twice, different votes added together.

Each breaks the basis of PBFT's safety, that any two quorums share an honest replica.

Each *mutant* monkey-patches the real code (`Swap`), and randomised tests must then report one of its `invariants`.
`SAFETY` and `PROGRESS` list the checkers of agreement and of liveness. `source` says where the bug or the rule was
published. PBFT-n are rules of spec/pbft.md. `with_quorum(committee, size, action)` runs the action with another quorum
size.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import PROGRESS, SAFETY, Swap, mutant, with_quorum
from raclette.primitives.signing import Claim
from raclette.protocols.committee import Committee
from raclette.protocols.pbft import ordering, records
from raclette.protocols.pbft.codec import Codec
from raclette.protocols.pbft.log import Filing
from raclette.protocols.pbft.messages import Commit, Prepare, Vote
from raclette.protocols.pbft.ordering import Ordering

# The original functions, saved before any patch so that their replacements can call them.
_init = Committee.__init__
_on_vote = Ordering.on_vote
_check_prepared = Ordering._check_prepared
_votes = Codec._votes
_restore = records.restore


def _quorum_of_2f(
    self: Committee, ids: Sequence[bytes], chain_id: int, weights: Sequence[int] = (), **options: Any
) -> None:
    _init(self, ids, chain_id, weights, **options)
    self.quorum = max(1, 2 * self.faults)  # `faults` is f


def _quorum_of_f_plus_1(
    self: Committee, ids: Sequence[bytes], chain_id: int, weights: Sequence[int] = (), **options: Any
) -> None:
    _init(self, ids, chain_id, weights, **options)
    self.quorum = self.faults + 1


def _on_vote_counting_messages(self: Ordering, vote: Prepare | Commit) -> Filing:
    """Count a repeated vote as that of a non-existent replica."""
    filing = _on_vote(self, vote)
    slot = self.core.slots.get(vote.height)  # the log's entry for this height
    # `OLD` means that the log already has this vote of the sender, or one of a later view.
    if filing is Filing.OLD and slot is not None and vote.sender != self.core.me:
        votes: dict[int, Any] = slot.prepares if isinstance(vote, Prepare) else slot.commits
        votes[self.core.committee.size + len(votes)] = vote
        self.core.touched.add(vote.height)  # makes the engine count this height's votes again
    return filing


def _repeated_signatures(votes: Mapping[int, Vote], digest: bytes) -> tuple[tuple[int, bytes], ...]:
    """Collect (sender, signature) of all matching votes, including the repetitions."""
    matching = [vote for vote in votes.values() if vote.claim.digest == digest]
    return tuple((vote.sender, vote.claim.signature) for vote in matching)


def _any_signatures(votes: Mapping[int, Vote], digest: bytes) -> tuple[tuple[int, bytes], ...]:
    """Collect (sender, signature) of all votes, whatever digest they sign."""
    return tuple(sorted((number, vote.claim.signature) for number, vote in votes.items()))


def _commit_at_f_plus_1(self: Ordering, height: int, me: int) -> None:
    committee = self.core.committee
    with_quorum(committee, committee.faults + 1, lambda: _check_prepared(self, height, me))


def _restore_at_f_plus_1(codec: Codec, stored: Mapping[bytes, bytes]) -> records.Restored:
    """Accept stored certificates of f+1 votes after a restart."""
    state: records.Restored = with_quorum(codec.committee, codec.committee.faults + 1, lambda: _restore(codec, stored))
    return state


def _decode_without_quorum(self: Codec, signers: Any, signatures: Any) -> tuple[tuple[int, bytes], ...]:
    """Decode a certificate's votes as if one signer were a quorum."""
    votes: tuple[tuple[int, bytes], ...] = with_quorum(self.committee, 1, lambda: _votes(self, signers, signatures))
    return votes


def _no_claims(self: Committee, digest: bytes, votes: Any) -> tuple[Claim, ...]:
    """Return none of a certificate's signatures (claims), so that the node verifies none."""
    return ()


# "Caught by" names the checkers that fire in the bug's stored run (tests/replays/test_mutants_caught).
MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "P1",  # breaks PBFT-1; caught by "certificates"
        "pbft",
        "a quorum is 2f replicas, not 2f+1",
        source="Bano et al., Twins, arXiv:2004.10617 (planted there)",
        invariants=SAFETY,
        swaps=(Swap(Committee, "__init__", _quorum_of_2f),),
    ),
    mutant(
        "P1b",  # breaks PBFT-1; caught by "certificates"
        "pbft",
        "a quorum is f+1 replicas, not 2f+1",
        source="Bano et al., Twins, arXiv:2004.10617 (planted there)",
        invariants=SAFETY,
        swaps=(Swap(Committee, "__init__", _quorum_of_f_plus_1),),
    ),
    mutant(
        "P2",  # breaks PBFT-5; caught by "certificates"
        "pbft",
        "messages are counted instead of distinct senders: every repetition of a vote counts again",
        source="SaraBaradaran/PBFT, count_logs(); codechain #1236",
        invariants=(*SAFETY, *PROGRESS, "exception"),  # a restarted replica cannot read its own certificate
        swaps=(
            Swap(Ordering, "on_vote", _on_vote_counting_messages),
            Swap(ordering, "signatures_for", _repeated_signatures),
        ),
    ),
    mutant(
        "P3",  # breaks PBFT-6; caught by "certificates"
        "pbft",
        "votes of different views and for different blocks are added together",
        source="Castro & Liskov 1999, 4.2: matching view, number and digest",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(ordering, "signatures_for", _any_signatures),),
    ),
    mutant(
        "T4b",  # breaks PBFT-20; caught by "certificates"
        "pbft",
        "a replica sends COMMIT after only f+1 PREPAREs",
        source="CometBFT evidence specification, after T4: precommit without a polka",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(
            Swap(Ordering, "_check_prepared", _commit_at_f_plus_1),
            Swap(records, "restore", _restore_at_f_plus_1),
        ),
    ),
    mutant(
        "H5",  # breaks PBFT-4; caught by "certificates"
        "pbft",
        "a certificate is accepted with any number of signers",
        source="HotStuff implementations that do not verify the threshold of a QC (Twins' catalogue)",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(Codec, "_votes", _decode_without_quorum),),
    ),
    mutant(
        "H5b",  # breaks PBFT-4; caught by "certificates"
        "pbft",
        "the signatures in a certificate are not verified",
        source="HotStuff implementations that do not verify the signatures of a QC (Twins' catalogue)",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(Committee, "claims", _no_claims),),
    ),
)
