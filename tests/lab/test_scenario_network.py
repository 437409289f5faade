"""Tests of the scenario keys `ports`, `delays` and `relay` of `[network]`, and of the notes about their defaults."""

from typing import Any

import pytest

from raclette.lab.scenario import run_seed, scenario_from
from raclette.lab.scenario.notes import network_notes

EARLIER = {"ports": "sender", "delays": "per-message", "relay": "announced"}
MINERS = {
    "protocol": {"name": "nakamoto", "block_interval_s": 5, "difficulty_rule": "fixed"},
    "fidelity": "engine",
    "nodes": 12,
    "stop": {"blocks": 10},
}
VOTERS = {"protocol": "pbft", "fidelity": "engine", "nodes": 7, "stop": {"blocks": 3}}
WHOLE = {"protocol": "pbft", "nodes": 4, "workload": {"count": 5}}


# The miners' digests are those of commit ffce92e1, which had none of these keys. The voters' is newer, since each
# validator now receives a body only once. Whole nodes have changed too.
@pytest.mark.slow
@pytest.mark.parametrize(
    ("given", "model", "digest"),
    [
        (VOTERS, "internet-2019", "6f97042b930dc19b"),
        (MINERS, "internet-2019", "898ced164ab8245f"),
        (MINERS, "constant", "ba6fe80d99edd7fe"),
    ],
)
def test_network_keys_restore_earlier_digests(given: dict[str, Any], model: str, digest: str) -> None:
    def run(**keys: str) -> str:
        return str(run_seed(scenario_from(given | {"network": {"model": model, **keys}}), 1).report["digest"])

    assert run(**EARLIER).startswith(digest)
    assert not run().startswith(digest)


@pytest.mark.parametrize(
    ("given", "network", "keys"),
    [
        (WHOLE, {"model": "lan"}, ["ports"]),
        (WHOLE, {"model": "wan"}, ["ports", "delays"]),
        (WHOLE, {"model": "wan", "ports": "both"}, ["delays"]),
        (WHOLE | {"nodes": 1}, {"model": "wan"}, []),
        (VOTERS, {"model": "constant", "jitter": "1ms"}, ["ports", "delays"]),
        (MINERS, {"model": "internet-2019"}, ["ports", "relay"]),
        (MINERS, {"model": "internet-2019", **EARLIER}, []),
    ],
)
def test_network_notes_name_unset_defaults_that_matter(
    given: dict[str, Any], network: dict[str, str], keys: list[str]
) -> None:
    notes = network_notes(scenario_from(given | {"network": network}))
    assert len(notes) == len(keys)
    for key, note in zip(keys, notes, strict=True):
        assert f'network.{key} = "{EARLIER[key]}"' in note
