"""State of a Simplex replica, shared by voting, finality, recovery and timers.

Each part only changes state; at the end of an event the engine takes all steps that the new state allows.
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
        self.votes: dict[Phase, dict[int, Vote]] = {phase: {} for phase in Phase}
        self.proposal: Proposal | None = None
        self.refused = False


class Core(CommitteeCore):
    """Shared replica state. `final_iteration` is the iteration of the last final block."""

    committee: Committee

    def __init__(self, setup: EngineSetup, parameters: Parameters) -> None:
        # SIM-7: `me`. SIM-40: `persist`. SIM-70: `frame`. SIM-74: `start`.
        committee = Committee(
            parameters.node_ids, setup.chain.chain_id, parameters.weights, alternate=parameters.alternate
        )
        super().__init__(setup, committee)
        self.parameters = parameters
        self.codec = Codec(self.committee, self.start)

        # The current iteration and our votes in it.
        self.promises = Promises()
        # The iterations between our last FINALIZE before the start and the first one since, which needs no block.
        self.missed: range | None = None
        self.final_iteration = self.iteration_of(self.final)
        # Finalization of `final` itself, if known; a proposal on top of it carries this.
        self.final_proof: Certificate | None = None
        # iteration -> its notarized block, and its notarized dummy block; above the last final block's.
        self.notarized: dict[int, Certificate] = {}
        self.dummies: dict[int, Certificate] = {}
        self.slots: dict[int, Slot] = {}
        # (iteration, phase) whose votes changed in this event.
        self.touched: dict[tuple[int, Phase], None] = {}

        # What happened during the current event, for the timers.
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
        if holder is not None:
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
        """Return whether votes of `iteration` are kept (SIM-51)."""
        return self.low < iteration <= self.iteration + self.parameters.window

    def slot(self, iteration: int) -> Slot:
        """Return the slot of an iteration in the window, creating it if necessary."""
        slot = self.slots.get(iteration)
        if slot is None:
            slot = self.slots[iteration] = Slot()
        return slot

    def forget_old(self) -> None:
        """Drop the state below the last final block or the window."""
        low, final = self.low, self.final_iteration
        for iteration in [known for known in self.slots if known <= low]:
            del self.slots[iteration]
        for book in (self.notarized, self.dummies):
            for iteration in [known for known in book if known <= final]:
                self.forget(records.proof_key(book.pop(iteration)))
        # By iteration, not by number: a block that is left behind on a branch may have any number.
        self.forget_bodies(final)

    # --- our own statements ---------------------------------------------------------------------------------------

    def own_vote(self, phase: Phase, iteration: int, block_hash: bytes, me: int) -> Vote:
        """Sign a vote. Signatures are deterministic, so repeating the call gives the same bytes."""
        return make_vote(
            phase, iteration, block_hash, me, self.sign(self.committee.digest(phase, iteration, block_hash))
        )

    def file_own(self, vote: Vote) -> None:
        """Record an own vote for counting."""
        if self.in_window(vote.iteration):
            self.slot(vote.iteration).votes[vote.phase][vote.sender] = vote
            self.touched[vote.iteration, vote.phase] = None
