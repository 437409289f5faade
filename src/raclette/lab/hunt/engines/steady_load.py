"""The randomised test `calm`: under steady load, on a fast network and with an honest leader, lies must have no effect.

`draw_calm` draws a test plan (*schedule*). `play_calm` runs it twice, first as a *control* in which all replicas are
honest, then with Byzantine ones (*liars*). In the second run:

- no honest replica sends a message kind that the control lacks, such as a view change or a complaint;
- each transaction is executed everywhere about as soon;
- a replica that receives an equivocation accuses its author at once, with evidence.

A liar's *lies* replace its outgoing messages, and its *retorts* answer received ones; the protocol's `Adapter` lists
both. It also sends replayed or altered messages unasked. It may have a *twin*, a second engine with the same key that
receives nothing and therefore keeps reporting timeouts. Delays during a liar's turn as leader are excused. Where two
faults are tolerated, replica 0 usually crashes in both runs; if it leads, the others must replace it promptly.

The `world` is the simulated network. A *place* is the index of an engine in it, with the twins last. `world.replicas`
are the honest replicas, and `world.alive` those of them that are up. The world calls a checker's `said` for each
message that an honest replica sends, and `after` for each handled event. Schedules count in ms, `world.now` in ns.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.engine.effects import Accuse, Adopt, Effect
from raclette.engine.events import Event, Received
from raclette.engine.message import Message, author_of, block_of
from raclette.exams.engine.statements import SignedStatement, StatementReader
from raclette.lab.hunt.engines.lies import Lie
from raclette.lab.hunt.engines.run_schedule import make_world, play
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, KindLoss, Step, StepRunner, Submit, height_of, transaction_of
from raclette.lab.hunt.engines.unasked_messages import TRICKS, Unsolicited
from raclette.lab.hunt.outcome import EXCUSED, Outcome
from raclette.lab.hunt.sizes import fitted_size
from raclette.lab.hunt.tactic import Sink
from raclette.primitives.randomness import Random
from raclette.primitives.spelling import quoted
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.harness.adapter import Adapter, find_adapter
from raclette.sim.harness.checker import Checker, Violation
from raclette.sim.harness.replica import Replica
from raclette.sim.harness.slots import UNITS_OF_LATENCY, slots_of
from raclette.sim.harness.world import EPOCH_S

_STREAM = 107  # number of this module's own stream of random numbers
COMMITTEE_SIZES = (4, 4, 5, 7, 7)  # a repeated size is drawn more often
# Length of a run in units of time (`_unit_ms`), and transactions per unit.
RUN_UNITS, SUBMITS_PER_UNIT = 3, 3
# Units allowed for replacing a crashed leader; such a crash extends the run by as many.
LEADER_CHANGE_UNITS = 4
LIES_MAX = 5  # different lies per liar
# Unsolicited messages per Byzantine replica and unit: enough to keep resetting a timer that wrongly reacts to them.
UNSOLICITED_COUNT = 3
# For this many units after a liar's turn as leader, delays and new message kinds are not violations.
EXCUSED_UNITS = 3
# Replicas 0 and 1 are never liars, so the first leader is honest whether rounds count from 0 or from 1.
HONEST_LEADERS = 2


def draw_calm(adapter: Adapter, seed: int) -> EngineSchedule:
    """Draw the schedule of this seed."""
    random = Random(seed, _STREAM)
    nodes = fitted_size(adapter.protocol, random.choice(COMMITTEE_SIZES))
    parameters = adapter.draw_parameters(random)
    while not adapter.suits_calm(parameters):
        parameters = adapter.draw_parameters(random)
    unit_ms = _unit_ms(adapter, parameters)
    liars_max = adapter.liars_max(nodes)
    # The crashed leader counts as one of the faulty replicas that the protocol tolerates.
    leader_crashes = liars_max > 1 and random.chance(2, 3)
    units = RUN_UNITS
    if leader_crashes:
        units += LEADER_CHANGE_UNITS
        liars_max -= 1
    liars: tuple[int, ...] = ()
    if liars_max:
        liars = tuple(sorted(random.sample(range(HONEST_LEADERS, nodes), random.between(1, liars_max))))
    twins = tuple(liar for liar in liars if random.chance(1, 2))
    places = tuple(range(nodes + len(twins)))
    steps: list[Step] = [
        Submit(unit_ms * number // SUBMITS_PER_UNIT, number, places) for number in range(SUBMITS_PER_UNIT * units)
    ]
    if twins:
        # Drop every kind of message to the twins. In all steps, `lasting=0` means until the schedule ends.
        steps.append(KindLoss(at=0, lasting=0, kinds=tuple(adapter.kinds), deaf=places[nodes:]))
    if leader_crashes:
        steps.append(Crash((RUN_UNITS - 1) * unit_ms, lasting=0, place=0))
    for liar in liars:
        steps += _draw_lies(adapter, random, liar, places)
        steps += _draw_unsolicited(random, liar, units * unit_ms, count=UNSOLICITED_COUNT * units, places=places)
    return EngineSchedule(
        protocol=adapter.protocol,
        seed=seed,
        nodes=nodes,
        duration=units * unit_ms,
        parameters=parameters,
        liars=liars,
        twins=twins,
        silent_end=random.chance(1, 2),  # whether the liars stop before progress is judged at the end
        steps=tuple(steps),
    )


def _unit_ms(adapter: Adapter, parameters: Mapping[str, Any]) -> int:
    """Return a time within which a transaction is executed without faults: several slots, in a clocked protocol."""
    slots = slots_of(adapter.protocol)
    return max(adapter.unit_ms(parameters), UNITS_OF_LATENCY * slots.unit_ms if slots else 0)


def _draw_lies(adapter: Adapter, random: Random, liar: int, places: tuple[int, ...]) -> Iterator[Step]:
    """Yield lies and retorts to all `places`. A `dutiful` lie leaves a leader's required messages (duties) intact."""
    duties = set(adapter.duties)
    # Skip the lies that name no kinds of message but duties.
    lies = [name for name, kinds in adapter.lies.items() if not duties.issuperset(kinds)]
    for name in random.sample(lies, min(len(lies), random.between(0, LIES_MAX))):
        yield Lie(at=0, lasting=0, place=liar, lie=name, fooled=places, dutiful=True)
    for name in adapter.retorts:
        if random.chance(1, 2):
            yield Lie(at=0, lasting=0, place=liar, lie=name, fooled=places, dutiful=True)


def _draw_unsolicited(random: Random, liar: int, duration: int, count: int, places: tuple[int, ...]) -> Iterator[Step]:
    """Yield one step of unsolicited messages at a random time in each of `count` equal parts of `duration` ms."""
    for number in range(count):
        to = places if random.chance(1, 2) else tuple(random.sample(places, 1))
        at = (duration * number + random.below(duration)) // count
        yield Unsolicited(at, liar, random.choice(TRICKS), to, times=random.choice((1, 1, 2, 9)))


class ControlRecorder(Checker):
    """Recorder of the control run: the messages sent, and when each transaction was last executed."""

    def __init__(self) -> None:
        self.messages: list[Message] = []
        # The kinds of the messages sent while all replicas were up.
        self.kinds: set[str] = set()
        self.executed: dict[bytes, int] = {}  # transaction -> when a replica last adopted a block with it (ns)

    def said(self, replica: Replica, message: Message) -> None:
        self.messages.append(message)
        if len(replica.world.alive) == len(replica.world.replicas):
            self.kinds.add(message.kind)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        for effect in effects:
            block = replica.chain.block(effect.block_hash) if isinstance(effect, Adopt) else None
            for transaction in block.transactions if block is not None else ():
                self.executed[transaction] = replica.world.now


class HarmlessLies(Checker):
    """Invariant: lies cause no new kinds of honest messages and no significant delay."""

    def __init__(self, schedule: EngineSchedule, control: ControlRecorder, unit_ms: int) -> None:
        self._end_ms = schedule.duration
        self._unit_ns = unit_ms * MILLISECOND
        self._leader_crashes = any(isinstance(step, Crash) for step in schedule.steps)
        self._control_kinds = control.kinds
        # Delays are excused until this time, after a Byzantine leader's turn.
        self._excused_until = 0
        start = EPOCH_S * SECOND  # the world's clock at the start
        sent = {
            transaction_of(step.number): start + step.at * MILLISECOND
            for step in schedule.steps
            if isinstance(step, Submit)
        }
        # (when it must be executed everywhere, transaction) of those not checked yet. The next one due is at the end.
        self._deadlines = [(self._deadline(at, control.executed.get(tx)), tx) for tx, at in sent.items()]
        self._deadlines.sort(reverse=True)

    def _deadline(self, sent: int, executed: int | None) -> int:
        """Allow twice the control run's latency plus half a unit, but at most the time for a leader change."""
        latest = sent + LEADER_CHANGE_UNITS * self._unit_ns
        return latest if executed is None else min(latest, sent + 2 * (executed - sent) + self._unit_ns // 2)

    def said(self, replica: Replica, message: Message) -> None:
        world = replica.world
        # Certificates and unsigned messages have no author, and are always allowed.
        if message.kind in self._control_kinds or author_of(message) is None or world.elapsed_ms > self._end_ms:
            return
        if _follows_liar(replica):
            self._allow_delays(replica)
        elif not self._leader_crashes and world.now > self._excused_until:
            # Runs with a crash are exempt, since replacing the leader takes further kinds of message.
            detail = f"{replica.name} sends {message.kind}, which no replica sends in the control run"
            raise Violation("calm", detail, replica.number)

    def _allow_delays(self, replica: Replica) -> None:
        # `excuse` only records, for the report, why a check was relaxed.
        replica.world.excuse("calm: a liar leads, or the engine names no leader")
        self._excused_until = replica.world.now + EXCUSED_UNITS * self._unit_ns

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        world = replica.world
        if self._deadlines and _follows_liar(replica):
            self._allow_delays(replica)
        # Check each transaction whose deadline has passed, unless delays are excused or the schedule has ended.
        while (
            self._deadlines
            and max(self._deadlines[-1][0], self._excused_until) < world.now
            and world.elapsed_ms <= self._end_ms
        ):
            _, transaction = self._deadlines.pop()
            late = [other for other in world.alive if transaction not in other.chain.included]
            if late:
                detail = f"{quoted(transaction)} is late at {late[0].name}, compared with the control run without lies"
                raise Violation("pace", detail, late[0].number)


def _follows_liar(replica: Replica) -> bool:
    """Return whether the replica's current leader is Byzantine, or its engine reports no leader."""
    world = replica.world
    leader = replica.engine.status().get("leader")
    return leader is None or any(leader == "0x" + world.ids[liar].hex() for liar in world.liars)


class Accountability(Checker):
    """Invariant: an equivocation at the current height, in one of `kinds`, causes an accusation at once."""

    def __init__(self, adapter: Adapter, reader: StatementReader, kinds: Sequence[str]) -> None:
        self._adapter = adapter
        self._reader = reader
        self._kinds = kinds
        # Each place's final height after its previous event.
        self._final_heights: dict[int, int] = {}
        # (receiver's place, author, kind) -> (receiver's final height, {statement received at it: its block's hash}).
        self._received: dict[tuple[int, bytes, str], tuple[int, dict[SignedStatement, bytes]]] = {}
        # (place, author, height or round) of each accusation.
        self._accused: set[tuple[int, bytes, int]] = set()

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        place = replica.place
        height = self._final_heights.get(place, 0)  # final before this event, so `height + 1` was being decided
        self._final_heights[place] = replica.height
        message = event.message if isinstance(event, Received) else None
        # For a message that names no height, its round stands in.
        height_or_round = None if message is None else (height_of(message) or self._adapter.round_of(message))
        for effect in effects:
            if isinstance(effect, Accuse) and effect.evidence:
                # The accusation counts both for the height being decided and for that of the received message.
                self._accused |= {(place, effect.peer, height + 1), (place, effect.peer, height_or_round or 0)}
        if message is not None and message.kind in self._kinds and height_or_round == height + 1:
            self._judge(replica, height, message)

    def _judge(self, replica: Replica, height: int, message: Message) -> None:
        """Record a received statement; raise Violation if it proves an unreported equivocation."""
        signed = self._reader.read(message)
        if signed is None or signed.author == replica.node_id:
            return
        key = (replica.place, signed.author, signed.kind)
        last_height, earlier = self._received.get(key, (-1, {}))  # -1 matches no height
        received = (earlier if last_height == height else {}) | {signed: block_of(message)}
        self._received[key] = (height, received)
        # Demand an accusation only if all statements are for one position in the protocol (a statement's `place`), and
        # none of their blocks is final: a replica may drop an author's votes once that author votes in another round,
        # or once their round has decided.
        contradicts = len(received) > 1 and len({other.place for other in received}) == 1
        is_decided = any(_is_final(replica, block_hash) for block_hash in received.values())
        if contradicts and not is_decided and (replica.place, signed.author, height + 1) not in self._accused:
            detail = f"{replica.name} receives two conflicting {signed.kind}s of one author and makes no accusation"
            raise Violation("accountability", detail, replica.number)


def _is_final(replica: Replica, block_hash: bytes) -> bool:
    header = replica.chain.header(block_hash)
    return header is not None and header.number <= replica.height


def play_calm(schedule: EngineSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the control without Byzantine behaviour, then the schedule itself."""
    adapter = find_adapter(schedule.protocol)
    steps = tuple(step for step in schedule.steps if isinstance(step, Submit | Crash))
    world = make_world(replace(schedule, liars=(), twins=(), steps=steps), adapter)
    control = ControlRecorder()
    world.checkers = [control]
    StepRunner(world, adapter, steps)  # schedules the steps in the world
    world.start()
    world.run_for(schedule.duration)
    chains = [replica.chain for replica in world.replicas]
    # The reader tells what a message signs, and for which position. It learns from honest messages which fields name a
    # block, and so are no part of the position.
    reader = StatementReader(world[0].engine, lambda block_hash: any(chain.header(block_hash) for chain in chains))
    reader.learn(control.messages)
    # `convicts` lists the message kinds whose equivocation the protocol must prove.
    checks: list[Checker] = [Accountability(adapter, reader, adapter.convicts)]
    if not adapter.power(world.parameters, schedule.nodes):  # no replica has hash power
        checks.append(HarmlessLies(schedule, control, _unit_ms(adapter, schedule.parameters)))
        return play(schedule, tactic, sink, checks)
    # Block times are random under proof of work, so the runs cannot be compared. The outcome counts the skipped check.
    outcome = play(schedule, tactic, sink, checks)
    return replace(outcome, happened={**outcome.happened, EXCUSED + "calm: no pace where work makes blocks": 1})
