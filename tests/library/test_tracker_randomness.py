"""Tests that a tracker's visible random choices reveal nothing of its key."""

import pytest

from raclette import Tracker
from raclette.library import tracker as module
from raclette.primitives.randomness import Random


@pytest.mark.slow
def test_two_starts_with_one_key_draw_different_numbers(tmp_path, monkeypatch):
    seeds = []
    monkeypatch.setattr(module, "Random", lambda seed: seeds.append(seed) or Random(seed))
    for _ in range(2):
        with Tracker("127.0.0.1", 0, folder=tmp_path) as tracker:
            tracker.start_listening()
    assert len(set(seeds)) == 2
