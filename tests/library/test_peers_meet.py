"""Tests of peer discovery in the library API: through a tracker and through already connected peers."""

from typing import Any

import pytest
from test_peer import names
from waiting import eventually

from raclette import Peer, Record, Status, Tracker
from raclette.library.background_loop import NotConnected
from raclette.library.values import History
from raclette.primitives.errors import ConfigError, Misuse


def one_vote(record: Record, past: History) -> bool:
    return all(record.value["voter"] != earlier.value["voter"] for earlier in past)


def other_rule(record: Record, past: History) -> bool:
    return True


@pytest.mark.slow
def test_peers_stay_linked_when_the_one_that_all_joined_leaves() -> None:
    with Peer("ben", valid=one_vote) as ben, Peer("cem", valid=one_vote) as cem:
        with Peer("ann", valid=one_vote) as ann:
            ben.connect(*ann.address)
            cem.connect(*ann.address)
            eventually(lambda: names(ben) == ["ann", "cem"], "ben discovers cem")
        eventually(lambda: names(ben) == ["cem"], "ann is gone")
        assert cem.wait(ben.add_data({"voter": "ben"}))


@pytest.mark.slow
def test_peers_meet_through_a_tracker() -> None:
    with Tracker("127.0.0.1", 0, valid=one_vote) as tracker:
        where = "{}:{}".format(*tracker.address)
        with (
            Peer("ann", valid=one_vote, tracker=where) as ann,
            Peer("ben", valid=one_vote, tracker=tracker.address) as ben,
        ):
            assert (ann.connect(), ben.connect(), ben.connect()) == ("tracker",) * 3
            eventually(lambda: (names(ann), names(ben)) == (["ben"], ["ann"]), "both are linked")
            assert tracker.peer_list == ["ann", "ben"]
            ben.disconnect()
            eventually(lambda: tracker.peer_list == ["ann"], "ben is delisted")
            assert names(ben) == []
            assert ben.connect() == "tracker"
            eventually(lambda: names(ben) == ["ann"], "ben is linked again")


@pytest.mark.slow
def test_peer_names_what_is_wrong_with_its_tracker() -> None:
    with Tracker("127.0.0.1", 0, valid=other_rule) as tracker, Peer("ann", valid=one_vote) as ann:
        with pytest.raises(Misuse, match="this peer has no tracker"):
            ann.connect()
        with (
            Peer("ben", valid=one_vote, tracker=tracker.address) as ben,
            pytest.raises(NotConnected, match="another chain"),
        ):
            ben.connect()
    with Peer("cem", valid=one_vote, tracker=ann.address) as cem, pytest.raises(NotConnected, match="tracker 127"):
        cem.connect()
    with (
        Peer("dan", valid=one_vote) as dan,
        Peer("eve", valid=one_vote, tracker=dan.address) as eve,
        pytest.raises(NotConnected, match="a peer answers there, not a tracker"),
    ):
        eve.connect()


@pytest.mark.slow
def test_peer_joins_the_right_tracker_after_a_wrong_one_at_the_same_address() -> None:
    with Tracker("127.0.0.1", 0, valid=other_rule) as wrong:
        _, port = address = wrong.address
        ann = Peer("ann", valid=one_vote, tracker=address)
        with pytest.raises(NotConnected, match="another chain"):
            ann.connect()
    with ann, Tracker("127.0.0.1", port, valid=one_vote) as right:
        assert ann.connect() == "tracker"
        eventually(lambda: right.peer_list == ["ann"], "ann is listed")


@pytest.mark.parametrize("tracker", ["babylon1", "babylon1:99999", ("babylon1", "x"), ("babylon1", 0), 7044])
def test_peer_refuses_what_is_no_address_of_a_tracker(tracker: Any) -> None:
    with pytest.raises(ConfigError, match="accepted: "):
        Peer("ann", valid=one_vote, tracker=tracker)


@pytest.mark.slow
def test_peer_reports_a_vote_that_lost_a_race() -> None:
    with Peer("ann", valid=one_vote) as ann, Peer("ben", valid=one_vote) as ben:
        votes = [(peer, peer.add_data({"voter": "zoe", "from": peer.name})) for peer in (ann, ben)]
        assert all(answer == 1 for _, answer in votes)
        assert all(peer.wait(answer) for peer, answer in votes)
        for voter in ("ann", "cem"):  # ann's branch is heavier; branches of equal work would stay tied
            assert ann.wait(ann.add_data({"voter": voter}))
        ben.connect(*ann.address)
        eventually(lambda: [int(peer.outcome(answer)) for peer, answer in votes] == [1, -1], "ben's vote loses")
        _, lost = votes[1]
        assert not ben.wait(lost)
        assert "rule" in ben.outcome(lost).reason


@pytest.mark.slow
def test_answer_is_a_number_and_true_only_if_accepted() -> None:
    with Peer("ann", valid=one_vote) as ann:
        accepted, invalid = ann.add_data({"voter": "ann"}), ann.add_data({"voter": "ann", "again": True})
        assert (accepted, invalid) == (1, -1)
        assert (bool(accepted), bool(invalid)) == (True, False)
        assert (int(accepted), accepted.status, invalid.status) == (1, Status.ACCEPTED, Status.INVALID)
        assert accepted != invalid
        assert accepted != "accepted"


@pytest.mark.slow
@pytest.mark.parametrize("calls_connect", [False, True])
def test_member_rejoins_a_tracker_that_has_restarted_with_another_key(calls_connect: bool) -> None:
    with Tracker("127.0.0.1", 0) as first:
        address = first.address
        ann = Peer("ann", tracker=address)
        ann.connect()
    with ann, Tracker(*address) as second:
        if calls_connect:
            eventually(lambda: not ann._links.transport.live_link(first._transport.node_id), "the old link is down")
            assert ann.connect() == "tracker"
        eventually(lambda: second.peer_list == ["ann"], "ann is listed again")


@pytest.mark.slow
def test_pinned_key_of_a_tracker_is_enforced() -> None:
    with Tracker("127.0.0.1", 0) as first:
        address, key = first.address, first._transport.node_id
        ann = Peer("ann", tracker=address)
        with pytest.raises(NotConnected, match=key.hex()):
            ann.connect(node_id=bytes(32))
        assert ann.connect(node_id=key) == "tracker"
    with ann, Tracker(*address) as second:
        eventually(lambda: not ann._links.transport.live_link(key), "the old link is down")
        with pytest.raises(NotConnected, match="node id"):
            ann.connect()
        assert second.peer_list == []
