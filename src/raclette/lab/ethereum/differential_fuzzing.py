"""Differential fuzzing of the native EVM against the plain one, or against the independent py-evm.

Both execute blocks generated from seeds and must agree. Each mismatch is printed with its seed and a shrunk block.
"""

# The docstring above is the command's help. Raclette has two EVM interpreters ("machines"): "plain" runs as Python, and
# "native" is compiled. A bug in the latter can kill its process, so cases run in `Workers`, which return `Died` for a
# crash or hang. `main` takes two steps:
# 1. `failing_seeds` generates a test case from each seed, and looks for a `difference`.
# 2. `shrink_and_report` removes parts of a failing case while it still fails in any way.
# A case has initial accounts (`owners`) and blocks of transactions. An account's code and a transaction's data are
# joined from `pieces`, the units that shrinking removes. `fence(side)` puts a guard page "before" or "after" each
# memory region of the native machine for the rest of the process, so that a stray access crashes.
import argparse
import sys
from collections.abc import Callable, Iterator
from functools import partial
from itertools import zip_longest
from typing import Any, NamedTuple

from raclette.lab.ethereum.guard_pages import SIDES, fence
from raclette.lab.ethereum.programs import RandomCase, RandomTransaction, generate_case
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
_FAILURES_SHOWN = 10
# Reference implementations.
PLAIN, PY_EVM = "plain", "py-evm"


class Task(NamedTuple):
    """A worker's seeds, `range(first, end)`. `against` is the reference; `fence` the guard pages' side, if any."""

    first: int
    end: int
    against: str = PLAIN
    fence: str | None = None


def execute_case(case: RandomCase, machine: str) -> Iterator[Any]:
    """Yield what to compare. For each block: each transaction's result or refusal, each changed account, new code."""
    state = case.start()  # the state before the first block
    make_machine = machine_called(machine)
    for number, block in enumerate(case.blocks, case.environment.number):
        executor = make_machine(case.fork, case.environment._replace(number=number), state)  # for one block
        for transaction in block:
            yield executor.transact(transaction.message)
        # A block reward of 0 or 1 wei, so that crediting nothing is compared too.
        executor.credit(case.environment.beneficiary, number % 2)
        changes = executor.changes()
        yield from changes.accounts.items()
        yield changes.codes
        state.apply(changes)


def _native_outputs(case: RandomCase) -> Iterator[Any]:
    try:
        yield from execute_case(case, "native")
    except Exception as error:  # becomes an output, which matches none of the plain machine's
        yield f"{type(error).__name__}: {error}"


def difference(case: RandomCase, against: str = PLAIN) -> tuple[str, str] | None:
    """Return the first differing outputs as (reference, native), or None."""
    if against == PY_EVM:
        from raclette.lab.ethereum.py_evm_comparison import difference_from_py_evm

        mismatch = difference_from_py_evm(case)
        return (format_value(mismatch[0]), format_value(mismatch[1])) if mismatch else None
    for expected, actual in zip_longest(execute_case(case, "plain"), _native_outputs(case)):
        if expected != actual:
            return format_value(expected), format_value(actual)
    return None


# Shrinking


def _with_chunks_removed(items: tuple[Any, ...]) -> Iterator[tuple[Any, ...]]:
    """Yield `items` without all elements, then without each half, each quarter … and each single one."""
    size = len(items)
    while size:
        for start in range(0, len(items), size):
            yield items[:start] + items[start + size :]
        size //= 2


def _smaller_cases(case: RandomCase) -> Iterator[RandomCase]:
    """Yield variants of the case with fewer blocks, fewer or simpler transactions, or less contract code."""
    for blocks in _with_chunks_removed(case.blocks):
        yield case._replace(blocks=blocks)
    for at, block in enumerate(case.blocks):
        variants = [*_with_chunks_removed(block)]
        for index, transaction in enumerate(block):
            variants += [
                (*block[:index], simpler, *block[index + 1 :]) for simpler in _simpler_transactions(transaction)
            ]
        for variant in variants:
            yield case._replace(blocks=(*case.blocks[:at], variant, *case.blocks[at + 1 :]))
    for at, account in enumerate(case.owners):
        for pieces in _with_chunks_removed(account.pieces):
            yield case._replace(owners=(*case.owners[:at], account._replace(pieces=pieces), *case.owners[at + 1 :]))


def _simpler_transactions(transaction: RandomTransaction) -> Iterator[RandomTransaction]:
    message = transaction.message
    for pieces in _with_chunks_removed(transaction.pieces):
        yield RandomTransaction(message._replace(data=b"".join(pieces)), pieces)
    # Clear one optional field at a time. An unchanged message would make `shrink` loop for ever.
    for other in (message._replace(access_list=()), message._replace(authorizations=None), message._replace(value=0)):
        if other != message:
            yield transaction._replace(message=other)


def shrink(case: RandomCase, is_wrong: Callable[[RandomCase], bool]) -> RandomCase:
    """Replace `case` by its first smaller variant that `is_wrong`, and repeat until there is none."""
    while smaller := next(filter(is_wrong, _smaller_cases(case)), None):
        case = smaller
    return case


# Reporting


def disassemble(code: bytes, fork: Fork) -> str:
    """Return the code as opcode names and pushed values."""
    opcodes, tokens, at = opcodes_of(fork), [], 0
    while at < len(code):
        # PUSH1 to PUSH32 (0x60 to 0x7F) are followed by `size` bytes of data, which are shown in place of the name.
        opcode, size = opcodes[code[at]], max(code[at] - 0x5F, 0) if code[at] < 0x80 else 0
        tokens.append(opcode.name if opcode else f"0x{code[at]:02x}")
        if size:
            tokens[-1] = "0x" + code[at + 1 : at + 1 + size].hex()
        at += 1 + size
    return " ".join(tokens)


def describe(case: RandomCase) -> str:
    """Format a test case for reading."""
    lines = [f"fork {case.fork.name.lower()}"]
    contracts = [account for account in case.owners if account.pieces]
    lines += [f"0x{account.address.hex()}: {disassemble(b''.join(account.pieces), case.fork)}" for account in contracts]
    for block in case.blocks:
        lines += ["block", *(f"  {_format_message(transaction.message)}" for transaction in block)]
    return "\n  ".join(lines)


def _format_message(message: Message) -> str:
    """Format a message's non-empty fields, and always `to` (empty in a contract creation) and `nonce`."""
    return ", ".join(
        f"{name} {format_value(value)}" for name, value in message._asdict().items() if value or name in ("to", "nonce")
    )


def format_value(value: Any) -> str:
    """Format a value, with all nested bytes in hex."""
    if isinstance(value, bytes):
        return f"0x{value.hex()}"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{format_value(key)}: {format_value(entry)}" for key, entry in value.items()) + "}"
    if isinstance(value, tuple):
        names = getattr(value, "_fields", ())  # only a named tuple has them
        parts = [f"{name}=" for name in names] or [""] * len(value)
        return f"({', '.join(name + format_value(part) for name, part in zip(parts, value, strict=True))})"
    return str(value)


def _fenced_difference(against: str, side: str | None, case: RandomCase) -> tuple[str, str] | None:
    if side:
        fence(side)
    return difference(case, against)


def run(task: Task) -> list[int]:
    """Return the task's seeds on which the machines disagree. Guard pages stay enabled in this process afterwards."""
    if task.fence:
        fence(task.fence)
    return [seed for seed in range(task.first, task.end) if difference(generate_case(seed), task.against)]


def failing_seeds(tasks: Iterator[Task], jobs: int) -> Iterator[int]:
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
        yield from failing_seeds(
            (task._replace(first=seed, end=seed + 1) for seed in range(task.first, task.end)), jobs
        )


def shrink_and_report(seed: int, against: str = PLAIN, side: str | None = None) -> str:
    """Shrink a failing seed with guard pages on this side, and format the mismatch."""
    # Each attempt runs in a worker process, since it may crash or hang.
    with Workers(partial(_fenced_difference, against, side), 1, silence=_TIMEOUT_S) as worker:

        def compare_in_worker(case: RandomCase) -> tuple[str, str] | Died | None:
            _, result = next(worker.run(iter([case])))
            return result

        shrunk = shrink(generate_case(seed), lambda case: compare_in_worker(case) is not None)
        mismatch = compare_in_worker(shrunk)
    # Without two outputs, show how the worker died, or "None" if the failure did not recur.
    expected, actual = mismatch if isinstance(mismatch, tuple) else ("", str(mismatch))
    return f"seed {seed}\n  {against + ':':7} {expected[:600]}\n  native: {actual[:600]}\n  {describe(shrunk)}"


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m raclette.lab.ethereum.differential_fuzzing", description=__doc__)
    parser.add_argument("--seeds", type=int, default=1_000, help="number of seeds")
    parser.add_argument("--first", type=int, default=0, metavar="SEED", help="first seed")
    parser.add_argument("--against", choices=(PLAIN, PY_EVM), default=PLAIN, help="reference implementation")
    parser.add_argument("--fence", choices=SIDES, help="put a guard page before or after each memory region")
    parser.add_argument("--jobs", type=int, default=usable_cores(), help="number of worker processes")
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
    for seed in failing_seeds(tasks, options.jobs):
        failures += 1
        print(
            f"\n{shrink_and_report(seed, options.against, options.fence)}"
            if failures <= _FAILURES_SHOWN
            else f"seed {seed}",
            flush=True,
        )
    print(f"{options.seeds} seeds, {failures} of them wrong")
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
