"""Tests of the judge: a textbook's cases get the verdict that theory predicts, on every host and for every protocol."""

import asyncio
from pathlib import Path
from typing import NamedTuple

import pytest

from raclette import PROTOCOLS
from raclette.deploy.links import Loopback
from raclette.lab.scenario import ScenarioError, resolve, run_seed, scenario_from, to_config, verdict
from raclette.lab.testbed.namespaces import open_namespaces, why_not
from raclette.lab.testbed.run import run_on_processes
from raclette.protocols.kit import example
from raclette.sim import idle_probe
from raclette.sim.attacks import Selfish, run_attack
from raclette.sim.config import SimConfig

HOLDS, STALLS, FORKS = "holds", "stalls", "forks"
SAFETY = {"agreement", "finality-kept", "common-prefix"}
PARAMETERS = {
    "ballot": {
        "quorum": "2/3",
        "block_interval_s": 1,
        "window_ms": 500,
        "claim_bound_ms": 200,
        "round_ms": 500,
        "initial_difficulty": 1 << 20,
    },
    "nakamoto": {"block_interval_s": 1, "initial_difficulty": 1 << 20},
}


class Case(NamedTuple):
    """Faults among four nodes, and theory's verdict where a quorum decides and among miners (None: chance decides)."""

    faults: list
    voters: str
    miners: str | None
    excused: dict | None = None
    payments: int = 12
    stall: str = "no-quorum"  # the reason, where the verdict is STALLS


def crash(*nodes, **keys):
    return {"kind": "crash", "at": "2s", "nodes": list(nodes), "mode": "clean"} | keys


def split(*nodes, lasting="1000h"):
    return {"kind": "partition", "at": "2s", "for": lasting, "groups": [list(nodes), "rest"]}


CASES = {
    "no-fault": Case([], HOLDS, HOLDS),
    "no-payments": Case([], HOLDS, HOLDS, payments=0),
    "f-down": Case([crash(3)], HOLDS, HOLDS, {"down": [3]}),
    "leader-down": Case([crash(0)], HOLDS, HOLDS, {"down": [0]}),
    "f+1-down": Case([crash(2, 3)], STALLS, HOLDS, {"down": [2, 3]}),
    "f+1-return": Case([crash(2, 3, **{"for": "2s"})], HOLDS, HOLDS),
    "all-down": Case([crash(0, 1, 2, 3, stagger="100ms")], STALLS, STALLS),
    "deaf": Case([{"kind": "lose-frames", "at": "2s", "node": 3}], HOLDS, HOLDS, {"cut off": [3]}),
    "minority-cut-off": Case([split(0)], HOLDS, STALLS, {"cut off": [0]}),
    "half-cut-off": Case([split(0, 1)], STALLS, STALLS),
    "half-returns": Case([split(0, 1, lasting="2s")], HOLDS, HOLDS),
    "one-down-one-cut-off": Case([crash(3), split(0)], STALLS, STALLS),
    "all-wiped": Case([crash(0, 1, 2, 3, wipe=True, at="5s", **{"for": "1s"})], FORKS, None),
}


# The seconds in which a run that can settle does so. `hybrid` replaces a committee without a quorum only after many
# snail blocks, which come slowly with few miners left.
SETTLE_S = {"hybrid": 3_000}
SETTLE_DEFAULT_S = 120
PROCESSES_SETTLE_S = 30
# Under `hybrid`, the remaining miners elect a new committee; after a split in halves, each side elects its own.
HYBRID = {
    "f+1-down": {"voters": HOLDS},
    "one-down-one-cut-off": {"voters": HOLDS, "excused": {"down": [3], "cut off": [0]}},
    "half-cut-off": {"voters": FORKS},
}


def for_protocol(protocol, name):
    case = CASES[name]
    if protocol == "hybrid":
        return case._replace(**HYBRID.get(name, {}))
    return case._replace(stall="split") if protocol == "nakamoto" and name != "all-down" else case


def prediction(protocol, case):
    return case.miners if protocol == "nakamoto" else case.voters


def scenario_of(protocol, fidelity, case, settle=None):
    raw = {"fidelity": fidelity, "protocol": {"name": protocol} | PARAMETERS.get(protocol, {}), "faults": case.faults}
    workload = {"count": case.payments, "rate": 2}
    if fidelity == "full":
        settle = settle or SETTLE_S.get(protocol, SETTLE_DEFAULT_S)
        stop = {"seconds": 1, "blocks": 2 if case.payments else 0, "limit": 12, "settle": settle}
        return scenario_from(raw | {"workload": workload | {"accounts": 12}, "stop": stop})
    if PROTOCOLS[protocol].seals:
        return scenario_from(raw | {"stop": {"blocks": 12}})
    return scenario_from(raw | {"workload": workload, "stop": {"blocks": 12, "limit": 40}})


def verdict_of(report):
    failed = {violation["checker"] for violation in report["violations"]}
    if failed & SAFETY:
        return FORKS
    return STALLS if "liveness" in failed else failed or HOLDS


def check(report, protocol, case):
    predicted = prediction(protocol, case)
    if protocol == "nakamoto" and report["fidelity"] == "engine":
        predicted = HOLDS  # this host has no time limit, so every partition heals
    assert verdict_of(report) == predicted, report["violations"]
    if predicted == STALLS:
        assert report["stall"] == case.stall
        assert ("too short" in report["violations"][0]["detail"]) == (case.stall not in ("no-quorum", "split"))
    if predicted == HOLDS and report["fidelity"] != "engine":
        assert report["transactions"] == case.payments
    if predicted == case.voters == HOLDS and protocol != "nakamoto":
        assert report["excused"] == (case.excused or {})


def table():
    return [
        pytest.param(protocol, for_protocol(protocol, name), id=f"{protocol}-{name}")
        for protocol in PROTOCOLS
        for name, case in CASES.items()
        if protocol != "nakamoto" or case.miners
    ]


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "case"), table())
def test_whole_nodes_get_the_predicted_verdict(protocol, case):
    check(run_seed(scenario_of(protocol, "full", case), 1).report, protocol, case)


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "case"), table())
def test_engines_get_the_predicted_verdict_or_refuse_the_case(protocol, case):
    kinds = {fault["kind"] for fault in case.faults}
    if protocol in ("ballot", "hybrid") or "lose-frames" in kinds or (protocol == "nakamoto" and "crash" in kinds):
        with pytest.raises(ScenarioError, match='fidelity = "engine"'):
            run_seed(scenario_of(protocol, "engine", case), 1)
    else:
        check(run_seed(scenario_of(protocol, "engine", case), 1).report, protocol, case)


@pytest.mark.slow
@pytest.mark.parametrize("fidelity", ["full", "engine"])
def test_nodes_that_all_crash_keep_the_height_that_they_had_reached(fidelity):
    report = run_seed(scenario_of("pbft", fidelity, CASES["all-down"]), 1).report
    assert report["height"] >= 2
    assert report["virtual_ms"] >= 2_300


@pytest.mark.slow
@pytest.mark.parametrize("fidelity", ["full", "engine"])
@pytest.mark.parametrize(
    ("first", "second", "predicted"),
    [
        (crash(2, 3), {}, STALLS),
        (crash(2, 3, **{"for": "1s"}), {}, HOLDS),
        (crash(2, 3, **{"for": "1500ms"}), {"for": "0s"}, STALLS),
        (crash(0, 1, 2, 3, **{"for": "3s"}), {"nodes": [0, 1, 2, 3], "wipe": True}, FORKS),
    ],
    ids=["within-permanent", "back-to-back", "then-permanent", "wiped-while-down"],
)
def test_overlapping_crashes_keep_a_node_down_until_the_last_ends(fidelity, first, second, predicted):
    case = Case([first, crash(2, 3, at="3s", **{"for": "1s"}) | second], predicted, None)
    check(run_seed(scenario_of("pbft", fidelity, case), 1).report, "pbft", case)


@pytest.mark.slow
@pytest.mark.parametrize("fidelity", ["full", "engine"])
@pytest.mark.parametrize(("at", "lasting", "is_beyond"), [("2s", "1s", True), ("9h", "1s", False), ("2s", "9h", False)])
def test_wipes_exceed_the_bound_only_if_the_nodes_return_during_the_run(fidelity, at, lasting, is_beyond):
    case = Case([crash(2, 3, wipe=True, at=at, **{"for": lasting})], STALLS, None)
    scenario = scenario_of("pbft", fidelity, case)
    result = verdict("case", scenario, [run_seed(scenario, 1)])
    assert result["beyond"] == result["runs"][0]["beyond"] == is_beyond
    assert ("The wiped validators exceeded what pbft tolerates." in result["answer"]) == is_beyond


@pytest.mark.slow
@pytest.mark.parametrize("fidelity", ["full", "engine"])
def test_majority_that_stalls_although_it_has_a_quorum_fails(fidelity):
    heavy_loss = {"kind": "impair", "at": "2s", "for": "1000h", "loss": "99.9%"}
    report = run_seed(scenario_of("pbft", fidelity, Case([crash(3), heavy_loss], STALLS, None)), 1).report
    assert (verdict_of(report), report["stall"]) == (STALLS, "work")


@pytest.mark.slow
@pytest.mark.parametrize(
    "mishap", [lambda world: world.crash(2, "clean"), lambda world: world.network.deafen(2, 1 << 62)]
)
def test_node_that_fails_without_a_planned_fault_fails_the_run(mishap):
    scenario = scenario_from({"nodes": 7, "faults": [crash(6)], "workload": {"count": 4}, "stop": {"settle": 5}})
    report = run_seed(scenario, 1, before=lambda simulation: mishap(simulation.world)).report
    assert (verdict_of(report), report["excused"]) == (STALLS, {"down": [6]})
    assert report["stall"] in ("node-down", "work")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "down", "predicted"),
    [
        ({}, [2, 3], STALLS),
        ({"nodes": 6, "observers": 2}, [3, 4, 5], HOLDS),
        ({"protocol": {"weights": [7, 1, 1, 1]}}, [2, 3], HOLDS),
        ({"protocol": {"weights": [7, 1, 1, 1]}}, [0], STALLS),
        ({"protocol": "ballot"}, [2, 3], HOLDS),
        ({"protocol": "ballot"}, [1, 2, 3], STALLS),
        ({"protocol": "senate", "nodes": 3}, [2], STALLS),
    ],
)
def test_quorum_is_weighed_even_if_no_payment_waits(keys, down, predicted):
    raw = {"faults": [crash(*down)], "workload": {"count": 0}, "stop": {"seconds": 3, "settle": 10}}
    assert verdict_of(run_seed(scenario_from(raw | keys), 1).report) == predicted


@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "key"),
    [("pbft", "blocks"), ("senate", "final_blocks"), ("nakamoto", "final_blocks"), ("ballot", "final_blocks")],
)
def test_unreachable_goal_is_named_as_the_files_mistake(protocol, key):
    scenario = scenario_from({"protocol": protocol, "workload": {"count": 3}, "stop": {key: 50, "settle": 40}})
    result = verdict("case", scenario, [run_seed(scenario, 1)])
    assert result["violations"] == []
    assert f"The scenario has a mistake: stop.{key} = 50 cannot be reached" in " ".join(result["answer"])
    assert result["virtual_ms"] < 60_000


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["nakamoto", {"name": "pbft", "idle_interval_ms": 30_000}])
def test_goal_that_needs_more_time_fails_and_says_so(protocol):
    raw = {"protocol": protocol, "workload": {"count": 0}, "stop": {"blocks": 50, "limit": 10, "settle": 5}}
    (violation,) = run_seed(scenario_from(raw), 1).violations
    assert "too short" in violation["detail"]


@pytest.mark.slow
def test_distant_follower_of_a_chain_that_never_rests_has_settled():
    rates = ["1Gbit/s", "1Gbit/s"]
    network = {
        "model": "regions",
        "regions": ["near", "far"],
        "latencies": [["1ms", "2s"], ["2s", "1ms"]],
        "upload": rates,
        "download": rates,
        "nodes": {"near": 6, "far": 1},
    }
    raw = {"nodes": 7, "protocol": {"idle_interval_ms": 1_000}, "network": network, "workload": {"count": 3}}
    report = run_seed(scenario_from(raw | {"stop": {"settle": 15}}), 1).report
    assert (report["violations"], report["virtual_ms"]) == ([], 25_000)


@pytest.mark.slow
@pytest.mark.parametrize("ledger", ["bank", "coins", "evm", "community"])
def test_accounts_without_money_send_no_payments(ledger):
    stake = {"kind": "list", "values": [0, 1, 0, 10**18]}
    report = run_seed(
        scenario_from({"ledger": ledger, "stake": stake, "workload": {"accounts": 4, "count": 30}}), 1
    ).report
    assert (report["violations"], report["transactions"]) == ([], 30)


# Chains that make blocks without transactions


def steady(protocol, *faults, seconds=60, **keys):
    raw = {
        "protocol": protocol,
        "workload": {"count": 4, "rate": 5},
        "faults": list(faults),
        "stop": {"seconds": seconds},
    }
    return run_seed(scenario_from(raw | keys), 1).report


def liar(kind, *nodes):
    return {"liars": [{"kind": kind, "nodes": list(nodes)}], "beyond": True}


IDLE_PBFT = {"name": "pbft", "idle_interval_ms": 500}
BALLOT = {"name": "ballot", "quorum": "2/3"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "faults", "keys", "stall"),
    [
        ("nakamoto", [crash(0, 1, at="30s")], {"observers": 2}, "no-quorum"),
        (BALLOT, [], liar("silent", 1, 2, 3) | {"workload": {"count": 0}}, "no-quorum"),
        (IDLE_PBFT, [crash(1, at="20s")], liar("silent", 3), "no-quorum"),
        ("pbft", [crash(1, at="20s")], liar("silent", 3), "no-quorum"),
        (
            IDLE_PBFT,
            [{"kind": "impair", "at": "20s", "for": "1000h", "loss": "99.99%"}],
            {"stop": {"blocks": 1, "limit": 59}},
            "halt",
        ),
        (IDLE_PBFT, [crash(1, at="59s")], liar("withhold-votes", 3), "halt"),
    ],
)
def test_chain_that_halts_after_the_last_payment_fails(protocol, faults, keys, stall):
    report = steady(protocol, *faults, **keys)
    assert (verdict_of(report), report["stall"], report["transactions"]) == (STALLS, stall, report["submitted"])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "faults", "keys"),
    [
        ({"name": "nakamoto", "block_interval_s": 600}, [crash(3, at="5s")], {"workload": {"count": 0}}),
        ({"name": "pbft", "idle_interval_ms": 3_600_000}, [crash(0, at="5s")], {}),
        ("nakamoto", [crash(0, at="30s")], {"hash-power": {"kind": "list", "values": [997, 1, 1, 1]}}),
        (IDLE_PBFT, [crash(0, at="59900ms")], {}),
        ("pbft", [crash(0, at="5s")], {}),
    ],
)
def test_healthy_chain_with_rare_blocks_passes(protocol, faults, keys):
    assert steady(protocol, *faults, **keys)["violations"] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("is_steady", "gives_up", "goal", "stall", "drops_goal"),
    [
        (True, True, 50, "", False),
        (True, False, 50, "goal", False),
        (True, False, 0, "halt", False),
        (False, True, 50, "", True),
        (False, False, 0, "", False),
    ],
)
def test_idle_run_shows_whether_a_users_protocol_owes_blocks(
    is_steady, gives_up, goal, stall, drops_goal, tmp_path, monkeypatch
):
    source, name = Path(example.__file__).read_text(), f"own_{is_steady}_{gives_up}_{goal}".lower()
    if not gives_up:
        source = source.replace("self.say(GiveUp(round))", "pass")
    (tmp_path / f"{name}.py").write_text(source + ("Example.owes = lambda self, tip: True\n" if is_steady else ""))
    monkeypatch.setenv("RACLETTE_PATH", str(tmp_path))
    report = steady(name, crash(0, at="8s"), stop={"seconds": 20, "blocks": goal, "limit": 150, "settle": 30})
    assert (report["stall"], bool(report["unreachable_goal"])) == (stall, drops_goal)
    assert verdict_of(report) == (STALLS if stall else HOLDS)


OWES = "Example.owes = lambda self, tip: True\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "edit", "addition", "parameters"),
    [
        ("rare", ("", ""), OWES, {"patience_ms": 600_000}),
        ("clocked", ("", ""), "Example.owes = lambda self, tip: self.now > (tip.timestamp + 75) * 10**9\n", {}),
        ("stopping", ("if self.leads(round)", "if round < 9 and self.leads(round)"), OWES, {}),
    ],
)
def test_users_protocol_keeps_its_goal_unless_it_waits_for_transactions(
    name, edit, addition, parameters, tmp_path, monkeypatch
):
    source = Path(example.__file__).read_text().replace("self.say(GiveUp(round))", "pass")
    assert edit[0] in source
    (tmp_path / f"{name}.py").write_text(source.replace(*edit) + addition)
    monkeypatch.setenv("RACLETTE_PATH", str(tmp_path))
    stop = {"blocks": 50, "limit": 100, "settle": 45}
    report = steady({"name": name} | parameters, stop=stop, workload={"count": 1})
    assert (report["stall"], report["unreachable_goal"]) == ("goal", "")


@pytest.mark.slow
def test_idle_run_of_an_eager_protocol_ends_after_a_few_blocks(tmp_path, monkeypatch):
    source = Path(example.__file__).read_text().replace('and self.over("fill", round, patience // 3)', "")
    (tmp_path / "eager.py").write_text(source + OWES)
    monkeypatch.setenv("RACLETTE_PATH", str(tmp_path))
    runs, idle_run = [], idle_probe._idle_run
    monkeypatch.setattr(idle_probe, "_idle_run", lambda config: runs.append(idle_run(config)) or runs[-1])
    assert idle_probe.idle_block_gap(SimConfig(protocol="eager")) is not None
    assert 16 <= runs[0].report().height < 32


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "settle", "stall"), [(16, 120, ""), (16, 20, "halt")])
def test_tolerated_crashes_of_leaders_in_a_row_pass_or_name_the_time_to_raise(nodes, settle, stall):
    protocol, crashes = {"name": "pbft", "idle_interval_ms": 1_000}, crash(*range((nodes - 1) // 3), at="2s")
    report = steady(protocol, crashes, nodes=nodes, stop={"settle": settle, "seconds": 3})
    assert report["stall"] == stall
    assert ["raise stop.settle" in each["detail"] for each in report["violations"]] == [True] * bool(stall)


@pytest.mark.slow
def test_halt_is_found_although_settle_is_shorter_than_twenty_gaps():
    keys = liar("withhold-votes", 3) | {"stop": {"seconds": 60, "settle": 1}}
    report = steady(IDLE_PBFT, crash(1, at="59s"), **keys)
    assert report["stall"] == "halt"
    assert "the chain has stood" in report["violations"][0]["detail"]


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "nakamoto"])
@pytest.mark.parametrize("fault", [{"kind": "churn", "away": "3s"}, {"kind": "skip-time", "by": "1s", "nodes": [3]}])
def test_tolerated_fault_that_outlasts_the_run_excuses_its_node(protocol, fault):
    report = steady(protocol, fault | {"at": "2s", "for": "10min"}, stop={"blocks": 3, "limit": 40})
    assert (report["violations"], list(report["excused"])) == ([], ["down"])


# Real processes


def run_testbed(scenario, folder):
    config = to_config(resolve(scenario, 1))
    needs_emulator = any(fault.kind != "crash" for fault in config.faults)
    if needs_emulator and why_not():
        pytest.skip(why_not())

    async def run():
        wires = await open_namespaces(config.nodes, config.network, 1) if needs_emulator else Loopback()
        try:
            return (await run_on_processes(config, folder / "run", wires)).report
        finally:
            await wires.close()

    return asyncio.run(run())


# The testbed cannot make a node deaf, and a new committee of `hybrid` takes over twenty minutes.
NOT_ON_PROCESSES = {*(f"{protocol}-deaf" for protocol in PROTOCOLS), *(f"hybrid-{name}" for name in HYBRID)}


@pytest.mark.long
@pytest.mark.live
@pytest.mark.parametrize(("protocol", "case"), [each for each in table() if each.id not in NOT_ON_PROCESSES])
def test_processes_get_the_predicted_verdict(protocol, case, tmp_path):
    check(run_testbed(scenario_of(protocol, "full", case, PROCESSES_SETTLE_S), tmp_path), protocol, case)


# Attackers on both sides of one half


@pytest.mark.slow
@pytest.mark.parametrize("strategy", ["selfish", "stubborn"])
@pytest.mark.parametrize("fidelity", ["instant", "full"])
@pytest.mark.parametrize(("share", "least", "most", "predicted"), [(0.2, 0, 0.3, HOLDS), (0.75, 0.9, 1, FORKS)])
def test_withholding_pool_takes_the_chain_only_with_a_majority(strategy, fidelity, share, least, most, predicted):
    raw = {"fidelity": fidelity, "protocol": {"name": "nakamoto", "difficulty_rule": "fixed"}, "beyond": True}
    if fidelity == "instant":
        raw["attacker"] = {"strategy": strategy, "share": share, "blocks": 400}
    else:
        liars = [{"kind": strategy, "nodes": [0], "power": share}]
        raw |= {"nodes": 3, "liars": liars, "workload": {"count": 4}, "stop": {"blocks": 50}}
    report = run_seed(scenario_from(raw), 1).report
    (pool,) = (group for name, group in report["attack"]["groups"].items() if name != "honest")
    assert least <= pool["revenue"] <= most
    assert verdict_of(report) == predicted


@pytest.mark.slow
@pytest.mark.parametrize("fidelity", ["instant", "full"])
@pytest.mark.parametrize(("share", "predicted"), [(0.4, HOLDS), (0.65, FORKS)])
def test_reverted_payment_is_a_violation_only_by_a_majority(fidelity, share, predicted):
    """A minority succeeds now and then against one confirmation, as theory says. No depth resists a majority."""
    raw = {"fidelity": fidelity, "protocol": {"name": "nakamoto", "difficulty_rule": "fixed"}, "beyond": True}
    if fidelity == "instant":
        raw["attacker"] = {"strategy": "private-chain", "share": share, "confirmations": 1, "blocks": 30}
    else:
        liars = [{"kind": "private-chain", "nodes": [0], "power": share, "confirmations": 1}]
        raw |= {"nodes": 3, "liars": liars, "workload": {"count": 4}, "stop": {"blocks": 16}}
    report = run_seed(scenario_from(raw), 1).report
    (pool,) = (group for name, group in report["attack"]["groups"].items() if name != "honest")
    assert pool["successes"] > 0
    assert verdict_of(report) == predicted


@pytest.mark.slow
def test_majority_that_mines_honestly_is_no_violation():
    raw = {"fidelity": "instant", "protocol": "nakamoto", "beyond": True}
    raw["attacker"] = {"strategy": "honest", "share": 0.65, "blocks": 200}
    assert verdict_of(run_seed(scenario_from(raw), 1).report) == HOLDS


@pytest.mark.slow
def test_double_spend_that_is_ahead_at_the_end_is_played_out():
    liars = [{"kind": "private-chain", "nodes": [0], "power": 0.8, "confirmations": 12}]
    raw = {"protocol": "nakamoto", "nodes": 3, "beyond": True, "liars": liars, "workload": {"count": 1}}
    report = run_seed(scenario_from(raw | {"stop": {"blocks": 4}}), 1).report
    (pool,) = (group for name, group in report["attack"]["groups"].items() if name != "honest")
    assert (pool["successes"], pool["censored"]) == (1, 0)


@pytest.mark.slow
@pytest.mark.parametrize("gamma", [0, 0.5, 1])
def test_both_kernels_publish_the_same_lead(gamma):
    reference, fast = (run_attack(Selfish(), 0.7, gamma, 300, kernel=kernel) for kernel in ("reference", "fast"))
    assert reference == fast
    assert reference.pool_main > 0.9 * reference.height
