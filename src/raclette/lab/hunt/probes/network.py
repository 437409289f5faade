"""The simulated replicas on which the search for lemma violations runs; their state can be branched cheaply.

A *lemma* is a step of the protocol's safety proof, written as a check. The caller chooses each *move*: one input to one
replica, which is identified by its index, or *place*. A *liar* is a Byzantine replica. Messages are passed as objects,
without a node's decoding and verification, so a violation here is only suspected. The moves are recorded as a
*schedule*, which `run_schedule` replays to confirm it.
"""

from collections.abc import Iterable, Sequence
from copy import copy
from dataclasses import replace
from typing import NamedTuple, Self

from raclette.chain.block import Block
from raclette.engine.effects import Broadcast, Publish, Send
from raclette.engine.message import Message, carries_block
from raclette.lab.hunt.probes.schedule import FETCH, RECEIVE, RESTART, SUBMIT, TIMER, ProbeSchedule, Step
from raclette.lab.hunt.probes.world import Input, Move, SteppedWorld
from raclette.primitives.errors import ConfigError
from raclette.primitives.signing import IdealSigner
from raclette.protocols import kit
from raclette.protocols.kit.lab.lemmas import Lemmas
from raclette.protocols.kit.lemmas import Lemma
from raclette.protocols.kit.replica import REPEAT
from raclette.sim.harness.invariants import Agreement
from raclette.sim.harness.world import Replica

# Time between two moves, which keeps them apart in a diagram.
_MOVE_NS = 100_000


class SuspectedViolation(Exception):
    """The last step of `schedule` broke an invariant or raised an exception in the search."""

    def __init__(self, schedule: ProbeSchedule) -> None:
        self.schedule = schedule


class CannotCopy(Exception):
    """A replica holds an object that has no copy, such as a lock."""


class Envelope(NamedTuple):
    """A message on its way."""

    receiver: int
    message: Message
    sender: int


class Network(SteppedWorld):
    """Started replicas. `outbox` collects what they send, and `blocks` holds each block that anyone has made.

    Any replica can become a liar later, since a liar may have followed the protocol so far.
    """

    def __init__(self, schedule: ProbeSchedule, lemmas: Sequence[Lemma]) -> None:
        from raclette.lab.explore.copying import Copier  # its package imports the tactics

        self.lemmas, self._agreement = Lemmas(lemmas), Agreement()
        super().__init__(schedule, [self.lemmas, self._agreement])
        self.outbox: list[Envelope] = []
        self.blocks = self.new_chain()
        self._moves: list[Move] = []
        try:
            self.start()
        except Exception as error:
            raise SuspectedViolation(schedule) from error
        engine = self.engine(0)
        self.committee = engine.committee
        # The voting weight that liars may have together: f, or 0 if the protocol tolerates only crashes.
        self._liar_weight_limit = self.committee.faults if engine.parameters.bears_liars else 0
        # Copies of replicas share the objects of these classes.
        self._copier = Copier((Network, IdealSigner, type(engine.parameters), *engine.messages))

    def engine(self, place: int) -> kit.Replica:
        """Return a replica's engine, for reading only."""
        engine: kit.Replica = self[place].engine
        return engine

    def branch(self) -> Self:
        """Return a copy, which is valid until this network moves. It copies each replica at its first move."""
        clone = copy(self)
        clone.instances, clone._moves, clone.liars = self.instances[:], self._moves[:], set(self.liars)
        clone.outbox, clone.requests, clone.accusations, clone._queue = [], [], [], []
        clone.lemmas, clone._agreement = self.lemmas.copy(), self._copier.copy(self._agreement)
        clone.checkers = [clone.lemmas, clone._agreement]
        return clone

    def corrupt(self, places: Iterable[int]) -> None:
        """Make each of these replicas a liar in turn, if the protocol tolerates it."""
        for place in places:
            if self.committee.weigh({*self.liars, place}) <= self._liar_weight_limit:
                self.liars.add(place)
                self.lemmas.history_of(self[place]).faulty.add(self.ids[place])

    def say(self, sender: Replica, effect: Broadcast | Publish | Send) -> None:
        """Put a message that an engine sends into `outbox`, once for each receiver."""
        for place, node_id in enumerate(self.ids):
            if place != sender.place and (not isinstance(effect, Send) or effect.peer == node_id):
                self.outbox.append(Envelope(place, effect.message, sender.place))

    # Moves. Each raises SuspectedViolation or CannotCopy.

    def give(self, place: int, event: Input, sender: int = 0) -> None:
        """Give a replica an input, and then the blocks that it asks for.

        An input is a message, a fetched block, a timer's name, a transaction, or None for a restart.
        """
        self.requests = []  # the move adds the replica's block requests
        self._move(place, event, sender)
        for request in self.requests[:]:
            self._deliver_block(place, request.block_hash)

    def fire_next_timer(self, place: int) -> None:
        """Fire a replica's next timer, if it has one, ignoring the retransmission timer `REPEAT`."""
        timers = [(due, name) for name, due in self[place].timers.items() if name != REPEAT]
        if timers:
            _, earliest_name = min(timers)
            self.give(place, earliest_name)

    def restart(self, place: int) -> None:
        """Restart a replica, whose clients then repeat their transactions."""
        for event in (None, *self[place].chain.pool):  # the input None is the restart
            self.give(place, event)

    def _deliver_block(self, place: int, block_hash: bytes) -> None:
        """Deliver a requested block after its missing ancestors, from a liar or a replica that has it."""
        block = self.blocks.block(block_hash)
        if block is None or self[place].chain.header(block_hash):
            return
        self._deliver_block(place, block.parent_hash)
        holders = [
            other.place for other in self.instances if other.place in self.liars or other.chain.header(block_hash)
        ]
        if holders and self[place].chain.header(block.parent_hash):
            self._move(place, block, holders[0])

    def _move(self, place: int, event: Input, sender: int) -> None:
        # Copy on write: the replica is still shared with the network from which this one branched.
        if self[place].world is not self:
            try:
                self.instances[place] = self._copier.copy(self[place])
            except ConfigError as error:
                raise CannotCopy from error
            self[place].world = self
        self._moves.append(Move(self.now - self.start_time + _MOVE_NS, place, event, sender))
        try:
            self.apply(self._moves[-1])
        except Exception as error:
            raise SuspectedViolation(self.recorded()) from error

    # The record

    def recorded(self) -> ProbeSchedule:
        """Return the moves so far as a schedule whose liars are fixed from the start."""
        steps = tuple(self._step_of(move) for move in self._moves if move.place not in self.liars)
        return replace(self.schedule, liars=tuple(sorted(self.liars)), steps=steps)

    def _step_of(self, move: Move) -> Step:
        time, place, event, sender = move
        match event:
            case None:
                return Step(time, place, RESTART)
            case str():
                return Step(time, place, TIMER, event)
            case bytes():
                return Step(time, place, SUBMIT, data=event.hex())
            case Block():
                return Step(time, place, FETCH, sender=sender, block=event.encoded.hex())
        block = event.block.encoded if carries_block(event) and event.block is not None else b""
        return Step(time, place, RECEIVE, event.kind, sender, self.engine(place).encode(event).hex(), block.hex())
