"""Adaptive network fault that isolates a replica as soon as it alone holds a certificate.

Only one replica receives a phase. Its next new message about the block (COMMIT, after the others' PREPAREs) shows that
it holds the certificate; from that message on it is isolated, and the replica that was cut off until then returns. The
others continue unaware and may decide differently. Timed faults seldom hit this moment. Stored schedules that hit it
could not replace this fault: they depend on exact times, which shift whenever an engine changes.

A *phase* is a message kind of a round, and a *place* is a replica's index. `steps.StepRunner` passes each message to
`Isolations.drops` until the simulated network (the *world*) *heals*, which ends all faults.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from raclette.engine.message import Message, block_of


@dataclass(frozen=True, slots=True)
class Isolation:
    """Step that delivers messages of these `kinds`, at heights over `above`, only to `alone`; `late` is cut off.

    Once `alone` reacts to the first kind, it is isolated for `lasting` ms (0: until the world heals) and the other
    restrictions end. With `shun`, messages that name the block are dropped for as long, which forces another proposal.
    `down` selects the replicas that crash at that moment ("alone", "others", "all"); `alone` stays down while isolated,
    the others restart at once. Withheld messages are lost, or arrive after `delay` ms if that is set. Isolations run in
    sequence; one that has not triggered after `patience` ms is skipped.
    """

    kinds: tuple[str, ...]
    alone: int  # place of the victim
    late: int  # place that is cut off until the trigger; equal to `alone` for none
    lasting: int
    patience: int
    above: int = 0
    shun: bool = False
    down: str = ""
    delay: int = 0
    at: int = 0  # does not time the step, since isolations run in sequence

    def crashes_place(self, place: int) -> bool:
        """Return whether this place crashes when the isolation triggers."""
        # "alone" crashes only the victim, and "others" all but the victim.
        return self.down == "all" or (bool(self.down) and (self.down == "alone") == (place == self.alone))


def _kind_of(message: Message) -> str:
    """Return the kind of the wrapped message, if any, as adapters name it."""
    return (getattr(message, "inner", None) or message).kind


class Isolations:
    """Runner of a schedule's isolations. `later(ms, action)` schedules an action, which never runs if `ms` is 0."""

    def __init__(
        self,
        steps: Sequence[Isolation],
        later: Callable[[int, Callable[[], None]], None],
        on_trigger: Callable[[Isolation], None],
        height_of: Callable[[Message], int | None],
    ) -> None:
        # The isolations that remain; only the first is armed.
        self._steps = list(steps)
        self._later, self._on_trigger, self._height_of = later, on_trigger, height_of
        self._isolated: list[int] = []
        self._suppressed_blocks: list[bytes] = []
        # The (kind, block hash) pairs that the victim has sent, and the blocks for which it has received the phase.
        self._victim_sent: set[tuple[str, bytes]] = set()
        self._victim_received: set[bytes] = set()
        self._arm_next()

    def _arm_next(self) -> None:
        """Arm the next isolation and its timeout."""
        self._victim_sent.clear()
        self._victim_received.clear()
        if self._steps:
            armed = self._steps[0]
            self._later(armed.patience, lambda: self._end(armed))

    def _end(self, step: Isolation) -> None:
        if self._steps and self._steps[0] is step:
            del self._steps[0]
            self._arm_next()

    @property
    def delay(self) -> int:
        """Current delay of withheld messages (ms); 0 if they are lost."""
        return self._steps[0].delay if self._steps else 0

    def drops(self, sender: int, receiver: int, message: Message) -> bool:
        """Return whether this message is withheld. The call also tracks the victim, and may trigger the isolation."""
        if self._steps:
            self._check_trigger(self._steps[0], sender, message)
        if sender in self._isolated or receiver in self._isolated or block_of(message) in self._suppressed_blocks:
            return True
        if not self._steps:
            return False
        step = self._steps[0]
        if step.late != step.alone and step.late in (sender, receiver):
            return True
        # A message without a height counts as being over `above`.
        if _kind_of(message) not in step.kinds or (self._height_of(message) or step.above + 1) <= step.above:
            return False
        if receiver == step.alone and _kind_of(message) == step.kinds[0]:
            self._victim_received.add(block_of(message))
        return receiver != step.alone

    def _check_trigger(self, step: Isolation, sender: int, message: Message) -> None:
        """Trigger the isolation if the message shows that the lone replica completed the phase."""
        block_hash = block_of(message)
        kind = _kind_of(message)
        if sender != step.alone or not block_hash or (kind, block_hash) in self._victim_sent:
            return
        self._victim_sent.add((kind, block_hash))
        if block_hash in self._victim_received and kind != step.kinds[0]:
            self._add_temporarily(self._isolated, sender, step)
            if step.shun:
                self._add_temporarily(self._suppressed_blocks, block_hash, step)
            self._on_trigger(step)
            self._end(step)

    def _add_temporarily[T](self, items: list[T], item: T, step: Isolation) -> None:
        items.append(item)
        self._later(step.lasting, lambda: items.remove(item))


__all__ = ["Isolation", "Isolations"]
