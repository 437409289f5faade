"""Tests of tactic `catching-up`, which gives a syncing node each kind of faulty response and checks its reaction."""

import json
from unittest.mock import patch

import pytest
from findings import Finding, caught_by, drawn

from raclette.lab.hunt import Replay
from raclette.lab.hunt.catching_up import draw_late, play
from raclette.lab.hunt.catching_up import interceptor as between
from raclette.lab.hunt.catching_up.draw import RETURNS, TABLE, draw_meetings
from raclette.lab.hunt.catching_up.faulty_responses import FaultyResponse, ways_of
from raclette.lab.hunt.catching_up.meetings.run import MeetingRun
from raclette.lab.hunt.catching_up.meetings.schedule import Branch, Meeting, Peer, Step
from raclette.lab.hunt.catching_up.schedule import ALONE, DOWN, FRESH, KINDS, LateSchedule, Return
from raclette.lab.hunt.tactics import TURNS, tactic_of
from raclette.node.gate import _TrueClaims
from raclette.node.peers import scores
from raclette.node.sync import download_scheduler, fetches
from raclette.node.sync.machine import Sync
from raclette.node.sync.peers import SyncPeer
from raclette.node.sync.queue import BlockQueue
from raclette.node.sync.serve import make_locator
from raclette.primitives.errors import ConfigError

FIRST = TURNS.index("catching-up")


def drawn_responses(runs: int) -> set[FaultyResponse]:
    """The wrong answers in the first runs of a hunt."""
    ours = [seed for seed in range(runs * len(TURNS)) if tactic_of("pbft", seed).name == "catching-up"][:runs]
    return {wrong for seed in ours for one in draw_late("pbft", seed).returns for wrong in one.wrongs}


def test_hunt_goes_through_every_wrong_answer_in_order() -> None:
    asked = {("headers", way) for way in ways_of("headers")} | {("bodies", way) for way in ways_of("bodies")}
    assert {(wrong.answer, wrong.way) for wrong in drawn_responses(5)} >= asked
    assert {(wrong.answer, wrong.way) for wrong in drawn_responses(12)} == {
        (kind, way) for kind in KINDS for way in ways_of(kind)
    }
    assert drawn_responses(len(TABLE) // RETURNS + 1) >= set(TABLE)


def told(*wrongs: FaultyResponse) -> tuple[str, ...]:
    """The checkers that fire when a node returns twice to these wrong answers."""
    one = Return(FRESH, missed=1, wrongs=wrongs)
    schedule = LateSchedule("pbft", 1, returns=(one, one))
    assert LateSchedule.from_json("pbft", json.loads(json.dumps(schedule.to_json())), "") == schedule
    return play(schedule, "catching-up").checkers


def test_sync_is_not_stalled_by_peer_that_repeats_old_headers() -> None:
    """Regression: the node asked only that peer, again and again at network speed."""
    assert told(FaultyResponse("headers", "older", lasting=True)) == ()


@pytest.mark.slow
def test_hunt_finds_sync_that_does_not_retry_with_another_peer(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(BlockQueue, "put_back", lambda *_, **__: None)
    assert told(FaultyResponse("bodies", "silent")) == ("catching-up",)


@pytest.mark.slow
def test_hunt_finds_sync_that_penalises_all_peers_for_one_lie(monkeypatch: pytest.MonkeyPatch) -> None:
    honest = Sync._punish

    def punish(self: Sync, now: int, peer: bytes, reason: str) -> None:
        for other in list(self._peers):
            honest(self, now, other, reason)

    monkeypatch.setattr(Sync, "_punish", punish)
    assert told(FaultyResponse("bodies", "crossed")) == ("honest-blamed",)


@pytest.mark.slow
def test_hunt_blames_for_false_bodies_only_while_the_node_waits_for_them(monkeypatch: pytest.MonkeyPatch) -> None:
    """Sync skips bodies unread that came by another way meanwhile."""
    monkeypatch.setattr(Sync, "_punish", lambda *_: None)
    assert told(FaultyResponse("bodies", "changed")) == ("liar-unblamed",)
    monkeypatch.setattr(between, "awaits_body", lambda *_: False)
    assert told(FaultyResponse("bodies", "changed")) == ()


@pytest.mark.slow
def test_hunt_finds_penalty_for_slow_peer(monkeypatch: pytest.MonkeyPatch) -> None:
    """Even a small penalty adds up."""
    monkeypatch.setattr(scores, "PENALTIES", {**scores.PENALTIES, "stalled": 1})
    assert told(FaultyResponse("headers", "silent")) == ("honest-blamed",)


@pytest.mark.slow
def test_two_parts_of_a_network_find_the_last_block_that_both_have(monkeypatch: pytest.MonkeyPatch) -> None:
    """The common ancestor is genesis, and each side has made a dozen blocks since."""
    parted = LateSchedule("nakamoto", 1, votes=True, grown=0, returns=(Return(ALONE, missed=1, apart=60),))
    assert play(parted, "catching-up").checkers == ()
    for module in (download_scheduler, fetches):
        monkeypatch.setattr(module, "make_locator", lambda chain, *first: make_locator(chain, *first)[:-1])
    assert play(parted, "catching-up").checkers == ("catching-up",)


@pytest.mark.slow
def test_a_certificate_of_another_block_must_not_be_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_TrueClaims, "check", lambda *_: None)
    assert told(FaultyResponse("headers", "crossed"))[0] == "false-certificate"


@pytest.mark.slow
def test_meetings_survive_the_replay_file_and_find_a_missing_back_off(finding: Finding) -> None:
    def check(replay: Replay) -> None:
        assert caught_by(replay, patch.object(SyncPeer, "failed", lambda *_: None)) == ("sync-back-off",)

    schedule = draw_meetings("pbft", 0)
    assert LateSchedule.from_json("pbft", json.loads(json.dumps(schedule.to_json())), "") == schedule
    finding(check, drawn("pbft", range(3), ["meetings"]))


def test_sync_drops_a_branch_whose_source_keeps_failing_requests_for_headers() -> None:
    """REP-6: each of its back-offs ends in a request for headers, so it never refuses the bodies."""
    liars = (Peer(Branch(23, "bodiless", 7), boast=boast) for boast in (51, 1))
    peers, steps = (Peer(Branch(20)), *liars), (Step(0, "link", 2), Step(0, "link", 1))
    run = MeetingRun(
        Meeting("work", Branch(2, "light"), Branch(10, "light", 5), 0, {"requests_per_peer": 1}, peers, steps)
    )
    run.run()
    assert run.node.chain.head.number == 20


def test_downloads_that_wait_in_their_second_pass_do_not_evict_each_other_for_ever() -> None:
    """TERM-37: the answer whose certificate begins the second pass ends the count of answers without one."""
    limits = {"turn_headers": 4, "barren_max": 6, "waiting_max": 1, "headers_per_request": 2, "headers_max": 8}
    late = FaultyResponse("headers", "late", 2)
    peers = (Peer(Branch(15), every=100), Peer(Branch(15), every=100, wrongs=(late,)))
    run = MeetingRun(Meeting("terms", Branch(6), Branch(5, "light", 1), 6, limits, peers, (Step(0, "link", 1),)))
    run.run()
    assert run.node.chain.head.number == 15


def test_a_peer_pauses_when_its_waiting_download_is_dropped() -> None:
    """TERM-37: otherwise it is asked for the same headers again at once."""
    limits = {"turn_headers": 4, "barren_max": 6, "waiting_max": 1, "headers_per_request": 2}
    peers = (
        Peer(Branch(17), every=100),
        Peer(Branch(17), every=100, wrongs=(FaultyResponse("headers", "cut", 4),)),
        Peer(Branch(17), every=100, boast=1, wrongs=(FaultyResponse("headers", "late", 7),)),
    )
    steps = (Step(0, "link", 1), Step(0, "link", 2), Step(15, "link", 0))
    run = MeetingRun(Meeting("terms", Branch(6), Branch(17, "light", 12), 6, limits, peers, steps))
    run.run()
    assert run.node.chain.head.number == 17


def test_late_answer_to_a_waiting_download_keeps_the_limit_of_waiting_downloads() -> None:
    limits = {"turn_headers": 2, "barren_max": 6, "waiting_max": 1, "headers_per_request": 2}
    late = (
        Peer(Branch(17), every=100, boast=boast, wrongs=(FaultyResponse("headers", "late", place),))
        for boast, place in ((1, 7), (9, 2), (9, 5))
    )
    peers = (Peer(Branch(17), every=100), *late)
    steps = (Step(0, "link", 1), Step(0, "link", 2), Step(3, "link", 3), Step(27, "link", 0))
    run = MeetingRun(Meeting("terms", Branch(6), Branch(17, "light", 12), 6, limits, peers, steps))
    run.run()
    assert run.node.chain.head.number == 17


def test_meeting_accepts_that_sync_ignores_a_stranger_after_it_has_dropped_a_branch() -> None:
    limits = {
        "bodies_ahead_max": 2,
        "requests_per_peer": 1,
        "rounds_max": 2,
        "headers_per_request": 4,
        "headers_max": 16,
    }
    peers, steps = (Peer(Branch(19)), Peer(Branch(21, "bodiless", 7))), (Step(0, "link", 1), Step(10, "repeat"))
    run = MeetingRun(Meeting("work", Branch(15, "light", 3), Branch(17, "light", 5), 3, limits, peers, steps))
    run.run()
    assert run.node.chain.head.number == 19


def test_a_replay_that_names_no_answer_is_refused() -> None:
    schedule = LateSchedule(
        "pbft", 1, returns=(Return(DOWN, wrongs=(FaultyResponse("headers", "boasted"),)),)
    ).to_json()
    with pytest.raises(ConfigError, match=r"wrongs\.0\.way: 'boasted'; accepted are silent"):
        LateSchedule.from_json("pbft", schedule, "schedule")
