"""Tests that calm runs and a crashed leader cost what docs/reference/protocol-costs.md says."""

import re
import shutil
from collections import defaultdict
from itertools import pairwise
from pathlib import Path
from statistics import median

import pytest

from raclette import PROTOCOLS
from raclette.lab.scenario import run_seed, scenario_from
from raclette.primitives.units import MILLISECOND
from raclette.protocols.kit import example, examples
from raclette.protocols.kit.replica import IDLE_TICKS

PAGE = Path(__file__).parents[2] / "docs/reference/protocol-costs.md"
CELLS = [
    [cell.strip() for cell in line.split("|")[1:-1]] for line in PAGE.read_text().splitlines() if line[:3] == "| `"
]
COLUMNS = ("delays", "kinds", "messages", "timeout", "pause")
TABLE = {row[0].strip("`"): dict(zip(COLUMNS, row[1:], strict=True)) for row in CELLS if len(row) == 1 + len(COLUMNS)}
NODES, TOLERANCE, REPEAT_MS = 7, 0.1, 250
CASES = [(name, fidelity, delay_ms) for name in TABLE for fidelity in ("full", "engine") for delay_ms in (20, 100)]


@pytest.fixture(autouse=True)
def _kit_examples(tmp_path_factory, monkeypatch):
    """Make the kit's examples users' protocols, as `raclette new protocol --like` does."""
    folder = tmp_path_factory.getbasetemp() / "costs"
    if not folder.exists():
        folder.mkdir()
        for file in (Path(example.__file__), *Path(examples.__file__).parent.glob("[a-z]*.py")):
            shutil.copy(file, folder / f"costs_{file.name}")
    monkeypatch.setenv("RACLETTE_PATH", str(folder))


def timeout_ms(protocol, delay_ms):
    """Return a timeout that no calm round reaches, but short enough that a hop more or less exceeds the tolerance."""
    return {"simplex": 2, "hotstuff": 3, "streamlet": 4}.get(protocol, 6) * delay_ms


def run(protocol, fidelity, delay_ms, faults=()):
    """Run under steady load. A calm run keeps the default timeouts, unless an epoch sets its pace."""
    key, timeout = TABLE[protocol]["timeout"].strip("`"), timeout_ms(protocol, delay_ms)
    parameters = {"name": protocol if protocol in PROTOCOLS else f"costs_{protocol}"}
    if faults or key == "epoch_ms":
        parameters |= {key: timeout} | ({"delta_cap_ms": timeout} if key == "delta_ms" else {})
    # Four payments in each delay keep every leader busy. Engines get a batch whenever they could make a block.
    rate = 4_000 / delay_ms
    load = {"workload": {"count": 480, "rate": rate}, "stop": {"seconds": 1 + 0.12 * delay_ms}}
    if fidelity == "engine":
        load = {"workload": {"count": 480, "rate": rate}, "stop": {"blocks": 120}}
    network = {"model": "constant", "latency": f"{delay_ms}ms"}
    raw = {"nodes": NODES, "fidelity": fidelity, "protocol": parameters, "network": network, "faults": list(faults)}
    outcome = run_seed(scenario_from(raw | load), 1, record=True)
    assert outcome.violations == []
    return outcome


def check(measured, protocol, column, delay_ms, added=0):
    symbols = {"n": NODES, "d": delay_ms, "T": timeout_ms(protocol, delay_ms)}
    bounds = [eval(formula, symbols) for formula in re.findall("`(.*?)`", TABLE[protocol][column])]
    assert (1 - TOLERANCE) * bounds[0] <= measured <= (1 + TOLERANCE) * bounds[-1] + added, (column, bounds)


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "fidelity", "delay_ms"), CASES)
def test_calm_run_costs_what_the_specification_says(protocol, fidelity, delay_ms):
    outcome = run(protocol, fidelity, delay_ms)
    sent = outcome.report["messages"]
    check(outcome.metrics["finality-p50"], protocol, "delays", delay_ms)
    kinds = TABLE[protocol]["kinds"].split(", ")
    blocks, repeated = outcome.report["height"], 0
    if protocol not in ("pbft", "simplex"):  # on the kit, each replica repeats its last word of each kind to all
        repeated = outcome.report["virtual_ms"] // (IDLE_TICKS * REPEAT_MS) * len(kinds) * NODES * (NODES - 1)
    check(sum(sent.get(kind, 0) for kind in kinds) / blocks, protocol, "messages", delay_ms, added=repeated / blocks)


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "fidelity", "delay_ms"), CASES)
def test_crashed_leader_costs_what_the_specification_says(protocol, fidelity, delay_ms):
    crash = {"kind": "crash", "at": f"{1_000 + 30 * delay_ms}ms", "nodes": [0]}
    record = run(protocol, fidelity, delay_ms, [crash]).record
    times = defaultdict(list)
    for final in record.finals:
        if final.node and final.time < (1_000 + 110 * delay_ms) * MILLISECOND:
            times[final.node].append(final.time / MILLISECOND)
    pauses = [max(later - earlier for earlier, later in pairwise(finals)) for finals in times.values()]
    check(median(pauses), protocol, "pause", delay_ms)
