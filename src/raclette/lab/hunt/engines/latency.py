"""Payment latency in a world of engines where every hop takes equally long and some members are offline from the start.

Times are virtual, by default in ms. `parameters` are those of `config.protocol`; an omitted one has the value that
a new genesis file writes. Tables of latency for people are made by `lab.compare.progress`, without the hunt's checkers.

The *hunt* is randomised fault testing. Its runs of the kind `steady` play a `PaymentRun` and judge the result. Their
input is a *schedule*, whose *steps* are faults and payments.

A *world* is a simulated network, a *hop* is the delay of one message, and a *place* is a replica's index. The *adapter*
describes the protocol to the hunt.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from statistics import median_low
from typing import Any, Protocol, runtime_checkable

from raclette.engine.effects import Adopt, Effect
from raclette.engine.events import Event
from raclette.engine.message import Message
from raclette.lab.hunt.engines.run_schedule import emulate_sync, make_world
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, LinkFaults, Step, StepRunner, Submit, payment_of
from raclette.lab.hunt.parameters import of_new_genesis
from raclette.lab.hunt.tactic import Sink
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.checker import Checker
from raclette.sim.harness.replica import Replica

# Hops in the default interval between two payments. Most protocols commit a block in fewer hops.
HOPS_BETWEEN_PAYMENTS = 10
# Hops that the latency limit allows for the turns of working leaders.
HOPS_OF_TURN = 20


@dataclass(frozen=True)
class Conditions:
    """A network and its load. `offline` are the numbers of members that never start.

    A payment is sent to all members every `interval_ms` (0: `HOPS_BETWEEN_PAYMENTS` hops plus one protocol timeout).
    """

    nodes: int = 4
    hop_ms: int = 50
    offline: tuple[int, ...] = ()
    payments: int = 20
    interval_ms: int = 0
    parameters: Mapping[str, Any] = field(default_factory=dict)

    def schedule(self, adapter: Adapter, seed: int) -> EngineSchedule:
        """Convert the conditions to a schedule that the hunt can run, shrink and save."""
        parameters = of_new_genesis(adapter.protocol, self.parameters)
        interval = self.interval_ms or adapter.unit_ms(parameters) + HOPS_BETWEEN_PAYMENTS * self.hop_ms
        places = tuple(range(self.nodes))
        # `lasting=0` makes a fault permanent. `low` and `high` bound the delay of a message.
        steps: list[Step] = [LinkFaults(at=0, lasting=0, loss=0, duplicates=0, low=self.hop_ms, high=self.hop_ms)]
        steps += [Crash(at=0, lasting=0, place=place) for place in self.offline]
        steps += [Submit(at=1 + interval * n, number=n, to=places, payer=n % self.nodes) for n in range(self.payments)]
        return EngineSchedule(
            protocol=adapter.protocol,
            seed=seed,
            nodes=self.nodes,
            duration=1 + interval * self.payments,
            parameters=parameters,
            steps=tuple(steps),
        )


@runtime_checkable
class Bounded(Protocol):
    """An adapter whose protocol promises progress only within limits of its own."""

    def promised(self, conditions: Conditions, random: Random) -> Conditions:
        """Return the conditions, changed as little as the protocol's liveness claim requires."""


@dataclass(frozen=True)
class Latency:
    """Latencies in the order in which the payments were sent; None where a payment was not executed in time."""

    all_ms: tuple[int | None, ...]

    @property
    def finished(self) -> list[int]:
        """Latencies of executed payments."""
        return [latency for latency in self.all_ms if latency is not None]

    @property
    def unfinished(self) -> int:
        """Number of payments that were not executed in time."""
        return len(self.all_ms) - len(self.finished)

    @property
    def median_ms(self) -> int:
        """Median over the executed payments (the lower one of two); -1 if there are none."""
        return median_low(self.finished) if self.finished else -1

    @property
    def maximum_ms(self) -> int:
        """Longest latency of an executed payment; -1 if there are none."""
        return max(self.finished, default=-1)


class LatencyRecorder(Checker):
    """Time of each payment from its submission until every honest replica that is up has executed it."""

    def __init__(self, sent: Mapping[bytes, int]) -> None:
        """Watch the payments in `sent`, which maps each to its submission time (ns since the start)."""
        self.sent = dict(sent)
        # Payments that are not executed everywhere yet, the oldest first.
        self.waiting = dict(sorted(sent.items(), key=lambda item: item[1]))
        # Latency (ms) of each payment that is executed everywhere.
        self.latency: dict[bytes, int] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if any(isinstance(effect, Adopt) for effect in effects):  # the replica has a new head
            self._record_executed(replica)

    def _record_executed(self, replica: Replica) -> None:
        """Record the payments that are executed everywhere after this replica's head changed."""
        world, included = replica.world, replica.chain.included
        elapsed_ns = world.now - world.start_time
        for payment, sent_ns in list(self.waiting.items()):
            if sent_ns > elapsed_ns:
                break
            if payment in included and world.included_everywhere((payment,)):
                self.latency[payment] = (elapsed_ns - sent_ns) // MILLISECOND
                del self.waiting[payment]

    def result(self) -> Latency:
        """Return all latencies in the order of submission."""
        order = sorted(self.sent, key=lambda payment: self.sent[payment])
        return Latency(tuple(self.latency.get(payment) for payment in order))


def latency_of_turns(unit_ms: int, conditions: Conditions) -> int:
    """Return the latency limit (ms) for rotating leaders whose timeout starts at `unit_ms` and doubles.

    It allows `HOPS_OF_TURN` hops for successful turns and one timeout for each offline leader in a row. The limit is a
    choice with slack for unsynchronised timers, not a theorem.
    """
    # With k offline members, the timeouts add up to 1 + 2 + ... + 2**k units.
    return HOPS_OF_TURN * conditions.hop_ms + unit_ms * ((2 << len(conditions.offline)) - 1)


class PaymentRun:
    """Run of a schedule whose faults end only when their steps say so. `sink` receives the log entries."""

    def __init__(
        self, schedule: EngineSchedule, adapter: Adapter, sink: Sink | None = None, checkers: Iterable[Checker] = ()
    ) -> None:
        self.schedule, self.adapter = schedule, adapter
        self.world = make_world(schedule, adapter, sink)
        submits = [step for step in schedule.steps if isinstance(step, Submit)]
        self.waits = LatencyRecorder({payment_of(step, self.world.ids): step.at * MILLISECOND for step in submits})
        self.world.checkers += [self.waits, *checkers]
        self.runner = StepRunner(self.world, adapter, schedule.steps)  # schedules the steps in the world
        self.offline = offline_of(schedule.steps)

    def run(self, limit_ms: int) -> None:
        """Run until all payments are executed, or the oldest open one has waited for `limit_ms`. Raises Violation."""
        world = self.world
        # Apply the steps of time 0 before any engine starts, so that the first messages already have the chosen delay.
        world.run_for(0)
        original_filter = world.drops  # the predicate that decides which messages are lost
        for instance in world.instances:
            # An offline member starts too, so that checkers find an engine. Its messages are dropped, and it crashes.
            world.drops = _drop_all if instance.place in self.offline else original_filter
            instance.start()
            if instance.place in self.offline:
                instance.crash(kept=0, wipe=True)  # nothing stays on its disk
        world.drops = original_filter
        # Engines that mine do not retransmit their blocks, so sync is emulated for them.
        if self.adapter.seals:
            emulate_sync(world, self.adapter)
        waiting = self.waits.waiting
        while waiting:
            oldest, sent_ns = next(iter(waiting.items()))
            remaining_ms = sent_ns // MILLISECOND + limit_ms - world.elapsed_ms
            if not world.run_until(partial(_is_done, waiting, oldest), remaining_ms):
                return


def _drop_all(sender: Replica, receiver: Replica, message: Message) -> bool:
    return True


def _is_done(waiting: Collection[bytes], payment: bytes) -> bool:
    return payment not in waiting


def offline_of(steps: Sequence[Step]) -> frozenset[int]:
    """Return the places that never start, which are those with a permanent crash at time 0."""
    return frozenset(step.place for step in steps if isinstance(step, Crash) and not step.at and not step.lasting)


__all__ = ["Bounded", "Conditions", "Latency", "LatencyRecorder", "PaymentRun", "latency_of_turns", "offline_of"]
