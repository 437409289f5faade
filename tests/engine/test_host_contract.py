"""Tests that every host keeps the promises of docs/reference/protocol-interface.md, by one probing engine."""

import asyncio
import json
from pathlib import Path

import pytest

from raclette.deploy.links import Loopback
from raclette.lab.scenario import resolve, run_seed, scenario_from, to_config
from raclette.lab.testbed.run import run_on_processes
from raclette.primitives.units import MILLISECOND
from raclette.protocols import find_protocol
from raclette.sim.harness.world import EngineWorld

NODES = 4
CRASH = {"kind": "crash", "at": "1250ms", "for": "100ms", "nodes": [2]}
WHOLE = {"protocol": "probing", "workload": {"count": 4, "rate": 2}, "faults": [CRASH], "stop": {"seconds": 4}}
ENGINES = WHOLE | {"fidelity": "engine", "workload": {"count": 4, "rate": 1}, "stop": {"blocks": 4}}
SCENARIOS = {
    "whole-nodes": WHOLE,
    "slow-disk": WHOLE | {"machine": {"fsync": "10ms"}},
    "busy-node": WHOLE | {"machine": {"cpu": "3ms"}},
    "processor": WHOLE | {"machine": {"slowness": 10}},
    "terms": WHOLE | {"changes": [{"at": "2s", "parameters": {"patience_ms": 2_000}}], "stop": {"seconds": 6}},
    "engines-reference": ENGINES | {"kernel": "reference"},
    "engines-fast": ENGINES | {"kernel": "fast"},
}


@pytest.fixture
def journals(tmp_path, monkeypatch):
    monkeypatch.setenv("RACLETTE_PATH", str(Path(__file__).parent / "probe"))
    monkeypatch.setenv("PROBE_JOURNALS", str(tmp_path))
    # The verdict first measures a user's protocol in a run of its own, which would write into the same journals.
    monkeypatch.setattr("raclette.sim.liveness.idle_block_gap", lambda config: None)
    return tmp_path


def check_timers(steps, early_max):
    """Check that exactly the running timers fire, not early, and in the order of their times if set together."""
    running, fired = {}, set()  # name -> (when it is due, the step that set it)
    for index, step in enumerate(steps):
        for line in step["lines"]:
            name = line.get("name")
            if line["what"] == "started":
                running.clear()
            elif line["what"] == "set":
                running[name] = step["now"] + line["delay"], index
            elif line["what"] == "cancel":
                running.pop(name, None)
            elif line["what"] == "fired":
                assert name in running, f"{name} fired, although it was cancelled or belongs to an earlier engine"
                due, set_at = running.pop(name)
                assert step["now"] >= due - early_max, f"{name} fired {due - step['now']} ns early, or was replaced"
                assert all(other >= due for other, at in running.values() if at == set_at), f"{name} overtook a timer"
                fired.add(name.split("-")[1])
    assert fired >= {"beat", "first", "replaced", "last", "long"}


def lines_of(steps, what):
    return [line for step in steps for line in step["lines"] if line["what"] == what]


def check_messages(me, steps):
    others = set(range(NODES)) - {me}
    assert {line["sender"] for line in lines_of(steps, "shout")} == others
    assert {line["sender"] for line in lines_of(steps, "whisper")} == {(me - 1) % NODES}
    assert max(line["heard"] for line in lines_of(steps, "present")) == NODES, "votes beyond a quorum are missing"
    assert me == 1 or lines_of(steps, "nudge")


def check_own_vote_counts(steps):
    """Check that the collector gets the last ACK when it arrives, and not only once a timer fires."""
    at = next(i for i, step in enumerate(steps) if any(line["heard"] == NODES for line in lines_of([step], "ack")))
    is_batch, following = lines_of([steps[at]], "event")[0]["type"] == "Gathered", steps[at + 1]
    assert not (is_batch and following["now"] == steps[at]["now"] and lines_of([following], "fired"))


def check_blocks(steps):
    """Check that the engine hears of transactions, and that its chain has each finalised block at the next event."""
    assert lines_of(steps, "pending")
    assert lines_of(steps, "finalize")
    finalised = 0
    for line in (line for step in steps for line in step["lines"]):
        if line["what"] == "finalize":
            finalised = line["height"]
        elif line["what"] == "event" and line["type"] == "Started":
            finalised = 0  # a power cut may undo a finalisation
        elif line["what"] == "event":
            assert line["final"] >= finalised


def check_restart(replicas):
    """Check that the restarted replica has the record of each SHOUT that it had sent, and so repeats none."""
    first, second, *_ = lines_of(replicas[2], "started")
    assert first["beats"] == 0 < second["beats"]
    shouts = [line["beat"] for line in lines_of(replicas[0], "shout") if line["sender"] == 2]
    first_term = shouts[: shouts.index(1, 1)] if 1 in shouts[1:] else shouts
    assert len(set(first_term)) == len(first_term)
    assert max(first_term) > second["beats"]


def check_promises(folder, early_max=0):
    journals = [[json.loads(line) for line in path.read_text().splitlines()] for path in folder.glob("*.jsonl")]
    replicas = {steps[0]["me"]: steps for steps in journals}
    assert sorted(replicas) == list(range(NODES))
    for me, steps in replicas.items():
        check_timers(steps, early_max)
        check_messages(me, steps)
        check_blocks(steps)
    check_own_vote_counts(replicas[0])
    check_restart(replicas)
    return replicas


@pytest.mark.slow
@pytest.mark.parametrize("host", SCENARIOS)
def test_simulated_host_keeps_its_promises(host, journals):
    assert run_seed(scenario_from(SCENARIOS[host]), 1).violations == []
    replicas = check_promises(journals)
    assert len(lines_of(replicas[0], "started")) == (2 if host == "terms" else 1)


@pytest.mark.slow
def test_harness_keeps_its_promises(journals):
    ids = [bytes((0xE0 + number,)) * 32 for number in range(NODES)]
    protocol = find_protocol("probing")
    world = EngineWorld(
        lambda setup: protocol.make(setup, None), {"validators": ["0x" + one.hex() for one in ids]}, ids
    )
    world.start()
    world.submit(b"first")
    world.run_for(1_250)
    world.crash(2)
    world.run_for(100)
    world.restart(2)
    world.submit(b"second")
    world.run_for(3_000)
    check_promises(journals)


@pytest.mark.slow
@pytest.mark.live
def test_processes_keep_their_promises(journals):
    scenario = scenario_from(WHOLE | {"faults": [CRASH | {"at": "2s", "mode": "clean"}], "stop": {"seconds": 10}})
    result = asyncio.run(run_on_processes(to_config(resolve(scenario, 1)), journals / "run", Loopback()))
    assert result.report["violations"] == []
    check_promises(journals, early_max=MILLISECOND)
