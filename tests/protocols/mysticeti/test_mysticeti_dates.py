"""Tests on whole nodes that Mysticeti waits for no wrong date, and gives new transactions no old one."""

from typing import Any

import pytest

from raclette.chain.presets import sample_key
from raclette.ledgers.poll import Election, Open, Vote, sign_action
from raclette.primitives.units import HOUR, MILLISECOND, SECOND
from raclette.sim.config import EPOCH_S, SimConfig, Workload
from raclette.sim.engines import run_engines
from raclette.sim.faults import Crash, Fault, SkewClock
from raclette.sim.kernel import Kind
from raclette.sim.models import Lan
from raclette.sim.simulate import Simulation
from raclette.sim.validator_changes import ValidatorChange

pytestmark = pytest.mark.slow

NEW_TERM = (ValidatorChange(3 * SECOND, parameters={"clock_drift_s": 16}),)
PAYMENTS = 8


def dates_of_payments(*faults: Fault, **values: Any) -> set[int]:
    """Make payments at second 10, check that all are executed by second 20, and return their blocks' seconds."""
    workload = Workload(count=PAYMENTS, start=10 * SECOND, interval=MILLISECOND)
    run = Simulation(SimConfig("mysticeti", accounts=5, workload=workload, faults=faults, **values))
    run.world.run_until(20 * SECOND)
    assert run.clients.executed == PAYMENTS
    chain = run.world.hosts[0].node.chain
    blocks = [chain.block(chain.canonical(number).hash) for number in range(1, chain.finalized.number + 1)]
    return {block.header.timestamp - EPOCH_S for block in blocks if block.transactions}


@pytest.mark.parametrize("changes", [(), NEW_TERM], ids=["term-0", "term-1"])
@pytest.mark.parametrize("skew", [HOUR, -HOUR], ids=["ahead", "behind"])
@pytest.mark.parametrize(("weights", "running"), [([1] * 4, 3), ([1] * 7, 5), ([1, 2, 2, 1, 1], 3)])
def test_mysticeti_wrong_clock_in_a_bare_quorum_neither_stops_nor_dates_the_first_block(
    weights: list[int], running: int, skew: int, changes: tuple[ValidatorChange, ...]
) -> None:
    """MYS-38"""
    down = [Crash(SECOND, node) for node in range(running, len(weights))]
    for node in range(running):
        wrong = SkewClock(9 * SECOND, node, 3 * SECOND, skew)
        dates = dates_of_payments(*down, wrong, nodes=len(weights), parameters={"weights": weights}, changes=changes)
        assert dates <= set(range(10, 20))


def test_mysticeti_transaction_after_an_idle_period_has_a_recent_date() -> None:
    """MYS-39"""
    workload = Workload(count=PAYMENTS, start=10 * SECOND, interval=10 * SECOND)
    run = Simulation(SimConfig("mysticeti", accounts=5, workload=workload))
    for paid in range(1, PAYMENTS + 1):
        run.world.run_until((10 * paid + 1) * SECOND)
        assert run.clients.executed == paid
        assert run.world.hosts[0].node.chain.finalized.timestamp == EPOCH_S + 10 * paid


def test_mysticeti_orders_transactions_although_no_round_is_ever_recent() -> None:
    """MYS-39"""
    slow = Lan(latency=5 * SECOND, bits_per_s=0)
    assert run_engines(protocol="mysticeti", nodes=4, network=slow, blocks=2, deadline=100 * SECOND).complete


@pytest.mark.parametrize(("closes", "counted"), [(20, 0), (46, 0), (70, 8)])
def test_mysticeti_counts_ballots_after_an_outage_only_before_the_end(closes: int, counted: int) -> None:
    """MYS-39: the outage lasts from second 15 to 50."""
    faults = tuple(Crash(15 * SECOND, node, lasting=35 * SECOND) for node in range(4))
    world = Simulation(SimConfig("mysticeti", "poll", accounts=9, workload=Workload(count=0), faults=faults)).world
    ledger = world.hosts[1].node.chain.ledger
    election = Election(b"board", b"Who?", (b"Ann", b"Bo"), EPOCH_S + 10, EPOCH_S + closes, 0, b"", is_timed=True)
    voters = tuple(sorted(sample_key(account).address for account in range(1, 9)))
    steps = [(10 * SECOND, Open(election, voters))] + [(50_300 * MILLISECOND, Vote(b"board", 0))] * len(voters)
    for account, (at, action) in enumerate(steps):
        raw = sign_action(sample_key(account), chain_id=ledger.chain_id, nonce=0, action=action)
        world.plan(at, Kind.CLIENT, 1, account, lambda one: world.submit(1, one), ledger.decode(raw))
    world.run_until(75 * SECOND)
    chain = world.hosts[1].node.chain
    tally = chain.ledger.query("tally", ["board"], chain.state(chain.head.hash))
    assert (tally["phase"], tally["cast"]) == ("closed", counted)
