"""Determinism check of a custom protocol or ledger across clocks, random seeds and set orders.

`raclette exam` calls `questions`, which starts this module in several subprocesses. Each has a different hash seed and
clock offset, runs the same short workload, and prints its *steps* as (description, value) pairs. All processes must
report the same steps.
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

# Each process costs half a second. Two hash seeds give a two-element set the same order half of the time, but the
# workload makes many sets, so two processes are enough.
PROCESSES = 2
# Clock offset between processes; a day and a second, to expose code that reads days or odd seconds.
CLOCK_OFFSET_S = 86_401
# Simulated events for which a protocol runs: enough for some dozens of blocks.
EVENTS = 1_000


def questions(kind: str, name: str) -> Iterator[Question]:
    """Yield the description of the check, and run the check when resumed. Raises InvariantBroken if it fails."""
    yield Question(
        "results are the same on other machines",
        "do not depend on clocks, randomness, hash() or set order: sort sets, and take the time from events",
    )
    first, *others = _collect_steps(kind, name)
    for other in others:
        for first_step, other_step in zip_longest(first, other, fillvalue=("nothing", "")):
            if first_step != other_step:
                raise InvariantBroken(f"{kind} exam: two processes diverge from {first_step[0]} on")


def _collect_steps(kind: str, name: str) -> list[list[tuple[str, str]]]:
    """Return the steps that each process reports."""
    command = python_command("-m", __name__, kind, name, may_use_folder=False)  # no imports from the current folder
    processes = [
        subprocess.Popen(
            [*command, str(index)],
            env=os.environ | {"PYTHONHASHSEED": str(index + 1)},
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        )
        for index in range(PROCESSES)
    ]
    last_lines = [process.communicate()[0].rpartition("\n")[2] for process in processes]
    return [[(step, value) for step, value in json.loads(line or "[]")] for line in last_lines]


def _protocol_steps(name: str) -> Iterator[tuple[str, str]]:
    """Yield the messages that the engines exchange. For a variant of Bitcoin's rules, its results come first."""
    from raclette.exams.mining import results
    from raclette.exams.protocols import world_of
    from raclette.protocols import find_protocol

    if (protocol := find_protocol(name)).has_mining_rule:
        yield from results(protocol)
    world = world_of(name)  # a small simulated network; `world[0]` is its first node
    with suppress(Exception):  # the rest of the exam reports such errors in more detail
        world.run(EVENTS)
    for number, (_, message) in enumerate(world.sent):
        yield f"message {number}, {message.kind}", world[0].engine.encode(message).hex()


def _ledger_steps(name: str) -> Iterator[tuple[str, str]]:
    """Yield a digest of the state after each sample transaction."""
    from raclette.exams.ledger.samples import begin, run
    from raclette.exams.ledgers import exam_of

    make_ledger, samples = exam_of(name)
    ledger, state, valid_transactions = begin(make_ledger, samples)
    for number, transaction in enumerate(valid_transactions):
        data_preview = getattr(transaction.detail, "data", b"")[:60].decode(errors="replace")
        _, state = run(ledger, samples.context, [transaction], state, strict=False)
        yield f"transaction {number}, {data_preview}", keccak256(repr(sorted(state.items())).encode()).hex()


def _shift_clocks(index: int) -> None:
    """Shift all of Python's clocks forward by `index` times CLOCK_OFFSET_S."""
    offset_s = index * CLOCK_OFFSET_S

    def shifted(clock: Callable[[], Any], amount: int) -> Callable[[], Any]:
        return lambda: clock() + amount

    for name in ("time", "monotonic", "perf_counter"):
        setattr(time, name, shifted(getattr(time, name), offset_s))
        setattr(time, name + "_ns", shifted(getattr(time, name + "_ns"), offset_s * SECOND))

    class Later(datetime.datetime):
        @classmethod
        def now(cls, tz: datetime.tzinfo | None = None) -> Later:
            return cls.fromtimestamp(time.time(), tz)

    class LaterDay(datetime.date):
        @classmethod
        def today(cls) -> LaterDay:
            return cls.fromtimestamp(time.time())

    datetime.datetime, datetime.date = Later, LaterDay  # type: ignore[misc]


def main(kind: str, name: str, index: str) -> None:
    """Run one process. Its result is the last line, after anything that the module prints."""
    _shift_clocks(int(index))
    steps: list[tuple[str, str]] = []
    with suppress(Exception):
        steps.extend({"protocol": _protocol_steps, "ledger": _ledger_steps}[kind](name))
    print("\n" + json.dumps(steps), end="")


if __name__ == "__main__":
    main(*sys.argv[1:])
