"""Differential fuzzing of the native EVM against the plain one, or against the independent py-evm.

Both execute blocks generated from seeds and must agree. Each mismatch is printed with its seed and a shrunk block.
"""

# Raclette has two EVM interpreters ("machines"): "plain" runs as Python, and "native" is compiled. A "plot" is a
# generated test case (`programs.py`), and its `owners` are the initial accounts. Code consists of "pieces" that can be
# removed one by one. `fence` puts guard pages beside the native machine's memory, so that a stray access crashes.
import argparse
import sys
from collections.abc import Callable, Iterator
from functools import partial
from itertools import zip_longest
from typing import Any, NamedTuple

from raclette.lab.ethereum.guard_pages import SIDES, fence
from raclette.lab.ethereum.programs import RandomCase, RandomTransaction, plot_of
from raclette.lab.workers import Died, Workers
from raclette.ledgers.evm.contract import Message
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.machines import machine_called
from raclette.ledgers.evm.native.machine import kernels
from raclette.ledgers.evm.schedule import opcodes_of
from raclette.primitives.errors import CodeUnavailable
from raclette.system.usage import usable_cores

# Seeds per worker task.
_TASK_SEEDS = 100
# A worker that is silent for this long counts as hung.
_TIMEOUT_S = 300
# Most failing seeds that are shrunk and printed in detail.
_SHOWN = 10
# Reference implementations.
PLAIN, PY_EVM = "plain", "py-evm"


class Task(NamedTuple):
    """Seeds from `first` to before `end`; `fence` is the side of the guard pages, if any."""

    first: int
    end: int
    against: str = PLAIN
    fence: str | None = None


def play(plot: RandomCase, machine: str) -> Iterator[Any]:
    """Yield a machine's results, refusals and per-block state changes."""
    state = plot.start()
    make = machine_called(machine)
    for number, block in enumerate(plot.blocks, plot.environment.number):
        executor = make(plot.fork, plot.environment._replace(number=number), state)
        for transaction in block:
            yield executor.transact(transaction.message)
        # A block reward of 0 or 1 wei, so that both cases are compared.
        executor.credit(plot.environment.beneficiary, number % 2)
        changes = executor.changes()
        yield from changes.accounts.items()
        yield changes.codes
        state.apply(changes)


def _native_outputs(plot: RandomCase) -> Iterator[Any]:
    try:
        yield from play(plot, "native")
    except Exception as error:  # a difference like any other
        yield f"{type(error).__name__}: {error}"


def difference(plot: RandomCase, against: str = PLAIN) -> tuple[str, str] | None:
    """Return the first differing outputs as (reference, native), or None."""
    if against == PY_EVM:
        from raclette.lab.ethereum.py_evm_comparison import difference_from_py_evm

        mismatch = difference_from_py_evm(plot)
        return (plain(mismatch[0]), plain(mismatch[1])) if mismatch else None
    for expected, actual in zip_longest(play(plot, "plain"), _native_outputs(plot)):
        if expected != actual:
            return plain(expected), plain(actual)
    return None


# Shrinking


def _without(items: tuple[Any, ...]) -> Iterator[tuple[Any, ...]]:
    """Yield `items` without all elements, then without each half, each quarter … and each single one."""
    size = len(items)
    while size:
        for start in range(0, len(items), size):
            yield items[:start] + items[start + size :]
        size //= 2


def _smaller(plot: RandomCase) -> Iterator[RandomCase]:
    """Yield variants of the case with fewer blocks, fewer or simpler transactions, or less contract code."""
    for blocks in _without(plot.blocks):
        yield plot._replace(blocks=blocks)
    for at, block in enumerate(plot.blocks):
        variants = [*_without(block)]
        for index, transaction in enumerate(block):
            variants += [(*block[:index], simpler, *block[index + 1 :]) for simpler in _simpler(transaction)]
        for variant in variants:
            yield plot._replace(blocks=(*plot.blocks[:at], variant, *plot.blocks[at + 1 :]))
    for at, owner in enumerate(plot.owners):
        for pieces in _without(owner.pieces):
            yield plot._replace(owners=(*plot.owners[:at], owner._replace(pieces=pieces), *plot.owners[at + 1 :]))


def _simpler(transaction: RandomTransaction) -> Iterator[RandomTransaction]:
    message = transaction.message
    for pieces in _without(transaction.pieces):
        yield RandomTransaction(message._replace(data=b"".join(pieces)), pieces)
    for other in (message._replace(access_list=()), message._replace(authorizations=None), message._replace(value=0)):
        if other != message:
            yield transaction._replace(message=other)


def shrink(plot: RandomCase, is_wrong: Callable[[RandomCase], bool]) -> RandomCase:
    """Remove parts of `plot` for as long as `is_wrong` holds."""
    while smaller := next(filter(is_wrong, _smaller(plot)), None):
        plot = smaller
    return plot


# Reporting


def listing(code: bytes, fork: Fork) -> str:
    """Disassemble code."""
    opcodes, tokens, at = opcodes_of(fork), [], 0
    while at < len(code):
        # PUSH1 to PUSH32 (0x60 to 0x7F) are followed by `size` bytes of data, which are shown in place of the name.
        opcode, size = opcodes[code[at]], max(code[at] - 0x5F, 0) if code[at] < 0x80 else 0
        tokens.append(opcode.name if opcode else f"0x{code[at]:02x}")
        if size:
            tokens[-1] = "0x" + code[at + 1 : at + 1 + size].hex()
        at += 1 + size
    return " ".join(tokens)


def describe(plot: RandomCase) -> str:
    """Format a test case for reading."""
    lines = [f"fork {plot.fork.name.lower()}"]
    owners = [owner for owner in plot.owners if owner.pieces]
    lines += [f"0x{owner.address.hex()}: {listing(b''.join(owner.pieces), plot.fork)}" for owner in owners]
    for block in plot.blocks:
        lines += ["block", *(f"  {_fields(transaction.message)}" for transaction in block)]
    return "\n  ".join(lines)


def _fields(message: Message) -> str:
    """Format a message's non-empty fields."""
    return ", ".join(
        f"{name} {plain(value)}" for name, value in message._asdict().items() if value or name in ("to", "nonce")
    )


def plain(value: Any) -> str:
    """Format a value, with all nested bytes in hex."""
    if isinstance(value, bytes):
        return f"0x{value.hex()}"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{plain(key)}: {plain(entry)}" for key, entry in value.items()) + "}"
    if isinstance(value, tuple):
        names = getattr(value, "_fields", ())
        parts = [f"{name}=" for name in names] or [""] * len(value)
        return f"({', '.join(name + plain(part) for name, part in zip(parts, value, strict=True))})"
    return str(value)


def _fenced_difference(against: str, side: str | None, plot: RandomCase) -> tuple[str, str] | None:
    if side:
        fence(side)
    return difference(plot, against)


def run(task: Task) -> list[int]:
    """Return the task's seeds on which the machines disagree. Guard pages stay enabled in this process afterwards."""
    if task.fence:
        fence(task.fence)
    return [seed for seed in range(task.first, task.end) if difference(plot_of(seed), task.against)]


def search(tasks: Iterator[Task], jobs: int) -> Iterator[int]:
    """Yield the seeds on which the machines disagree or a worker crashes."""
    crashed: list[Task] = []
    with Workers(run, jobs, silence=_TIMEOUT_S) as workers:
        for task, result in workers.run(tasks):
            if not isinstance(result, Died):
                yield from result
            elif task.end - task.first == 1:
                yield task.first
            else:
                crashed.append(task)
    # A dead worker does not say which seed killed it, so repeat its seeds one at a time.
    for task in crashed:
        yield from search((task._replace(first=seed, end=seed + 1) for seed in range(task.first, task.end)), jobs)


def tell(seed: int, against: str = PLAIN, side: str | None = None) -> str:
    """Shrink a failing seed with guard pages on this side, and format the mismatch."""
    # Each attempt runs in a worker process, since it may crash or hang.
    with Workers(partial(_fenced_difference, against, side), 1, silence=_TIMEOUT_S) as worker:

        def ask(plot: RandomCase) -> tuple[str, str] | Died | None:
            return next(worker.run(iter([plot])))[1]

        small = shrink(plot_of(seed), lambda plot: ask(plot) is not None)
        mismatch = ask(small)
    texts = mismatch if isinstance(mismatch, tuple) else ("", str(mismatch))
    return f"seed {seed}\n  {against + ':':7} {texts[0][:600]}\n  native: {texts[1][:600]}\n  {describe(small)}"


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m raclette.lab.ethereum.differential_fuzzing", description=__doc__)
    parser.add_argument("--seeds", type=int, default=1_000, help="number of seeds")
    parser.add_argument("--first", type=int, default=0, metavar="SEED", help="first seed")
    parser.add_argument("--against", choices=(PLAIN, PY_EVM), default=PLAIN, help="reference implementation")
    parser.add_argument("--fence", choices=SIDES, help="put a guard page before or after each memory region")
    parser.add_argument("--jobs", type=int, default=usable_cores(), help="processes")
    options = parser.parse_args()
    for name, value in (("--seeds", options.seeds), ("--jobs", options.jobs)):
        if value < 1:
            parser.error(f"{name} is {value}; expected at least 1")
    return options


def main() -> int:
    """Run the fuzzer. Return 1 if the machines disagreed or one crashed, 2 if the native one is missing."""
    options = _options()
    try:
        kernels()  # load the compiled code now, to fail before any worker starts
    except CodeUnavailable as error:
        print(f"the native machine cannot run: {error}")
        return 2
    end = options.first + options.seeds
    firsts = range(options.first, end, _TASK_SEEDS)
    tasks = (Task(first, min(first + _TASK_SEEDS, end), options.against, options.fence) for first in firsts)
    failures = 0
    for seed in search(tasks, options.jobs):
        failures += 1
        print(f"\n{tell(seed, options.against, options.fence)}" if failures <= _SHOWN else f"seed {seed}", flush=True)
    print(f"{options.seeds} seeds, {failures} of them wrong")
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
