"""A seeded property: a scenario without faults is refused, or has no violation.

There are two exceptions. A run that is too short for its network passes with more time. And miners on a
slow network may replace confirmed blocks.
"""

import random

import pytest
from further_seeds import further
from pydantic import BaseModel

from raclette import PROTOCOLS
from raclette.lab.scenario import Scenario, run_seed, scenario_from
from raclette.ledgers import LEDGERS
from raclette.primitives.errors import ConfigError

# A connection needs 100 kbit/s (spec/network.md), and a node of seven has six. On slower links, the retransmissions of
# a stalled validator can arrive faster than they leave, and the run then stalls for good.
SLOWEST = "600kbit/s"
REGIONS = {
    "model": "regions",
    "regions": ["near", "far"],
    "latencies": [["10ms", "8s"], ["8s", "10ms"]],
    "upload": ["1Gbit/s", SLOWEST],
    "download": [SLOWEST, "1Gbit/s"],
}
DISTRIBUTION = {
    "kind": ["equal", "zipf", "pareto", "normal"],
    "values": [[1, 0, 0, 0], [0, 1, 1, 10**15]],
    "shares": [{"first": "100%"}, {"first": "0%"}],
    "exponent": [0.0, 4.0],
    "shape": [0.1, 20.0],
    "sampling": ["quantiles", "random"],
    "deviation": ["0%", "100%"],
}
# Values by table ("" is the top level) and key: both ends of its range, or of what a test can afford, and some between.
VALUES = {
    "": {
        "nodes": [1, 2, 3, 7],
        "observers": [0, 1, 3],
        "ledger": list(LEDGERS),
        "fidelity": ["full", "engine"],
        "kernel": ["reference", "fast"],
        "checkers": [["liveness"], ["agreement"], ["invariants"]],
        "beyond": [True],
        "changes": [[{"at": "0s", "remove": [0]}], [{"at": "2s", "weights": {"1": 5}}]],
    },
    "network": {
        "model": ["lan", "wan", "internet-2019"],
        "latency": ["0s", "450ms", "900ms", "3s", "20s"],
        "jitter": ["0s", "5s"],
        "bandwidth": [SLOWEST, "1000Gbit/s"],
        "nodes": [{"far": 4}, {"near": 3, "far": 1}],
        "overhead": ["0s", "5s"],
        "spread": ["exact", "pareto"],
        "ports": ["both", "sender"],
        "delays": ["per-link", "per-message"],
        "relay": ["pushed", "announced"],
    }
    | {key: [value] for key, value in REGIONS.items() if key != "model"},
    "topology": {"kind": ["full", "fanout", "bitcoin"], "fan_out": [2, 1_000], "degree": [2, 3]},
    "machine": {
        "fsync": ["0s", "400ms", "5s"],
        "cpu": ["0s", "20ms"],
        # At 1,000, a frame takes 50 ms and a signature 130 ms, but stalled `simplex` peers send 14 frames a second.
        "slowness": [0, 1, 100],
        "real_keys": [True],
    },
    "hash-power": DISTRIBUTION,
    "stake": DISTRIBUTION,
    "workload": {
        "count": [0, 1, 110],
        "rate": [0.1, 1e6],
        "start": ["0s", "40s"],
        "arrivals": ["poisson"],
        "accounts": [1, 2, 1_000],
        "values": ["fixed", "pareto"],
        "value_max": [1, 10**18],
        "outputs": [1, [1, 3]],
        "patience": ["0s", "100ms", "1h"],
        "block_bytes": [1, 2_097_152],
    },
    "stop": {
        "seconds": [0, 60],
        "blocks": [1, 20],
        "final_blocks": [1, 20],
        "limit": [0, 5],
        "settle": [0, 5],
        "warm_up": [0, 10, "1h"],
    },
    "protocol": {
        "idle_interval_ms": [1_000, 20_000],
        "mine_empty": [False],
        "finality_depth": [1, 6],
        "quorum": ["0/1", "2/3", "99/100"],
    },
}
# Faults and attacks; keys that only describe a run; and those that need files or may break a node on purpose.
NOT_DRAWN = {
    *("liars", "faults", "attacker", "workload.mischief"),
    *("title", "about", "metrics", "expect", "variables", "groups", "seeds", "protocol.name"),
    *("topology.file", "workload.contracts", "workload.calls", "settings"),
}
TABLES = {
    field.alias or name: field.annotation
    for name, field in Scenario.model_fields.items()
    if isinstance(field.default, BaseModel) and name != "attacker"
}
STALLS = {"liveness", "progress"}
REPLACED_BLOCKS = {"common-prefix", "agreement"}
# The seconds that a run gets in turn, if it has failed with less.
LONGER_S = (600, 6_000)


def test_every_key_of_a_scenario_is_drawn_or_listed():
    keys = {field.alias or name for name, field in Scenario.model_fields.items()} - TABLES.keys()
    keys |= {f"{table}.{key}" for table, model in TABLES.items() for key in model.model_fields}
    drawn = {f"{table}.{key}".lstrip(".") for table, values in VALUES.items() for key in values}
    assert keys - drawn == NOT_DRAWN


def with_key(raw, table, key, value):
    """Return the scenario with this value, and with the variant of its table that takes the key."""
    if not table:
        return raw | {key: value}
    model, section = TABLES[table], raw.get(table, {})
    variants = [variant for variant, keys in model.belong.items() if key in keys]
    if 0 < len(variants) < len(model.belong):
        section = section | (REGIONS if variants[-1] == "regions" else {model.choice: variants[-1]})
    return raw | {table: section | {key: value}}


def draw(seed):
    """Set a few random keys, leaving out each value that the loader refuses."""
    draws = random.Random(seed)
    raw = {"protocol": {"name": draws.choice(list(PROTOCOLS))}, "groups": {"first": [0]}, "workload": {"count": 6}}
    keys = [
        (table, key)
        for table, values in VALUES.items()
        for key in values
        if key not in ("latencies", "upload", "download")
    ]  # `regions` sets these too
    if draws.random() < 0.2:
        raw = {
            "protocol": {
                "name": draws.choice(["nakamoto", *(name for name, each in PROTOCOLS.items() if not each.seals)])
            },
            "groups": raw["groups"],
            "fidelity": "engine",
            "stop": {"blocks": 6},
        }
    values = [(table, key, draws.choice(VALUES[table][key])) for table, key in draws.sample(keys, 7)]
    for table, key, value in [("stop", "limit", 120), *values]:
        changed = with_key(raw, table, key, value)
        try:
            scenario_from(changed)
        except ConfigError:
            continue
        raw = changed
    return raw


def false_violations(raw, seed):
    try:
        violations = run_seed(scenario_from(raw), seed).violations
    except ConfigError:
        return []
    for seconds in LONGER_S:
        if {violation["checker"] for violation in violations} <= STALLS and violations:
            longer = {"limit": seconds} | ({} if raw.get("fidelity") == "engine" else {"settle": seconds})
            violations = run_seed(scenario_from(raw | {"stop": raw.get("stop", {}) | longer}), seed).violations
    if {violation["checker"] for violation in violations} & REPLACED_BLOCKS and PROTOCOLS[
        raw["protocol"]["name"]
    ].seals:
        return []
    return violations


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*range(60), *further(*range(60, 1_000))])
def test_faultless_scenario_is_refused_or_has_no_violation(seed):
    raw = draw(seed)
    assert false_violations(raw, seed) == [], raw
