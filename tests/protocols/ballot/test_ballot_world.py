"""Tests of ballot in simulated full nodes: progress, agreement, evidence, and forks only with a low quorum."""

from dataclasses import replace
from fractions import Fraction
from typing import Any

import pytest

from raclette.lab.experiments.contract import no_progress
from raclette.primitives.units import SECOND
from raclette.protocols.ballot.lab.experiments.quorum import EXPERIMENT, LOW_FORKS, liar_share
from raclette.protocols.ballot.lab.experiments.spenders import Spenders, config_of
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash
from raclette.sim.liars import LiarSpec
from raclette.sim.simulate import SimReport, Simulation, view_of

pytestmark = pytest.mark.slow


def run(seconds: int = 20, **changes: Any) -> tuple[Simulation, SimReport]:
    """A small network with short windows."""
    parameters = {"window_ms": 1_000, "claim_bound_ms": 500, "block_interval_s": 1} | changes.pop("parameters", {})
    config = SimConfig(
        protocol="ballot",
        nodes=changes.pop("nodes", 7),
        duration=seconds * SECOND,
        parameters=parameters,
        workload=Workload(count=30, interval=SECOND // 4),
        **changes,
    )
    simulation = Simulation(config)
    return simulation, simulation.run()


@pytest.mark.parametrize("quorum", ["1/3", "2/3"])
def test_ballot_elects_one_block_per_window_and_executes_all_payments(quorum: str) -> None:
    simulation, report = run(13, parameters={"quorum": quorum})
    assert report.agreed
    assert report.transactions == 30
    assert report.height > 10
    view = view_of(simulation.world.hosts[0])
    assert view.finalized.number == (report.height if quorum == "2/3" else 0)
    assert all(len(view.block(header.hash).transactions) <= 10 for header in branch(view))  # type: ignore[union-attr]


def branch(view: Any) -> list[Any]:
    """The headers of the head's branch, without genesis."""
    return [view.canonical(number) for number in range(1, view.head.number + 1)]


def test_the_same_seed_gives_the_same_run() -> None:
    assert run(4, seed=3)[1].to_json() == run(4, seed=3)[1].to_json()


def test_ballot_convicts_double_voter_and_continues() -> None:
    _, report = run(13, nodes=10, liars={4: LiarSpec.of("equivocate", open_percent=100)}, parameters={"quorum": "2/3"})
    assert report.agreed
    assert report.evidence >= 1
    assert report.height > 10


def test_ballot_recovers_votes_and_candidates_after_all_voters_crash() -> None:
    faults = tuple(Crash(at=5 * SECOND + node, node=node, lasting=2 * SECOND) for node in range(7))
    _, report = run(14, faults=faults, parameters={"quorum": "2/3"})
    assert report.agreed
    assert report.crashes == 7
    assert report.height > 8


@pytest.mark.long
def test_ballot_two_thirds_quorum_loses_no_block_in_partition() -> None:
    """The world of the experiment `ballot-quorum`, for ten blocks."""
    share = liar_share(12, 2, 1)

    def measure(quorum: Fraction) -> Any:
        config = config_of(quorum, nodes=12, liars=2, faults=share, apart=6, blocks=10, seed=1)
        return Spenders(config, (1,)).measure()

    safe = measure(Fraction(2, 3))
    assert (safe.stale, safe.succeeded[1], safe.broken, safe.stalled) == (0, 0, (), ())
    assert safe.attempted > 5
    assert safe.convicted


@pytest.mark.long
def test_ballot_one_third_quorum_forks_in_partition() -> None:
    config = config_of(Fraction(1, 3), nodes=12, liars=2, faults=Fraction(0), apart=6, blocks=10, seed=3)
    found = Spenders(config, (1,)).measure()
    assert found.stale > 0, "the price of a low quorum"
    assert found.succeeded[1] > 0
    assert found.broken == (), "and yet every chain that remains is valid"


@pytest.mark.parametrize(
    ("chosen", "verdicts"),
    [
        pytest.param({"quorum": "0.3333333"}, ["pass"], marks=pytest.mark.long),
        # One partition, which leaves one side without a quorum.
        ({"quorum": "0.49", "nodes": "4", "liars": "1", "blocks": "5"}, ["unjudged"]),
        ({"quorum": "0.7", "nodes": "4", "liars": "1", "blocks": "5"}, []),
    ],
)
def test_quorum_experiment_requires_a_fork_below_one_half(chosen: dict[str, str], verdicts: list[str]) -> None:
    result = EXPERIMENT.run(EXPERIMENT.settings(chosen, seed=1, quick=True), no_progress)
    assert [row.verdict for row in result.rows if row.quantity == LOW_FORKS] == verdicts


def test_quorum_experiment_fails_if_two_quorums_do_not_fork(monkeypatch: pytest.MonkeyPatch) -> None:
    measure = Spenders.measure
    monkeypatch.setattr(Spenders, "measure", lambda spenders: replace(measure(spenders), stale=0))
    result = EXPERIMENT.run(EXPERIMENT.settings({"quorum": "0", "nodes": "4", "blocks": "5"}), no_progress)
    assert [row.verdict for row in result.rows if row.quantity == LOW_FORKS] == ["fail"]
