"""Differential and memory-safety tests of the EVM implementations: they agree, and native code stays in bounds."""

import ctypes
import faulthandler
import signal

import psutil
import pytest
from evm_world import World

from raclette.lab.ethereum.differential_fuzzing import Task, difference, run, shrink
from raclette.lab.ethereum.guard_pages import SIDES, fence
from raclette.lab.ethereum.programs import generate_case
from raclette.lab.workers import Died, Workers
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.native import machine as native_machine
from raclette.ledgers.evm.native import memory_pool
from raclette.ledgers.evm.native.regions import Region
from raclette.ledgers.evm.opcodes import Op
from raclette.primitives.randomness import Random
from raclette.system.usage import physical_memory


def between_fences(function, item):
    """Run a function in a process whose memory regions end at guard pages; return its result or its death."""
    with Workers(function, 1) as workers:
        return next(workers.run(iter([item])))[1]


def _go_too_far(side):
    faulthandler.disable()
    fence(side)
    region = Region(1_000)
    ctypes.memset(region.address, 1, region.size)
    ctypes.memset(region.address + (region.size if side == "after" else -1), 1, 1)


@pytest.mark.parametrize("side", SIDES)
def test_one_byte_too_far_ends_the_process(side):
    assert between_fences(_go_too_far, side) == Died(-signal.SIGSEGV)


@pytest.mark.slow
def test_both_machines_agree_on_what_seeds_make_up():
    """More of them: make evm-fuzz SEEDS=100000."""
    assert between_fences(run, Task(0, 40, fence="after")) == []


@pytest.mark.slow
def test_py_evm_agrees_with_the_compiled_machine():
    """More of them: make evm-fuzz SEEDS=100000 AGAINST=py-evm."""
    assert run(Task(0, 40, "py-evm")) == []


def test_shrinker_minimises_a_failing_block():
    def has_mistake(plot):
        return any(piece[-1:] == bytes([Op.SSTORE]) for owner in plot.owners for piece in owner.pieces)

    small = shrink(generate_case(1), has_mistake)
    assert has_mistake(small)
    assert sum(len(owner.pieces) for owner in small.owners) == 1
    assert not small.blocks
    assert difference(small) is None


def _create_deeply(gas):
    fence("after")
    memory_pool.CHUNK_BYTES = 2**20  # or want of room for codes has the journal enlarged, too
    world = World("native")
    code = "CODESIZE 0 0 CODECOPY CODESIZE 0 0 CREATE POP 1 0 RETURN"
    return world.run(code, gas=gas).succeeded


def test_hundred_nested_creations_do_not_overflow_the_journal():
    """Each adds its new code to the journal, with no step in between that checks for room."""
    assert between_fences(_create_deeply, 5_100_000) is True


def _fill_everything(machine):
    fence("after")
    world = World(machine, fork=Fork.CANCUN)
    count = "0 JUMPDEST DUP1 DUP1 SSTORE DUP1 DUP1 TSTORE DUP1 BALANCE POP 1 ADD DUP1 600 GT 2 JUMPI"
    result = world.run(f"{count} 1 2 3 4 500000 0 LOG4 400000 0 RETURN", gas=30_000_000)
    return result, world.state.storage


def test_native_machine_grows_for_accounts_slots_logs_and_output():
    """600 accounts are met, as many slots written, half a megabyte is logged."""
    result, storage = between_fences(_fill_everything, "native")
    assert result.succeeded
    assert (result, storage) == between_fences(_fill_everything, "plain")


def _signed(number):
    return number - 2**256 if number >> 255 else number


def _quotient(a, b):
    """Rounded towards zero, as division with signs is."""
    return 0 if b == 0 else abs(a) // abs(b) * (1 if (a < 0) == (b < 0) else -1)


def divide_in_all_ways(world, random, count):
    """Yield `count` pairs of the machine's results and Python's."""
    words = "CALLDATALOAD 32 CALLDATALOAD 0 CALLDATALOAD"
    ways = ("DIV", "MOD", "SDIV", "SMOD", "ADDMOD", "MULMOD")
    code = " ".join(f"64 {words} {way} {32 * place} MSTORE" for place, way in enumerate(ways)) + " 192 0 RETURN"
    contract = world.contract(code)
    machine = world.make(world.fork, world.environment, world.state)
    digits = (0, 0, 1, 2**63, 2**63 - 1, 2**64 - 1, 2**64 - 2)
    for _ in range(count):
        numbers = []
        for _ in range(3):
            parts = [random.next64() if random.chance(1, 4) else random.choice(digits) for _ in range(4)]
            numbers.append(sum(part << 64 * place for place, part in enumerate(parts)))
        a, b, c = numbers
        data = b"".join(number.to_bytes(32) for number in numbers)
        output = machine.transact(world.message(contract, data=data, free=True)).output
        quotient = _quotient(_signed(a), _signed(b))
        rest = _signed(a) - quotient * _signed(b) if b else 0
        expected = (
            a // b if b else 0,
            a % b if b else 0,
            quotient,
            rest,
            (a + b) % c if c else 0,
            a * b % c if c else 0,
        )
        yield output, b"".join((number % 2**256).to_bytes(32) for number in expected)


def test_division_of_numbers_with_extreme_digits():
    """Where a digit of the quotient is guessed too high, and where digits carry."""
    for said, expected in divide_in_all_ways(World("native"), Random(5), 400):
        assert said == expected


def add_without_cached_rules(_):
    native_machine._fork_constants.cache_clear()
    native_machine._opcode_rules = native_machine._opcode_rules.__wrapped__
    world = World("native")
    return world.send(world.contract("1 2 ADD")).gas_used


@pytest.mark.slow
def test_machine_keeps_a_table_of_rules_that_the_cache_has_not_kept():
    """That happens to one of two threads that start their first machines at once."""
    assert between_fences(add_without_cached_rules, None) == 21_009


@pytest.mark.slow
def test_process_forks_although_its_regions_exceed_the_memory():
    regions = [Region(1 << 30) for _ in range(((physical_memory() + psutil.swap_memory().total) >> 30) + 4)]
    assert between_fences(abs, -len(regions)) == len(regions)
