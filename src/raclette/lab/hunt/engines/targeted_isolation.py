"""A network that waits for the moment at which one replica knows more than all others, and takes it away then.

Faults on a clock, or by rounds, meet that moment by luck. Here the network looks at what is said: it lets one replica
alone hear a phase, and who then says something new about the block (COMMIT, after the others' PREPAREs) has shown that
it knows. That word is lost already, with everything else from there, and whoever was kept away until then is back. So
the others go on, know nothing of it, and may well decide otherwise.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TypeVar

from raclette.engine.message import Message

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Ambush:
    """Of blocks above the height `above`, `alone` alone hears messages of these `kinds`, while `late` hears nothing and
    is not heard. From the moment at which `alone` shows that the first of the kinds has told it something, it is away
    for `lasting` ms (0: until the world heals), and the rest is over. With `shun` nothing that names the block passes
    for as long, so that others come up with another one. `down` are those who crash at that moment ("alone", "others",
    "all"; nobody by default): `alone` is down while it is away, the others are back at once, and remember only what is
    on their disks. What is withheld is lost, or (`delay`) comes so many ms late.

    One ambush follows the other; one whose moment has not come after `patience` ms is given up."""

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
        """Does this place crash?"""
        return self.down == "all" or (bool(self.down) and (self.down == "alone") == (place == self.alone))


def block_of(message: Message) -> bytes:
    """The hash of the block that a message is about, or an engine's message inside it; empty if it names none."""
    message = getattr(message, "inner", None) or message
    header = getattr(message, "header", None)
    block_hash: bytes = header.hash if header is not None else getattr(message, "block_hash", b"")
    return block_hash


def _kind_of(message: Message) -> str:
    """As an adapter names it: that of the message inside, if there is one."""
    return (getattr(message, "inner", None) or message).kind


class Ambushes:
    """Those of one schedule. `later(ms, action)` does something after a while; `strike(ambush)` is told of a moment."""

    def __init__(
        self,
        steps: Sequence[Ambush],
        later: Callable[[int, Callable[[], None]], None],
        strike: Callable[[Ambush], None],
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
        """For the moment of the next one, but not for ever."""
        self._said.clear()
        self._heard.clear()
        if self._steps:
            waiting = self._steps[0]
            self._later(waiting.patience, lambda: self._end(waiting))

    def _end(self, step: Ambush) -> None:
        if self._steps and self._steps[0] is step:
            del self._steps[0]
            self._wait()

    @property
    def delay(self) -> int:
        """How late what is withheld now arrives (ms); 0: never."""
        return self._steps[0].delay if self._steps else 0

    def drops(self, sender: int, receiver: int, message: Message) -> bool:
        """Is this message withheld?"""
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

    def _look(self, step: Ambush, sender: int, message: Message) -> None:
        """Has the lone replica shown that it knows?"""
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

    def _for_a_while(self, gone: list[T], one: T, step: Ambush) -> None:
        gone.append(one)
        self._later(step.lasting, lambda: gone.remove(one))


__all__ = ["Ambush", "Ambushes", "block_of"]
