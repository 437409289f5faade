"""Planted bugs of `senate`: grindable seeds, unverified lots, votes counted without seats, forgotten locks.

These bugs test the tests. Each *mutant* has an id, a protocol and a title, and monkey-patches the real code with
`Swap(class or module, attribute, replacement)`. Randomised runs must then fail one of the checkers that `invariants`
names: `SAFETY` lists those of agreement, `PROGRESS` those of liveness; "rules" and "leaders" check a single node's
conduct. `source` says where the bug or the rule was published. SENATE-n are rules of spec/senate.md.

At each height, the correct protocol works like this:

1. A *seed* from the last block draws N voting *seats* among the *holders* of stake. A *senator*, or *owner*, is a
   holder with seats. A quorum is N - f seats, where f = (N - 1) // 3.
2. During a *window* of time, holders announce *tickets* in `Entry` messages. A ticket is a *lot*: the output of a
   verifiable random function. The best one makes its holder the *director*, who builds the block (`Candidate`).
3. A round's *leader*, one of the senators, proposes that block. A quorum's PREPARE votes for it are a *lock*.
4. If the round fails, a quorum's TIMEOUTs, with their locks, are the *justification* of the next round.

The functions below are the replacements, so they are wrong on purpose, and `self` is the patched object. `core.work` is
the engine's state for the current height, and `work.record` has the node's own votes and lock.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.lab.mutants.contract import ON_STAKE, Mutant
from raclette.lab.mutants.planting import PROGRESS, SAFETY, Swap, mutant
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import Claim, Lot
from raclette.protocols.certified import Decided
from raclette.protocols.senate import seats
from raclette.protocols.senate.codec import Codec, hash_justification
from raclette.protocols.senate.engine import EARLY_BLOCKS_MAX, EARLY_MAX, WITH_BLOCK, SenateEngine
from raclette.protocols.senate.messages import Candidate, Entry, Proposal, Vote, Votes
from raclette.protocols.senate.rounds import Rounds
from raclette.protocols.senate.seats import Senate, draw_points, walk_seats
from raclette.protocols.senate.statements import Statements
from raclette.protocols.senate.tally import Tally
from raclette.protocols.senate.timers import Timers
from raclette.protocols.senate.voting import Voting

# The checkers "seed" and "lots" (in `invariants.Certificates`) verify each final block's seed and lots.
FAIRNESS = ("seed", "lots", *SAFETY)
# The original functions, saved before any patch so that their replacements can call them.
_real_candidate_claims, _real_proposal_claims, _real_decided_claims = Candidate.claims, Proposal.claims, Decided.claims
_real_quorum, _real_broadcast_timeout, _real_may_prepare = Voting.quorum, Rounds.broadcast_timeout, Voting._may_prepare
_real_advance, _real_is_valid = Rounds.advance, Rounds.is_valid
_real_make_proposal = Voting._make_proposal


def _seed_of_the_block(self: Statements, header: Header) -> bytes:
    """Derive the seed from the block hash, which the director can grind: vary until the draw favours it."""
    return sha256(header.hash)


def _without_lots(claims: tuple[Claim, ...]) -> tuple[Claim, ...]:
    """Remove the lots from the signatures and proofs (claims) that a message gives the node to verify."""
    return tuple(claim for claim in claims if not isinstance(claim, Lot))


def _is_quorum_by_head_count(weights: Mapping[bytes, int], nodes: list[bytes]) -> bool:
    """Return whether the nodes are more than two thirds of the senators, by head count."""
    return 3 * len(nodes) > 2 * len(weights)


def _quorum_of_heads(self: Voting, votes: Mapping[bytes, Vote], round_number: int) -> tuple[bytes, Votes] | None:
    """Return the block hash and the signatures of a quorum by head count in this round, or None."""
    in_round = [vote for vote in votes.values() if vote.round == round_number]
    for block_hash in dict.fromkeys(vote.block_hash for vote in in_round):
        senders = sorted(vote.sender for vote in in_round if vote.block_hash == block_hash)
        if _is_quorum_by_head_count(self.core.work.senate.weights, senders):
            return block_hash, tuple((sender, votes[sender].claim.signature) for sender in senders)
    return None


def _accept_any_signers(self: Codec, weights: Mapping[bytes, int], votes: Votes) -> None:
    """Skip the check that signers own a quorum of seats, which would refuse the quorums by head count."""


def _quorum_of_owners(self: Voting, votes: Mapping[bytes, Vote], round_number: int) -> tuple[bytes, Votes] | None:
    """Give each voter the weight 1, but still demand N - f. Unlike `_quorum_of_heads`, this only hinders quorums."""
    unweighted = Tally[Vote](dict.fromkeys(votes, 1))
    for sender, vote in votes.items():
        unweighted[sender] = vote
    return _real_quorum(self, unweighted, round_number)


def _timeout_without_lock(self: Rounds) -> None:
    """Hide the node's lock while it sends its TIMEOUT."""
    record = self.core.work.record
    real_lock, record.lock = record.lock, None
    try:
        _real_broadcast_timeout(self)
    finally:
        record.lock = real_lock


def _with_small_quorum(self: Rounds, action: Any) -> Any:
    """Return `action()`, run with a quorum of T+1 seats. T is `parameters.faults`, the seats assumed malicious."""
    senate = self.core.work.senate
    real_quorum, senate.quorum = senate.quorum, self.core.parameters.faults + 1
    try:
        return action()
    finally:
        senate.quorum = real_quorum


def _advance_on_small_quorum(self: Rounds) -> bool:
    moved: bool = _with_small_quorum(self, lambda: _real_advance(self))
    return moved


def _valid_on_small_quorum(self: Rounds, justification: Any) -> bool:
    valid: bool = _with_small_quorum(self, lambda: _real_is_valid(self, justification))
    return valid


def _propose_ignoring_lock(self: Voting) -> Proposal | None:
    """Propose the best candidate, ignoring the justification's lock."""
    work = self.core.work
    proposal = _real_make_proposal(self)
    candidate = self.directing.best_candidate()
    if proposal is None or candidate is None or candidate.block is None or work.justification is None:
        return proposal  # nothing to swap in, or the first round, which has no lock
    core, block = self.core, candidate.block
    claim = core.sign(
        core.statements.proposal_digest(work.height, work.round, block.hash, hash_justification(work.justification))
    )
    # A proposal whose justification has a lock carries no director's signature, so this one imitates that form.
    director_signature = b"" if work.justification.lock is not None else candidate.claim.signature
    faulty = core.codec.make_proposal(
        work.round, block.header, work.justification, director_signature, core.me, claim.signature
    )
    return faulty.with_block(block)


def _may_prepare_ignoring_lock(self: Voting, proposal: Proposal) -> bool:
    """Validate the proposal as if its justification's lock were on the proposed block."""
    justification = proposal.justification
    if justification is None or justification.lock is None:
        return _real_may_prepare(self, proposal)
    lock = justification.lock._replace(block_hash=proposal.header.hash)
    object.__setattr__(proposal, "justification", justification._replace(lock=lock))  # the proposal is frozen
    try:
        return _real_may_prepare(self, proposal)
    finally:
        object.__setattr__(proposal, "justification", justification)


def _leader_by_seat(self: Senate, round_number: int) -> bytes:
    """Rotate through `seats`, which lists the owner of each seat, without spacing an owner's turns."""
    return self.seats[round_number % len(self.seats)] if self.seats else b""


def _each_owner_once(self: Senate, round_number: int) -> bytes:
    """Rotate through the owners, however many seats each has. An empty senate has no leader: b""."""
    owners = tuple(dict.fromkeys(self.seats))
    return owners[round_number % len(owners)] if owners else b""


def _make_room_without_evicting(self: SenateEngine, kind: str, author: bytes) -> bool:
    """Admit a message to the buffer for the next height (`_early`) only while it has room; evict none."""
    # `_early` is keyed by (kind, author). Only the kinds that carry a block are subject to EARLY_BLOCKS_MAX.
    blocks = sum(early_kind in WITH_BLOCK for early_kind, _ in self._early) if kind in WITH_BLOCK else 0
    return len(self._early) < EARLY_MAX and blocks < EARLY_BLOCKS_MAX


def _turns_by_node_id(self: Senate, node: bytes) -> list[bytes]:
    """Return the other owners sorted by node id, as the order in which `node` asks them for blocks."""
    return [owner for owner, _ in self.owners if owner != node]


def _seat_by_seat(members: Sequence[Member], seed: bytes, count: int) -> tuple[bytes, ...]:
    """Draw each seat independently, in place of first giving each holder the whole part of its share."""
    # Each seat goes to the holder in whose stake a random point falls.
    return walk_seats(members, draw_points(seed, sum(member.stake for member in members), count))


# Read by `lab.mutants.registry`: mutants of shared code that need stakes (ON_STAKE) are also run under `senate`.
HOSTS = (ON_STAKE,)
MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "S3",  # breaks SENATE-13: the seed comes from the director's lot, which it cannot vary
        "senate",
        "the next seed is the hash of the last block, which its director can grind",
        source="TrueChain (seed of snail hashes)",
        invariants=FAIRNESS,
        swaps=(Swap(Statements, "seed_after", _seed_of_the_block),),
    ),
    mutant(
        "S4",  # breaks SENATE-14 and SENATE-41: a ticket is a lot whose proof the node verifies
        "senate",
        "the proof of a ticket is not verified",
        source="Gilad et al., SOSP 2017 (Algorand): what VerifySort is for",
        invariants=FAIRNESS,
        swaps=(
            Swap(Entry, "claims", lambda self: ()),
            Swap(Candidate, "claims", lambda self: _without_lots(_real_candidate_claims(self))),
            Swap(Proposal, "claims", lambda self: _without_lots(_real_proposal_claims(self))),
            Swap(Decided, "claims", lambda self: _without_lots(_real_decided_claims(self))),
        ),
    ),
    mutant(
        "S4b",  # breaks SENATE-2: a vote weighs as much as its author's seats
        "senate",
        "a senator's vote is not multiplied by its seats",
        source="Gilad et al., SOSP 2017 (Algorand): sub-users",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(Voting, "quorum", _quorum_of_owners),),
    ),
    mutant(
        "P4",  # breaks SENATE-1 and SENATE-2: a quorum is N - f of the N seats
        "senate",
        "senators are counted instead of seats",
        source="weighted BFT implementations",
        invariants=SAFETY,
        swaps=(Swap(Voting, "quorum", _quorum_of_heads), Swap(Codec, "_require_quorum", _accept_any_signers)),
    ),
    mutant(
        "I1",  # breaks SENATE-32: a TIMEOUT shows its author's lock
        "senate",
        "a TIMEOUT carries no lock",
        source="Saltini & Hyland-Wood, arXiv:1901.07160 (IBFT, EIP-650: no lock carried over)",
        invariants=SAFETY,
        swaps=(Swap(Rounds, "broadcast_timeout", _timeout_without_lock),),
    ),
    mutant(
        "P5",  # breaks SENATE-27: if the justification has a lock, only that block may be proposed and prepared
        "senate",
        "a later leader ignores the lock, and senators accept its proposal",
        source="johnhenry/raijin #8 (view change drops prepared certificates)",
        invariants=SAFETY,
        swaps=(
            Swap(Voting, "_make_proposal", _propose_ignoring_lock),
            Swap(Voting, "_may_prepare", _may_prepare_ignoring_lock),
        ),
    ),
    mutant(
        "P6",  # breaks SENATE-34: only TIMEOUTs of a quorum start a round
        "senate",
        "TIMEOUTs of T+1 seats justify a round",
        source="Castro & Liskov 1999, 4.4: a new view needs a quorum of VIEW-CHANGEs",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(
            Swap(Rounds, "advance", _advance_on_small_quorum),
            Swap(Rounds, "is_valid", _valid_on_small_quorum),
        ),
    ),
    mutant(
        "T4",  # breaks SENATE-31: votes and the lock survive a restart
        "senate",
        "amnesia: a restarted senator forgets its votes and its lock",
        source="CometBFT evidence specification (amnesia)",
        invariants=SAFETY,
        swaps=(Swap(SenateEngine, "_restore_record", lambda self: None),),
    ),
    mutant(
        "R3",  # breaks SENATE-37: the window grows with the measured voting latency
        "senate",
        "the entry window does not adapt to network delay",
        source="Dwork, Lynch & Stockmeyer, JACM 1988: delays are bounded, but by nothing that is known in advance",
        invariants=PROGRESS,
        swaps=(Swap(Timers, "record_latency", lambda self: None),),
    ),
    mutant(
        "R4",  # breaks SENATE-63 and SENATE-64: owners lead once each, or at evenly spaced turns
        "senate",
        "an owner of several seats leads several rounds in a row",
        source="Castro & Liskov 1999, 4.4: f faulty replicas lead at most f views in a row",
        invariants=(*PROGRESS, "rules", "leaders"),
        swaps=(Swap(Senate, "leader", _leader_by_seat),),
    ),
    mutant(
        "R5",  # breaks SENATE-62: each holder gets the whole part of its share of the seats for certain
        "senate",
        "seats are drawn independently, so a holder of a quarter of the stake may own more than a third of them",
        source="Liu & Chen, JASA 1998: residual resampling has the smaller variance",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(seats, "share_seats", _seat_by_seat),),
    ),
    mutant(
        "R29",  # breaks SENATE-64: an owner leads as often as it has seats
        "senate",
        "each owner leads once, so a holder that splits its stake over many node ids leads many rounds in a row",
        source="raclette docs senate (SENATE-64)",
        invariants=(*PROGRESS, "rules", "leaders"),
        swaps=(Swap(Senate, "leader", _each_owner_once),),
    ),
    mutant(
        "R52",  # breaks SENATE-53: a full buffer evicts a message of the holder with the least stake
        "senate",
        "the first messages of the next height are kept, so node ids with little stake displace all others",
        source="raclette docs senate (SENATE-53)",
        invariants=("rules", *PROGRESS),
        swaps=(Swap(SenateEngine, "_make_room", _make_room_without_evicting),),
    ),
    mutant(
        "R53",  # breaks SENATE-56: requests go to the owners in the order of their turns
        "senate",
        "holders are asked for blocks in the order of their node ids, so a split holding delays the answer",
        source="raclette docs senate (SENATE-56)",
        invariants=("rules", *PROGRESS),
        swaps=(Swap(Senate, "turns_without", _turns_by_node_id),),
    ),
    mutant(
        "R54",  # breaks SENATE-38: a senator prepares a new block only after its window for entries
        "senate",
        "senators prepare before entries are heard, so a leader chooses among the seeds of all its node ids",
        source="raclette docs senate (SENATE-38)",
        invariants=("rules",),
        swaps=(Swap(Voting, "_awaits_entries", lambda self, proposal: False),),
    ),
)
