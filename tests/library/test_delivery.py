"""Tests that a peer delivers its values before it leaves, and shares its peers' chain after `connect`, or warns."""

import asyncio
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import pytest
from waiting import PATIENCE_S, eventually

from raclette import Identity, Peer, Tracker
from raclette.library import named_peers, peer_links, peer_node, peer_tracker
from raclette.library.background_loop import CALL_SECONDS_MAX, Background
from raclette.library.fates import Fate
from raclette.live.tracker.machine import TrackerLimits
from raclette.node.sync_handler import SyncHandler
from raclette.primitives.units import SECOND

pytestmark = pytest.mark.slow
UNDELIVERED, NOT_SHARED = "no other peer has confirmed", "by its own chain"


def values(peer):
    return [record.value for record in peer.get_data()]


@pytest.fixture
def server():
    with Peer("server", wait=True) as peer:
        yield peer
        peer.close(timeout=0)


def raise_on_wait(monkeypatch, error):
    def sleep(seconds):
        raise error

    monkeypatch.setattr(peer_node, "time", SimpleNamespace(monotonic=time.monotonic, sleep=sleep))


@pytest.mark.parametrize("leave", [Peer.close, Peer.disconnect])
@pytest.mark.parametrize("active", [False, True])
def test_peer_delivers_before_it_leaves(server, leave, active, capsys):
    with Peer("ann", active=active) as ann:
        ann.connect(*server.address, timeout=PATIENCE_S)
        assert all(ann.add_data(number) for number in range(5))
        leave(ann, timeout=PATIENCE_S)
        assert values(server) == list(range(5))
    assert UNDELIVERED not in capsys.readouterr().err


def test_program_delivers_at_its_end(server):
    program = f"""
from raclette import Peer
Peer.close.__kwdefaults__["timeout"] = {PATIENCE_S}
peer = Peer("ann")
peer.connect(*{server.address}, timeout={PATIENCE_S})
peer.add_data("brie")
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert values(server) == ["brie"]
    assert "Traceback" not in done.stderr


def test_reopened_folder_is_delivered(server, tmp_path):
    with Peer("ann", folder=tmp_path, wait=True) as ann:
        assert ann.add_data("brie")
    assert all(server.add_data(number) for number in range(2))
    with Peer("ann", folder=tmp_path) as ann:
        ann.connect(*server.address, timeout=PATIENCE_S)
        ann.close(timeout=PATIENCE_S)
    assert values(server) == [0, 1, "brie"]


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_peer_warns_of_what_remains(is_interrupted, monkeypatch, capsys, tmp_path):
    with Peer("bob", active=False) as bob, Peer("ann", active=False, folder=tmp_path) as ann:
        bob.connect(*ann.address, timeout=PATIENCE_S)
        ann.connect(*bob.address, timeout=PATIENCE_S)
        assert all(map(ann.add_data, ("brie", "tomme")))
        if is_interrupted:
            raise_on_wait(monkeypatch, KeyboardInterrupt)
            with pytest.raises(KeyboardInterrupt):
                ann.close()
        else:
            ann.close(timeout=0.1)
        assert f"ann leaves with values that {UNDELIVERED}: 2, such as 'brie'" in capsys.readouterr().err
        Peer("ann", folder=tmp_path).close()  # the folder is free


def test_peer_closes_at_once_and_silently_if_alone_or_delivered(monkeypatch, capsys):
    raise_on_wait(monkeypatch, AssertionError("the peer waits"))
    with Peer("cem") as cem:
        assert cem.add_data("brie")
    with Peer("ann") as ann:
        with Peer("bob", active=False) as bob:
            bob.connect(*ann.address, timeout=PATIENCE_S)
            assert bob.wait(ann.add_data("brie"))
        eventually(lambda: not ann.peers, "the end of the link")
    assert UNDELIVERED not in capsys.readouterr().err


@pytest.fixture
def late_greeting(monkeypatch):
    """Peers tell their height only with its first repetition, long after `GREETING_SECONDS`."""
    monkeypatch.setattr(peer_links, "GREETING_SECONDS", 0)
    monkeypatch.setattr(SyncHandler, "greet", lambda self, peer: self._carry(self._sync.up(self._out.now, peer)))
    monkeypatch.setattr("raclette.node.sync_handler.REPEAT_INTERVAL", 10**9)


def test_connect_waits_for_the_first_height(late_greeting, server):
    assert server.add_data("brie")
    with Peer("ann") as ann:
        ann.connect(*server.address, timeout=PATIENCE_S)
        assert ann.head == server.head


def test_connect_waits_for_the_end_of_a_tie(server, monkeypatch):
    monkeypatch.setattr("raclette.library.peer_lag.CLAIM_SECONDS", PATIENCE_S)
    with Peer("ann", wait=True) as ann:
        assert (server.add_data("brie"), ann.add_data("tomme")) == (1, 1)
        ann.connect(*server.address, timeout=PATIENCE_S)
        assert ann.head.number > 1


@pytest.mark.parametrize("use", [Peer.get_data, lambda peer: peer.add_data("brie")])
def test_peer_warns_once_while_it_lacks_its_peers(server, use, capsys):
    with Peer("ann") as ann:
        ann.connect(*server.address, timeout=PATIENCE_S)
        use(ann)
        assert NOT_SHARED not in capsys.readouterr().err
        server.close()
        eventually(lambda: not ann.peers, "the end of the link")
        use(ann)
        use(ann)
        assert capsys.readouterr().err.count(NOT_SHARED) == 1
        ann.close(timeout=0)


def test_close_waits_for_the_named_peer_although_another_has_left_with_the_values(server):
    with Peer("ann", wait=True) as ann:
        with Peer("bob", active=False) as bob:
            bob.connect(*ann.address, timeout=PATIENCE_S)
            assert bob.wait(ann.add_data("brie"))
        assert all(server.add_data(number) for number in range(3))
        ann.connect(*server.address, timeout=PATIENCE_S)
        ann.close(timeout=None)
    assert "brie" in values(server)


@pytest.mark.parametrize("is_dismissed", [False, True])
def test_peer_warns_of_a_named_peer_that_lacks_a_value(server, is_dismissed, capsys):
    with Peer("ann") as ann, Peer("bob", active=False) as bob:
        host, port = bob.address
        for other in (server, bob):
            ann.connect(*other.address, timeout=PATIENCE_S)
        if is_dismissed:
            ann.disconnect("bob")
        bob.close()
        answer = ann.add_data("brie")
        assert server.wait(answer, timeout=PATIENCE_S)
        eventually(lambda: ann._live.read(lambda: ann._live.fates.fate(answer.hash)) is Fate.DELIVERED, "delivery")
        ann.close(timeout=0)
    assert (f"the peer at {host}:{port}, which `connect` has named" in capsys.readouterr().err) != is_dismissed


def test_connect_waits_for_the_members_of_a_restarted_tracker(monkeypatch):
    with Tracker("127.0.0.1", 0) as first, Peer("ann", tracker=first.address, wait=True) as ann:
        ann.connect(timeout=PATIENCE_S)
        assert ann.add_data("brie")
        monkeypatch.setattr(peer_links, "REJOIN_SECONDS", PATIENCE_S)
        patient = TrackerLimits(rejoin_time=int(PATIENCE_S * SECOND))
        monkeypatch.setattr("raclette.library.tracker.TrackerLimits", partial(replace, patient))
        with Peer("bob", tracker=(address := first.address)) as bob:
            first.close()
            with Tracker(*address):
                bob.connect(timeout=PATIENCE_S)
                assert bob.head == ann.head


def test_connect_outlasts_a_turn_that_is_longer_than_its_timeout(server, monkeypatch):
    """The thread gets as long as for any other call, since one turn may run a slow rule on whole blocks."""
    limits, run = [], Background.run
    with Peer("ann") as ann:
        monkeypatch.setattr(
            Background, "run", lambda self, work, *limit: limits.extend(limit) or run(self, work, *limit)
        )
        ann.connect(*server.address, timeout=PATIENCE_S)
    assert limits[0] >= PATIENCE_S + CALL_SECONDS_MAX


@pytest.mark.parametrize("has_tracker", [False, True])
def test_connect_sees_a_link_that_came_before_a_long_turn(server, has_tracker, monkeypatch):
    """The turn begins between two polls, and ends after the timeout."""
    sleep, timeout = asyncio.sleep, 2.0

    async def busy_once_linked(_):
        monkeypatch.setattr(module, "asyncio", asyncio)
        while not (ann._links.neighbours() or getattr(ann._live.host.tracker_handler, "joined", False)):
            await sleep(0.01)
        time.sleep(timeout)
        await sleep(0.01)

    module = peer_tracker if has_tracker else named_peers
    with Tracker("127.0.0.1", 0) as tracker, Peer("ann", tracker=tracker.address) as ann:
        monkeypatch.setattr(module, "asyncio", SimpleNamespace(**{**vars(asyncio), "sleep": busy_once_linked}))
        name = ann.connect(*(() if has_tracker else server.address), timeout=timeout)
        assert name == ("tracker" if has_tracker else "server")


@pytest.mark.parametrize("who", [None, "bob"])
def test_disconnect_ends_the_wait_for_a_named_peer_that_has_left(server, who, capsys, monkeypatch):
    monkeypatch.setattr(peer_links.PeerExchange, "named", lambda self, name: [])  # it has not announced itself yet
    with Peer("ann") as ann:
        with Peer("bob", active=False) as bob:
            ann.connect(*bob.address, timeout=PATIENCE_S)
        eventually(lambda: not ann.peers, "the end of the link")
        ann.disconnect(who)
        ann.connect(*server.address, timeout=PATIENCE_S)
        answer = ann.add_data("brie")
        eventually(lambda: ann._live.read(lambda: ann._live.fates.fate(answer.hash)) is Fate.DELIVERED, "delivery")
        ann.close(timeout=0)
    assert "has named" not in capsys.readouterr().err


def test_disconnect_of_a_former_name_keeps_the_renamed_peer():
    identity = Identity()
    with Peer("ann", active=False) as ann:
        with Peer("bob", identity=identity, active=False) as bob:
            ann.connect(*bob.address, timeout=PATIENCE_S)
        eventually(lambda: not ann.peers, "the end of the link")
        with Peer("carl", identity=identity, active=False) as carl:
            carl.connect(*ann.address, timeout=PATIENCE_S)
            eventually(lambda: ann.peers, "carl's link")
            assert ann.disconnect("bob") == 0
            assert ann.disconnect("carl") == 1


@pytest.mark.parametrize("has_left", [False, True])
def test_warning_says_whether_the_peer_with_the_values_has_left(has_left, capsys):
    with Peer("ann") as ann, Peer("cem", active=False) as cem:
        with Peer("bob") as bob:
            ann.connect(*bob.address, timeout=PATIENCE_S)
        cem.connect(*ann.address, timeout=PATIENCE_S)
        answer = ann.add_data("brie")
        eventually(lambda: ann._live.read(lambda: ann._live.fates.fate(answer.hash)) is Fate.DELIVERED, "delivery")
        if has_left:
            cem.close()
            eventually(lambda: not ann.peers, "the end of the link")
        ann.close(timeout=0)
    warning = capsys.readouterr().err
    assert ("may be lost" in warning, "A linked peer has them" in warning) == (has_left, not has_left)
    assert "disconnect('bob')" in warning


def test_peers_with_one_key_at_a_tracker_both_warn(capsys):
    with Tracker("127.0.0.1", 0) as tracker:
        same = {"identity": Identity(), "tracker": tracker.address}
        with Peer("ann", **same) as ann, Peer("bob", **same) as bob:
            ann.connect(timeout=PATIENCE_S)
            assert not ann.isolation
            bob.connect(timeout=PATIENCE_S)
            eventually(lambda: ann.isolation and bob.isolation, "the tracker's reports")
            for peer in (ann, bob):
                peer.get_data()
                assert "copy of its folder" in capsys.readouterr().err


def test_disconnect_takes_the_name_that_a_tracker_gives_to_a_namesake():
    with Tracker("127.0.0.1", 0) as tracker:
        address = tracker.address
        with Peer("ann", tracker=address) as first, Peer("ann", tracker=address) as second:
            for peer in (first, second):
                peer.connect(timeout=PATIENCE_S)
            assert first.disconnect(tracker.peer_list[1]) == 1


def test_first_peer_does_not_wait_at_a_tracker_on_a_new_port(monkeypatch):
    monkeypatch.setattr(peer_links, "REJOIN_SECONDS", 2 * PATIENCE_S)
    with Tracker("127.0.0.1", 0) as tracker, Peer("ann", tracker=tracker.address) as ann, ThreadPoolExecutor() as pool:
        assert pool.submit(ann.connect, timeout=2 * PATIENCE_S).exception(PATIENCE_S) is None
