"""A world of the engine exam in which, after the first blocks, nothing becomes final any more: what decided them is
lost on the way. So everybody loses patience while it holds proofs of what it has seen, and shows them."""

from collections.abc import Collection

from raclette.engine.effects import Finalize
from raclette.engine.events import Received
from raclette.engine.message import Message
from raclette.exams.engine.world import EXAM_START, HEARD, ExamWorld, Subject

# Enough for several rounds that nobody can end well.
EVENTS = 800


class _UndecidedWorld(ExamWorld):
    """See the module."""

    lost: Collection[str] = ()

    def deliver(self, sender: Subject, receiver: Subject, message: Message) -> None:
        if message.kind not in self.lost or self.now < EXAM_START + HEARD:
            super().deliver(sender, receiver, message)


def undecided(calm: ExamWorld) -> ExamWorld:
    """Of the same engines as `calm`, which has run and shows upon which kinds of messages blocks become final."""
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
