"""Tests of `make soak`: its audit finds planted faults, and a short run changes the validators of real processes."""

import asyncio
import json

import pytest
from soak.__main__ import run
from soak.audit import History, Holdings, Transfer, audit_chains, audit_log, read_log
from soak.recording import read


def history():
    """Return two acknowledged transfers in two final blocks, and one that no node has acknowledged."""
    transfers = {"t1": Transfer("ann", 1, "a"), "t2": Transfer("ann", 2, "b"), "t3": Transfer("ann", 4)}
    return History(transfers, {1: {"b1"}, 2: {"b2"}})


def holdings(first=("t1",), second=("t2",), balance=3, hashes=("b0", "b1", "b2")):
    contents = zip(hashes, ((), first, second), strict=True)
    return Holdings([{"hash": name, "transactions": inside} for name, inside in contents], {"ann": balance})


@pytest.mark.parametrize(
    ("planted", "problems"),
    [
        ({}, []),
        ({"second": ("t2", "t3"), "balance": 7}, []),
        ({"second": (), "balance": 1}, ["b: lost transfers: 1, first t2 of b"]),
        ({"second": ("t2", "t1")}, ["b: doubled transfers: 1, first t1"]),
        ({"balance": 4}, ["b: wrong balances: 1, first ann"]),
        ({"hashes": ("b0", "other", "b2")}, ["b: changed final blocks: 1, first 1"]),
        (
            {"hashes": ("b0", "b1", "other")},
            ["the nodes end in different blocks: {'a': 'b2', 'b': 'other'}", "b: changed final blocks: 1, first 2"],
        ),
    ],
)
def test_audit_reports_exactly_the_planted_fault(planted, problems):
    assert list(audit_chains(history(), {"a": holdings(), "b": holdings(**planted)})) == problems


@pytest.mark.parametrize(
    ("recorded", "balance", "problem"),
    [
        ({}, 3, None),
        ({}, 2, "wrong balances"),
        ({"transactions": ()}, 2, "lost transfers"),
        ({"transactions": ("t1", "t2")}, 3, "doubled transfers"),
        ({"hash": "other"}, 3, "does not continue"),
    ],
)
def test_audit_completes_a_pruned_node_with_the_recorded_blocks(recorded, balance, problem):
    seen = history()
    seen.blocks[0] = {"hash": "b0", "transactions": ()}
    seen.blocks[1] = {"hash": "b1", "parentHash": "b0", "transactions": ("t1",)} | recorded
    held = Holdings([{"hash": "b2", "parentHash": "b1", "transactions": ("t2",)}], {"ann": balance}, 2)
    assert [problem in line for line in audit_chains(seen, {"a": held})] == ([True] if problem else [])


def test_audit_reports_block_that_was_final_for_a_while():
    seen = history()
    seen.finals[1].add("other")
    assert list(audit_chains(seen, {"a": holdings()})) == ["a: changed final blocks: 1, first 1"]


def test_audit_rejects_run_without_transfers():
    assert list(audit_chains(History(), {"a": holdings((), (), 0)})) == ["no transfer was acknowledged"]


@pytest.mark.parametrize(
    ("line", "is_bad"),
    [
        ({"event": "peer-dropped", "level": "warning", "ban_s": 0}, False),
        ({"event": "peer-dropped", "level": "warning", "ban_s": 60}, True),
        ({"event": "evidence", "level": "info"}, True),
        ({"event": "gate-bug", "level": "error"}, True),
        ("JSON-RPC on http://127.0.0.1:8545", False),
        ("Traceback (most recent call last):", True),
    ],
)
def test_audit_reports_bans_accusations_and_errors(line, is_bad):
    text = json.dumps(line) if isinstance(line, dict) else line
    assert len(list(audit_log("a", read_log(text)))) == is_bad


@pytest.mark.slow
@pytest.mark.live
def test_soak_replaces_the_only_founder_under_load(tmp_path):
    soak = asyncio.run(run(tmp_path, "pbft", ["replace"], size=1))
    assert soak.problems == []
    assert [node.name for node in soak.network.validators] == ["joined-1"]
    (recording,) = soak.network.recordings
    _, *turns = read(recording)
    assert soak.replayed == len(turns)
    assert {"node.handle", "node.submit_many", "node.submit_approvals", "gate.open"} <= {turn.call for turn in turns}
