"""Tests of every protocol with every ledger, simulated and as real processes; neither may depend on the other.

The pairs come from the registries, so new protocols and ledgers are covered. The suite simulates all of them; as
processes it runs only `LIVE`, and `make matrix` the others (about five minutes).
"""

import asyncio
import os
from pathlib import Path

import pytest

from raclette import LEDGERS, PROTOCOLS, SimConfig, simulate
from raclette.deploy.links import Loopback
from raclette.lab.testbed.run import run_on_processes
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.config import Workload
from raclette.sim.faults import Crash

PAIRS = [(protocol, ledger) for protocol in PROTOCOLS for ledger in LEDGERS]
# Each ledger but `bank`, which most tests use, on a fast protocol: ballot's voting window alone takes longer.
LIVE = (("senate", "coins"), ("pbft", "poll"), ("simplex", "data"), ("pbft", "evm"), ("simplex", "community"))
COUNT = 24
# Each account sends at least twice, so nonces increase and change is spent again.
ACCOUNTS = 9


def config(protocol: str, ledger: str, **more: object) -> SimConfig:
    workload = Workload(count=COUNT, interval=100 * MILLISECOND)
    settings = {"nodes": 4, "accounts": ACCOUNTS, "workload": workload, "duration": 3 * SECOND, **more}
    return SimConfig(protocol=protocol, ledger=ledger, **settings)  # type: ignore[arg-type]


@pytest.mark.end_to_end
@pytest.mark.parametrize(("protocol", "ledger"), PAIRS)
def test_simulated_all_agree_although_a_node_crashes(protocol: str, ledger: str) -> None:
    crash = Crash(at=1500 * MILLISECOND, node=1, lasting=SECOND)
    report = simulate(config(protocol, ledger, faults=(crash,)))
    assert report.violations == []
    assert report.agreed
    assert (report.transactions, report.crashes) == (COUNT, 1)


def test_every_ledger_runs_as_processes_with_the_suite() -> None:
    assert set(LIVE) <= set(PAIRS)
    assert {ledger for _, ledger in LIVE} | {"bank"} == set(LEDGERS)


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.parametrize(("protocol", "ledger"), PAIRS)
def test_as_processes_all_agree(protocol: str, ledger: str, tmp_path: Path) -> None:
    if (protocol, ledger) not in LIVE and not os.environ.get("RACLETTE_MATRIX"):
        pytest.skip("with `make matrix`")
    # The suite checks that the ledger runs, `make matrix` that four nodes agree: a process takes a second to start.
    nodes = 4 if os.environ.get("RACLETTE_MATRIX") else 2
    run = asyncio.run(run_on_processes(config(protocol, ledger, nodes=nodes), tmp_path, Loopback()))
    assert run.report["violations"] == []
    assert run.report["agreed"]
    assert run.report["transactions"] == COUNT
