"""Tests of tactic `ledger`: correct ledgers match their models at boundary values, and off-by-one errors are found."""

import json
from pkgutil import resolve_name
from unittest.mock import patch

import pytest
from findings import caught_by, drawn, run

from raclette.lab.hunt import Replay
from raclette.lab.hunt.ledgers import LedgerSchedule, draw_schedule, play
from raclette.lab.hunt.ledgers.probes import Probe, run_probe
from raclette.lab.hunt.ledgers.schedule import MODELS, draw_case
from raclette.lab.hunt.outcome import EXCEPTION, TIMEOUT
from raclette.lab.hunt.shrink import Shrinker
from raclette.lab.hunt.tactics import TACTICS, TURNS
from raclette.lab.mutants import find_mutant
from raclette.primitives.errors import ConfigError

SEED = TURNS.index("ledger")


def cases(ledger, seeds):
    return (Replay(TACTICS["ledger"], LedgerSchedule("pbft", seed, (draw_case(ledger, seed),))) for seed in seeds)


@pytest.mark.slow
@pytest.mark.parametrize("ledger", MODELS)
def test_a_sound_ledger_does_what_its_rules_say(ledger):
    outcomes = [run(replay) for replay in cases(ledger, range(12))]
    assert [outcome.breaches for outcome in outcomes] == [()] * len(outcomes)
    seen = set().union(*(outcome.happened for outcome in outcomes))
    assert seen >= {"ledger-included", "ledger-refused", "ledger-unreadable"}


@pytest.mark.parametrize(
    ("ledger", "rule", "change"),
    [
        ("bank", "raclette.ledgers.bank.bank.SUPPLY_WEI_MAX", -1),
        ("bank", "raclette.chain.mempool_lanes.SHORT_ID_BYTES", -8),
        ("coins", "raclette.ledgers.coins.coins.GAS_PER_OUTPUT", 1),
        ("community", "raclette.ledgers.community.entries.GAS_PER_BYTE", 1),
        ("data", "raclette.ledgers.data.entry.DATA_BYTES_MAX", -1),
        ("evm", "raclette.ledgers.evm.fees._BASE_FEE_CHANGE_DIVISOR", 1),
        ("poll", "raclette.ledgers.poll.election.CHOICE_BYTES_MAX", 1),
    ],
)
def test_a_limit_that_is_off_by_one_is_found(ledger, rule, change, finding):
    def check(replay):
        assert not {EXCEPTION, TIMEOUT} & set(caught_by(replay, patch(rule, resolve_name(rule) + change)))

    finding(check, cases(ledger, range(200)))


@pytest.mark.parametrize(
    ("bug", "probe"),
    [
        ("R6", Probe("deep", 250)),
        ("R6", Probe("odd", 13)),
        ("C5", Probe("dust", 30)),
        ("E5", Probe("alike", 1)),
    ],
)
def test_probe_finds_ledger_without_a_limit(bug: str, probe: Probe) -> None:
    assert run_probe(probe) is None
    with find_mutant("pbft", bug).plant():
        assert run_probe(probe) is not None


@pytest.mark.slow
def test_sound_ledgers_accept_or_refuse_odd_values_and_refuse_lookalikes() -> None:
    for kind in ("odd", "alike"):
        assert [run_probe(Probe(kind, size)) for size in range(48)] == [None] * 48


@pytest.mark.slow
def test_ledger_finding_shrinks_and_replays(monkeypatch, finding):
    """A directory that takes less than it should."""
    bug = ("raclette.ledgers.bank.directory.GAS_PER_REGISTRATION", 39_999)

    def check(replay):
        assert "ledger-form" in caught_by(replay, patch(*bug))

    replay = finding(check, drawn("pbft", range(SEED, 4_000, 40), ["ledger"]))
    tactic, schedule = replay.tactic, replay.schedule
    monkeypatch.setattr(*bug)
    shrunk = Shrinker(lambda one: "ledger-form" in tactic.run(one).checkers, lambda: True).shrink(schedule).schedule
    assert [len(case.orders) for case in shrunk.stories] == [1]
    assert len(shrunk.describe()) <= 4
    written = json.loads(json.dumps(shrunk.to_json()))
    assert tactic.run(tactic.read("pbft", written, "")).checkers == ("ledger-form",)


def test_pool_accounts_for_nonce_used_by_code_authorization():
    """Found by seed 83: a transfer waited for ever behind an authorization that another account had brought along."""
    poor = {"0x9A73E62b5BD8f295db2f42D05d9eb4C1Bf8C84C8": {"balance": "839999"}}
    pool = {"count_max": 2, "sender_count_max": 2, "gap_max": 2, "fee_min": 0, "price_bump": 10, "age_max": 10**12}
    lends = {"envelope": 4, "gas": 46_000, "to": "11" * 20, "grants": [[1, 1, "22" * 20, 0]]}
    waits = {"signer": 1, "cap": 11, "to": "11" * 20}
    case = {"ledger": "evm", "setting": {"alloc": poor, "pool": pool}, "pages": [{"orders": [lends, waits]}]}
    outcome = play(LedgerSchedule.from_json("pbft", {"stories": [case]}, ""), "ledger")
    assert outcome.breaches == ()
    assert outcome.happened["ledger-refused"] == outcome.happened["ledger-included"] > 0


def test_a_schedule_is_the_same_after_it_was_written_down():
    schedule = draw_schedule("pbft", 7)
    assert LedgerSchedule.from_json("pbft", json.loads(json.dumps(schedule.to_json())), "") == schedule
    assert draw_schedule("simplex", 7) != schedule


@pytest.mark.parametrize(
    ("values", "wrong"),
    [
        ({"stories": [{"ledger": "gold"}]}, "s.stories.0.ledger: 'gold' is unknown; accepted are bank"),
        ({"stories": [{"ledger": "bank", "pages": [{"orders": [{}, {"x": 1}]}]}]}, "pages.0.orders.1.x: unknown"),
        ({"stories": [], "probes": [{"name": "wide open"}]}, "s.probes.0.name: 'wide open' is unknown"),
        ([], "s: must be a JSON object"),
    ],
)
def test_ledger_schedule_names_the_wrong_key(values, wrong):
    with pytest.raises(ConfigError, match=wrong):
        LedgerSchedule.from_json("pbft", values, "s")
