"""Simplex recovery from message loss and restarts.

The paper assumes a lossless network. Here a stalled replica sends its status, and peers answer with what it lacks.
Answers are bounded per peer and period.

An *iteration* is one leader's turn. It ends with a *notarization*: a quorum of votes for the leader's block
(`core.notarized`), or for the dummy block that skips it (`core.dummies`). A *tick* is a firing of the retransmission
timer. `core.promises` is this replica's persistent voting record, `core.wanted` its open block requests, and `core.me`
its number, or None on an observer. SIM-n are rules of spec/simplex.md.
"""

from raclette.protocols.blocks import import_block
from raclette.protocols.retransmission import StatusBackoff, StatusResponder
from raclette.protocols.simplex.core import Core
from raclette.protocols.simplex.finality import Finality
from raclette.protocols.simplex.messages import Finalized, SimplexMessage, Status
from raclette.protocols.simplex.records import Restored
from raclette.protocols.simplex.statements import DUMMY_HASH, Phase
from raclette.protocols.simplex.voting import Voting, own_votes

# One answer has the certificates of up to `RESENT_CERTIFICATES` iterations, and our votes of the current iteration and
# the `RESENT_VOTES` before it.
RESENT_CERTIFICATES = 32
RESENT_VOTES = 8
# Ticks between the statuses of an idle replica.
IDLE_TICKS = 16


class Recovery(StatusResponder[Status]):
    """Sender and responder of STATUS messages, and restorer of persisted state.

    The base class limits the rate of answers, and sends what `answers` returns. `period` is a tick's length in ns.
    """

    core: Core

    def __init__(self, core: Core, voting: Voting, finality: Finality, period: int) -> None:
        super().__init__(core, period)
        self.voting = voting
        self.finality = finality
        self._backoff = StatusBackoff(IDLE_TICKS)
        # (last final iteration, current iteration) at the previous tick. With -1, the first tick is never stuck.
        self._position_at_tick = (-1, -1)

    # --- asking ---------------------------------------------------------------------------------------------------

    def on_tick(self, *, unsettled: bool) -> None:
        """Request missing data if there was no progress since the last tick (SIM-44).

        `unsettled` says that the replica waits for something. Without progress it is then *stuck*, perhaps on a lost
        message. If not stuck, it sends a status every `IDLE_TICKS`, since it may have missed a whole iteration.
        """
        core = self.core
        position = (core.final_iteration, core.iteration)
        stuck = unsettled and position == self._position_at_tick
        self._position_at_tick = position
        if core.wanted and stuck:
            core.ask_again()
        # The back-off counts ticks, and says when the next status is due.
        if core.me is not None and self._backoff.tick(stalled=stuck):
            core.broadcast(self.status())

    def status(self) -> Status:
        """Return this replica's STATUS. Its `gap` is the first unfinalised iteration without a known notarization."""
        core = self.core
        gap = core.final_iteration + 1
        while gap < core.iteration and (gap in core.notarized or gap in core.dummies):
            gap += 1
        return Status(core.iteration, core.final_iteration, gap)

    # --- answering ------------------------------------------------------------------------------------------------

    def answers(self, status: Status, me: int) -> list[SimplexMessage]:
        """Return a bounded list of messages that the status's sender lacks (SIM-53)."""
        core = self.core
        answers: list[SimplexMessage] = []
        if status.final < core.final_iteration:  # `status.final` is an iteration too, not a height
            # Our last final block with its certificate; None if we cannot prove it.
            final = self.decided(Finalized, core.codec.finality_claims)
            if final is not None:
                answers.append(final)
        answers += self._certificates_from(max(status.gap, core.final_iteration + 1), status.iteration)
        first = max(core.final_iteration + 1, core.iteration - RESENT_VOTES)
        answers += self._own_votes(range(first, core.iteration + 1), me)
        if status.iteration > core.iteration or status.final > core.final_iteration:
            # The peer is ahead, so our own status makes it send what we lack. Each of us may be ahead in one respect;
            # the base class's rate limit then bounds the exchange.
            answers.append(self.status())
        return answers

    def _certificates_from(self, gap: int, peer_iteration: int) -> list[SimplexMessage]:
        """Return the notarizations from `gap` on, plus the last one, which brings the peer to our iteration."""
        core = self.core
        iterations = list(range(gap, core.iteration))[:RESENT_CERTIFICATES]
        last = core.iteration - 1
        if peer_iteration < core.iteration and last > core.final_iteration and last not in iterations:
            iterations.append(last)
        return [
            core.codec.make_notarized(by_iteration[iteration])
            for iteration in iterations
            for by_iteration in (core.notarized, core.dummies)
            if iteration in by_iteration
        ]

    def _own_votes(self, iterations: range, me: int) -> list[SimplexMessage]:
        """Return own votes; the vote for an own block is sent as its proposal."""
        core = self.core
        answers: list[SimplexMessage] = []
        for vote in own_votes(core.slots, me, iterations):  # `slots` holds each iteration's votes
            proposal = None
            # A vote's phase names the certificate that it counts towards, so NOTARIZED is a vote for a block.
            if vote.phase is Phase.NOTARIZED and vote.iteration == core.iteration and core.is_leader:
                proposal = self.voting.own_proposal(vote)
            answers.append(vote if proposal is None else proposal)
        return answers

    # --- after a restart ------------------------------------------------------------------------------------------

    def restore(self, state: Restored) -> None:
        """Load iteration, votes and certificates from the records (SIM-43).

        This runs while the engine is constructed, and sends nothing. `rejoin` follows at `Started`, with the same
        state.
        """
        core = self.core
        for block in state.blocks:
            # `core.bodies` indexes the stored blocks by hash, so that each can be deleted once its iteration is final.
            core.bodies[block.hash] = core.iteration_of(block.header)
        for certificate in state.certificates:
            by_iteration = core.dummies if certificate.phase is Phase.DUMMY else core.notarized
            by_iteration[certificate.iteration] = certificate
        core.promises = state.promises
        # SIM-74: skip the block from which this committee started. Its certificate, if any, is an earlier committee's.
        proof = core.chain.certificate(core.final.hash) if core.final.number > core.start else b""
        if proof:
            finality = core.codec.decode_finality(core.final, proof)
            # A proposal on the final block carries `final_proof`, so that must name the block and not a descendant.
            core.final_proof = finality.certificate if not finality.descendants else None
        core.forget_old()  # drops the votes, certificates and stored blocks of final iterations
        # Drop each block that was stored for a vote which the crash then prevented.
        for block_hash in [stored for stored, iteration in core.bodies.items() if iteration >= core.iteration]:
            if block_hash != core.promises.voted:
                core.forget_body(block_hash)

    def rejoin(self, state: Restored) -> None:
        """Restore unfinalised blocks, resend own votes and complete steps that the crash interrupted."""
        core = self.core
        for block in state.blocks:
            # Skip those that `restore` has dropped. The blocks are sorted by height, so parents come first.
            if block.hash in core.bodies:
                import_block(core.chain, block)
        # The chain is ahead of the voting record. Its block and dummy votes can go, since their iteration is final.
        if core.final_iteration >= core.iteration:
            self.finality.skip_to(core.final_iteration + 1)
            core.forget_old()
        if core.me is not None:
            self._repeat_votes(core.me)
            # The crash may have come after a notarization was stored and before we left its iteration.
            self.voting.catch_up(core.me)
            core.broadcast(self.status())

    def _repeat_votes(self, me: int) -> None:
        """Sign the recorded votes again, which gives the same bytes; count them locally, and broadcast them."""
        core = self.core
        record = core.promises
        votes: list[tuple[Phase, int, bytes]] = []
        if record.finalized_iteration > core.final_iteration:
            votes.append((Phase.FINALIZED, record.finalized_iteration, record.finalized_hash))
        if record.voted:
            votes.append((Phase.NOTARIZED, record.iteration, record.voted))
        if record.dummied:
            votes.append((Phase.DUMMY, record.iteration, DUMMY_HASH))
        for phase, iteration, block_hash in votes:
            vote = core.own_vote(phase, iteration, block_hash, me)
            core.count_own_vote(vote)
            core.broadcast(vote)
