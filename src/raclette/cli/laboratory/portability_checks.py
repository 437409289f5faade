"""Determinism check of a custom protocol or ledger across clocks, random seeds and set orders.

Several processes, each with its own `place`, run the start of the exam, and their outputs are compared.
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
from raclette.system.interpreters import python_command

# Each costs half a second. A set of two has the same order in every other one, but samples make many sets.
PLACES = 2
# Clock offset between processes; a day and a second, to expose code that reads days or odd seconds.
APART_S = 86_401
# Events of a protocol's world that are compared: some dozens of blocks.
EVENTS = 1_000


def questions(kind: str, name: str) -> Iterator[Question]:
    """Yield the exam's determinism question. Raises InvariantBroken."""
    yield Question(
        "results are the same on other machines",
        "do not depend on clocks, randomness, hash() or set order: sort sets, and take the time from events",
    )
    first, *others = _told(kind, name)
    for other in others:
        for here, there in zip_longest(first, other, fillvalue=("nothing", "")):
            if here != there:
                raise InvariantBroken(f"{kind} exam: two processes diverge from {here[0]} on")


def _told(kind: str, name: str) -> list[list[tuple[str, str]]]:
    """Return the steps that each process reports."""
    command = python_command("-m", __name__, kind, name, may_use_folder=False)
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
    """Yield the encoded messages that the engines exchange, after the results of a mining rule."""
    from raclette.exams.mining import results
    from raclette.exams.protocols import world_of
    from raclette.protocols import find_protocol

    if (protocol := find_protocol(name)).has_mining_rule:
        yield from results(protocol)
    world = world_of(name)
    with suppress(Exception):  # the exam asks about that, and says more
        world.run(EVENTS)
    for number, (_, message) in enumerate(world.sent):
        yield f"message {number}, {message.kind}", world[0].engine.encode(message).hex()


def _of_ledger(name: str) -> Iterator[tuple[str, str]]:
    """Yield a digest of the state after each sample transaction."""
    from raclette.exams.ledger.samples import begin, run
    from raclette.exams.ledgers import exam_of

    make, samples = exam_of(name)
    ledger, state, valid = begin(make, samples)
    for number, transaction in enumerate(valid):
        said = getattr(transaction.detail, "data", b"")[:60].decode(errors="replace")
        _, state = run(ledger, samples.context, [transaction], state, strict=False)
        yield f"transaction {number}, {said}", keccak256(repr(sorted(state.items())).encode()).hex()


def _move(place: int) -> None:
    """Shift all of Python's clocks forward by `place` times APART_S."""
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
    """Run one process. Its result is the last line, after anything that the module prints."""
    _move(int(place))
    steps: list[tuple[str, str]] = []
    with suppress(Exception):
        steps.extend({"protocol": _of_protocol, "ledger": _of_ledger}[kind](name))
    print("\n" + json.dumps(steps), end="")


if __name__ == "__main__":
    main(*sys.argv[1:])
