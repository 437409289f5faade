"""Tests of validators that disagree on whether a border is due: payments go on (TERM-20, TERM-21)."""

from dataclasses import replace

import pytest
from term_cluster import TermCluster

from raclette import SimConfig, Workload
from raclette.node.wire import encode_engine
from raclette.primitives.units import SECOND
from raclette.protocols.terms import Approvals, approve, withdraw
from raclette.protocols.terms.frame import RETRY_MAX_S, RETRY_S, BorderAttempts
from raclette.protocols.terms.messages import APPROVALS
from raclette.sim.faults import Crash, SkewClock
from raclette.sim.simulate import Simulation
from raclette.sim.validator_changes import ValidatorChange

WITH_VOTES = ["pbft", "simplex", "hotstuff"]


def three_of_four(protocol: str) -> TermCluster:
    """Return a cluster that needs the vote of every running validator."""
    return TermCluster(protocol, 4, 4).start(0, 1, 2).run(100)


def removal(cluster: TermCluster, ahead_s: int = 0) -> Approvals:
    """Return complete approvals of the removal of node 3. That of node 1 is dated `ahead_s` ahead."""
    record, now = cluster.record([0, 1, 2]), cluster.now // SECOND
    signed = (approve(record, cluster.signers[index], now + ahead_s * (index == 1)) for index in range(3))
    return Approvals(record, tuple(one.signed[0] for one in signed))


def spread(cluster: TermCluster, approvals: Approvals) -> None:
    for index in range(3):
        cluster.inject(index, (index + 1) % 3, encode_engine(APPROVALS + approvals.encode(), None, public=False))


@pytest.mark.slow
@pytest.mark.parametrize("protocol", [*WITH_VOTES, "mysticeti"])
def test_leader_waits_for_the_renewal_of_an_approval_that_is_dated_ahead(protocol: str) -> None:
    cluster = three_of_four(protocol)
    approvals = removal(cluster, 7_200)
    for index in (0, 1):
        cluster.node(index).engine.book.keep(approvals, 0)  # as before the clock was set back
    spread(cluster, approvals)
    cluster.run(2_000).settle()
    (proposal,) = cluster.node(2).view.proposals()
    assert f"0x{cluster.ids[1].hex()} is dated ahead" in proposal.shortfall
    cluster.approve(approvals.record, 1)
    cluster.await_term(1)
    cluster.audit()


@pytest.mark.slow
@pytest.mark.parametrize("protocol", [*WITH_VOTES, "mysticeti"])
@pytest.mark.parametrize("objection", ["date", "withdrawal", "no sign of life"])
def test_voter_accepts_a_border_that_it_would_not_propose(protocol: str, objection: str) -> None:
    cluster = three_of_four(protocol)
    approvals = removal(cluster, 7_200 * (objection == "date"))
    if objection == "withdrawal":
        cluster.hand_in(0, withdraw(approvals.record, cluster.signers[0], cluster.now // SECOND + 1))
        cluster.run(21_000)
    elif objection == "no sign of life":
        cluster.node(0).engine._presence.shortfall = lambda *_, **__: objection
    for index in (1, 2):  # as under release 0.11
        cluster.node(index).engine.instance.frame._approved = lambda _: [approvals.record.hash]
    spread(cluster, approvals)
    cluster.pay()
    cluster.await_term(1)
    cluster.settle()
    cluster.audit()


@pytest.mark.slow
@pytest.mark.parametrize("protocol", WITH_VOTES)
@pytest.mark.parametrize("refuser", [0, 1, 2])
def test_leader_orders_payments_after_a_refused_border_and_retries_when_idle(protocol: str, refuser: int) -> None:
    cluster = three_of_four(protocol)
    frame = cluster.node(refuser).engine.instance.frame
    approved, frame._approved = frame._approved, lambda _: []  # as under release 0.13 without signs of life
    spread(cluster, removal(cluster))
    for _ in range(4):
        cluster.run(3_000).settle()
    assert not any(cluster.node(index).engine.instance.frame.wanted(cluster.term(0).base) for index in range(3))
    assert cluster.term(0).number == 0
    # The refuser now votes for borders, but proposes none.
    frame._approved = lambda to_propose: [] if to_propose else approved(to_propose)
    cluster.await_term(1, RETRY_MAX_S * 1_000)
    cluster.audit()


@pytest.mark.slow
@pytest.mark.parametrize("protocol", [*WITH_VOTES, "mysticeti"])
def test_wrong_clock_during_a_change_neither_stops_payments_nor_dates_a_block(protocol: str) -> None:
    config = SimConfig(
        protocol,
        nodes=4,
        accounts=5,
        workload=Workload(count=3, start=30 * SECOND, interval=SECOND),
        checkers=("agreement",),
        changes=(ValidatorChange(5 * SECOND, remove=(3,)),),
        faults=(Crash(SECOND, 3), SkewClock(3 * SECOND, 1, 10 * SECOND, 7_200 * SECOND)),
    )
    run = Simulation(config)
    run.world.run_until(60 * SECOND)
    chain = run.world.hosts[0].node.chain
    assert run.clients.executed == 3
    assert chain.finalized.timestamp <= chain.genesis.timestamp + 60


def test_pause_of_a_record_doubles_up_to_a_limit_and_ends_if_the_clock_is_set_back() -> None:
    chain = TermCluster("pbft", 2, 2).start(0).node(0).chain
    attempts, border = BorderAttempts(chain), replace(chain.genesis, number=1)
    for pause in (60, 120, 240, 480, 480):
        attempts.add(border, 1_000)
        assert [attempts.allows(border.mix_hash, now) for now in (999 + pause, 1_000 + pause, 0)] == [False, True, True]
        assert attempts.allows(b"another record", 1_000)


def test_waiting_payment_prolongs_the_pause_until_the_border_is_replaced() -> None:
    cluster = TermCluster("pbft", 2, 2).start(0)
    attempts, border = cluster.node(0).engine.attempts, replace(cluster.term(0).base, number=1)
    attempts.add(border, 0)
    cluster.pay()
    assert not attempts.allows(border.mix_hash, RETRY_MAX_S)
    cluster.start(1).settle()
    cluster.crash(1)
    cluster.pay()
    assert attempts.allows(border.mix_hash, RETRY_S)
