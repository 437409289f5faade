"""Tests that a custom protocol package can supply the same `lab` modules as a built-in protocol."""

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from raclette.lab.hunt import TACTICS, run_schedule
from raclette.lab.mutants import find_mutant, mutants_of
from raclette.protocols import find_protocol
from raclette.sim.harness.adapter import find_adapter

FILES = {
    "__init__": """
from raclette.protocols.pbft import Parameters, PbftEngine

class Engine(PbftEngine):
    def reward(self, number):
        return 0

make_engine = Engine
""",
    "lab/__init__": "",
    "lab/adapter": """
from raclette.protocols.pbft.lab.adapter import Pbft

class ADAPTER(Pbft):
    def draw_node_parameters(self, random, plain):
        return {"batch_delay_ms": 17}
""",
    "lab/boundary_values": """
from raclette.lab.hunt.boundary_values.case import expect

def ask(case):
    expect("reward", case.engine()[0].reward(5), 0)
""",
    "lab/bugs": """
import sys
from raclette.lab.mutants.contract import ON_ANY_CHAIN
from raclette.lab.mutants.planting import Swap, mutant

Engine = sys.modules[__name__.removesuffix(".lab.bugs")].Engine
SWAP = Swap(Engine, "reward", lambda self, number: 1)
HOSTS = (ON_ANY_CHAIN,)
MUTANTS = (mutant("Y1", "boxed", "pays a reward", source="this test", invariants=("rules",), swaps=(SWAP,)),)
""",
}


@pytest.fixture(autouse=True)
def boxed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    (tmp_path / "boxed" / "lab").mkdir(parents=True)
    for name, text in FILES.items():
        (tmp_path / "boxed" / f"{name}.py").write_text(text)
    monkeypatch.chdir(tmp_path)
    package = find_protocol("boxed").module.__name__
    yield
    for name in [name for name in sys.modules if f"{name}.".startswith(f"{package}.")]:
        del sys.modules[name]


def test_hunt_uses_adapter_of_custom_protocol() -> None:
    assert find_adapter("boxed").protocol == "boxed"
    assert TACTICS["catching-up"].draw("boxed", 0).parameters == {"batch_delay_ms": 17}


def test_custom_boundary_values_catch_custom_bug() -> None:
    schedule = TACTICS["borders"].draw("boxed", 0)
    assert run_schedule(TACTICS["borders"], schedule).checkers == ()
    assert run_schedule(TACTICS["borders"], schedule, "Y1").checkers == ("rules",)


def test_custom_protocol_hosts_only_bugs_of_its_roles() -> None:
    assert find_mutant("boxed", "C1").protocol == "boxed"
    assert {mutant.id for mutant in mutants_of("boxed")} & {"Y1", "N6", "T6", "P1"} == {"Y1", "N6"}
