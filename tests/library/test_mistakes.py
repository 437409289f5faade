"""Tests that a beginner's mistake gets a sentence, and that a `Blockchain` survives Ctrl-C."""

import subprocess
import sys
from contextlib import suppress
from decimal import Decimal
from fractions import Fraction
from itertools import count

import pytest

from raclette import Block, Blockchain, MemoryStore, Peer, Tracker
from raclette.library.background_loop import NotConnected
from raclette.primitives.errors import Misuse, StoreRefused

pytestmark = pytest.mark.slow
CHEAP = {"difficulty_rule": "fixed", "initial_difficulty": 16}


@pytest.mark.parametrize(
    "result", [-1, -0.5, Decimal(-1), Fraction(-1, 2), float("nan"), (False, "why"), "no", b"no", {"why"}, ["too late"]]
)
def test_true_result_that_may_mean_invalid_refuses_a_new_value_but_no_stored_block(result):
    results = [True]

    def rule(record, past):
        return results[0]

    stored = Blockchain(valid=rule, parameters=CHEAP)
    block = stored.mine_block("brie")
    results[0] = result
    chain = Blockchain(valid=rule, parameters=CHEAP)
    assert chain.add_block(block) == 1
    answer = chain.add_data("tomme")
    assert (answer.status, f"has returned {result!r}" in answer.reason) == ("invalid", True)


@pytest.mark.parametrize("result", [1, 2, 0, None, ""])
def test_plain_truth_value_decides(result):
    def rule(record, past):
        return result

    assert bool(Blockchain(valid=rule, parameters=CHEAP).add_data("brie")) == bool(result)


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_async_rule_accepts_nothing():
    async def rule(record, past):
        return False

    assert "has returned <coroutine" in Blockchain(valid=rule, parameters=CHEAP).add_data("brie").reason


@pytest.mark.parametrize("true_runs", [1, 2, 3])
def test_rule_that_changes_a_variable_gets_a_warning(true_runs, capsys):
    runs = count()

    def rule(record, past):
        return next(runs) < true_runs

    chain = Blockchain(valid=rule, parameters=CHEAP)
    chain.add_data("brie")
    chain.mine_block()
    assert chain.get_data() == []
    assert "must change no variable" in capsys.readouterr().err


def test_chain_opens_under_an_edited_rule_but_not_under_a_renamed_one(tmp_path):
    most, store = 9, MemoryStore()

    def rule(record, past):
        return record.value <= most

    def renamed(record, past):
        return True

    chain = Blockchain(valid=rule, store=store)
    assert chain.add_block(chain.mine_block(7))
    with Peer("ann", chain=chain, folder=tmp_path), pytest.raises(StoreRefused, match="close an earlier Peer"):
        Peer("ann", valid=rule, folder=tmp_path)
    most = 5
    assert Blockchain(valid=rule, store=store).get_data() == chain.get_data()
    with pytest.raises(StoreRefused, match="the rule's name"):
        Peer("ann", valid=renamed, folder=tmp_path)
    with Peer("ann", valid=rule, folder=tmp_path) as ann:
        assert ann.get_data() == chain.get_data()


FORKING = """
import os, sys
from raclette import Peer, RacletteError, Tracker
with Tracker("127.0.0.1", 0) as tracker, Peer("ann", active=False) as peer:
    if not os.fork():
        for use in (lambda: peer.add_data(1), peer.get_data, peer.disconnect, lambda: tracker.peer_list):
            try:
                use()
            except RacletteError as error:
                print(error)
        sys.exit()
    assert os.wait()[1] == 0
    assert peer.add_data(2)
"""


def test_forked_process_is_refused_and_leaves_the_peer_running():
    done = subprocess.run([sys.executable, "-c", FORKING], capture_output=True, text=True, check=True)
    assert done.stdout.count("create it after the fork") == 4
    assert "Traceback" not in done.stderr


def test_blockchain_works_or_refuses_after_an_interrupt_at_any_call():
    def interrupt(frame, event, argument):
        # A signal's handler runs after a lock's `__exit__`, whereas this hook would prevent that call.
        if event == "c_call" and argument.__name__ != "__exit__" and next(calls) == moment:
            raise KeyboardInterrupt

    Blockchain(parameters=CHEAP).mine_block("loads the miner")
    worked = []
    for moment in count(0, 23):
        chain, calls = Blockchain(parameters=CHEAP), count()
        assert chain.add_data("before")
        with suppress(KeyboardInterrupt):
            sys.setprofile(interrupt)
            chain.mine_block()
            sys.setprofile(None)
            break
        with suppress(Misuse):
            assert chain.add_data("after")
            while chain.mine_block():
                pass
            assert [record.value for record in chain.get_data()] == ["before", "after"]
            assert chain.verify_chain()
            worked.append(moment)
    assert len(worked) > 10


def test_constructors_of_the_design_get_advice():
    with pytest.raises(TypeError, match=r'write, for example, Peer\("ann"'):
        Peer()
    with pytest.raises(TypeError, match=r"call chain.mine_block\(data\)"):
        Block(1, "brie", bytes(32), 0)
    with pytest.raises(TypeError, match=r"call chain.mine_block\(data\)"):
        Block(index=1, data="brie", prev_hash=bytes(32), nonce=0)


def test_assigned_rule_is_kept_with_a_warning(capsys):
    with Peer("ann", parameters=CHEAP) as peer:
        for owner in (peer, Blockchain(parameters=CHEAP)):
            assert not hasattr(owner, "data_crit")
            owner.data_crit = callable
            assert owner.data_crit is callable
            assert f"{type(owner).__name__}(…, valid=rule)" in capsys.readouterr().err


def test_peer_that_dials_a_tracker_is_told_how_to_join_it():
    with Tracker("127.0.0.1", 0) as tracker, Peer("ann") as ann:
        with pytest.raises(NotConnected, match=r"is a tracker, not a peer; create Peer\(name, tracker="):
            ann.connect(*tracker.address, timeout=20)
        assert ann.add_data("brie", wait=True)


def test_peer_may_dial_the_tracker_that_it_has_joined():
    with Tracker("127.0.0.1", 0) as tracker, Peer("ann", tracker=tracker.address) as ann:
        assert ann.connect(timeout=20) == ann.connect(*tracker.address, timeout=1)


def test_peer_warns_of_the_pending_values_of_its_chain(capsys):
    chain = Blockchain(parameters=CHEAP)
    assert chain.add_data("brie")
    Peer("ann", chain=chain).close()
    assert "without its pending values: 1." in capsys.readouterr().err
    assert chain.mine_block()
    Peer("ann", chain=chain).close()
    assert "pending values" not in capsys.readouterr().err
