"""An exam world in which finality stalls after the first blocks, so that engines time out and send their proofs."""

from collections.abc import Collection

from raclette.engine.effects import Finalize
from raclette.engine.events import Received
from raclette.engine.message import Message
from raclette.exams.engine.world import EXAM_START, HEARD, ExamWorld, Subject

# Enough for several failed rounds.
EVENTS = 800


class _UndecidedWorld(ExamWorld):
    """A world that drops the message kinds in `lost` after the first moments."""

    lost: Collection[str] = ()

    def deliver(self, sender: Subject, receiver: Subject, message: Message) -> None:
        if message.kind not in self.lost or self.now < EXAM_START + HEARD:
            super().deliver(sender, receiver, message)


def undecided(calm: ExamWorld) -> ExamWorld:
    """Run the engines of the finished world `calm` again, dropping the message kinds that finalised its blocks."""
    world = _UndecidedWorld(calm.factory, calm.parameters, 1, calm.sealer, lambda ids: calm.roll)
    world.lost = {
        step.event.message.kind
        for subject in calm.subjects
        for step in subject.history
        if isinstance(step.event, Received) and any(isinstance(effect, Finalize) for effect in step.effects)
    }
    world.run(EVENTS)
    return world


__all__ = ["undecided"]
