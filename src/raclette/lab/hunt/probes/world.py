"""A simulation of consensus engines in which the caller chooses every event: no timer fires by itself.

The search for violations (`network`) and their replay (`run_schedule`) both build on it. A *schedule* describes the
committee, its *liars* (Byzantine replicas) and the events of a run. A *place* is a replica's index.
"""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.engine.effects import Fetch
from raclette.engine.events import TimerFired
from raclette.engine.message import Message
from raclette.lab.hunt.engines.run_schedule import replica_id
from raclette.lab.hunt.forks.schedule import parameters_of
from raclette.lab.hunt.parameters import WithDefaults
from raclette.lab.hunt.probes.schedule import ProbeSchedule
from raclette.lab.hunt.tactic import Sink
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.world import Checker, EngineWorld, Replica

# A message, a fetched block, a timer's name, a transaction, or None for a restart.
Input = Message | Block | str | bytes | None


class Move(NamedTuple):
    """One input to the replica `place`, at least `time` ns into the run. `sender` matters for messages and blocks."""

    time: int
    place: int
    what: Input
    sender: int


class SteppedWorld(EngineWorld):
    """The schedule's committee, not yet started. `requests` collects the blocks that replicas ask for."""

    def __init__(self, schedule: ProbeSchedule, checkers: Sequence[Checker], sink: Sink | None = None) -> None:
        protocol, ids = schedule.protocol, [replica_id(place) for place in range(schedule.nodes)]
        factory, parameters = find_adapter(protocol).factory(), parameters_of(protocol, len(ids), schedule.weights)
        super().__init__(factory, parameters, ids, liars=schedule.liars, checkers=checkers, sink=sink)
        self.parameters = WithDefaults(parameters, protocol, parameters)
        self.schedule = schedule
        self.requests: list[Fetch] = []

    def timer(self, replica: Replica, name: str, delay: int) -> None:
        """Only record when the timer is due; a move fires it."""
        replica.timers[name] = self.now + delay

    def fetch(self, replica: Replica, effect: Fetch) -> None:
        self.requests.append(effect)

    def apply(self, move: Move, sent: int = 0) -> None:
        """Give a replica its input. A timer may fire late, as in a paused process, but never early.

        `sent` is the time (ns) at which a message was sent; 0 means now.
        """
        replica, sender = self[move.place], self[move.sender]
        self.now = max(self.now, self.start_time + move.time)
        match move.what:
            case None:
                # The crash loses no write.
                replica.crash(len(replica.disk.journal))
                replica.start()
            case str(name):
                self.now = max(self.now, replica.timers.pop(name))
                replica.handle(TimerFired(replica.clock, name))
            case bytes(transaction):
                self.submit(transaction, to=[move.place])
            case Block() as block:
                self.give_block(replica, sender.node_id, block, b"")
            case message:
                self.receive(sender, replica, message, sender.node_id, sent or self.now)
        self.run_to(self.now)
