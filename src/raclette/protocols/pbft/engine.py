"""PBFT consensus engine: a deterministic state machine that maps events to effects.

Source: Castro & Liskov, "Practical Byzantine Fault Tolerance", OSDI 1999, with signatures. n replicas agree on a chain
while at most f = floor((n-1)/3) are Byzantine; only progress depends on timing. Requests are transactions, batches are
blocks and sequence numbers are heights. A block hash commits to all earlier blocks; the other deviations from the paper
follow from that. spec/pbft.md lists them and numbers the rules.

Each event is handled in three steps: record the input, take all steps that the state allows, update the timers.

This file routes events; the rules are in its parts:

- `ordering`: the normal case of PRE-PREPARE, PREPARE and COMMIT.
- `finality`: makes a block final once it has a *certificate*, a quorum of COMMITs for it or for a descendant.
- `checkpoints` and `view_changing`: as in the paper.
- `recovery`: restart from disk, retransmission and catching up.
- `timers`: the view, batch and retransmission timers, and the adaptive view timeout.
- `tenure`: when a primary that has not failed must hand over, and to which successor.

They share their state in `core`, which also collects the effects that the node then carries out:

- `me` is this replica's number (an index into `committee.ids`, like a message's `sender`), or None for an observer.
- `active` is False during a view change.
- `final` is the last final header. `low` and `high` are the paper's watermarks, `window` heights apart.
- A view's *base* is the block that its first new proposal extends, and `tip` is the last block accepted in the view.
- `slots` (the message log) and `voted` (the blocks that we voted for in this view) are keyed by height.
- `wanted` has the blocks that we have requested from peers.

PBFT may run inside an *enclosing engine*, such as the one that changes validators (TERM-n in spec/terms.md), which it
sees as `core.frame`. `frame.wanted(parent)`, unrelated to `core.wanted`, demands a block even without transactions.
`frame.mark` gives that block's *mark*: values for the header fields `mix_hash` and `nonce`, which PBFT itself does not
need. A mark says, for example, that the block is the last of its validator set.
"""

from collections.abc import Iterable
from typing import Any

from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup, HealthReport, Lookup
from raclette.engine.effects import Effect
from raclette.engine.events import BlockReceived, Event, Gathered, Pending, Received, Sealed, Started, TimerFired
from raclette.engine.message import Message
from raclette.engine.nesting import UNMARKED
from raclette.engine.vote_counting import VoteInfo
from raclette.primitives.errors import InvalidHeader
from raclette.primitives.signing import Claim
from raclette.protocols.certified import Decided, DecidingEngine, check_clock, check_follows
from raclette.protocols.handlers import Handler, IgnorePeer
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.pbft import records, timers
from raclette.protocols.pbft.checkpoints import Checkpoints
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.evidence import check_evidence
from raclette.protocols.pbft.finality import Finality
from raclette.protocols.pbft.messages import (
    CheckpointVote,
    Commit,
    Committed,
    NewView,
    Prepare,
    PrePrepare,
    Status,
    ViewChange,
    Vote,
)
from raclette.protocols.pbft.ordering import Ordering
from raclette.protocols.pbft.parameters import Parameters
from raclette.protocols.pbft.promise_reader import READER
from raclette.protocols.pbft.recovery import Recovery
from raclette.protocols.pbft.tenure import Tenure
from raclette.protocols.pbft.timers import Timers
from raclette.protocols.pbft.view_change import ViewChanging


class PbftEngine(DecidingEngine):
    """One replica, or an observer that follows certificates.

    `DecidingEngine` supplies the stateless methods: encoding, decoding, and the checking of certificates.
    """

    name = "pbft"
    # Each block costs all-to-all votes, so under load the node may delay a block to batch more transactions.
    gathers = True
    # Lets the node check that our outgoing votes agree with our records on disk.
    promise_reader = READER

    def __init__(self, setup: EngineSetup) -> None:
        """Restore the replica. Raises ConfigError for bad parameters, StoreDamaged for unreadable records."""
        parameters = parse_parameters(Parameters, setup.parameters)
        self.core = core = Core(setup, parameters)
        super().__init__(core.codec)
        self.timers = Timers(core)
        self.tenure = Tenure(core, self.timers)
        self.checkpoints = Checkpoints(core)
        self.finality = Finality(core, self.checkpoints)
        self.ordering = Ordering(core, self.finality, self._check_follows)
        self.view_changing = ViewChanging(core, self.checkpoints)
        self.recovery = Recovery(core, self.finality, self.checkpoints, self.timers.repeat_period)
        # What the previous run stored. `restore` loads it now; `rejoin` acts on it at `Started`.
        self._restored = records.restore(core.codec, setup.records)
        self.recovery.restore(self._restored)
        # Whether the primary owes a block for waiting transactions. `Pending` sets this, and a final block resets it.
        self._has_pending = False
        # Whether the batch timer fired in the current event.
        self._batch_due = False
        # How many views this replica has left since start-up because they failed.
        self._views_failed = 0
        # Handlers take (peer, message). `IgnorePeer` adapts a method that takes only the message.
        # PREPARE and COMMIT, the two kinds of `Vote`, bypass this table (see `_on_message`).
        self._handlers: dict[type, Handler] = {
            PrePrepare: IgnorePeer(self._on_proposal),
            CheckpointVote: IgnorePeer(self._on_checkpoint),
            ViewChange: IgnorePeer(self._on_view_change),
            NewView: IgnorePeer(self._on_new_view),
            Committed: self.finality.on_committed,
            Status: self._on_status,
        }

    # --- event handling -------------------------------------------------------------------------------------------

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Process one event and return the resulting effects."""
        core = self.core
        core.now = event.now
        # The steps below set these if a block becomes final, a view is entered, or a view change starts.
        core.progressed = core.entered_view = core.gave_up = False
        if core.chain.finalized is not core.final:
            # The enclosing engine may have finalised a block without us (PBFT-76).
            self.finality.adopt_external_final()
        if isinstance(event, Received):
            self._on_message(event.peer, event.message)
        elif isinstance(event, Gathered):  # votes that a simulated host has batched; see `ballot`
            self._on_gathered(event.votes)
        elif isinstance(event, TimerFired):
            self._on_timer(event.name)
        elif isinstance(event, Pending) and not event.patient:
            # `Pending` announces waiting transactions. If `patient`, it is too early to suspect the primary.
            self._has_pending = core.chain.has_pending(core.final)
        elif isinstance(event, BlockReceived):  # a block that the node has downloaded
            self.finality.on_block(event.block, event.certificate)
        elif isinstance(event, Started):
            self.recovery.rejoin(self._restored)
        elif isinstance(event, Sealed):
            return ()  # PBFT has no use for a proof of work
        if not core.active:
            self.view_changing.try_new_view()
        self.ordering.advance()  # accepts proposals, sends votes and finalises blocks, as far as the log allows
        if core.progressed and self._has_tenure_ended():
            # PBFT-80: all replicas see a block become final at about the same time, so they leave together.
            self._hand_over()
        leads = core.is_primary
        if leads:
            self.ordering.propose(self._batch_due)
        self._batch_due = False
        # PBFT-59: a primary must not stay in office by ordering empty blocks while transactions wait.
        # Downloaded blocks are exempt: no transaction may have been waiting when they were made.
        censored = core.progressed and type(event) is not BlockReceived and self._omits_transactions()
        self._set_timers(censored=censored, leads=leads)
        self.tenure.update()
        return core.take_effects()

    def _on_message(self, peer: bytes, message: Message) -> None:
        # PBFT-7: an observer listens only to `Committed`, which announces a final block with its certificate.
        if self.core.me is None and not isinstance(message, Committed):
            return
        if isinstance(message, (Prepare, Commit)):
            self._on_vote(message)
        elif (handler := self._handlers.get(type(message))) is not None:
            handler(peer, message)

    def _on_gathered(self, votes: tuple[Message, ...]) -> None:
        """Record a batch of votes as if they arrived singly, and act on them once (PBFT-8)."""
        core = self.core
        if core.me is None:
            return
        # The timers look for late votes of abandoned views, which show a slow network. View 0 has no earlier view.
        if core.view > 0:
            for vote in votes:
                if isinstance(vote, Vote):
                    self.timers.on_vote(vote)
        if self.tenure.is_limited:
            for vote in votes:
                if isinstance(vote, Vote):
                    self.tenure.note_height(vote.sender, vote.height)
        # Fast path for the usual batch, whose votes share phase and height. It records all of them, or none.
        if self.ordering.on_phase(votes):
            return
        phase_votes = [vote for vote in votes if isinstance(vote, Vote)]
        checkpoint_votes = [vote for vote in votes if isinstance(vote, CheckpointVote)]
        for vote in phase_votes:
            self.ordering.on_vote(vote)
        self._note_above_window(phase_votes)
        self._note_above_window(checkpoint_votes)
        self.checkpoints.on_checkpoints(checkpoint_votes)

    def _note_above_window(self, votes: Iterable[Vote | CheckpointVote]) -> None:
        """Report votes above the high watermark to recovery, since they suggest that this replica lags (PBFT-45)."""
        high = self.core.high
        for vote in votes:
            if vote.height > high:
                self.recovery.note_above_window(vote.sender, vote.height)

    def _on_proposal(self, message: PrePrepare) -> None:
        if message.header.number > self.core.high:
            self.recovery.note_above_window(message.sender, message.header.number)
        elif message.sender == self.core.committee.primary(message.view):
            if message.view < self.core.view:
                self.timers.on_vote(message.vote)  # a proposal is the primary's vote; a late one shows a slow network
            self.ordering.on_pre_prepare(message)

    def _on_status(self, peer: bytes, status: Status) -> None:
        if (sender := self.core.committee.numbers.get(peer)) is not None:
            self.tenure.note_height(sender, status.final)
        self.recovery.on_status(peer, status)

    def _on_view_change(self, change: ViewChange) -> None:
        core = self.core
        # PBFT-81: replicas enter a view at different times, so a block may end the tenure at only some of them.
        if change.view > core.view and self.tenure.is_nearly_over():
            self._hand_over()
        self.view_changing.on_view_change(change)
        # PBFT-83: if this made us follow f+1 others, they have timed out, unless the primary has just delivered.
        core.gave_up = core.gave_up and not self.tenure.has_recent_final()

    def _has_tenure_ended(self) -> bool:
        """Return whether a final block ends the view. A VIEW-CHANGE may have overtaken its first block (PBFT-81)."""
        core = self.core
        if self.tenure.is_over():
            return True
        return self.tenure.is_nearly_over() and any(change.view > core.view for change in core.view_changes.values())

    def _hand_over(self) -> None:
        """Leave a view whose tenure has ended. Nothing has failed, so the timeout stays (PBFT-83)."""
        self.view_changing.start(self.tenure.next_view())
        self.core.gave_up = False
        self.timers.on_hand_over()

    def _on_new_view(self, message: NewView) -> None:
        self.timers.on_new_view(message)
        self.view_changing.on_new_view(message)

    def _on_vote(self, message: Prepare | Commit) -> None:
        self.tenure.note_height(message.sender, message.height)
        if message.view < self.core.view:
            self.timers.on_vote(message)  # a late vote shows a slow network; this must precede recording it
        if message.height > self.core.high:
            self.recovery.note_above_window(message.sender, message.height)
        else:
            self.ordering.on_vote(message)

    def _on_checkpoint(self, message: CheckpointVote) -> None:
        if message.height > self.core.high:
            self.recovery.note_above_window(message.sender, message.height)
        self.checkpoints.on_checkpoint(message)

    def _on_timer(self, name: str) -> None:
        core = self.core
        if not self.timers.fired(name):  # the timer was no longer running
            return
        if name == timers.VIEW:
            # PBFT-39: the primary has not delivered a block in time.
            self.view_changing.start(core.view + 1)
        elif name == timers.BATCH:
            self._batch_due = True
        elif name == timers.REPEAT:  # retransmission
            self.recovery.on_tick(unsettled=self._is_waiting())

    def _is_waiting(self) -> bool:
        """Return whether a lost message could be blocking progress."""
        core = self.core
        return (
            not core.active
            or self._is_work_waiting()
            or self._has_block_in_progress()
            # A block request is open, or the log has messages for a height that is not final.
            or bool(core.wanted)
            or any(height > core.final.number for height in core.slots)
        )

    def _is_work_waiting(self) -> bool:
        """Return whether a block is needed: for transactions, or because `frame` demands one.

        It does so after a long time without blocks (PBFT-57), or for an enclosing engine (PBFT-73).
        """
        return self._has_pending or self.core.frame.wanted(self.core.final)

    def _has_block_in_progress(self) -> bool:
        """Return whether the primary has a block in progress. Votes of single backups do not count."""
        core = self.core
        final_height = core.final.number
        # Look for a block above the final one: the view's base, the tip, one that we voted for, or a buffered proposal.
        # `or (0,)` gives an empty table the height 0. The `max` over `slots` is only a shortcut for the scan after it.
        return (
            core.base_height > final_height
            or (core.tip is not None and core.tip.number > final_height)
            or max(core.voted or (0,)) > final_height
            or (
                max(core.slots or (0,)) > final_height
                and any(slot.proposal is not None and height > final_height for height, slot in core.slots.items())
            )
        )

    def _omits_transactions(self) -> bool:
        """Return whether the last final block is empty although transactions wait (PBFT-59)."""
        core = self.core
        block = core.chain.block(core.final.hash)
        return block is not None and not block.transactions and core.chain.has_pending(core.final)

    def _omits_mark(self) -> bool:
        """Return whether the last final block is unmarked and the enclosing engine wants a marked one (PBFT-73)."""
        final, frame = self.core.final, self.core.frame
        # The chained comparison says that the final block is unmarked, and that the next block would be marked.
        return frame.wanted(final) and (final.mix_hash, final.nonce) == UNMARKED != frame.mark(final, self.core.now)

    def _set_timers(self, *, censored: bool, leads: bool) -> None:
        """Update the timers at the end of an event.

        `censored` says that the event finalised an empty block although transactions wait. `leads` says that this
        replica was the primary when the event reached the proposal step.
        """
        core = self.core
        if core.progressed:
            # Clear the flag unless the block ignored the transactions. If any remain, the chain sends `Pending` again.
            self._has_pending = censored
            self.timers.on_progress()
        if core.gave_up:
            self.timers.on_view_change(has_tenure=self.tenure.is_limited)
            self._views_failed += 1
        if core.me is None:
            view_needed = False
        elif core.active:
            # PBFT-54: the view timer runs only while there is something to order.
            view_needed = self._has_pending or self._has_block_in_progress() or self._is_work_waiting()
        else:
            # PBFT-36: during a view change, the timer runs only once a quorum has left the old view.
            view_needed = self.view_changing.is_quorum_waiting
        self.timers.update(
            view_needed=view_needed,
            # With blocks in flight and room for more, the primary proposes the next when the batch timer fires.
            # In flight means proposed but not final, and `pipeline` is the limit on such blocks.
            batch_needed=leads and 0 < self.ordering.in_flight < core.parameters.pipeline and core.is_primary,
            # PBFT-59, PBFT-73: a block that omits waiting transactions or a wanted mark earns the primary no more time.
            restart_view=(core.progressed and not censored and not self._omits_mark()) or core.entered_view,
        )

    # --- queries --------------------------------------------------------------------------------------------------

    def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        """Check parent link, author, time and mark (PBFT-13, PBFT-18, PBFT-71).

        Raises InvalidHeader, or NotYet if the header cannot be accepted yet. `lookup`, which finds older headers, is
        part of the engine interface; PBFT needs only the parent.
        """
        self._check_follows(header, parent, now)

    def _check_follows(self, header: Header, parent: Header, now: int) -> None:
        check_follows(header, parent)
        if header.extra_data not in self.core.committee.numbers:
            raise InvalidHeader("header-proposer", "extra data is not the node id of a validator")
        self.core.frame.check(header, parent, now)
        check_clock(header, parent, now, self.core.parameters.clock_drift_s)

    def shows_unknown_vote(self, message: Message, node_id: bytes) -> bool:
        """Return whether a certificate has a COMMIT of our key `node_id` that ranks above our prepared certificate.

        The prepared certificate is on disk before a COMMIT is sent (PBFT-21), so such a vote proves that this node has
        lost its voting record (TERM-58).
        """
        core = self.core
        # `Decided` is the base class of `Committed`.
        if not isinstance(message, Decided) or message.header.number <= core.final.number:
            return False
        proof = core.codec.decode_finality(message.header, message.certificate)
        # A rank is (view, height). `proof.top` is the block for which the COMMITs were cast, and `proof.claims`
        # are their signatures. `core.prepared` is our highest quorum of PREPAREs, or None if we have none.
        is_above = core.prepared is None or (proof.view, proof.top.number) > core.prepared.rank
        return is_above and any(claim.author == node_id for claim in proof.claims)

    def check_evidence(self, evidence: bytes) -> tuple[Claim, ...]:
        """Return the two signatures that prove an equivocation if they verify. Raises DecodeError."""
        return check_evidence(self.core.committee, evidence)

    def validators(self) -> tuple[bytes, ...]:
        """Return the committee's node ids in order."""
        return self.core.committee.ids

    def awaited_leaders(self) -> tuple[bytes, ...]:
        """Return the primaries of this view and the next, since a pending transaction starts the view timer."""
        committee, view = self.core.committee, self.core.view
        return committee.ids[committee.primary(view)], committee.ids[committee.primary(view + 1)]

    def ballot(self, message: Message) -> VoteInfo | None:
        """Describe a vote so that a host can count equal ones and deliver them as one `Gathered` event (PBFT-8).

        A *ballot* is this description, not a round number as in Paxos. Votes are equal if they share their position
        (kind, view, height) and choice. A PRE-PREPARE counts as the primary's PREPARE.

        Returns None for other messages, and if the validators' weights are unequal.
        """
        core, committee = self.core, self.core.committee
        if not committee.equal:
            return None
        # `claim.digest` is the hash that the sender signed, which is the same for equal votes.
        if isinstance(message, Vote):
            height = message.height
            position, choice = (message.kind, message.view, height), message.claim.digest
        elif isinstance(message, PrePrepare):
            height = message.header.number
            position, choice = (Prepare.kind, message.view, height), message.claim.digest
        elif isinstance(message, CheckpointVote):
            height = message.height
            # A checkpoint belongs to no view, so 0 stands in for one.
            position, choice = (message.kind, 0, height), message.block_hash
        else:
            return None
        # The node may drop the vote once block `useless_from` is final, or once block `height` is final and a quorum
        # was counted. PREPAREs outlive their height, since they may make us send a COMMIT that another replica needs.
        useless_from = height if isinstance(message, Commit) else height + core.window
        author, deliver_at_once = committee.ids[message.sender], isinstance(message, PrePrepare)
        # `(committee.quorum,)` lists the counts at which the node delivers. A proposal cannot wait: it has the block.
        return VoteInfo(position, choice, author, (committee.quorum,), useless_from, height, deliver_at_once)

    def health_report(self) -> HealthReport:
        """Return the inputs to the health checks. A routine change of primary abandons no leader (PBFT-83)."""
        core = self.core
        # Without a tenure, every view before this one has failed, also before start-up.
        failed = self._views_failed if self.tenure.is_limited else core.view
        # `stands_aside` says that this replica has left a view, and does not vote until the next one begins.
        return core.committee.health_report(failed)._replace(stands_aside=not core.active)

    def status(self) -> dict[str, Any]:
        """Return view, leader, log and timers for status output."""
        core = self.core
        return {
            "view": core.view,
            "active": core.active,
            **core.committee.status(core.committee.primary(core.view), core.me),
            "final": core.final.number,
            "tip": core.tip.number if core.tip is not None else None,
            "in_flight": self.ordering.in_flight,
            "low": core.low,
            "high": core.high,
            "base": core.base_height,
            "prepared": list(core.prepared.rank) if core.prepared is not None else None,
            "votes": {
                str(height): {
                    "prepares": core.committee.weigh(slot.prepares),
                    "commits": core.committee.weigh(slot.commits),
                }
                for height, slot in sorted(core.slots.items())
                if height > core.final.number
            },
            "view_changes": {str(sender): change.view for sender, change in sorted(core.view_changes.items())},
            "view_timeout_ms": self.timers.view_timeout_ms,
            "view_timer": self.timers.view_runs,
            "fetching": len(core.wanted),
            "conflicts": self.finality.conflicts,
        }
