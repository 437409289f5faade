"""Tests that the replay files in marks/ reach every mark in the source. `make findings` renews them."""

import ast
import json
from functools import cache
from pathlib import Path

import pytest
from findings import RENEW, SEEDS

import raclette
from raclette.lab.hunt.finding import Replay, read_replay
from raclette.lab.hunt.tactics import TACTICS
from raclette.lab.hunt.trial import run_schedule
from raclette.primitives.marks import PASSED

SOURCE = Path(raclette.__file__).parent
FOLDER = Path(__file__).with_name("marks")
# The replay file of each mark; several marks may share one.
TABLE = FOLDER.with_suffix(".json")
# Where new replay files are searched, in turn.
SEARCHED = (
    *(("operations", protocol) for protocol in ("pbft", "simplex", "mysticeti", "hotstuff", "nakamoto")),
    *((tactic, "pbft") for tactic in ("nodes", "catching-up", "meetings", "terms")),
    ("catching-up", "nakamoto"),
)


@cache
def marks_in_source() -> list[str]:
    files = [*SOURCE.glob("node/**/*.py"), *SOURCE.glob("protocols/terms/*.py")]
    calls = (node for file in files for node in ast.walk(ast.parse(file.read_bytes())) if isinstance(node, ast.Call))
    return sorted(ast.literal_eval(call.args[0]) for call in calls if getattr(call.func, "id", "") == "mark")


def table() -> dict[str, str]:
    return json.loads(TABLE.read_text())


def stored(name: str) -> Replay:
    return read_replay(FOLDER / name, name.partition("-")[0])


def passed_by(replay: Replay) -> set[str]:
    PASSED.clear()
    outcome = run_schedule(replay.tactic, replay.schedule)
    assert not outcome.failed, outcome.breaches
    return set(PASSED)


def candidates():
    yield from ((file.name, stored(file.name)) for file in sorted(FOLDER.glob("*.json")))
    for seed in SEEDS:
        for name, protocol in SEARCHED:
            yield f"{protocol}-{name}-{seed}.json", Replay(TACTICS[name], TACTICS[name].draw(protocol, seed))


def renew() -> None:
    """Keep the files that reach a mark, search for the other marks, and delete the files that are left over."""
    found, wanted = {}, set(marks_in_source())
    for name, replay in candidates():
        if reached := wanted & passed_by(replay):
            (FOLDER / name).write_text(replay.to_text())
            found |= dict.fromkeys(reached, name)
            wanted -= reached
        if not wanted:
            break
    for file in FOLDER.glob("*.json"):
        if file.name not in found.values():
            file.unlink()
    TABLE.write_text(json.dumps(found, indent=1, sort_keys=True) + "\n")


def test_every_mark_has_a_replay_file(findings_mode):
    if findings_mode == "renew":
        renew()
    # Equal lists: no name stands on two branches.
    assert sorted(table()) == marks_in_source(), RENEW
    assert set(table().values()) == {file.name for file in FOLDER.glob("*.json")}


@pytest.mark.slow
@pytest.mark.parametrize("name", sorted(set(table().values())))
def test_replay_file_reaches_its_marks(name):
    assert {mark for mark, file in table().items() if file == name} <= passed_by(stored(name)), RENEW
