"""Each kind of compiled code under Python's debugging allocator, which overwrites freed memory and fences the rest."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

SOURCE = Path(__file__).parents[1] / "src/raclette"
ARRAYS = """
from raclette.sim.engines import run_engines
from raclette.sim.pow import run_pow
for run in (run_engines, run_pow):
    assert run(kernel="fast", nodes=12, blocks=3).digest == run(kernel="reference", nodes=12, blocks=3).digest
"""
BYTES = """
from raclette.chain.compiled_functions import enable_compiled_functions
from raclette.chain.trie.persistent import trie_of_mapping
from raclette.ledgers import make_ledger
from raclette.ledgers.bank.samples import sample_transfers
def results():
    senders = [make_ledger("bank", {}, 1).decode(raw).sender for raw in sample_transfers(5, 1, 1)]
    return senders, trie_of_mapping({bytes(size): bytes(size) for size in range(1, 300)}, secure=True).root_hash
plain = results()
assert enable_compiled_functions()
assert results() == plain
"""
EVM = """
from raclette.lab.ethereum.differential_fuzzing import difference
from raclette.lab.ethereum.programs import generate_case
for seed in range(20):
    assert not difference(generate_case(seed), "plain")
"""
MINER = """
from raclette.live.miner.kernel import VectorKernel, is_hit, native_lanes
first = next(nonce for nonce in range(10_000) if is_hit(bytes(32), nonce, 1 << 248))
assert VectorKernel(native_lanes(), None).search(bytes(32), 1 << 248, 0, 10_000) == first
"""
# A program for each file that loads machine code.
PROGRAMS = {
    "compiler/arrays/compiled.py": ARRAYS,
    "compiler/bytes_code.py": BYTES,
    "ledgers/evm/native/machine.py": EVM,
    "live/miner/kernel.py": MINER,
}

pytestmark = pytest.mark.slow


def test_each_kind_of_compiled_code_has_a_program():
    loaders = (file for file in SOURCE.rglob("*.py") if b"MachineCode(" in file.read_bytes())
    assert {file.relative_to(SOURCE).as_posix() for file in loaders} == set(PROGRAMS)


@pytest.mark.parametrize("loader", PROGRAMS)
def test_compiled_code_equals_its_reference_under_the_debugging_allocator(loader):
    command = [sys.executable, "-X", "dev", "-c", PROGRAMS[loader]]
    done = subprocess.run(command, env=os.environ | {"PYTHONMALLOC": "debug"}, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
