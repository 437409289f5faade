"""Tests of tactic `undo`, which checks that nodes fully revert abandoned branches."""

import json
from functools import partial
from pathlib import Path
from unittest.mock import patch

import pytest
from findings import Finding, caught_by, drawn, load, run, search

from raclette.chain.limits import ChainLimits
from raclette.chain.mempool import Mempool, MempoolLimits
from raclette.exams.ledger.branches import Adopt, Make, Restart, ScenarioRunner, Send
from raclette.lab.hunt import Replay, run_seed
from raclette.lab.hunt.reorganisations.world import NodeSubject, builder_of, fixture_of
from raclette.lab.hunt.tactics import TACTICS, tactic_of
from raclette.lab.hunt.trial import run_schedule
from raclette.node.pool.transactions import TransactionHandler
from raclette.primitives.errors import ConfigError
from raclette.protocols import PROTOCOLS

REGRESSIONS = Path(__file__).with_name("regressions")
UNDO = TACTICS["undo"]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["abandoned-receipts", "abandoned-receipts-of-coins", "reward-in-undo-record"])
def test_check_finds_each_changed_bit_that_the_hunt_has_found(name: str) -> None:
    assert run(load(REGRESSIONS / f"{name}.json")).breaches == ()


def test_every_protocol_is_hunted_with_undo() -> None:
    for protocol in PROTOCOLS:
        assert "undo" in {tactic_of(protocol, seed).name for seed in range(40)}


@pytest.mark.slow
def test_sound_nodes_forget_the_branches_they_leave() -> None:
    happened: set[str] = set()
    for seed in range(12):
        outcome = run_schedule(UNDO, UNDO.draw("pbft", seed))
        assert outcome.breaches == ()
        happened |= set(outcome.happened)
    assert {"reorganised", "restarted", "final", "spoiled"} <= happened


def test_undo_schedule_round_trips_and_refuses_unknown_step() -> None:
    schedule = UNDO.draw("nakamoto", 7)
    written = json.loads(json.dumps(schedule.to_json()))
    assert UNDO.read("nakamoto", written, "schedule") == schedule
    with pytest.raises(ConfigError, match=r"schedule.steps.0.kind: 'dance' is unknown"):
        UNDO.read("nakamoto", {**written, "steps": [{"kind": "dance"}]}, "schedule")


def test_a_pool_that_takes_nothing_back_is_found(finding: Finding) -> None:
    def check(replay: Replay) -> None:
        assert caught_by(replay, patch.object(Mempool, "returned", lambda *_: [])) == ("undo-pool",)

    finding(check, drawn("pbft", range(20), ["undo"]))


def test_a_relay_that_looks_at_everything_once_only_is_found(finding: Finding) -> None:
    """What came a block too early, or was driven out, is welcome when a peer repeats it."""

    def check(replay: Replay) -> None:
        assert "undo-pool" in caught_by(replay, patch.object(TransactionHandler, "_is_missing", lambda *_: False))

    finding(check, drawn("pbft", range(40), ["undo"]))


@pytest.mark.parametrize(
    ("name", "story"),
    [
        ("returned-transaction", "a block lost, and what waited for others left room for one of its transactions"),
        ("replaced-parent", "a relayed parent replaced its rival, so the pool changed without growing"),
        ("replaced-transaction", "a peer brought what its sender wanted instead, and the node went down"),
    ],
)
def test_undo_schedules_that_lost_a_transaction_stay_fixed(name: str, story: str) -> None:
    assert run(load(REGRESSIONS / f"{name}.json")).breaches == (), story


def test_accepted_transaction_survives_reorg_and_restart() -> None:
    """The client was told "yes"; the block with its transaction lost, and the node went down."""
    fixture = fixture_of("bank", False, False)
    limits = ChainLimits()
    for lost in range(3):
        play = ScenarioRunner(
            partial(NodeSubject, fixture, limits, MempoolLimits()), builder_of(fixture, limits), fixture.clients
        )
        play.run([Send((0,)), Make(1, 0, (0,)), Adopt(1), Make(2, 0), Make(3, 2), Adopt(3), Restart(lost)])
        assert play.happened["restarted"] == 1


@pytest.mark.slow
def test_what_a_planted_bug_has_changed_is_computed_anew_without_it() -> None:
    """The bug takes transactions of other chains, so that a schedule has more clients to draw from."""
    with_bug = {}

    def check(seed: int) -> None:
        fixture_of.cache_clear()
        with_bug[seed] = run_seed("pbft", seed, "N8", tactics=["undo"])
        assert run_seed("pbft", seed, tactics=["undo"]) != with_bug[seed]

    seed = search(check, range(2, 400, 40))
    fixture_of.cache_clear()
    assert run_seed("pbft", seed, "N8", tactics=["undo"]) == with_bug[seed]
