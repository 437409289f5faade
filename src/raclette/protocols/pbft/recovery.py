"""PBFT recovery from message loss and restarts.

Retransmission follows Castro's thesis (2001, section 5.2): a stalled replica sends its status, and peers answer with
what it lacks. Answers are bounded per peer and period.

A STATUS has the sender's view, whether it is active in it, and the heights of its final block, tip and low watermark.
A restart has two steps: `restore` loads the stored state while the engine is constructed, and `rejoin` sends our
messages again at the start event. PBFT-n are rules of spec/pbft.md.

`core` is the state that all parts of the replica share. A block's height is PBFT's sequence number.

- `me`: our replica number; None on a node without a vote.
- `active`: False while we are still changing to `view`. `view_changes` has each replica's VIEW-CHANGE.
- `base_height`, `base_hash`: the view's *base*, the block that its first new proposal extends.
- `tip`: the last block accepted in this view, or None. `final`: the last committed block.
- `low`, `high`: the watermarks, between which heights may be voted on.
- `voted`: height -> the hash that we voted for in this view. `slots`: height -> everyone's PREPAREs and COMMITs.
"""

from raclette.protocols.blocks import import_block
from raclette.protocols.pbft.checkpoints import Checkpoints
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.finality import Finality
from raclette.protocols.pbft.messages import Committed, NewView, PbftMessage, PrePrepare, Status
from raclette.protocols.pbft.records import Restored
from raclette.protocols.retransmission import StatusBackoff, StatusResponder

# One answer repeats our votes for at most this many times `pipeline` heights; `pipeline` limits the blocks in flight.
RESENT_PIPELINES = 2
# CHECKPOINTs repeated in one answer.
RESENT_CHECKPOINTS = 4
# Ticks between the statuses of a replica that is not stalled. It may have missed blocks without knowing.
IDLE_TICKS = 8
# How many replicas repeat a NEW-VIEW at a peer's first STATUS. Their number doubles with each further one.
FIRST_REPEATERS = 3


class Recovery(StatusResponder[Status]):
    """Sender and responder of STATUS messages, and restorer of persisted state.

    The engine calls `on_tick` at each *tick* of its retransmission timer, every `period` ns. The base class receives
    and rate-limits the peers' statuses, and sends back what `answers` returns.
    """

    core: Core

    def __init__(self, core: Core, finality: Finality, checkpoints: Checkpoints, period: int) -> None:
        super().__init__(core, period)
        self.finality = finality
        self.checkpoints = checkpoints
        # Replica number -> the highest height that it has voted on above our high watermark.
        self._heights_ahead: dict[int, int] = {}
        self._backoff = StatusBackoff(IDLE_TICKS)
        # The final height at the previous tick, and the time (ns) of our last STATUS broadcast. The initial values make
        # the first tick count as progress, and let a STATUS pass the rate limit even at time 0.
        self._final_at_tick = -1
        self._status_sent_at = -period
        # (View, replica number) -> how many replicas repeat that view's NEW-VIEW at the replica's next STATUS.
        self._repeaters: dict[tuple[int, int], int] = {}

    # --- asking ---------------------------------------------------------------------------------------------------

    def on_tick(self, *, unsettled: bool) -> None:
        """Retransmit if there was no progress since the last tick (PBFT-44).

        `unsettled` says that the replica is waiting for something, so that a lost message could be blocking it.
        """
        core = self.core
        stalled = unsettled and core.final.number == self._final_at_tick
        self._final_at_tick = core.final.number
        if core.wanted and stalled:
            # `wanted` holds the blocks that we have requested in vain. Ask another replica for each.
            core.ask_again()
        if core.me is None:
            return
        # The back-off counts ticks, and says when the next status is due.
        if self._backoff.tick(stalled=stalled):
            self.send_status()
        if stalled and not core.active and core.me in core.view_changes:
            core.broadcast(core.view_changes[core.me])

    def status(self) -> Status:
        """Return this replica's STATUS."""
        core = self.core
        # Without a tip, report the height at which this engine began, so that the primary resends its proposals.
        tip = core.tip.number if core.tip is not None else core.start
        return Status(view=core.view, active=core.active, final=core.final.number, tip=tip, low=core.low)

    def send_status(self) -> None:
        """Broadcast this replica's STATUS."""
        self._status_sent_at = self.core.now
        self.core.broadcast(self.status())

    def note_above_window(self, sender: int, height: int) -> None:
        """Record a vote above the high watermark, and send STATUS once f+1 replicas have voted there (PBFT-45).

        At least one of them is honest, so this replica has fallen behind.
        """
        core = self.core
        if sender == core.me:
            return
        self._heights_ahead[sender] = max(height, self._heights_ahead.get(sender, 0))
        ahead = [replica for replica, highest in self._heights_ahead.items() if highest > core.high]
        waited = core.now - self._status_sent_at
        # Rate limit: wait for half of `pause`, the current number of ticks between the statuses of a stalled replica.
        if core.committee.weigh(ahead) > core.committee.faults and waited >= self._backoff.pause * self.period // 2:
            self.send_status()

    # --- answering ------------------------------------------------------------------------------------------------

    def answers_to(self, sender: int, status: Status, me: int) -> list[PbftMessage]:
        """Return the answers, without the NEW-VIEW unless this replica is among those that repeat it (PBFT-84)."""
        answers = self.answers(status, me)
        # Without a tenure, views change only after failures, and every replica repeats it, as in the thesis.
        is_rationed = self.core.parameters.tenure_ms and answers and isinstance(answers[0], NewView)
        return answers[1:] if is_rationed and not self._is_repeater(sender, me) else answers

    def _is_repeater(self, sender: int, me: int) -> bool:
        """Count a STATUS that lacks the NEW-VIEW; return whether `me` follows `sender` closely enough to repeat it."""
        view, replicas = self.core.view, len(self.core.committee.ids)
        repeaters = self._repeaters.get((view, sender), FIRST_REPEATERS)
        if (me - sender) % replicas <= repeaters:
            return True
        self._repeaters = {key: number for key, number in self._repeaters.items() if key[0] == view}
        self._repeaters[view, sender] = 2 * repeaters
        return False

    def answers(self, status: Status, me: int) -> list[PbftMessage]:
        """Return a bounded list of messages that the status's sender lacks (PBFT-53); a NEW-VIEW comes first."""
        core = self.core
        answers: list[PbftMessage] = []
        # The peer is in an earlier view, or is still changing to the view in which we are active.
        view_is_behind = (status.view, status.active) < (core.view, core.active)
        if view_is_behind and core.active and core.new_view is not None:
            answers.append(core.new_view)
        elif not core.active and me in core.view_changes and status.view <= core.view:
            answers.append(core.view_changes[me])
        # A commit certificate helps a peer that lacks final blocks. It also proves that its view has begun, so it can
        # stand in for a NEW-VIEW that we do not have (PBFT-37).
        if status.final < core.final.number or (view_is_behind and core.active and core.new_view is None):
            # Our last final block with its certificate; None if we cannot prove it.
            committed = self.decided(Committed, core.codec.finality_claims)
            if committed is not None:
                answers.append(committed)
        if status.view <= core.view and core.active and core.voted:
            answers += self._votes_above(status, me)
        answers += self.checkpoints.own_votes_above(status.low)[:RESENT_CHECKPOINTS]
        if status.view > core.view or status.final > core.final.number:
            # The peer is ahead: our own status makes it send what we lack.
            answers.append(self.status())
        return answers

    def _votes_above(self, status: Status, me: int) -> list[PbftMessage]:
        """Return own proposals and votes of this view above the peer's final block."""
        core = self.core
        heights = sorted(height for height in core.voted if height > status.final)
        answers: list[PbftMessage] = []
        for height in heights[: RESENT_PIPELINES * core.parameters.pipeline]:
            slot = core.slots.get(height)
            prepare = slot.prepares.get(me) if slot is not None else None
            if slot is None or prepare is None or prepare.view != core.view:
                continue
            block = core.chain.block(prepare.block_hash)
            lacks_proposal = status.tip < height or status.view < core.view
            # A PRE-PREPARE is the primary's PREPARE with the block attached. The base gets only a PREPARE, since it was
            # proposed in an earlier view.
            if core.is_primary and height > core.base_height and block is not None and lacks_proposal:
                answers.append(PrePrepare.of(prepare, block.header, block))
            else:
                answers.append(prepare)
            commit = slot.commits.get(me)
            if commit is not None and commit.view == core.view:
                answers.append(commit)
        return answers

    # --- after a restart ------------------------------------------------------------------------------------------

    def restore(self, state: Restored) -> None:
        """Load view, votes and certificates from the records (PBFT-43)."""
        core = self.core
        core.prepared = state.prepared  # the prepare certificate that our next VIEW-CHANGE must show
        for block in state.blocks:
            # `core.bodies` indexes the stored blocks by hash, so that each can be deleted once its height is final.
            core.bodies[block.hash] = block.number
        if state.view > 0:  # view 0 has no record, and `core` starts in it
            core.view, core.new_view = state.view, state.new_view
            core.base_height, core.base_hash = state.base_height, state.base_hash
        if state.checkpoint is not None and state.checkpoint.height <= core.final.number:
            core.checkpoint = state.checkpoint
            core.low = state.checkpoint.height
        if core.final.number > core.high:
            # PBFT-30: blocks synced from peers have passed the high watermark. Move the window to the last checkpoint
            # height, although we have no certificate of that checkpoint.
            core.low = core.final.number - core.final.number % core.parameters.checkpoint_interval
        change = state.view_change
        if change is not None and change.view > core.view and core.me is not None:
            core.view, core.active = change.view, False
            # We stopped during a view change. Sign it again: in a copied database it has another node's signature.
            core.view_changes[core.me] = core.own_view_change(change.view, change.checkpoint, change.prepared, core.me)
        if core.active:
            core.voted = {
                height: block_hash
                for height, (view, block_hash) in sorted(state.votes.items())
                if view == core.view and height > core.low
            }

    def rejoin(self, state: Restored) -> None:
        """Restore unfinalised blocks and the accepted tip, and resend own votes and checkpoints."""
        core = self.core
        for block in state.blocks:
            if block.number > core.final.number:
                import_block(core.chain, block)
        if core.me is None:
            return
        self.checkpoints.repeat_own()
        # The last final block's certificate may be of a later view than the records; if so, enter that view.
        self.finality.enter_last_certified_view()
        if core.active:
            self._repeat_votes(core.me)
        elif core.me in core.view_changes:
            core.broadcast(core.view_changes[core.me])
        self.send_status()

    def _repeat_votes(self, me: int) -> None:
        """Resend own votes of this view, and restore the tip from the highest.

        That block must be the last final one or descend from it. Otherwise normal ordering sets the tip (PBFT-15).
        """
        core = self.core
        for height, block_hash in core.voted.items():
            prepare = core.own_prepare(core.view, height, block_hash, me)
            core.slot(height).prepares[me] = prepare
            # Have this height checked for a quorum before the event ends.
            core.touched.add(height)
            block = core.chain.block(block_hash)
            if core.is_primary and block is not None and height > core.base_height:
                core.broadcast(PrePrepare.of(prepare, block.header, block))
            else:
                core.broadcast(prepare)
        last_voted = core.chain.header(core.voted[max(core.voted)]) if core.voted else None
        if last_voted is not None and core.path_from_final(last_voted) is not None:
            core.tip = last_voted
