"""Base class for writing a committee-based consensus protocol.

Subclass `Replica`, set `name`, `messages` and `proof` (the type of the finality proof), and implement `round`,
`proves`, `on_quorum` and `advance`. `advance` takes every step that the state allows; it is called after each event and
again after each message that this replica signs:

    propose:    if leads(round): block = draft(parent, round); say(Proposal(round, block.header, block=block))
    vote:       if accepts(proposal): say(Vote(round, proposal.header.hash))
    decide:     finalize(block_hash, proof)
    time out:   if over("round", round, patience.ms): say(GiveUp(round)); patience = adapt(ms), made in `__init__`
    query:      heard(Vote, round): each replica's message; said(Vote): our last one, also after a crash
    forward:    a field of the type tuple[Timeout, ...] holds heard messages; the kit verifies their signatures, and
                the receiver checks their rounds and seats_of(timeouts)
    persist:    keep(Lock(...)), and kept(Lock) after a crash: a note listed in `messages`; keep(note, round) and
                kept_notes(kind): one per round, until that round is final
    follow:     final: the last final block; header_of(block_hash, quorum): fetches a missing block

The kit encodes and signs messages, persists them before sending so that a restart causes no equivocation, counts
quorums, reports equivocation with evidence, announces final blocks and retransmits lost messages.

`raclette.protocols.kit` exports all that a protocol imports, including `InvalidCertificate`, which `proves` raises, and
`Parameters`, the base of a protocol's parameters (`repeat_ms`, `clock_drift_s` and the committee).
"""

from abc import abstractmethod
from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from functools import cache
from typing import Any, NamedTuple

from pydantic import Field

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import EngineSetup, Lookup
from raclette.engine.effects import CancelTimer, Effect, SetTimer
from raclette.engine.events import BlockReceived, Event, Gathered, Pending, Received, Started, TimerFired
from raclette.engine.message import Message
from raclette.engine.promises import PromiseReader
from raclette.engine.vote_counting import VoteInfo
from raclette.primitives.errors import InvalidHeader, NotYet, PeerFault
from raclette.primitives.units import MILLISECOND
from raclette.protocols.blocks import build_block
from raclette.protocols.certified import DecidingEngine, check_clock, check_follows
from raclette.protocols.committee import CommitteeParameters
from raclette.protocols.kit.finalisation import Learner, Settled, extra_data
from raclette.protocols.kit.messaging import WINDOW
from raclette.protocols.kit.promise_reader import word_reader
from raclette.protocols.kit.words import BlockWord, Note, Quorum, Word, message
from raclette.protocols.parameters import repeat_interval
from raclette.protocols.retransmission import StatusResponder
from raclette.protocols.timeouts import Patience

# Terms:
# - A *word* is a signed message, and a *note* an unsigned one. A word's `claim` is its author, digest and signature. If
#   its class sets `once`, an honest replica signs at most one per round.
# - *Seats* are voting weights, and f is the number that may be faulty.
# - The *host* is the runtime or simulator that delivers the events.
#
# Inherited from `Learner` (finalisation) and its base `messaging.Speaker` (signing and counting):
# - `me`: our replica number, or None on an observer. `committee.ids` and `.numbers` map numbers to node ids and back.
# - `_last`: our last word of each kind. `_own`: the words that `say` has signed and that we have not counted yet.
# - `is_current(round)`: whether the round is after the final block's and within `WINDOW` of ours.
# - `frame`: the demands of an enclosing engine, such as the one that changes validators, on our blocks.
#
# This file adds three mechanisms:
# - Timers. `advance` declares those it needs by calling `over`; `_set_timers` then starts and cancels them to match.
# - Adaptive timeouts (`Patience`). A leader's *turn* is its time to get a block through, and a round that times out is
#   *lost*. Losses lengthen the timeouts (`_on_lost`, `_learn`), and quick turns shorten them (`_moved`).
# - Retransmission. Without progress (`_Progress`), `_repeat` resends our last words and our `Standing`.

# Name of the kit's own retransmission timer. Each of its firings is a *tick*.
REPEAT = "say again"
# Ticks between retransmissions of an idle replica; bounds how soon a restarted or partitioned one catches up.
IDLE_TICKS = 16
# Without progress, the retransmission interval doubles up to this, so that it cannot saturate slow links or processors.
PAUSE_MS_MAX = 2_000
# Default cap on adaptive timeouts. The cap itself rises if messages prove to be slower.
TIMEOUT_CAP_MS = 30_000


@cache
def _counts_up_to(last: int) -> tuple[int, ...]:
    return tuple(range(1, last + 1))


class _TurnTimer(NamedTuple):
    """The timer that measures a leader's turn. `round` is the round in which it started."""

    name: str
    started_ns: int
    duration_ms: int
    round: int


class _Progress(NamedTuple):
    """How far a replica has come: its final height, its round, and the kinds of words that it has signed in that round.

    Only the replica's own steps count, each once, so no peer can postpone its retransmissions by sending messages.
    """

    final: int
    round: int
    kinds_said: frozenset[str]

    def updated(self, final: int, round: int, last_words: Iterable[Word]) -> _Progress:
        """Return the progress now, given the replica's last word of each kind."""
        earlier = self.kinds_said if round == self.round else frozenset()
        return _Progress(final, round, earlier.union(word.kind for word in last_words if word.round == round))


class Parameters(CommitteeParameters):
    """Parameters common to all kit protocols."""

    repeat_ms: int = Field(
        250,
        ge=5,
        le=600_000,
        description="Time after which a stalled replica retransmits its messages, in milliseconds.",
    )
    clock_drift_s: int = Field(
        15, ge=0, le=3_600, description="How many seconds ahead of the local clock a block's time may be."
    )


@message
class Standing(Note):
    """Status of a replica, sent to direct peers, which answer with what it lacks."""

    round: int
    final: int  # the number of the sender's `proven` block


class Replica(Learner, DecidingEngine):
    """Base class of a kit protocol: one replica, or an observer that follows certificates.

    `turns_lost` counts the rounds reported to `lose_turn`, for status output.
    """

    turns_lost = 0
    not_shown: tuple[str, ...] = (
        *("teller", "restored", "_own", "_latest", "_handlers", "_helper", "_adapting", "_at_tick"),
        *("_idle_ticks", "_still", "_pause_max", "_turn", "_running", "_silent", "_expired", "_lost_since_final"),
    )

    def __init__(self, setup: EngineSetup, parameters: Parameters) -> None:
        """Restore the replica. Raises ConfigError for bad parameters, StoreDamaged for unreadable records."""
        # `Settled` and `Standing` are the kit's own messages, which every protocol has besides its `messages`.
        super().__init__(setup, parameters, (Settled, Standing), self.proves)
        DecidingEngine.__init__(self, self.codec)
        self.parameters = parameters
        self._helper = _StandingResponder(self)
        # The protocol's optional handlers by message class: `on_new_view` handles `NewView`.
        self._handlers: dict[type, Callable[[Any], None]] = {}
        for kind in self.messages:
            handler = getattr(self, "on_" + kind.kind.replace("-", "_"), None)  # type: ignore[attr-defined]
            if handler is not None:
                self._handlers[kind] = handler
        # Digest -> round of invalid proposals.
        self._refused: dict[bytes, int] = {}
        # The timers that the last `advance` asked for by calling `over`: name -> (since, duration in ms). `since` is a
        # key, usually the round; the timer restarts when it changes.
        self._awaited: dict[str, tuple[Hashable, int]] = {}
        # Name -> `since`. A protocol's timer moves from `_running` to `_over` when it fires.
        self._running: dict[str, Hashable] = {}
        self._over: dict[str, Hashable] = {}
        # Our progress at the previous tick, and the ticks since the last retransmission.
        self._at_tick = _Progress(final=0, round=0, kinds_said=frozenset())
        self._idle_ticks = 0
        # The adaptive timeouts that `adapt` has created.
        self._adapting: list[Patience] = []
        # An ordered set of the lost rounds from whose leaders no word has arrived yet.
        self._silent: dict[int, None] = {}
        # The rounds that were lost since the last final block. The set stops growing once `_is_stalled` is true.
        self._lost_since_final: set[int] = set()
        # The round in which `_turn` expired under another leader, until `_on_lost` takes that round; else None.
        self._expired: int | None = None
        # The timer taken to be the round's timeout: the one with the longest duration. None once it ends.
        self._turn: _TurnTimer | None = None
        # The number of consecutive ticks without progress.
        self._still = 0
        # The longest pause of the retransmission backoff: `PAUSE_MS_MAX` in ticks, rounded down to a power of two.
        pause_ticks = max(1, PAUSE_MS_MAX * MILLISECOND // repeat_interval(parameters.repeat_ms))
        self._pause_max = 1 << (pause_ticks.bit_length() - 1)

    # --- methods that a protocol implements -----------------------------------------------------------------------

    @abstractmethod
    def proves(self, proof: Any) -> bytes:
        """Return the hash of the block that `proof` finalises. Raises InvalidCertificate.

        Called from any thread, so it must depend only on the proof. Quorum sizes are already checked.
        """

    @abstractmethod
    def advance(self) -> None:
        """Take every step that the current state allows."""

    def on_quorum(self, quorum: Quorum[Any]) -> None:
        """React to a quorum of equal messages."""

    def shows(self) -> Sequence[Note]:
        """Return notes that bring peers up to date. They are sent on a stall and to lagging peers."""
        return ()

    def leader(self, round: int) -> int:
        """Return the number of the round's leader: round robin by seats."""
        return self.committee.turns[round % self.committee.seats]

    def excuses(self, round: int) -> bool:
        """Return whether a Byzantine replica may have wasted this round, even with an honest leader and timely network.

        The loss of such a round does not lengthen timeouts.
        """
        return False

    # --- methods that a protocol calls ----------------------------------------------------------------------------

    def leads(self, round: int) -> bool:
        """Return whether this replica leads `round`."""
        return self.me is not None and self.leader(round) == self.me

    def may_propose(self, replica: int, round: int) -> bool:
        """Return whether `replica` may propose a block in `round`. By default only the leader may."""
        return self.leader(round) == replica

    def seats_of(self, words: Iterable[Word]) -> int:
        """Return the seats of the words' authors; each author counts once."""
        return self.committee.weigh({self.committee.numbers[word.sender] for word in words})

    def has_work(self, tip: Header) -> bool:
        """Return whether anything waits to be ordered, or to be finalised up to `tip`."""
        # `_pending` says that transactions wait. `frame.wanted` says that a block is needed even without any.
        return self._pending or self.frame.wanted(tip) or self.owes(tip)

    def owes(self, tip: Header) -> bool:
        """Return whether an unfinalised block up to `tip` needs finality. Empty filler blocks do not."""
        path = self.path_from_final(tip) or []
        blocks = [self.chain.block(header.hash) for header in path]
        # `is_worth` holds for a block with transactions, and for an empty one that the enclosing engine allows.
        return any(block is not None and self.is_worth(block) for block in blocks)

    def draft(self, parent: Header, round: int, *, fill: bool = True) -> Block | None:
        """Build a block for `round`; None if there is nothing to order.

        With `fill`, build an empty block if its ancestors need one to become final.
        """
        owes = fill and self.owes(parent)
        if not (owes or self.chain.has_pending(parent) or self.frame.wanted(parent)):
            return None
        block = build_block(self, parent, extra_data(self.node_id, round))
        if not (owes or self.is_worth(block)):
            return None
        self.chain.check(block)
        return block

    def accepts(self, proposal: BlockWord) -> bool:
        """Return whether the proposed block is valid, and persist it if so.

        Fetches a missing parent and accuses the author of an invalid block. A block that cannot be judged yet is
        checked again at the next event.
        """
        header, block = proposal.header, proposal.block
        if block is None or proposal.claim.digest in self._refused:
            return False
        parent = self.chain.header(header.parent_hash)
        if parent is None:
            # Request the parent from the proposer. The request expires once the previous round is final.
            self.want_until(header.parent_hash, proposal.sender, proposal.round - 1)
            return False
        try:
            if header.extra_data != extra_data(proposal.sender, proposal.round):
                raise InvalidHeader("header-round", "extra data does not name the proposal's author and round")
            self.check_header(header, parent, self.chain.header, self.clock)
            self.chain.check(block)
        except NotYet:  # for example, the block's timestamp is still ahead of our clock
            return False
        except PeerFault as fault:
            self._refused[proposal.claim.digest] = proposal.round
            self.accuse(self.committee.numbers[proposal.sender], f"proposal-{fault.reason}")
            return False
        self.persist_branch(header, self.round_of)
        return True

    def over(self, name: str, since: Hashable, ms: int) -> bool:
        """Return whether `ms` milliseconds have passed since `advance` first called this with `name` and `since`.

        `advance` runs again on expiry. The timer is cancelled when `advance` stops asking.
        """
        self._awaited[name] = since, ms
        return name in self._over and self._over[name] == since

    def adapt(self, ms: int, cap_ms: int = TIMEOUT_CAP_MS) -> Patience:
        """Create an adaptive round timeout that starts at `ms` milliseconds; pass its `.ms` to `over`.

        Call once, in `__init__`, and report each failed round to `lose_turn`.
        """
        self._adapting.append(Patience(self.committee, ms, max(ms, cap_ms)))
        return self._adapting[-1]

    def lose_turn(self, quorum: Quorum[Any] | Sequence[Word], round: int | None = None) -> None:
        """Record that a quorum, or these words, ended their round or `round` without a block. Call once per such round.

        Timeouts grow once f+1 live leaders have lost rounds. A round that ends after the local timer is lost too.
        """
        self.turns_lost += 1
        votes = quorum.votes if isinstance(quorum, Quorum) else [word.claim for word in quorum]
        if round is None:
            round = (quorum.word if isinstance(quorum, Quorum) else quorum[0]).round
        # Stop measuring a turn that began in the lost round or earlier.
        if self._turn is not None and self._turn.round <= round:
            self._turn = None
        self._on_lost(round, {claim.author for claim in votes})

    def _on_lost(self, round: int, signers: Collection[bytes] = ()) -> None:
        """Count a lost round towards longer timeouts, if its leader is known to be alive.

        A crashed leader says nothing about the network's delay. So unless the leader is among `signers` or has sent a
        word for the round, the round waits in `_silent` until such a word arrives.
        """
        leader = self.leader(round)
        if round == self._expired:
            self._expired = None
        if round <= self.round_of(self.final):
            return
        if not self._is_stalled:
            self._lost_since_final.add(round)
        # Faults alone cannot explain a stall, so during one even an excused round counts.
        if not self._is_stalled and self.excuses(round):
            return
        if self.committee.ids[leader] in signers or self.has_spoken(leader, round):
            self._learn(round, max(round + 1, self.round))
            return
        self._silent[round] = None
        if len(self._silent) > WINDOW:
            del self._silent[next(iter(self._silent))]

    @property
    def _is_stalled(self) -> bool:
        """Whether a full rotation's worth of rounds is lost since the last final block; f faults cannot cause that."""
        return len(self._lost_since_final) >= self.committee.seats

    def _learn(self, round: int, following: int) -> None:
        """Record that `round` was lost although its leader is alive.

        If f+1 leaders have now lost a round, or the chain is stalled, the timeouts grow from round `following` on.
        """
        leader = self.leader(round)
        for patience in self._adapting:
            # A round that began before the timeout last grew says nothing about its present length.
            if round >= patience.since:
                # `on_lost` may raise the timeout's upper limit. `confirms_delay` is true once f+1 leaders were late.
                patience.on_lost(round, leader)
                if patience.confirms_delay(leader) or self._is_stalled:
                    patience.lengthen(following)

    def _moved(self, final: Header) -> None:
        """Advance to a new final block, and let the timeouts shrink if the leaders were fast."""
        super()._moved(final)
        self._lost_since_final.clear()
        self._silent = {round: None for round in self._silent if self.is_current(round)}
        self._measure_turn()
        for patience in self._adapting:
            if self._turn is None:
                # No turn is being measured, as after a timeout. Report that all of the allowed time was used.
                patience.on_turn(took=1, allowed=1)
            patience.on_final()

    def _measure_turn(self) -> None:
        """Record how much of its time the leader has used."""
        if self._turn is not None:
            took_ns = self.now - self._turn.started_ns
            allowed_ns = max(self._turn.duration_ms, 1) * MILLISECOND
            for patience in self._adapting:
                patience.on_turn(took_ns, allowed_ns)

    def _begin_timer(self, name: str, ms: int) -> None:
        """Start a timer. The longest one measures the leader's turn."""
        since, _ = self._awaited[name]
        self._running[name] = since
        self.emit(SetTimer(name, ms * MILLISECOND))
        if self._turn is None or self._turn.name == name or ms > self._turn.duration_ms:
            if self._turn is not None and self._turn.name == name:  # a restart of the timer ends the previous turn
                self._measure_turn()
            self._turn = _TurnTimer(name, self.now, ms, self.round)

    def _end_timer(self, name: str) -> None:
        del self._running[name]
        self.emit(CancelTimer(name))
        if self._turn is not None and self._turn.name == name:
            self._measure_turn()
            self._turn = None

    # --- event handling -------------------------------------------------------------------------------------------

    def handle(self, event: Event) -> tuple[Effect, ...]:
        """Process one event and return the resulting effects."""
        self.now = event.now
        self.overtaken()  # catch up if an enclosing engine has finalised a block
        if isinstance(event, Received):
            self._receive(event.peer, event.message)
        elif isinstance(event, Gathered):
            # A host has batched these votes. The empty id stands for no particular delivering peer.
            for vote in event.votes:
                self._receive(b"", vote)
        elif isinstance(event, TimerFired):
            self._fire(event.name)
        elif isinstance(event, Pending):
            # A `patient` event only lets the leader propose; it is too early to start a timeout.
            self._pending = self._pending or (not event.patient and self.chain.has_pending(self.final))
        elif isinstance(event, BlockReceived):
            self.on_block(event.block, event.certificate)
        elif isinstance(event, Started):
            self._rejoin()
        else:
            return ()
        self.finalize_found()  # finalise decided blocks that were missing until this event
        self._go_on()
        return self.take_effects()

    def _receive(self, peer: bytes, message: Message) -> None:
        self.teller = peer  # lets the protocol's handlers see who delivered the message
        if isinstance(message, Settled):  # a final block with its certificate: all that an observer handles
            self.on_settled(peer, message)
        elif self.me is None:
            return
        elif isinstance(message, Standing):
            self._helper.on_status(peer, message)
        elif isinstance(message, Word):
            self._take(message)
        elif type(message) in self._handlers:
            self._handlers[type(message)](message)

    def _take(self, word: Word) -> None:
        """Count a received or own word, and call the protocol's handler and `on_quorum` as they apply."""
        number = self.committee.numbers.get(word.sender)
        if number is not None and isinstance(word, BlockWord) and not self.may_propose(number, word.round):
            self.accuse(number, f"{word.kind}-out-of-turn")
            return
        quorum = self.hear(word)  # None unless this word completes a quorum
        if word.round in self._silent and number == self.leader(word.round):
            del self._silent[word.round]
            # The leader was slow, not crashed. The current round's timer already runs, so adapt from the next one.
            self._learn(word.round, self.round + 1)
        if type(word) in self._handlers and self.is_current(word.round):
            self._handlers[type(word)](word)
        if quorum is not None:
            self.on_quorum(quorum)

    def _go_on(self) -> None:
        """Count this replica's new words and call `advance`, until it signs no more. Then update the timers."""
        while self.me is not None:  # an observer skips the loop; a replica leaves it by `break`
            own, self._own = self._own, []
            for word in own:
                self._take(word)
            if self._expired is not None and self._expired < self.round:
                # The round ended, but only after our timer had run out. Our timeout may be shorter than the others', as
                # after our restart. Then no quorum times out and nothing calls `lose_turn`, yet we keep giving up
                # before we can vote. Count the round as lost, so that our timeout grows.
                self._on_lost(self._expired)
            self._awaited.clear()
            self.advance()
            if not self._own:
                break
        self._set_timers()

    def _rejoin(self) -> None:
        """Restore unfinalised blocks, resend the last signed messages and count them locally."""
        for block in sorted(self.restored, key=lambda block: (block.number, block.hash)):
            # `restored` holds the blocks read from disk. Listing one in `bodies` lets `forget_bodies` delete it later.
            self.bodies[block.hash] = self.round_of(block.header)
            self.is_sound(block)  # called to put the block back into the chain
        self.restored.clear()
        self.forget_bodies(self.round_of(self.final))
        self._own += [self._with_body(word) for word in self._last.values()]
        self._repeat()

    # --- time -----------------------------------------------------------------------------------------------------

    def _fire(self, name: str) -> None:
        """Handle an expired timer: mark a protocol's timer for `over`, or on a tick retransmit if that is due."""
        if name not in self._running:
            return
        since = self._running.pop(name)
        if self._turn is not None and self._turn.name == name:
            self._turn = None
            if self._adapting and not self.leads(self.round):
                self._expired = self.round
                # Send our status at once, since the others may have moved on and have nothing more to send. The
                # periodic retransmission may come too late: its pause can be longer than a round.
                self.broadcast(Standing(self.round, self.proven.number))
        if name != REPEAT:
            self._over[name] = since
            return
        position = self._at_tick.updated(self.final.number, self.round, self._last.values())
        self._refused = {digest: round for digest, round in self._refused.items() if self.is_current(round)}
        self._idle_ticks += 1
        self._still = self._still + 1 if position == self._at_tick else 0
        # Retransmit with backoff while waiting for a timer or a requested block (`wanted`), and otherwise every
        # `IDLE_TICKS`. `ask_again` repeats the block requests, to other replicas.
        if (self._is_due_again() and (self._awaited or self.wanted)) or self._idle_ticks >= IDLE_TICKS:
            self._idle_ticks = 0
            self.ask_again()
            self._repeat()
        self._at_tick = position

    def _is_due_again(self) -> bool:
        """Return whether to retransmit: after 1, 2, 4, ... ticks without progress, then every `_pause_max`."""
        pause_ticks = 1 << max(0, self._still.bit_length() - 1)
        return self._still > 0 and self._still % min(pause_ticks, self._pause_max) == 0

    def _repeat(self) -> None:
        """Retransmit the last signed messages, the protocol's notes and the status."""
        if self.me is None:
            return
        for word in self._last.values():
            if self.is_current(word.round):
                self.broadcast(self._with_body(word))
        for note in self.shows():
            # Skip a note that exceeds the size limit of messages: peers would refuse it and blame us.
            if self.codec.fits(note):
                self.broadcast(note)
        self.broadcast(Standing(self.round, self.proven.number))

    def carried(self, block_hash: bytes) -> Block | None:
        """Return the block body for a message. Override if the protocol keeps bodies outside the chain."""
        return self.chain.block(block_hash)

    @property
    def proven(self) -> Header:
        """The last block that we can prove to be final."""
        return self.final

    def helps(self, round: int) -> Sequence[Message]:
        """Return the messages that bring a replica in `round` up to date."""
        return self.shows()

    def _with_body(self, word: Word) -> Word:
        """Return the word with its block attached, if it is about a block whose body we have."""
        block = self.carried(word.header.hash) if isinstance(word, BlockWord) else None
        return word.with_block(block) if isinstance(word, BlockWord) and block is not None else word

    def _set_timers(self) -> None:
        """Start and cancel timers so that exactly those that `advance` awaits are running."""
        for name in [name for name in self._running if name != REPEAT and name not in self._awaited]:
            self._end_timer(name)
        self._over = {name: since for name, since in self._over.items() if name in self._awaited}
        for name, (since, ms) in self._awaited.items():
            if (name, since) not in self._running.items() and (name, since) not in self._over.items():
                self._begin_timer(name, ms)
        if REPEAT not in self._running:
            self._running[REPEAT] = None
            self.emit(SetTimer(REPEAT, self._helper.period))

    # --- queries --------------------------------------------------------------------------------------------------

    def check_header(self, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
        """Check that the header names a round after its parent's and that round's leader.

        Raises InvalidHeader, or NotYet if it is valid but ahead of the clock.
        """
        check_follows(header, parent)
        round, parent_round = self.round_of(header), self.round_of(parent)
        if round <= parent_round:
            raise InvalidHeader("header-round", f"{round} after {parent_round}")
        if header.extra_data != extra_data(self.committee.ids[self.leader(round)], round):
            raise InvalidHeader("header-proposer", "extra data does not name the leader of its round")
        self.frame.check(header, parent, now)
        check_clock(header, parent, now, self.parameters.clock_drift_s)

    def validators(self) -> tuple[bytes, ...]:
        """Return the committee's node ids in order."""
        return self.committee.ids

    @property
    def promise_reader(self) -> PromiseReader:
        """What the node checks: one stored word of each kind with `once` in a round, in ascending rounds."""
        return word_reader(self.messages)

    def ballot(self, message: Message) -> VoteInfo | None:
        """Describe a vote, by which nodes skip obsolete ones; None unless it is once per round and has no handler."""
        committee = self.committee
        # The host counts voters, not seats, so each replica must have exactly one seat (`equal`).
        if not isinstance(message, Word) or isinstance(message, BlockWord) or not committee.equal:
            return None
        # A vote has several claims if it contains other signed words or quorums.
        if not message.once or type(message) in self._handlers or len(message.claims()) > 1:
            return None
        if not message.needs_quorum and self.parameters.faults_and_quorum(committee.seats) is not None:
            # With thresholds of its own, such as 2f+1, a protocol's votes do not count only together.
            return None
        slot = (message.kind, message.round)
        # A block's round is at least its height above the starting block, so the round is over at this final height.
        useless_from = self.start + message.round
        # `advance` can read each word in `heard`, so it may act at any count, and the host holds no vote back.
        acts_at = _counts_up_to(committee.size)
        return VoteInfo(slot, message.claim.digest, message.sender, acts_at, useless_from, spent_from=0)

    def status(self) -> dict[str, Any]:
        """Return the replica's state for status output."""
        return {
            "round": self.round,
            "view": self.round,
            **self.committee.status(self.leader(self.round), self.me),
            "turns_lost": self.turns_lost,
            "final": self.final.number,
            "waiting_for": sorted(self._awaited),
            "fetching": len(self.wanted),
            "conflicts": self.conflicts,
        }


class _StandingResponder(StatusResponder[Standing]):
    """Responder to the status of lagging replicas."""

    core: Replica

    def __init__(self, core: Replica) -> None:
        super().__init__(core, repeat_interval(core.parameters.repeat_ms))

    def answers(self, status: Standing, me: int) -> list[Message]:
        """Return the last final block and the messages that bring the sender up to date."""
        core = self.core
        proven = core.proven
        # `decided` builds the `Settled` message for a block and its certificate.
        settled = self.decided(Settled, core.codec.finality_claims, proven) if status.final < proven.number else None
        updates = core.helps(status.round) if status.round < core.round else []
        updates = [message for message in updates if core.codec.fits(message)]
        return [*([] if settled is None else [settled]), *updates]


# Without `Parameters`, which `raclette.protocols.kit` exports: pydoc would list the methods of pydantic first.
__all__ = ["Replica", "Standing"]
