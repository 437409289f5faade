"""State of a Simplex replica, shared by voting, finality, recovery and timers.

Each part only changes state; at the end of an event the engine takes all steps that the new state allows.

An *iteration* is one leader's turn. It ends with a *notarization*: a quorum of votes for the leader's block, or for the
*dummy* block, which skips it. A *finalization* is a quorum of FINALIZE votes. A `Phase` names one of these three kinds
of vote. SIM-n are rules of spec/simplex.md.
"""

from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup
from raclette.primitives import rlp
from raclette.protocols.core import CommitteeCore
from raclette.protocols.simplex import records
from raclette.protocols.simplex.codec import Codec
from raclette.protocols.simplex.messages import Proposal, Vote, make_vote
from raclette.protocols.simplex.parameters import Parameters
from raclette.protocols.simplex.records import Promises
from raclette.protocols.simplex.statements import Certificate, Committee, Phase, iteration_of


class Slot:
    """Log entry of one iteration: each replica's first vote per phase, and the proposal until it is voted on."""

    __slots__ = ("proposal", "refused", "votes")

    def __init__(self) -> None:
        # Phase -> replica number -> vote.
        self.votes: dict[Phase, dict[int, Vote]] = {phase: {} for phase in Phase}
        self.proposal: Proposal | None = None
        # Whether the leader's block was found invalid. We then vote for no other proposal of this iteration.
        self.refused = False


class Core(CommitteeCore):
    """Shared replica state. `final_iteration` is the iteration of the last final block."""

    committee: Committee
    shown_first = ("promises", "final_iteration", "final", "committee")

    def __init__(self, setup: EngineSetup, parameters: Parameters) -> None:
        # The base class supplies `me` (this replica's number, or None on an observer: SIM-7), `persist` (SIM-40),
        # `frame` (an enclosing engine: SIM-70) and `start` (the starting block's number: SIM-74).
        # With `alternate`, a weighted replica's turns as leader are spread out instead of consecutive.
        committee = Committee(
            parameters.node_ids, setup.chain.chain_id, parameters.weights, alternate=parameters.alternate
        )
        super().__init__(setup, committee)
        self.parameters = parameters
        self.codec = Codec(self.committee, self.start)

        # The current iteration and our votes in it, and our latest FINALIZE. Persist it before sending a vote.
        self.promises = Promises()
        # The iterations between our last FINALIZE before start-up and the first one since; None until that is sent.
        # This database sent no FINALIZE in them, so if a peer shows one with our key, our stored votes are outdated.
        self.missed: range | None = None
        self.final_iteration = self.iteration_of(self.final)
        # Finalization of `final` itself, which a proposal on top of it carries. None for the starting block, and if
        # `final` became final through a descendant or an enclosing engine. It changes together with `final`.
        self.final_proof: Certificate | None = None
        # Iteration -> the notarization of its block, and of its dummy block. Only iterations after `final_iteration`.
        # An iteration can have both, since a replica that voted for the block may still time out.
        self.notarized: dict[int, Certificate] = {}
        self.dummies: dict[int, Certificate] = {}
        self.slots: dict[int, Slot] = {}
        # An ordered set of the (iteration, phase) pairs that have new votes, and must be checked for a quorum.
        self.touched: dict[tuple[int, Phase], None] = {}

        # Whether a block became final during the current event; the timers adapt to that.
        self.progressed = False

    # --- effects --------------------------------------------------------------------------------------------------

    def persist_promises(self) -> None:
        """Persist the current iteration and own votes."""
        self.persist(records.STATE, records.encode_promises(self.promises))

    def persist_certificate(self, certificate: Certificate) -> None:
        """Persist a notarization until its iteration is final."""
        self.persist(records.proof_key(certificate), rlp.encode(self.codec.encode_certificate(certificate)))

    def want_from(self, certificate: Certificate) -> None:
        """Request a certificate's block from a signer; every honest signer has it."""
        holder = next((self.committee.ids[number] for number, _ in certificate.votes if number != self.me), None)
        if holder is not None:  # otherwise we are the only signer
            # The request is dropped once this iteration is final.
            self.want_until(certificate.block_hash, holder, certificate.iteration)

    # --- queries --------------------------------------------------------------------------------------------------

    @property
    def iteration(self) -> int:
        """The current iteration."""
        return self.promises.iteration

    def iteration_of(self, header: Header) -> int:
        """Return the iteration in which a block was proposed; 0 for the starting block."""
        return iteration_of(header, self.start)

    @property
    def is_leader(self) -> bool:
        """Whether this replica leads the current iteration."""
        return self.me is not None and self.committee.leader(self.iteration) == self.me

    @property
    def low(self) -> int:
        """SIM-51: votes of this iteration and earlier ones are no longer counted."""
        return max(self.final_iteration, self.iteration - self.parameters.window)

    def in_window(self, iteration: int) -> bool:
        """Return whether votes of `iteration` are kept: it is not final, and near the current one (SIM-51)."""
        return self.low < iteration <= self.iteration + self.parameters.window

    def slot(self, iteration: int) -> Slot:
        """Return an iteration's slot, creating it if necessary. The caller must check `in_window`."""
        slot = self.slots.get(iteration)
        if slot is None:
            slot = self.slots[iteration] = Slot()
        return slot

    def forget_old(self) -> None:
        """Drop the slots up to `low`, and the notarizations and stored blocks up to `final_iteration`.

        Notarizations outlive the window: a proposal needs one for its parent and for each iteration that it skips.
        """
        low, final = self.low, self.final_iteration
        for iteration in [known for known in self.slots if known <= low]:
            del self.slots[iteration]
        for notarizations in (self.notarized, self.dummies):
            for iteration in [known for known in notarizations if known <= final]:
                self.forget(records.proof_key(notarizations.pop(iteration)))  # deleted from disk at the next `persist`
        # Delete the stored blocks by iteration, not by height: a block on an abandoned branch may have any height.
        self.forget_bodies(final)

    # --- our own statements ---------------------------------------------------------------------------------------

    def own_vote(self, phase: Phase, iteration: int, block_hash: bytes, me: int) -> Vote:
        """Sign a vote. Signatures are deterministic, so repeating the call gives the same bytes.

        It is not persisted, counted or sent. `me` is `self.me`, which the caller has checked not to be None.
        """
        return make_vote(
            phase, iteration, block_hash, me, self.sign(self.committee.digest(phase, iteration, block_hash))
        )

    def count_own_vote(self, vote: Vote) -> None:
        """Put an own vote into its slot, for the next check for a quorum. Outside the window it is ignored."""
        if self.in_window(vote.iteration):
            self.slot(vote.iteration).votes[vote.phase][vote.sender] = vote
            self.touched[vote.iteration, vote.phase] = None
