"""Senate round changes: replacing a leader that has timed out.

On timeout a senator sends TIMEOUT with its highest lock and stops voting in the round. A quorum of TIMEOUTs justifies
the next round, and their highest lock binds its leader. A local timer alone never starts a round.

A *senator* owns seats in the height's committee, and quorums count seats. A *lock* is a quorum of PREPAREs for a block.
A *justification* holds the TIMEOUTs (as `excuses`) and their highest lock. A *holder* is any node with stake.
`core.work` is the state of the current height, and `work.record` this node's voting record, whose `is_over` says that
it has timed out in its round. SENATE-n are rules of spec/senate.md.
"""

from collections.abc import Callable

from raclette.engine.effects import Send
from raclette.primitives.units import MILLISECOND
from raclette.protocols.senate.core import Core
from raclette.protocols.senate.messages import Justification, Lock, RoundChange, SenateMessage, Timeout


class Rounds:
    """Collector of TIMEOUTs that builds and checks justifications.

    The engine passes only messages of the current height, with verified signatures. After each event it calls
    `join_timeouts` and then `advance`, so that our own TIMEOUT can complete a quorum.

    `work.round` is `work.record.round`, and never falls. `work.justification` is for exactly that round, or None, as
    in round 0. Three methods move to a later round, all through `_enter`:

    - `begin` has a justification, stores it and restarts the timers.
    - `resume` has the stored one, and leaves the timers to the engine's start-up.
    - `time_out` has none. That is safe, since it gives up the round at once and so never votes in it.
    """

    def __init__(self, core: Core, on_begin: Callable[[], None]) -> None:
        self.core = core
        # Called when a round begins, to restart the timers.
        self.on_begin = on_begin
        # Lagging peers that `answer_lagging_peer` has answered since `_period_start` (ns).
        self._answered_peers: dict[bytes, None] = {}
        self._period_start = 0

    def time_out(self, round_number: int) -> bool:
        """Time out in the current or a later round, and return whether that is new (SENATE-32)."""
        core, record = self.core, self.core.work.record
        # `core.seats` is the number of this node's seats; a node without any sends no TIMEOUT.
        if not core.seats or round_number < record.round or (round_number == record.round and record.is_over):
            return False
        if round_number > record.round:
            self._enter(round_number)
        record.is_over = True
        # Store first, so that a restart cannot make us vote in a round whose TIMEOUT peers have seen.
        core.persist_votes()
        self.broadcast_timeout()
        return True

    def broadcast_timeout(self) -> None:
        """Broadcast this round's TIMEOUT to all holders, since the round also determines who may build a block."""
        core, work = self.core, self.core.work
        timeout = core.own_timeout(work.height, work.round, work.record.lock)
        work.timeouts[core.me] = timeout
        core.broadcast(timeout)

    def on_timeout(self, peer: bytes, timeout: Timeout) -> None:
        """Keep each senator's TIMEOUT of the highest round. `peer` delivered it; `timeout.sender` is its author."""
        core, work = self.core, self.core.work
        if timeout.sender == core.me:  # `broadcast_timeout` records our own
            return
        if timeout.sender not in work.senate.weights:
            core.accuse(timeout.sender, "no-seat")
            return
        if timeout.lock is not None and not self._has_quorum(timeout.lock):
            # SENATE-25: ignore a TIMEOUT with an invalid lock. Accuse the delivering peer, not the author: the author's
            # signature does not cover the PREPAREs, so the peer may have removed some.
            core.accuse(peer, "bad-lock")
            return
        if timeout.round < work.round and work.justification is not None:
            # The sender lags, so show it the justification of our round.
            self.answer_lagging_peer(peer, core.codec.make_round_change(work.height, work.justification))
        known = work.timeouts.get(timeout.sender)
        if known is None or known.round < timeout.round:
            work.timeouts[timeout.sender] = timeout

    def on_round_change(self, peer: bytes, message: RoundChange) -> None:
        """Enter a later round if a peer's justification is valid."""
        if message.justification.round <= self.core.work.round:
            return
        if not self.is_valid(message.justification):
            self.core.accuse(peer, "bad-justification")
            return
        self.begin(message.justification.round, message.justification)

    def answer_lagging_peer(self, peer: bytes, *messages: SenateMessage) -> None:
        """Send `messages` to a holder, at most once per eighth of the round timeout (SENATE-52)."""
        core = self.core
        period_ns = core.parameters.round_timeout_ms * MILLISECOND // 8
        if core.now - self._period_start >= period_ns:
            self._answered_peers.clear()
            self._period_start = core.now
        if messages and peer in core.work.senate.stakes and peer not in self._answered_peers:
            self._answered_peers[peer] = None
            core.emit(*(Send(peer, message) for message in messages))

    # --- acting ---------------------------------------------------------------------------------------------------

    def join_timeouts(self) -> bool:
        """Join the TIMEOUTs of others once they must include an honest senator (SENATE-33).

        Time out in the highest round that more seats have given up than may be malicious. Return whether a TIMEOUT was
        sent.
        """
        core, work = self.core, self.core.work
        if not core.seats:
            return False
        # A TIMEOUT also gives up all earlier rounds, so seats add up from the highest round down. `time_out` ignores a
        # round that we have left. Only senators get into `work.timeouts`, so each sender has a weight.
        timed_out_seats = 0
        for timeout in sorted(work.timeouts.values(), key=lambda timeout: timeout.round, reverse=True):
            timed_out_seats += work.senate.weights[timeout.sender]
            if timed_out_seats > core.parameters.faults:
                return self.time_out(timeout.round)
        return False

    def advance(self) -> bool:
        """Begin the next round on a quorum of TIMEOUTs, and return whether one began (SENATE-34)."""
        work = self.core.work
        # Unlike in `join_timeouts`, rounds do not add up: a justification needs TIMEOUTs of one and the same round.
        seats_by_round: dict[int, int] = {}
        for timeout in work.timeouts.values():
            seats_by_round[timeout.round] = seats_by_round.get(timeout.round, 0) + work.senate.weights[timeout.sender]
        quorums = [
            number for number, seats in seats_by_round.items() if number >= work.round and seats >= work.senate.quorum
        ]
        if not quorums:
            return False
        last_ended = max(quorums)
        timeouts = [timeout for _, timeout in sorted(work.timeouts.items()) if timeout.round == last_ended]
        excuses = tuple(timeout.excuse for timeout in timeouts)
        self.begin(last_ended + 1, Justification(last_ended + 1, excuses, highest_lock(timeouts)))
        return True

    def begin(self, round_number: int, justification: Justification) -> None:
        """Enter a justified round. It must be above the current one, whose record of votes would else be erased."""
        work = self.core.work
        self._enter(round_number)
        work.justification = justification
        # Mark the height as needing a block, and store the justification before anything is sent in the round.
        work.is_open = True
        self.core.persist_justification()
        self.on_begin()

    def resume(self, justification: Justification) -> None:
        """Re-enter the round of the stored justification after a restart (SENATE-34)."""
        work = self.core.work
        # The engine restores the voting record first. That is stored separately, so it may be behind the justification
        # (nothing signed in the round yet), level (its votes must stay), or ahead (`time_out` in a later round).
        if justification.round > work.round:
            self._enter(justification.round)
        if justification.round == work.round:
            work.justification = justification

    def _enter(self, round_number: int) -> None:
        """Move to a round and clear the state of the previous one. The lock is kept."""
        work = self.core.work
        record = work.record
        # `prepared` and `proposed` are the hashes of the blocks that we have signed for in the round; b"" means none.
        record.round, record.is_over, record.prepared, record.proposed = round_number, False, b"", b""
        work.proposal = None
        work.justification = None
        work.is_proposal_refused = False
        # Each round has its own period in which holders announce their lottery tickets for building the block.
        work.window_over = False

    # --- checking justifications ----------------------------------------------------------------------------------

    def is_valid(self, justification: Justification) -> bool:
        """Return whether the TIMEOUTs and the lock are quorums of this height (SENATE-34, SENATE-25).

        The codec has checked that senders are distinct and that the highest lock is shown.
        """
        senate = self.core.work.senate
        senders = [excuse.sender for excuse in justification.excuses]
        if any(sender not in senate.weights for sender in senders) or senate.weight(senders) < senate.quorum:
            return False
        return justification.lock is None or self._has_quorum(justification.lock)

    def _has_quorum(self, lock: Lock) -> bool:
        """Return whether the lock's signers are a quorum of this height's seats."""
        senate = self.core.work.senate
        voters = [node for node, _ in lock.votes]
        return all(node in senate.weights for node in voters) and senate.weight(voters) >= senate.quorum


def highest_lock(timeouts: list[Timeout]) -> Lock | None:
    """Return the lock of the highest round; locks of one round agree on the block (SENATE-27)."""
    locks = [timeout.lock for timeout in timeouts if timeout.lock is not None]
    return max(locks, key=lambda lock: lock.round) if locks else None
