"""Tests of tactic `gossip`: announced items arrive although links break and some announcers never send them."""

import json
from unittest.mock import patch

import pytest
from findings import Finding, caught_by, drawn

from raclette.gossip.missing import MissingItems
from raclette.lab.hunt import Replay
from raclette.lab.hunt.gossip.run_schedule import play
from raclette.lab.hunt.gossip.schedule import Break, GossipSchedule, draw_gossip
from raclette.primitives.errors import ConfigError


def found(seeds: int) -> set[str]:
    return {checker for seed in range(seeds) for checker in play(draw_gossip("pbft", seed), "gossip").checkers}


@pytest.mark.slow
def test_gossip_requests_item_again_after_link_breaks() -> None:
    """Regression: when the announcer announced the item again, it was treated as a peer that had failed to answer."""
    assert found(20) == set()


def test_hunt_finds_gossip_that_asks_only_the_first_announcer(finding: Finding) -> None:
    once = MissingItems.due

    def due(self: MissingItems, now: int, moving=()) -> dict[bytes, list[bytes]]:
        grafts = once(self, now, moving)
        self._awaiting_answer.clear()
        return grafts

    def check(replay: Replay) -> None:
        assert caught_by(replay, patch.object(MissingItems, "due", due)) == ("gossip",)

    finding(check, drawn("pbft", range(5), ["gossip"]))


def test_gossip_replay_refuses_unknown_links() -> None:
    schedule = draw_gossip("pbft", 3)
    assert GossipSchedule.from_json("pbft", json.loads(json.dumps(schedule.to_json())), "schedule") == schedule
    wrong = GossipSchedule("pbft", 1, nodes=3, breaks=(Break(0, 1, 3, 1),)).to_json()
    with pytest.raises(ConfigError, match=r"schedule.breaks: a link names an unknown node; use nodes 0 to 2"):
        GossipSchedule.from_json("pbft", wrong, "schedule")
