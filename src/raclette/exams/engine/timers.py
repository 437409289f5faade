"""Engine exam: timers restart with progress, and one Byzantine replica can neither postpone nor lengthen them.

A BFT engine replaces a failed leader when a timer expires. If progress does not restart that timer, good leaders are
replaced too; if the Byzantine replica (the *liar*) can restart it, a bad one stays for ever. This conformance test
must suit any engine, so it learns what each timer does from a recorded run with message loss. A *timeout* is an expiry
on which the engine signed a kind of message that the first block did not need, such as a view change.

- The restart checks run new simulated networks (*worlds*): one under steady load, and one that loses all proposals.
- The attacks replay a replica up to just before an expiry, flood it with messages, and see whether the timer moves.

A replica's `history` lists its *steps*: (event, effects), where an event of type `bytes` is a submitted transaction.
`signed_steps` yields, for each step, the messages with a signature that the replica had not sent before. `feed` gives
an event to an engine and returns the effects. A message's `claims()` are its signatures. `fail` raises InvariantBroken.
"""

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from copy import deepcopy
from functools import partial
from itertools import islice
from typing import NamedTuple, cast

from raclette.engine.contract import Engine
from raclette.engine.effects import Adopt, Broadcast, CancelTimer, Certify, Effect, Finalize, Publish, Send, SetTimer
from raclette.engine.events import Event, Received, TimerFired
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message, carries_block
from raclette.engine.message_mutation import signed_as
from raclette.exams.engine.fields import numbers_of
from raclette.exams.engine.outages import NewSignatures, signed_steps
from raclette.exams.engine.world import ExamWorld, RecordedReplica, Step, fail
from raclette.primitives.signing import Claim
from raclette.primitives.units import MILLISECOND
from raclette.sim.harness.replica import Replica, feed

# VICTIMS are the indices of the attacked replicas; each is attacked at up to EXPIRIES_MAX expiries. A timer is attacked
# in several *situations*, which differ in the kind of message that the replica signed last before the expiry.
VICTIMS, SITUATIONS_PER_TIMER, EXPIRIES_MAX = (1, 2), 3, 12
# An attack sends this many waves of messages, half the timer's delay apart. A timer that each wave postpones counts as
# one that can be postponed for ever.
WAVES = 6
# The liar raises each of the first NUMBERS_MAX numbers of a message, to VALUES_PER_WAVE new values in each wave.
NUMBERS_MAX, VALUES_PER_WAVE = 4, 3
# After an attack, timers' delays are compared with the recorded ones for COMPARED_EVENTS events. They may be LONGER_MAX
# times as long, since a faulty leader that sends messages may cause one more doubling than a silent one.
COMPARED_EVENTS, LONGER_MAX = 80, 2
# Under steady load, a message takes 1/HOPS_PER_TIMEOUT of the shortest timeout, and a timeout must restart within
# RESTART_BLOCKS final blocks. Each stage of a run has at most STEADY_EVENTS events.
HOPS_PER_TIMEOUT, RESTART_BLOCKS, STEADY_EVENTS = 40, 4, 6_000


class RunningTimer(NamedTuple):
    """A running timer: its delay and deadline in ns, and the value of `Timers.finals` when it was set."""

    delay: int
    deadline: int
    finals: int


class Timers:
    """The running timers of one engine, as its effects show them."""

    def __init__(self) -> None:
        self.running: dict[str, RunningTimer] = {}
        self.finals = 0  # the number of events so far that finalised a block

    def add(self, event: Event | bytes, effects: Sequence[Effect]) -> None:
        """Include an event and its effects."""
        if isinstance(event, bytes):
            return
        if isinstance(event, TimerFired):
            self.running.pop(event.name, None)
        if any(isinstance(effect, Finalize) for effect in effects):
            self.finals += 1
        for effect in effects:
            if isinstance(effect, SetTimer):
                self.running[effect.name] = RunningTimer(effect.delay, event.now + effect.delay, self.finals)
            elif isinstance(effect, CancelTimer):
                self.running.pop(effect.name, None)


class Expiry(NamedTuple):
    """An expiry of the timer `name` that made a replica send a message."""

    step: int  # its index in the replica's history
    name: str
    timer: RunningTimer
    finals: int  # `Timers.finals` at the expiry
    kind: str  # of the first message that it caused


def _expiries(replica: RecordedReplica, *, with_retransmissions: bool = False) -> Iterator[Expiry]:
    """Yield the expiries on which the replica signed something new or, `with_retransmissions`, sent any message."""
    timers = Timers()
    for number, ((event, effects), signed) in enumerate(zip(replica.history, signed_steps(replica), strict=True)):
        if isinstance(event, TimerFired) and event.name in timers.running:
            sent = [effect.message for effect in effects if isinstance(effect, Broadcast | Publish | Send)]
            caused = sent if with_retransmissions and not signed else signed
            if caused:
                yield Expiry(number, event.name, timers.running[event.name], timers.finals, caused[0].kind)
        timers.add(event, effects)


def check_timers(make_world: Callable[[], ExamWorld], outages: ExamWorld, *, strict: bool) -> None:
    """Check the timers that expired in the finished world `outages`, a run with message loss. Raises InvariantBroken.

    With `strict`, retransmission timers are attacked too, and a single message may not restart a timer even once.
    That mode assumes that the "view" or "round" in `engine.status()` is the period of one leader.
    """
    timeouts = [expiry for replica in outages.instances for expiry in _timeouts(replica)]
    if timeouts:
        _check_steady_load(make_world(), timeouts)
        _check_second_timeout(make_world(), {expiry.kind for expiry in timeouts})
    for index in VICTIMS:
        _check_attacks(outages[index], with_retransmissions=strict)
        if strict:
            _check_views(outages[index])


# --- restart ----------------------------------------------------------------------------------------------------------


def _check_steady_load(world: ExamWorld, timeouts: Sequence[Expiry]) -> None:
    """Check that none of these timeouts occurs while blocks keep becoming final, unless its expiry starts it again."""
    names, kinds = {expiry.name for expiry in timeouts}, {expiry.kind for expiry in timeouts}
    hop_ms = max(1, min(expiry.timer.delay for expiry in timeouts) // HOPS_PER_TIMEOUT // MILLISECOND)
    world.delay = (hop_ms, hop_ms)
    world.start_now()
    world.load(period=hop_ms * MILLISECOND)  # one new transaction per hop
    world.run_actions(
        STEADY_EVENTS, until=lambda: min(replica.height for replica in world.instances) > 2 * RESTART_BLOCKS
    )
    # If a timer has outlived several blocks, run on until its deadline to see what it causes.
    deadlines = [deadline for replica in world.instances for deadline in _stale_deadlines(replica, names)]
    world.run_actions(STEADY_EVENTS, until=lambda: world.now > max(deadlines, default=0))
    for replica in world.instances:
        for expiry in _expiries(replica):
            blocks = expiry.finals - expiry.timer.finals
            # A periodic timer is set again by its own expiry.
            is_periodic = expiry.name in _timers_after([replica.history[expiry.step]]).running
            if expiry.kind in kinds and blocks >= RESTART_BLOCKS and not is_periodic:
                fail(
                    f"timer {expiry.name!r} is not restarted: it causes a {expiry.kind} after {blocks} final blocks, "
                    "although the chain works; restart or cancel the timer when a block becomes final"
                )


def _check_second_timeout(world: ExamWorld, kinds: Collection[str]) -> None:
    """Check that a replica that times out on one leader also times out on the next, while all proposals are lost."""
    # Each replica's own signatures on timeout messages (`kinds`). Each distinct one counts as one abandoned leader.
    signed: dict[bytes, set[Claim]] = {node_id: set() for node_id in world.ids}

    def drops(sender: Replica, receiver: Replica, message: Message) -> bool:
        if message.kind in kinds:
            # Only the first signature is considered, not those of any proofs that the message carries.
            signed[sender.node_id].update(claim for claim in message.claims()[:1] if claim.author == sender.node_id)
        return carries_block(message)

    def have_given_up(leaders: int) -> bool:
        return any(len(claims) >= leaders for claims in signed.values())

    world.drops = drops
    world.start_now()
    world.submit(b"never proposed")
    gave_up_first = world.run_actions(STEADY_EVENTS // 4, until=partial(have_given_up, 1))
    if gave_up_first and not world.run_actions(STEADY_EVENTS, until=partial(have_given_up, 2)):
        fail(
            f"the second leader has no timer: no {' or '.join(sorted(kinds))} follows its lost proposal; after a "
            "change of leader, replicas must start their timeout again, since the new leader may fail too"
        )


def _check_views(replica: RecordedReplica) -> None:
    """Check that no timeout runs on through two changes of the view, and that no timer restarts without progress."""
    chain, timeout_names = replica.world.new_chain(), {item.name for item in _timeouts(replica)}
    signing_timers = {item.name for item in _expiries(replica)}
    # The history has no views, so replay it on a new engine and read them from its status.
    engine, timers = replica.world.new_engine(replica.node_id, chain, records={}), Timers()
    view = 0
    last_timeout = ""  # the one of `timeout_names` that was set last; empty until one is
    view_changes = 0  # since it was set
    for (event, effects), signed in zip(replica.history, signed_steps(replica), strict=True):
        feed(engine, chain, event)
        # The running timers that this step sets again, among those whose expiry makes the engine sign.
        restarted = (
            signing_timers & timers.running.keys() & {item.name for item in effects if isinstance(item, SetTimer)}
        )
        timers.add(event, effects)
        if not effects:
            continue
        status, previous_view = engine.status(), view
        view = status.get("view", status.get("round", 0))
        if view > previous_view:
            view_changes += 1
        if (
            restarted
            and isinstance(event, Received)
            and view == previous_view
            and not (signed or _shows_progress(event, effects))
        ):
            fail(
                f"timer {min(restarted)!r} is restarted by one replica's {event.message.kind}, without progress, so "
                "one faulty replica could delay the timeout forever; restart the timer only for a new block, "
                "certificate or view"
            )
        for effect in effects:
            if isinstance(effect, SetTimer) and effect.name in timeout_names:
                last_timeout, view_changes = effect.name, 0
        if view_changes > 1 and last_timeout in timers.running:
            fail(f"timer {last_timeout!r} is not restarted for a new leader: it still runs in view {view}")


def _shows_progress(event: Received, effects: Sequence[Effect]) -> bool:
    """Return whether a message holds the signatures of several replicas, or completes a block or a certificate."""
    has_several = len({claim.author for claim in event.message.claims()}) > 1
    return has_several or any(isinstance(effect, Adopt | Certify | Finalize) for effect in effects)


def _timeouts(replica: RecordedReplica) -> list[Expiry]:
    """Return the expiries that caused a kind of message that the first block did not need, except periodic ones."""
    # How often each timer was set other than by its own expiry. For a periodic timer that happens only once.
    started = Counter(
        effect.name
        for event, effects in replica.history
        for effect in effects
        if isinstance(effect, SetTimer) and not (isinstance(event, TimerFired) and event.name == effect.name)
    )
    normal_kinds = _kinds_before_finality(cast(ExamWorld, replica.world))
    return [expiry for expiry in _expiries(replica) if expiry.kind not in normal_kinds and started[expiry.name] > 1]


def _kinds_before_finality(world: ExamWorld) -> set[str]:
    """Return the kinds of messages that the replicas signed up to their first final block."""
    kinds: set[str] = set()
    for replica in world.instances:
        for step, signed in zip(replica.history, signed_steps(replica), strict=True):
            kinds.update(message.kind for message in signed)
            if any(isinstance(effect, Finalize) for effect in step.effects):
                break
    return kinds


def _timers_after(steps: Sequence[Step]) -> Timers:
    timers = Timers()
    for step in steps:
        timers.add(*step)
    return timers


def _stale_deadlines(replica: RecordedReplica, names: Collection[str]) -> list[int]:
    """Return the deadlines of those of the named timers that have been running for RESTART_BLOCKS final blocks."""
    timers = _timers_after(replica.history)
    running = [timers.running[name] for name in names if name in timers.running]
    return [timer.deadline for timer in running if timers.finals - timer.finals >= RESTART_BLOCKS]


# --- attacks ----------------------------------------------------------------------------------------------------------


def _check_attacks(replica: RecordedReplica, *, with_retransmissions: bool) -> None:
    """Choose expiries in different situations, replay the history up to each, and attack a copy of the engine there."""
    signed = list(signed_steps(replica))
    # Timer's name -> kind of the message signed last before the expiry ("" if none) -> the first such expiry.
    # Digits are removed from names, so that "round-1" and "round-2" count as one timer.
    situations: dict[str, dict[str, Expiry]] = {}
    for candidate in _expiries(replica, with_retransmissions=with_retransmissions):
        last_kind = next((messages[-1].kind for messages in reversed(signed[: candidate.step]) if messages), "")
        situations.setdefault(re.sub(r"\d+", "", candidate.name), {}).setdefault(last_kind, candidate)
    # Sorted by step, so that one replay passes them all.
    chosen = sorted(
        candidate
        for by_message in situations.values()
        for candidate in list(by_message.values())[:SITUATIONS_PER_TIMER]
    )
    others = [node_id for node_id in replica.world.ids if node_id != replica.node_id]
    # The timers whose delays are compared. Others may rightly vary, such as one that waits for the rest of a slot.
    compared_timers = {candidate.name for candidate in (chosen if with_retransmissions else _timeouts(replica))}
    chain, replayed = replica.world.new_chain(), 0
    engine = replica.world.new_engine(replica.node_id, chain, records={})
    for number, expiry in enumerate(chosen[:EXPIRIES_MAX]):
        for step in replica.history[replayed : expiry.step]:
            feed(engine, chain, step.event)
        replayed = expiry.step
        engine_copy, chain_copy = deepcopy((engine, chain))  # in one call, so that the new engine uses the new chain
        attack = _Attack(replica, signed, expiry, engine_copy, chain_copy)
        attack.run(liar=others[number % len(others)], compared_timers=compared_timers)


class _Attack:
    """An attack on `engine` and `chain`, which are as `replica` had them just before `expiry`.

    The first wave comes at the timer's deadline. Each repeats the peers' last messages, and adds the liar's forgeries.
    """

    def __init__(
        self,
        replica: RecordedReplica,
        signed: Sequence[Sequence[Message]],
        expiry: Expiry,
        engine: Engine,
        chain: LightChain,
    ) -> None:
        self._replica, self._signed, self._expiry, self._engine, self._chain = replica, signed, expiry, engine, chain
        self._timers = Timers()  # the attacked timer, and those set from now on
        self._timers.running[expiry.name] = expiry.timer
        # The timers that ran before the attack, and that it has neither restarted nor cancelled.
        self._untouched = _timers_after(replica.history[: expiry.step]).running
        already_sent = {
            claim.signature for messages in signed[: expiry.step] for message in messages for claim in message.claims()
        }
        self._signatures = NewSignatures(replica.node_id, already_sent)

    def run(self, liar: bytes, compared_timers: Collection[str]) -> None:
        """Send waves of messages until the timer expires or the engine moves on; then check `compared_timers`."""
        name, timer = self._expiry.name, self._expiry.timer
        repeated, templates = self._last_received(), self._templates(liar)
        postponing_kind = ""  # of the last message that changed the timer, for the report
        for wave in range(WAVES):
            now = timer.deadline + wave * timer.delay // 2
            for peer, message in (*repeated, *((liar, forgery) for forgery in self._forgeries(liar, templates, wave))):
                before = self._timers.running.get(name)
                if self._moves_on_after(Received(now, peer, message)):
                    return  # progress may rightly restart the timer
                if self._timers.running.get(name) != before:
                    postponing_kind = message.kind
            running = self._timers.running.get(name)
            # The timer was cancelled, or expires by the next wave: the attack has not postponed it.
            if running is None or running.deadline <= now + timer.delay // 2:
                if running == timer:  # only an unchanged timer lets the recorded history continue
                    self._compare_delays(compared_timers)
                return
        if not self._has_backup_timer(now):
            fail(f"timer {name!r} never expires while one replica keeps sending {postponing_kind} messages")

    def _has_backup_timer(self, now: int) -> bool:
        """Return whether a timer that the attack left untouched causes the same kind of message as the postponed one.

        For example, a leader may postpone a heartbeat timer for ever if the timer of its round still expires.
        """
        for name, timer in sorted(self._untouched.items(), key=lambda item: item[1].deadline):
            effects = feed(self._engine, self._chain, TimerFired(max(now, timer.deadline), name))
            if self._expiry.kind in [
                message.kind for message in map(self._signatures.newly_signed, effects) if message
            ]:
                return True
        return False

    def _moves_on_after(self, event: Event) -> bool:
        """Handle an event; return whether the engine signs something new or adopts a block."""
        effects = feed(self._engine, self._chain, event)
        self._timers.add(event, effects)
        for effect in effects:
            if isinstance(effect, SetTimer | CancelTimer):
                self._untouched.pop(effect.name, None)
        return any(isinstance(effect, Adopt) or self._signatures.newly_signed(effect) for effect in effects)

    def _received(self, steps: slice) -> list[Received]:
        return [step.event for step in self._replica.history[steps] if isinstance(step.event, Received)]

    def _last_received(self) -> list[tuple[bytes, Message]]:
        """Return each peer's last message of each kind."""
        last = {(event.peer, event.message.kind): event for event in self._received(slice(self._expiry.step))}
        return [(event.peer, event.message) for event in last.values()]

    def _templates(self, liar: bytes) -> list[Message]:
        """Return, of each kind that the liar can sign alone, its first message after the expiry, or else its last."""
        step = self._expiry.step
        # The last entry of a kind wins below, so the future events come last, in reverse.
        events = [*self._received(slice(step)), *reversed(self._received(slice(step, None)))]
        of_liar = [event.message for event in events if event.peer == liar]
        signable = [message for message in of_liar if all(claim.author == liar for claim in message.claims())]
        return list({message.kind: message for message in signable}.values())

    def _forgeries(self, liar: bytes, templates: Sequence[Message], wave: int) -> Iterator[Message]:
        """Yield the templates, validly signed, with one number higher than in the waves before."""
        for template in templates:
            # A field is an integer in the encoding, such as a view; `field.plus(n)` is the encoding with n added to it.
            # `signed_as` makes that a message of the liar, or returns None if it cannot.
            for field in islice(numbers_of(self._engine.encode(template)), NUMBERS_MAX):
                for increment in range(wave * VALUES_PER_WAVE + 1, (wave + 1) * VALUES_PER_WAVE + 1):
                    forgery = signed_as(self._engine, self._replica.world.signatures, liar, field.plus(increment))
                    # The encoding omits a block's body. Attach it again, unless the header has changed.
                    if (
                        forgery is not None
                        and carries_block(forgery)
                        and carries_block(template)
                        and template.block is not None
                    ):
                        forgery = forgery.with_block(template.block) if forgery.header == template.header else None
                    if forgery is not None:
                        yield forgery

    def _compare_delays(self, names: Collection[str]) -> None:
        """Continue with the recorded events while the engine acts as recorded, and compare the delays of timers."""
        first = self._expiry.step
        steps = self._replica.history[first : first + COMPARED_EVENTS]
        # The reference is a timer's longest delay in the compared steps, or else in the whole history.
        longest = _longest_delays(self._replica.history) | _longest_delays(steps)
        # For the attacked timer, the reference is its current delay or a longer one in the compared steps.
        longest[self._expiry.name] = max(self._expiry.timer.delay, _longest_delays(steps).get(self._expiry.name, 0))
        for (event, effects), signed in zip(steps, self._signed[first:], strict=False):
            if isinstance(event, bytes):
                self._chain.submit(event)
                continue
            moved_on_in_record = bool(signed) or any(isinstance(effect, Adopt) for effect in effects)
            if self._moves_on_after(event) != moved_on_in_record:
                return  # the engine has left the recorded run
            for name, timer in self._timers.running.items():
                if name in names and timer.delay > LONGER_MAX * max(longest[name], MILLISECOND):
                    times = f"{timer.delay // MILLISECOND} ms instead of {longest[name] // MILLISECOND} ms"
                    fail(
                        f"timer {name!r} is lengthened by the messages of one replica: {times}; a single replica may "
                        "be faulty, so it must not be able to raise the others' timeouts"
                    )


def _longest_delays(steps: Sequence[Step]) -> dict[str, int]:
    """Return the longest delay (ns) with which these steps set each timer, by name."""
    timers = [effect for step in steps for effect in step.effects if isinstance(effect, SetTimer)]
    return {timer.name: timer.delay for timer in sorted(timers, key=lambda timer: timer.delay)}
