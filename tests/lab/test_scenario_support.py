"""Every key of a scenario, on every host, changes the run, gets a note or is refused, as the host has declared."""

import json
from functools import cache

import pytest
from pydantic import BaseModel

from raclette.explorer.film.partitions import sides_by_time
from raclette.lab.scenario import Scenario, resolve, run_seed, scenario_from, to_config, verdict
from raclette.lab.scenario.faults import fault_kinds
from raclette.lab.scenario.idle_settings import seed_notes
from raclette.lab.scenario.model import Fault
from raclette.lab.scenario.support import (
    HOSTS,
    MINERS,
    NODES,
    PROCESSES,
    RACE,
    VOTERS,
    Ignored,
    Limited,
    Refused,
    refuse_unsupported,
)
from raclette.lab.testbed.skipped import applied, not_done
from raclette.primitives.errors import ConfigError

WITH_CLIENTS = {"workload": {"count": 8, "rate": 4, "accounts": 4}, "stop": {"seconds": 1, "settle": 20}}
BASES = {
    NODES.name: WITH_CLIENTS,
    PROCESSES.name: WITH_CLIENTS,
    VOTERS.name: {"fidelity": "engine", "workload": {"count": 8, "rate": 4}, "stop": {"blocks": 8, "limit": 60}},
    MINERS.name: {
        "fidelity": "engine",
        "protocol": {"name": "nakamoto", "block_interval_s": 1},
        "stop": {"blocks": 12},
    },
    RACE.name: {"fidelity": "instant", "protocol": {"name": "nakamoto"}, "attacker": {"blocks": 200, "gamma": 0.5}},
}
RATES = ["10Mbit/s", "10Mbit/s"]
REGIONS = {
    "model": "regions",
    "regions": ["a", "b"],
    "latencies": [["9ms", "50ms"], ["50ms", "9ms"]],
    "upload": RATES,
    "download": RATES,
    "spread": "pareto",
}
DISTRIBUTION = {
    "kind": ("equal", "zipf"),
    "values": ([1, 1, 1, 2], [9, 1, 1, 1]),
    "shares": ({"first": "10%"}, {"first": "90%"}),
    "exponent": (0.5, 3.0),
    "shape": (1.1, 9.0),
    "sampling": ("quantiles", "random"),
    "deviation": ("1%", "50%"),
}
STALL = [{"kind": "partition", "at": "0s", "for": "1000h", "groups": [2, 2]}]
# Two values of each key, and then any other keys that it needs to make a difference.
VALUES = {
    "nodes": (4, 5),
    "observers": (0, 1),
    "ledger": ("bank", "coins"),
    "seeds": (1, 2),
    "liars": ([], [{"kind": "silent", "nodes": [0]}]),
    "changes": ([], [{"at": "1s", "remove": [3]}]),
    "settings": ([], [{"name": "flood_max", "value": 1}]),
    "network.model": ("lan", "internet-2019"),
    "network.latency": ("1ms", "90ms"),
    "network.jitter": ("0s", "90ms"),
    "network.bandwidth": ("10Mbit/s", "1Gbit/s"),
    "network.nodes": ({"a": 4}, {"a": 1, "b": 3}),
    "network.regions": (
        ["a", "b"],
        ["b", "a"],
        {"network": {"nodes": {"a": 1, "b": 3}, "upload": ["9Mbit/s", "1Gbit/s"]}},
    ),
    "network.latencies": (REGIONS["latencies"], [["9ms", "9ms"], ["9ms", "9ms"]]),
    "network.upload": (RATES, ["5Mbit/s"] * 2),
    "network.download": (RATES, ["5Mbit/s"] * 2),
    "network.overhead": ("0s", "9ms"),
    "network.spread": ("pareto", "exact"),
    "network.ports": ("both", "sender", {"network": REGIONS | {"download": ["5Mbit/s"] * 2}}),
    "network.delays": ("per-link", "per-message", {"network": REGIONS}),
    "network.relay": ("pushed", "announced"),
    "topology.kind": ("full", "regular", {"nodes": 10}),
    "topology.fan_out": (2, 3, {"nodes": 8}),
    "topology.degree": (2, 3),
    "machine.fsync": ("1ms", "9ms"),
    "machine.cpu": ("0s", "1ms"),
    "machine.slowness": (0, 9),
    "machine.real_keys": (False, True),
    **{f"stake.{key}": (*pair, {"groups": {"first": [0]}}) for key, pair in DISTRIBUTION.items()},
    **{f"hash-power.{key}": (*pair, {"groups": {"first": [0]}}) for key, pair in DISTRIBUTION.items()},
    "workload.count": (8, 9),
    "workload.rate": (4, 5),
    "workload.start": ("1s", "2s"),
    "workload.arrivals": ("even", "poisson"),
    "workload.accounts": (4, 5),
    "workload.values": ("uniform", "fixed"),
    "workload.value_max": (9, 999),
    "workload.outputs": (1, 2, {"ledger": "coins"}),
    "workload.mischief": (0, 1),
    "workload.patience": ("1ms", "3s"),
    "workload.block_bytes": (999, 999_999),
    "stop.seconds": (1, 9),
    "stop.blocks": (2, 20),
    "stop.final_blocks": (2, 20),
    "stop.limit": (1, 2, {"stop": {"blocks": 8}, "faults": STALL}),
    "stop.settle": (1, 2, {"stop": {"blocks": 8, "limit": 1}, "faults": STALL}),
    "stop.warm_up": (0, 5),
    "attacker.strategy": ("honest", "selfish"),
    "attacker.share": (0.1, 0.3),
    "attacker.gamma": (0.0, 1.0),
    "attacker.blocks": (50, 60),
    "attacker.confirmations": (1, 5),
    "attacker.give_up": (1, 9),
    "attacker.premined": (False, True),
    "attacker.lead": (False, True),
    "attacker.equal_fork": (False, True),
    "attacker.trail": (0, 2),
}
# Keys that select the host or what is reported, names for other keys, and keys whose files have tests of their own.
NOT_TRIED = {
    *("fidelity", "protocol.name", "kernel", "title", "about", "checkers", "metrics", "beyond", "expect"),
    *("variables", "groups", "topology.file", "workload.contracts", "workload.calls", "attacker.policy"),
    "faults.join.trust",  # a guard that changes nothing among honest peers; its own checker attacks it
}
# Two values of each key of a fault. A fault gets the first of each required key.
FAULT_VALUES = {
    "at": ("1010ms", "1600ms"),
    "for": ("1200ms", "6s"),
    "nodes": ([0], [2]),
    "stagger": ("0s", "300ms", {"nodes": [0, 1]}),
    "repeat": (1, 2, {"every": "1300ms"}),
    "every": ("1300ms", "1500ms", {"repeat": 2}),
    "node": (0, 2),
    "a": (0, 2),
    "b": (1, 3),
    "groups": ([2, 2], [1, 3]),
    "link": ([0, 1], [2, 3]),
    "mode": ("clean", "lose"),
    "times": (9, 99),
    "source": (0, 1),
    "machine": (0, 1),
    "late": ("50ms", "5s", {"duplicate": "50%"}),
    **dict.fromkeys(("loss", "duplicate", "reorder", "drift"), ("10%", "50%")),
    **dict.fromkeys(("extra", "fsync", "away"), ("100ms", "700ms")),
    **dict.fromkeys(("skew", "by"), ("2s", "9s")),
    **dict.fromkeys(("wipe", "one_way", "snapshot", "trust", "suspended", "cut", "from_border"), (False, True)),
}
TABLES = {
    field.alias or name: field.annotation
    for name, field in Scenario.model_fields.items()
    if isinstance(field.default, BaseModel)
}


def all_keys():
    keys = {field.alias or name for name, field in Scenario.model_fields.items()} - TABLES.keys() - {"faults"}
    keys |= {f"{table}.{key}" for table, model in TABLES.items() for key in model.model_fields}
    keys |= {f"faults.crash.{field.alias or name}" for name, field in Fault.model_fields.items() if name != "kind"}
    keys |= {f"faults.{name}.{key}" for name, kind in fault_kinds().items() for key in ("at", "for", *kind.keys)}
    return sorted(keys - NOT_TRIED)


def merged(raw, *others):
    for other in others:
        raw = raw | {key: raw.get(key, {}) | each if isinstance(each, dict) else each for key, each in other.items()}
    return raw


def files_with_fault(host, kind, key):
    first, second, *needs = FAULT_VALUES[key]
    required = [name for name, field in fault_kinds()[kind].keys.items() if field.required]
    fault = merged({"kind": kind} | {name: FAULT_VALUES[name][0] for name in ("at", "for", *required)}, *needs)
    if key in ("nodes", "stagger"):
        fault.pop("node", None)
    if kind == "impair":
        fault |= {"loss": "30%", "at": "0s"}
    if key in ("cut", "snapshot", "trust"):  # peers disconnect after 3 s, and a joining node must be behind
        fault |= {"for": "6s"}
    base, earlier = BASES[host.name], []
    if kind == "old-machine":
        earlier = [{"kind": "move", "at": "100ms", "for": "1ms", "nodes": [0, 2], "repeat": 2, "every": "907ms"}]
    if key == "source":  # the two sources must differ
        earlier = [{"kind": "crash", "at": "0s", "for": "2s", "node": 1}]
    if key == "duplicate" and host is MINERS:  # a repeated request must delay another block
        base = base | {"network": REGIONS | {"relay": "announced"}}
    if key == "mode" and host is NODES:  # a write must be unsynced
        base = base | {"machine": {"fsync": "50ms"}}
    return [base | {"faults": [fault | {key: value}, *earlier]} for value in (first, second)]


def files_of(host, path):
    """Return two scenarios that differ only in this key."""
    if path.startswith("faults."):
        return files_with_fault(host, *path.split(".")[1:])
    first, second, *needs = VALUES[path]
    table, _, key = path.rpartition(".")
    if not table:
        return [merged(BASES[host.name], *needs, {key: value}) for value in (first, second)]
    model = TABLES[table]
    variants = [variant for variant, keys in model.belong.items() if key in keys]
    if 0 < len(variants) < len(model.belong):
        needs.insert(0, {table: REGIONS if variants[-1] == "regions" else {model.choice: variants[-1]}})
    if table == "hash-power" and host is not VOTERS:
        needs.append({"protocol": {"name": "nakamoto", "block_interval_s": 1}})
    return [merged(BASES[host.name], *needs, {table: {key: value}}) for value in (first, second)]


@cache
def simulated(text):
    scenario = scenario_from(json.loads(text))
    return verdict("case", scenario, [run_seed(scenario, scenario.seeds[0])])


def run(host, *parts):
    return simulated(json.dumps(merged(BASES[host.name], *parts)))


def observed(host, raw):
    """Return what identifies the run, its notes, and whether a part was listed as not done."""
    if host is not PROCESSES:
        result = run(host, raw)
        assert "height" in result, result["violations"]
        return [result[key] for key in ("digest", "virtual_ms", "metrics")], result["notes"], False
    scenario = scenario_from(raw)
    refuse_unsupported(scenario, host)
    config = to_config(resolve(scenario, scenario.seeds[0]))
    return (
        applied(config, emulates=True),
        seed_notes(scenario, [{"fidelity": "processes", "seed": 1}]),
        not_done(config),
    )


@pytest.mark.slow
@pytest.mark.parametrize("host", HOSTS, ids=lambda host: host.name)
@pytest.mark.parametrize("path", all_keys())
def test_key_changes_the_run_or_gets_a_note_or_is_refused(host, path):
    use = host.use_of(path)
    try:
        (first, _, _), (second, notes, is_skipped) = (observed(host, raw) for raw in files_of(host, path))
    except ConfigError as error:
        refusal = error
    else:
        in_file = f"faults[0].{path.split('.')[-1]}" if path.startswith("faults.") else path
        said_idle = any(note.startswith(f"{in_file} had no effect") for note in notes)
        assert not isinstance(use, Refused)
        assert first != second or any(in_file in note for note in notes) or (is_skipped and isinstance(use, Limited))
        assert not said_idle or isinstance(use, Ignored)
        assert not said_idle or first == second or host is PROCESSES
        return
    assert isinstance(use, Refused | Limited), refusal


def impair(**keys):
    return {"kind": "impair", "at": "0s", "for": "5s"} | keys


@pytest.mark.slow
@pytest.mark.parametrize(("host", "kernel"), [(NODES, "auto"), (VOTERS, "reference"), (VOTERS, "fast")])
@pytest.mark.parametrize("order", [1, -1])
def test_frame_must_pass_each_of_overlapping_impairments(host, kernel, order):
    faults = [impair(loss="100%"), impair(duplicate="10%", at="1s", **{"for": "3s"})][::order]
    record = run_seed(scenario_from(BASES[host.name] | {"faults": faults, "kernel": kernel}), 1, record=True).record
    assert min(time for time, _, _ in record.finals) > 5e9


@pytest.mark.slow
@pytest.mark.parametrize(
    ("host", "keys"),
    [
        (VOTERS, {"faults": [impair(reorder="30%", late="2s"), impair(loss="9%", duplicate="30%", at="2s")]}),
        (MINERS, {"faults": [impair(loss="60%", duplicate="30%")]}),
        (MINERS, {"faults": [impair(loss="60%", duplicate="30%")], "network": {"relay": "announced"}}),
    ],
)
def test_both_kernels_carry_out_the_same_impairments(host, keys):
    reference, fast = (run(host, keys, {"kernel": kernel}) for kernel in ("reference", "fast"))
    assert (reference["digest"], reference["lost"]) == (fast["digest"], fast["lost"])
    assert reference["lost"]


@pytest.mark.slow
def test_loss_among_miners_ends_when_the_summary_says():
    brief, endless = (run(MINERS, {"faults": [impair(loss="50%", **{"for": time})]}) for time in ("1ms", "1000h"))
    assert (brief["lost"], brief["answer"][0]) == ({}, "Links were impaired for 1 ms.")
    assert endless["lost"]
    assert endless["answer"][0] == "Links were impaired from the start to the end of the run."


@pytest.mark.slow
@pytest.mark.parametrize("host", [NODES, VOTERS], ids=lambda host: host.name)
def test_summary_and_notes_tell_the_faults_that_happened(host):
    faults = [{"kind": "crash", "at": "2s", "node": 3}, STALL[0] | {"at": "9h"}]
    result = run(host, {"faults": faults, "stop": {"blocks": 8, "limit": 9}})
    assert result["answer"][0].startswith("Node 3 lost power from 2 s to the end of the run")
    assert "parts" not in " ".join(result["answer"])
    assert "faults[1] (partition) had no effect: the run ended before its time. Lengthen the run." in result["notes"]


@pytest.mark.slow
def test_film_keeps_a_partition_when_an_overlapping_one_heals():
    faults = [STALL[0] | {"at": "1s", "for": "3s"}, STALL[0] | {"at": "2s", "for": "1s", "groups": [1, 3]}]
    log = []
    run_seed(scenario_from(WITH_CLIENTS | {"faults": faults}), 1, log=log.append)
    assert list(sides_by_time(log).values()) == [[[0, 1], [2, 3]], [[0], [1], [2, 3]], [[0, 1], [2, 3]], []]


@pytest.mark.slow
def test_stalled_engines_have_no_high_percentile_of_finality():
    assert "finality-p99" in run(VOTERS)["metrics"]
    assert "finality-p99" not in run(VOTERS, {"faults": [STALL[0] | {"at": "2s"}]})["metrics"]


def silent(share, **protocol):
    power = {"kind": "shares", "shares": {"first": share}}
    table = "hash-power" if protocol["name"] == "hybrid" else "stake"
    return {
        "nodes": 10,
        "protocol": protocol,
        "groups": {"first": [0]},
        table: power,
        "liars": [{"kind": "silent", "nodes": [0]}],
    }


@pytest.mark.slow
@pytest.mark.parametrize(
    ("raw", "is_beyond"),
    [
        (silent("10%", name="hybrid"), False),
        (silent("17%", name="hybrid"), True),
        (silent("10%", name="ballot", quorum="2/3"), False),
        (silent("10%", name="ballot", quorum="2/3", faults="1/20"), True),
        (silent("6%", name="ballot", quorum="3/5"), False),
        (silent("10%", name="ballot", quorum="3/5"), True),
        (silent("15%", name="ballot", quorum="4/5"), False),
        (silent("5%", name="ballot", quorum="99/100"), True),
        (silent("1%", name="ballot"), True),
        ({"faults": [{"kind": "crash", "at": "1s", "for": "1s", "nodes": 1, "wipe": True}]}, False),
        ({"faults": [{"kind": "crash", "at": "1s", "for": "1s", "nodes": 2, "wipe": True}]}, True),
    ],
)
def test_tolerance_follows_the_parameters_and_older_files_need_no_flag(raw, is_beyond):
    assert bool(resolve(scenario_from(raw), 1).beyond) == is_beyond
