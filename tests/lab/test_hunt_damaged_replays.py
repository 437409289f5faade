"""Tests that a replay file with a value of the wrong type is rejected with the path of that value."""

import json
import re
from functools import reduce
from operator import getitem
from pathlib import Path
from typing import Any

import pytest

from raclette.lab.hunt import TACTICS, Replay, read_replay
from raclette.primitives.errors import ConfigError

HUSH = {"kind": "hush", "at": 0, "lasting": 1, "kinds": [1], "deaf": []}


@pytest.mark.parametrize(
    ("tactic", "key", "value", "message"),
    [
        ("gossip", "tactic", [], ": [] is unknown"),
        ("nodes", "schedule.parameters", None, ": None is not a JSON object"),
        ("nodes", "schedule.slowness", ["x"], ".0: 'x' is not an integer"),
        ("engines", "schedule.liars", [[]], ".0: [] is not an integer"),
        ("engines", "schedule.steps", [{"kind": {}}], ".0.kind: {} is unknown"),
        ("engines", "schedule.steps", [HUSH], ".0.kinds.0: 1 is not a string"),
    ],
)
def test_replay_names_the_mistyped_key(tmp_path: Path, tactic: str, key: str, value: Any, message: str) -> None:
    values = Replay(TACTICS[tactic], TACTICS[tactic].draw("pbft", 0)).to_json()
    *parents, last = key.split(".")
    reduce(getitem, parents, values)[last] = value
    (tmp_path / "replay.json").write_text(json.dumps(values))
    with pytest.raises(ConfigError, match=re.escape(key + message)):
        read_replay(tmp_path / "replay.json", "pbft")
