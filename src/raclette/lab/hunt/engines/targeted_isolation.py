"""Adaptive network fault that isolates a replica as soon as it alone holds a certificate.

Only one replica receives a phase. Its next new message about the block (COMMIT, after the others' PREPAREs) shows that
it holds the certificate; from that message on it is isolated, and the replica that was cut off until then returns. The
others continue unaware and may decide differently. Timed faults seldom hit this moment. A corpus of rare schedules
would not replace it: they depend on exact times, which every change of an engine moves.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TypeVar

from raclette.engine.message import Message, block_of

T = TypeVar("T")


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
    alone: int
    late: int
    lasting: int
    patience: int
    above: int = 0
    shun: bool = False
    down: str = ""
    delay: int = 0
    at: int = 0

    def fells(self, place: int) -> bool:
        """Return whether this place crashes."""
        return self.down == "all" or (bool(self.down) and (self.down == "alone") == (place == self.alone))


def _kind_of(message: Message) -> str:
    """Return the kind of the wrapped message, if any, as adapters name it."""
    return (getattr(message, "inner", None) or message).kind


class Isolations:
    """Isolations of one schedule. `later(ms, action)` schedules an action; `strike(isolation)` reports a trigger."""

    def __init__(
        self,
        steps: Sequence[Isolation],
        later: Callable[[int, Callable[[], None]], None],
        strike: Callable[[Isolation], None],
        height_of: Callable[[Message], int | None],
    ) -> None:
        self._steps = list(steps)
        self._later, self._strike, self._height_of = later, strike, height_of
        self._away: list[int] = []
        self._shunned: list[bytes] = []
        # What the lone replica has said of which block, and the blocks of which it has heard the phase.
        self._said: set[tuple[str, bytes]] = set()
        self._heard: set[bytes] = set()
        self._wait()

    def _wait(self) -> None:
        """Arm the next isolation and its timeout."""
        self._said.clear()
        self._heard.clear()
        if self._steps:
            waiting = self._steps[0]
            self._later(waiting.patience, lambda: self._end(waiting))

    def _end(self, step: Isolation) -> None:
        if self._steps and self._steps[0] is step:
            del self._steps[0]
            self._wait()

    @property
    def delay(self) -> int:
        """Current delay of withheld messages (ms); 0 if they are lost."""
        return self._steps[0].delay if self._steps else 0

    def drops(self, sender: int, receiver: int, message: Message) -> bool:
        """Return whether this message is withheld."""
        if self._steps:
            self._look(self._steps[0], sender, message)
        if sender in self._away or receiver in self._away or block_of(message) in self._shunned:
            return True
        if not self._steps:
            return False
        step = self._steps[0]
        if step.late != step.alone and step.late in (sender, receiver):
            return True
        if _kind_of(message) not in step.kinds or (self._height_of(message) or step.above + 1) <= step.above:
            return False
        if receiver == step.alone and _kind_of(message) == step.kinds[0]:
            self._heard.add(block_of(message))
        return receiver != step.alone

    def _look(self, step: Isolation, sender: int, message: Message) -> None:
        """Trigger the isolation if the message shows that the lone replica completed the phase."""
        block_hash = block_of(message)
        word = (_kind_of(message), block_hash)
        if sender != step.alone or not block_hash or word in self._said:
            return
        self._said.add(word)
        if block_hash in self._heard and word[0] != step.kinds[0]:
            self._for_a_while(self._away, sender, step)
            if step.shun:
                self._for_a_while(self._shunned, block_hash, step)
            self._strike(step)
            self._end(step)

    def _for_a_while(self, gone: list[T], one: T, step: Isolation) -> None:
        gone.append(one)
        self._later(step.lasting, lambda: gone.remove(one))


__all__ = ["Isolation", "Isolations", "block_of"]
