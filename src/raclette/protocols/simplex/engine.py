"""Simplex consensus engine: a deterministic state machine that maps events to effects.

Source: Benjamin Chan and Rafael Pass, "Simplex Consensus: A Simple and Fast Consensus Protocol", TCC 2023. n replicas
agree on a chain while at most f = floor((n-1)/3) are Byzantine; only progress depends on timing. A block is final three
hops after its proposal, and the next is proposed after two.

An *iteration* is one leader's turn. Replicas vote for its block or, after a timeout, for a *dummy* block that skips it.
A quorum of either vote *notarizes* that block and ends the iteration. A replica that did not time out then sends
FINALIZE, and a quorum of those makes the block and its ancestors final. Dummy blocks are not part of the chain, so a
block's iteration is stored in its extra data. Quorums count *seats*, the replicas' voting weights.

The *host* (node or simulator) calls `handle`, which records the event, takes all steps that the state allows, and then
updates three timers:

- The *iteration* timer is the timeout. It runs only while there is work, so an idle chain keeps its leader.
- The *fill* timer runs on a leader while an earlier block awaits finality. If no transactions come before it expires,
  the leader proposes an empty block, whose FINALIZEs finalise the earlier block too.
- The *repeat* timer always runs, to recover lost messages.

SIM-n are rules of spec/simplex.md, which also lists the deviations from the paper.
"""

from typing import Any

from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup, HealthReport, Lookup
from raclette.engine.effects import Effect
from raclette.engine.events import BlockReceived, Event, Gathered, Pending, Received, Sealed, Started, TimerFired
from raclette.engine.message import Message
from raclette.engine.vote_counting import VoteInfo
from raclette.primitives.errors import InvalidHeader
from raclette.primitives.signing import Claim
from raclette.protocols.certified import Decided, DecidingEngine, check_clock, check_follows
from raclette.protocols.handlers import Handler, IgnorePeer
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.simplex import records, timers
from raclette.protocols.simplex.core import Core
from raclette.protocols.simplex.evidence import check_evidence
from raclette.protocols.simplex.finality import Finality
from raclette.protocols.simplex.messages import VOTES, Finalized, Notarized, Proposal, Status, Vote
from raclette.protocols.simplex.parameters import Parameters
from raclette.protocols.simplex.promise_reader import READER
from raclette.protocols.simplex.recovery import Recovery
from raclette.protocols.simplex.statements import Phase, extra_data
from raclette.protocols.simplex.timers import Timers
from raclette.protocols.simplex.voting import Voting


class SimplexEngine(DecidingEngine):
    """One replica, or an observer that follows certificates. The base class adds encoding and certificate checks.

    The rules are in `voting`, `finality`, `recovery` and `timers`. They share `core`, which holds the effects and:

    - `me`: our replica number; None on an observer.
    - `promises`: our persistent voting record. `voted` (for a block) and `dummied` refer to the current iteration.
    - `final`: the last final header.
    - `notarized`, `dummies`, `slots`: by iteration after `final`, the two kinds of notarization, and the votes.
    - `wanted`: the blocks that we have requested from peers.
    - `frame`: the hooks of an enclosing engine, such as the one that changes validators. It can add header rules
      (`check`) and demand a block even without transactions (`frame.wanted`).
    """

    name = "simplex"
    # Lets the node check that our outgoing votes agree with our records on disk.
    promise_reader = READER

    def __init__(self, setup: EngineSetup) -> None:
        """Restore the replica. Raises ConfigError for bad parameters, StoreDamaged for unreadable records."""
        parameters = parse_parameters(Parameters, setup.parameters)
        self.core = core = Core(setup, parameters)
        super().__init__(core.codec)
        self.timers = Timers(core)
        self.finality = Finality(core)
        self.voting = Voting(core, self.finality, self._check_follows)
        self.recovery = Recovery(core, self.voting, self.finality, self.timers.repeat_period)
        # The state on disk is loaded now. `rejoin` resends our votes from it when the event `Started` arrives.
        self._restored = records.restore(core.codec, setup.records)
        self.recovery.restore(self._restored)
        # Whether transactions are known to wait.
        self._has_pending = False
        # Message class -> handler(peer, message). `IgnorePeer` adapts a handler that takes only the message.
        self._handlers: dict[type, Handler] = {
            **dict.fromkeys(VOTES.values(), self._on_vote),
            Proposal: IgnorePeer(self._on_proposal),
            Notarized: IgnorePeer(self._on_notarized),
            Finalized: self.finality.on_finalized,
            Status: self.recovery.on_status,
        }

    # --- event handling -------------------------------------------------------------------------------------------

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Process one event and return the resulting effects."""
        core = self.core
        core.now = event.now
        # `progressed` is set if a block becomes final in this event.
        core.progressed = False
        # The enclosing engine may have finalised a block without us.
        self.finality.adopt_external_final()
        if isinstance(event, Received):
            self._on_message(event.peer, event.message)
        elif isinstance(event, Gathered):  # votes that the host has batched; see `ballot`
            for vote in event.votes:
                # SIM-8: record each vote as if it arrived singly, and act on them once. Votes need no `peer`.
                self._on_message(peer=b"", message=vote)
        elif isinstance(event, TimerFired):
            self._on_timer(event.name)
        elif isinstance(event, Pending) and not event.patient:  # the mempool has transactions
            # This starts the timeout. A `patient` event says that it is too early for that, and only leads to the
            # call of `propose` below.
            self._has_pending = core.chain.has_pending(core.final)
        elif isinstance(event, BlockReceived):
            self.finality.on_block(event.block, event.certificate)
        elif isinstance(event, Started):
            self.recovery.rejoin(self._restored)
        elif isinstance(event, Sealed):
            return ()  # Simplex has no use for a proof of work
        self.voting.advance()
        # Once its fill timer has expired in this iteration, a leader may propose an empty block to finalise the parent.
        self.voting.propose(fill=self.timers.fill_expired_in == core.iteration)
        self._set_timers()
        return core.take_effects()

    def _on_message(self, peer: bytes, message: Message) -> None:
        handler = self._handlers.get(type(message))
        # SIM-7: an observer listens to certificates only.
        if handler is not None and (self.core.me is not None or isinstance(message, Finalized)):
            handler(peer, message)

    def _on_proposal(self, message: Proposal) -> None:
        self.timers.on_vote(message.vote)  # a proposal includes its leader's vote
        self.voting.on_proposal(message)

    def _on_vote(self, peer: bytes, message: Vote) -> None:
        # The timers treat a new but late vote as a sign of a slow network, so they must see it before it is recorded.
        self.timers.on_vote(message)
        self.voting.on_vote(message)

    def _on_notarized(self, message: Notarized) -> None:
        self.voting.learn(message.certificate)

    def _on_timer(self, name: str) -> None:
        # `fired` records the expiry, which is all that the fill timer needs. It returns False for a stopped timer.
        if not self.timers.fired(name):
            return
        if name == timers.ITERATION:
            self.voting.time_out()  # votes for the dummy block, and sets `core.promises.dummied`
        elif name == timers.REPEAT:  # the periodic timer for recovering lost messages
            self.recovery.on_tick(unsettled=self._is_waiting())

    @property
    def _awaits_finality(self) -> bool:
        """Whether a notarized block waits for finality, or a finalized block is still being fetched."""
        return bool(self.core.notarized) or self.finality.missing is not None

    def _is_work_waiting(self) -> bool:
        """Return whether a block is due: for transactions, after idling (SIM-57), or for `core.frame` (SIM-73)."""
        return self._has_pending or self.core.frame.wanted(self.core.final)

    def _has_work(self) -> bool:
        """Return whether the iteration timer should run (SIM-54).

        Others' DUMMY votes count only from f+1 seats on, since then an honest replica has timed out.
        """
        core, voting = self.core, self.voting
        return (
            self._is_work_waiting()
            or self._awaits_finality
            or voting.has_proposal()
            or voting.dummy_vote_weight() > core.committee.faults
        )

    def _is_waiting(self) -> bool:
        """Return whether a lost message could be blocking progress."""
        core = self.core
        # Besides work: we have voted DUMMY, a block request is open, or an unfinalised iteration has votes.
        return self._has_work() or core.promises.dummied or bool(core.wanted) or any(core.slots)

    def _set_timers(self) -> None:
        core = self.core
        if core.progressed:
            # The chain sends `Pending` again after adopting the block if transactions remain.
            self._has_pending = False
            self.timers.on_progress()  # adapts the timeout to how quick the leaders were
        has_work = core.me is not None and self._has_work()
        timeout_needed = has_work and not core.promises.dummied
        # If no block is due, the leader first waits for its fill timer, so every replica lengthens the timeout.
        leader_waits_to_fill = not self._is_work_waiting()
        # A leader's proposal is its vote.
        must_propose = has_work and core.is_leader and not core.promises.voted
        fill_needed = must_propose and self._awaits_finality and self.timers.fill_expired_in != core.iteration
        self.timers.update(timeout_needed=timeout_needed, fills_first=leader_waits_to_fill, fill_needed=fill_needed)

    # --- queries --------------------------------------------------------------------------------------------------

    def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        """Check iteration, proposer, the enclosing engine's rules and time (SIM-13, SIM-18, SIM-71).

        Raises InvalidHeader, or NotYet if the header is valid but too early. Simplex needs no `lookup` of ancestors.
        """
        self._check_follows(header, parent, now)

    def _check_follows(self, header: Header, parent: Header, now: int) -> None:
        committee = self.core.committee
        check_follows(header, parent)  # number, parent hash, timestamp order and difficulty
        iteration, parent_iteration = self.core.iteration_of(header), self.core.iteration_of(parent)
        if iteration <= parent_iteration:
            raise InvalidHeader("header-iteration", f"{iteration} after {parent_iteration}")
        if header.extra_data != extra_data(committee.ids[committee.leader(iteration)], iteration):
            raise InvalidHeader("header-proposer", "extra data does not name the leader of its iteration")
        self.core.frame.check(header, parent, now)  # any rules of an enclosing engine
        check_clock(header, parent, now, self.core.parameters.clock_drift_s)

    def shows_unknown_vote(self, message: Message, node_id: bytes) -> bool:
        """Return whether a certificate has a FINALIZE by `node_id` that this replica's record does not account for.

        That reveals an outdated voting record, or a second node with the same key (TERM-58 in spec/terms.md).
        """
        core = self.core
        # A `Decided` message announces a final block with its certificate.
        if not isinstance(message, Decided) or message.header.number <= core.final.number:
            return False
        proof = core.codec.decode_finality(message.header, message.certificate)
        iteration = core.iteration_of(proof.top)  # the FINALIZEs are for `top`: this block or a descendant
        # By our record, we sent no FINALIZE after `finalized_iteration`, and none in `core.missed`: the iterations
        # between our last FINALIZE before this start-up and our first one since. It is None until that one is sent.
        is_unrecorded = iteration > core.promises.finalized_iteration or iteration in (core.missed or ())
        return is_unrecorded and any(claim.author == node_id for claim in proof.claims)

    def check_evidence(self, evidence: bytes) -> tuple[Claim, ...]:
        """Return the two signatures that prove an equivocation if they verify. Raises DecodeError."""
        return check_evidence(self.core.committee, evidence)

    def validators(self) -> tuple[bytes, ...]:
        """Return the committee's node ids in order."""
        return self.core.committee.ids

    def awaited_leaders(self) -> tuple[bytes, ...]:
        """Return the leaders of this iteration and the next, since a pending transaction starts the timer."""
        committee, iteration = self.core.committee, self.core.promises.iteration
        return committee.ids[committee.leader(iteration)], committee.ids[committee.leader(iteration + 1)]

    def ballot(self, message: Message) -> VoteInfo | None:
        """Return how the host may batch this vote with equal ones (SIM-8); None if it cannot be batched.

        The host counts voters, not seats, so all weights must be equal. It delivers the batch as `Gathered` when its
        size reaches one of `acts_at`, and a proposal at once (`alone`).
        `spent_from=0` lets the host drop the votes beyond a quorum at any height.
        """
        committee = self.core.committee
        vote = message.vote if isinstance(message, Proposal) else message
        if not isinstance(vote, Vote) or not committee.equal:
            return None
        # SIM-54: f+1 DUMMY votes start the timer of a replica that knows of no work.
        first_threshold = committee.faults + 1 if vote.phase is Phase.DUMMY else committee.quorum
        acts_at = tuple(sorted({first_threshold, committee.quorum}))
        place = (vote.kind, vote.iteration)  # votes add up if their place and block hash are equal
        author = committee.ids[vote.sender]
        # Each block takes at least one iteration. So once h blocks above the starting block (number `core.start`) are
        # final, iteration h is over, and the host may drop its votes.
        useless_from = self.core.start + vote.iteration
        return VoteInfo(
            place, vote.block_hash, author, acts_at, useless_from, spent_from=0, alone=isinstance(message, Proposal)
        )

    def health_report(self) -> HealthReport:
        """Return the inputs to the health checks; each iteration without a block has abandoned one leader."""
        core = self.core
        blocks = core.final.number - core.chain.genesis.number
        skipped_before_final = core.final_iteration - blocks
        return core.committee.health_report(leaders_given_up=skipped_before_final + len(core.dummies))

    def status(self) -> dict[str, Any]:
        """Return iteration, leader, notarizations and timers for status output."""
        core = self.core
        slot = core.slots.get(core.iteration)
        votes = slot.votes if slot is not None else {phase: {} for phase in Phase}
        return {
            "iteration": core.iteration,
            "view": core.iteration,  # the same number, under the name that other protocols use
            **core.committee.status(core.committee.leader(core.iteration), core.me),
            "final": core.final.number,
            "final_iteration": core.final_iteration,
            "notarized": sorted(core.notarized),
            "dummies": sorted(core.dummies),
            "votes": core.committee.weigh(votes[Phase.NOTARIZED]),  # the votes for a block
            "dummy_votes": core.committee.weigh(votes[Phase.DUMMY]),
            "voted": bool(core.promises.voted),
            "gave_up": core.promises.dummied,
            "delta_ms": self.timers.delta_ms,  # the assumed bound on a message's delay
            "timer": self.timers.runs,  # whether the iteration timer runs
            "fetching": len(core.wanted),
            "conflicts": self.finality.conflicts,
        }
