"""Gossip repairs itself: what is announced comes, though links break and some who announce it never send it."""

import json

import pytest

from raclette.gossip.missing import MissingItems
from raclette.lab.hunt.gossip.run_schedule import play
from raclette.lab.hunt.gossip.schedule import Break, GossipSchedule, draw_gossip
from raclette.primitives.errors import ConfigError


def found(seeds: int) -> set[str]:
    return {checker for seed in range(seeds) for checker in play(draw_gossip("pbft", seed), "gossip").checkers}


def test_an_answer_that_went_with_its_link_is_asked_for_again() -> None:
    """The one who had announced the item announced it again, and was taken for one who had been asked in vain."""
    assert found(20) == set()


def test_who_asks_only_the_first_who_announced_is_found_out(monkeypatch: pytest.MonkeyPatch) -> None:
    once = MissingItems.due

    def due(self: MissingItems, now: int, peers: dict[bytes, int]) -> dict[bytes, list[bytes]]:
        grafts = once(self, now, peers)
        self._asked.clear()
        return grafts

    monkeypatch.setattr(MissingItems, "due", due)
    assert found(5) == {"gossip"}


def test_a_replay_names_links_that_there_are() -> None:
    schedule = draw_gossip("pbft", 3)
    assert GossipSchedule.from_json("pbft", json.loads(json.dumps(schedule.to_json())), "schedule") == schedule
    wrong = GossipSchedule("pbft", 1, nodes=3, breaks=(Break(0, 1, 3, 1),)).to_json()
    with pytest.raises(ConfigError, match=r"schedule.breaks: accepted are links between nodes 0 to 2"):
        GossipSchedule.from_json("pbft", wrong, "schedule")
