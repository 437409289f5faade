"""What other computers make of somebody's own protocol or ledger: their clocks, their chances and their orders of sets
are others, and yet all replicas must come to the same.

So the same exam's beginning is written out by several processes, each of which is told its `place`.
"""

import datetime
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import zip_longest
from typing import Any

from raclette.primitives.errors import InvariantBroken
from raclette.primitives.hashing import keccak256
from raclette.primitives.question import Question
from raclette.primitives.units import SECOND

# Each costs half a second. A set of two has the same order in every other one, but samples make many sets.
PLACES = 2
# By how much a clock differs from the one before: whoever looks at days or at odd seconds notices.
APART_S = 86_401
# Events of a protocol's world that are compared: some dozens of blocks.
EVENTS = 1_000


def questions(kind: str, name: str) -> Iterator[Question]:
    """The part of the exam that asks this; raises InvariantBroken."""
    yield Question(
        "other computers come to the same",
        "no clock, no chance, no hash() and no order of a set: sort what comes from one; time comes with events",
    )
    first, *others = _told(kind, name)
    for other in others:
        for here, there in zip_longest(first, other, fillvalue=("nothing", "")):
            if here != there:
                raise InvariantBroken(f"{kind} exam: two computers differ from {here[0]} on")


def _told(kind: str, name: str) -> list[list[tuple[str, str]]]:
    """By each process."""
    command = [sys.executable, "-P", "-m", __name__, kind, name]
    started = [
        subprocess.Popen(
            [*command, str(place)],
            env=os.environ | {"PYTHONHASHSEED": str(place + 1)},
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        )
        for place in range(PLACES)
    ]
    last = [process.communicate()[0].rpartition("\n")[2] for process in started]
    return [[(step, value) for step, value in json.loads(line or "[]")] for line in last]


def _of_protocol(name: str) -> Iterator[tuple[str, str]]:
    """What engines say to each other."""
    from raclette.exams.protocols import world_of

    world = world_of(name)
    with suppress(Exception):  # the exam asks about that, and says more
        world.run(EVENTS)
    for number, (_, message) in enumerate(world.messages):
        yield f"message {number}, {message.kind}", world.subjects[0].engine.encode(message).hex()


def _of_ledger(name: str) -> Iterator[tuple[str, str]]:
    """The states to which the samples lead."""
    from raclette.exams.ledger.samples import begin, run
    from raclette.exams.ledgers import exam_of

    make, samples = exam_of(name)
    ledger, state, valid = begin(make, samples)
    for number, transaction in enumerate(valid):
        said = getattr(transaction.detail, "data", b"")[:60].decode(errors="replace")
        _, state = run(ledger, samples.context, [transaction], state, strict=False)
        yield f"transaction {number}, {said}", keccak256(repr(sorted(state.items())).encode()).hex()


def _move(place: int) -> None:
    """To where it is later, on all clocks that Python has."""
    apart = place * APART_S

    def later(clock: Callable[[], Any], amount: int) -> Callable[[], Any]:
        return lambda: clock() + amount

    for name in ("time", "monotonic", "perf_counter"):
        setattr(time, name, later(getattr(time, name), apart))
        setattr(time, name + "_ns", later(getattr(time, name + "_ns"), apart * SECOND))

    class Later(datetime.datetime):
        @classmethod
        def now(cls, tz: datetime.tzinfo | None = None) -> "Later":
            return cls.fromtimestamp(time.time(), tz)

    class LaterDay(datetime.date):
        @classmethod
        def today(cls) -> "LaterDay":
            return cls.fromtimestamp(time.time())

    datetime.datetime, datetime.date = Later, LaterDay  # type: ignore[misc]


def main(kind: str, name: str, place: str) -> None:
    """One of the processes. What the module itself prints comes before its only line."""
    _move(int(place))
    steps: list[tuple[str, str]] = []
    with suppress(Exception):
        steps.extend({"protocol": _of_protocol, "ledger": _of_ledger}[kind](name))
    print("\n" + json.dumps(steps), end="")


if __name__ == "__main__":
    main(*sys.argv[1:])
