"""Planted bugs of HotStuff-2: in the lock, the two-chain commit rule, quorums and timeouts.

These bugs measure the randomised tests. Each `mutant(id, protocol, title, ...)` monkey-patches the real code by
`Swap(owner, name, replacement)`, and a checker among its `invariants` must then fire. `SAFETY` and `PROGRESS` list the
checkers of agreement and of liveness. `source` cites the bug or the rule; HS-n are rules of spec/hotstuff.md.

The functions' docstrings describe the faulty behaviour. The correct protocol works as follows:

- A view (`round` in messages) ends with a `Quorum` of votes, a *certificate*, or fails with one of timeouts. A quorum's
  `word` is the message that its members signed. An engine's `failures` counts consecutive failed views.
- An engine keeps its `certificates` by view (their `rank`), and reports the highest, `high`, in a `Standpoint`.
- A leader proposes a child of a certified block, or that block `Again`, with the certificate in `below`. A vote's
  `below` is only that certificate's view. It becomes the voter's *lock*: proposals on lower certificates are refused.
- A block is final if its certificate is extended by one of the very next view. The two form a `Decision`.
- *Delta*, the assumed bound on message delays, scales the timeouts. It grows when views fail on a slow network.
"""

from dataclasses import replace
from typing import Any

from raclette.chain.header import Header
from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import PROGRESS, SAFETY, Swap, mutant
from raclette.node.peers import peer_penalties
from raclette.primitives.rlp import Item, as_bytes, bytes_to_int
from raclette.primitives.signing import SIGNATURE_BYTES
from raclette.protocols.committee import Committee, Votes
from raclette.protocols.hotstuff.engine import HotStuffEngine, rank
from raclette.protocols.hotstuff.messages import Again, Decision, Proposal, Standpoint, Timeout, Vote
from raclette.protocols.kit import Quorum, field_encodings
from raclette.protocols.kit.messaging import Speaker
from raclette.protocols.timeouts import Patience

# The original functions, saved before any patch so that their replacements can call them.
_on_quorum = HotStuffEngine.on_quorum
_on_proposal = HotStuffEngine.on_proposal
_on_standpoint = HotStuffEngine.on_standpoint
_vote = HotStuffEngine._vote


def _decide_with_gaps(self: HotStuffEngine) -> None:
    """Finalise by two linked certificates even if their views are not consecutive."""
    for view in sorted(self.certificates, reverse=True):
        second = self.certificates[view]
        first = self.certificates.get(second.word.below)
        if first is None:
            continue
        # `header_of` requests a missing block from a signer of the votes.
        block, top = (self.header_of(votes.word.block_hash, votes) for votes in (first, second))
        if block is None or top is None or block.number <= self.final.number:
            continue
        if block.hash in (top.hash, top.parent_hash):
            # The proof includes the second block's header if that is a child of the first.
            self.finalize(block.hash, Decision(first, second, None if top.hash == block.hash else top))
            return


def _proves_with_gaps(self: HotStuffEngine, proof: Decision) -> bytes:
    """Return the block that a proof names, without checking that its views are consecutive and its blocks linked."""
    return proof.first.word.block_hash


def _on_standpoint_without_lock(self: HotStuffEngine, standpoint: Standpoint) -> None:
    """Ignore the highest certificate that a peer reports, as if it had not been sent."""
    # `teller` is the delivering peer. It is empty at start-up, when the engine restores its own stored standpoint.
    _on_standpoint(self, replace(standpoint, high=None) if self.teller else standpoint)


def _on_quorum_and_lose_lock(self: HotStuffEngine, quorum: Quorum[Any]) -> None:
    """Drop the highest certificate when a second consecutive view fails."""
    _on_quorum(self, quorum)
    if isinstance(quorum.word, Timeout) and self.failures > 1 and self.certificates:
        del self.certificates[max(self.certificates)]


def _decode_without_quorum_check(committee: Committee, signers: Item, signatures: Item) -> Votes:
    """Decode a bit field of signers and their joined signatures, without requiring a quorum."""
    bits = bytes_to_int(signers, size_max=(committee.size + 7) // 8)
    numbers = [number for number in range(committee.size) if bits >> number & 1]
    joined = as_bytes(signatures, SIGNATURE_BYTES * len(numbers))
    return tuple(
        (number, joined[index * SIGNATURE_BYTES : (index + 1) * SIGNATURE_BYTES])
        for index, number in enumerate(numbers)
    )


def _on_second_proposal(self: HotStuffEngine, proposal: Proposal) -> None:
    """Let the leader's last proposal replace its first."""
    _on_proposal(self, proposal)
    # `_heard` holds the received messages by view, class and sender.
    self._heard[proposal.round][Proposal][self.leader(proposal.round)] = proposal


def _vote_for_each_block(self: HotStuffEngine, view: int, block_hash: bytes, below: int) -> None:
    """Vote once for each proposed block, instead of once per view."""
    # The real engine has no attribute `voted`, so it is added at first use.
    blocks = vars(self).setdefault("voted", {}).setdefault(view, set())
    if block_hash not in blocks:
        blocks.add(block_hash)
        self._last.pop(Vote.kind, None)  # forget the last own vote, which would forbid a second
    _vote(self, view, block_hash, below)


def _delta_since_certificate(self: HotStuffEngine) -> int:
    """Double Delta for each consecutive failed view, and reset it at the first certificate."""
    parameters = self.parameters
    return min(parameters.delta_cap_ms, parameters.delta_ms << min(self.failures, 32))  # 32 only bounds the shift


def _vote_unless_timed_out(self: HotStuffEngine, view: int, block_hash: bytes, below: int) -> None:
    """Stop voting in a view after sending its TIMEOUT."""
    gave_up = self.said(Timeout)  # the last own TIMEOUT
    if gave_up is None or gave_up.round < view:
        _vote(self, view, block_hash, below)


def _vote_unrecorded(self: HotStuffEngine, view: int, again: Again, header: Header) -> None:
    """Vote for a re-proposed block without first persisting it (`header`), so that a crash may lose it."""
    self._vote(view, again.below.word.block_hash, again.below.word.round)


# Lock on the highest known certificate, even without a vote on it. A Byzantine leader can then withhold a certificate,
# and reveal it late so that replicas refuse the next proposal. R31 and R55 include this swap to get such failed views.
_LOCK_ON_SIGHT = Swap(HotStuffEngine, "lock", property(lambda self: rank(self.high)))

MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "H1",  # breaks HS-21: never vote on a certificate below the lock (the check that HotStuff calls safeNode)
        "hotstuff",
        "safeNode does not check the lock",
        source="Bano et al., arXiv:2004.10617; nandatown #191",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(HotStuffEngine, "is_safe", lambda self, below: True),),
    ),
    mutant(
        "H2",  # breaks HS-40: finality needs the certificates of two consecutive views
        "hotstuff",
        "two certificates of non-consecutive views make a block final",
        source="relab/hotstuff #249 (found by Twins)",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(
            Swap(HotStuffEngine, "_decide", _decide_with_gaps),
            Swap(HotStuffEngine, "proves", _proves_with_gaps),
        ),
    ),
    mutant(
        "H3",  # breaks HS-20 and HS-30: after a failed view, the next leader must learn the highest certificate
        "hotstuff",
        "a replica that times out does not send its highest certificate",
        source="Bano et al., arXiv:2004.10617; relab/hotstuff #55",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(HotStuffEngine, "on_standpoint", _on_standpoint_without_lock),),
    ),
    mutant(
        "H4",  # breaks HS-8 and HS-20: a replica reports, and proposes on, the highest certificate that it knows
        "hotstuff",
        "the highest certificate is lost in the second of two consecutive failed views",
        source="sei-protocol/sei-chain #3029",
        invariants=(*SAFETY, *PROGRESS, "no-false-accusation"),
        swaps=(Swap(HotStuffEngine, "on_quorum", _on_quorum_and_lose_lock),),
    ),
    mutant(
        "H5",  # breaks HS-1: a certificate needs the signatures of a quorum
        "hotstuff",
        "a certificate is accepted with any number of signers",
        source="HotStuff implementations that do not verify the threshold of a QC (Twins' catalogue)",
        invariants=SAFETY,
        swaps=(
            Swap(field_encodings, "decode_votes", _decode_without_quorum_check),
            Swap(Speaker, "_check_quorums", lambda *_: None),  # the sender's check of its own messages
        ),
    ),
    mutant(
        "H6",  # breaks HS-13: a replica votes at most once in a view
        "hotstuff",
        "a replica votes again in a view in which it has voted (>= instead of >)",
        source="EspressoSystems/HotShot #3971",
        invariants=SAFETY,
        swaps=(
            Swap(HotStuffEngine, "_vote", _vote_for_each_block),
            Swap(HotStuffEngine, "on_proposal", _on_second_proposal),
        ),
    ),
    mutant(
        "H7",  # breaks HS-33: a lengthened Delta shrinks step by step, as blocks become final
        "hotstuff",
        "Delta is reset by the first certificate, so two consecutive views never succeed on a slow network",
        source="Yin et al., PODC 2019, 4.4 (liveness); timeouts that shrink step by step: onflow/flow-go #2564",
        invariants=(*PROGRESS, "pace"),
        swaps=(
            Swap(HotStuffEngine, "delta_ms", property(_delta_since_certificate)),
            # As in the source, a timeout ends a replica's voting; late votes would hide the bug.
            Swap(HotStuffEngine, "_vote", _vote_unless_timed_out),
        ),
    ),
    mutant(
        "H8",  # breaks HS-43: a replica stores a block before it votes for it
        "hotstuff",
        "a replica votes for a block that is not on its disk",
        source="Yin et al., PODC 2019, 4.4: a replica fetches a certificate's block from its signers",
        invariants=("unrecorded-vote",),
        swaps=(Swap(HotStuffEngine, "_vote_again", _vote_unrecorded),),
    ),
    mutant(
        "H9",  # breaks HS-50: two conflicting votes are evidence that convicts their author
        "hotstuff",
        "two conflicting votes only add to their author's penalty and do not convict it",
        source="Sheng et al., BFT Protocol Forensics, CCS 2021: evidence is there to exclude its author",
        invariants=("unpunished",),
        swaps=(Swap(peer_penalties, "convicts", lambda engine, peer, evidence: False),),
    ),
    mutant(
        "R31",  # breaks HS-33: Delta grows only after f+1 leaders have lost a view
        "hotstuff",
        "every lost view of a live leader doubles Delta, so withheld certificates keep it at its cap",
        source="raclette docs hotstuff, HS-33",
        invariants=("pace", "liveness"),
        swaps=(
            _LOCK_ON_SIGHT,
            # A withheld certificate no longer explains a lost view, and one late leader counts as f+1.
            Swap(HotStuffEngine, "excuses", lambda self, view: False),
            Swap(Patience, "confirms_delay", lambda self, leader: True),
        ),
    ),
    mutant(
        "R55",  # breaks HS-24: a view whose proposal is outranked by a known certificate does not lengthen Delta
        "hotstuff",
        "a view that is lost to a withheld certificate counts as a sign of a slow network",
        source="raclette docs hotstuff, HS-24",
        invariants=("pace", "liveness"),
        swaps=(_LOCK_ON_SIGHT, Swap(HotStuffEngine, "excuses", lambda self, view: False)),
    ),
    mutant(
        "R56",  # breaks HS-21: a replica still votes in a view after it has sent its TIMEOUT
        "hotstuff",
        "a replica does not vote after its TIMEOUT, so one that restarts with a short Delta never votes in time",
        source="raclette docs hotstuff, HS-21",
        invariants=PROGRESS,
        swaps=(Swap(HotStuffEngine, "_vote", _vote_unless_timed_out),),
    ),
    mutant(
        "R57",  # breaks HS-21: merely seeing a certificate does not lock a replica; `boundary_values.py` tests this
        "hotstuff",
        "a replica locks on every certificate that it sees, so one liar wastes each view with that of the view before",
        source="raclette docs hotstuff, HS-21",
        invariants=("rules", *PROGRESS),
        swaps=(_LOCK_ON_SIGHT,),
    ),
)
