"""Tests of the runner for Ethereum's JSON test format, with hand-made passing and failing cases."""

import gzip
import json
import mmap
import os
import re
import subprocess
import sys

import pytest

from raclette.chain.transaction import sign_transfer
from raclette.lab.ethereum.__main__ import main
from raclette.lab.ethereum.case_files import Task, run
from raclette.lab.ethereum.reading import logs_hash
from raclette.lab.ethereum.state import MemoryState
from raclette.primitives import rlp
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey
from raclette.primitives.rlp import int_to_bytes

ALICE = AccountKey(b"\1" * 32)
BOB, MINER = b"\xb0" * 20, b"\xc0" * 20
TRANSFER = sign_transfer(ALICE, chain_id=1, nonce=0, to=BOB, value=5, fee=1)


def text(data):
    return "0x" + data.hex()


PRE = {text(ALICE.address): {"nonce": "0x00", "balance": "0x186a0", "code": "0x", "storage": {}}}


def root_after(bob=5):
    """Alice had 100,000 wei, and pays 5 to Bob and 21,000 to the miner."""
    state = MemoryState()
    state.put(ALICE.address, nonce=1, balance=100_000 - 21_000 - 5)
    state.put(BOB, balance=bob)
    state.put(MINER, balance=21_000)
    return state.root()


def state_test(**post):
    fields = {
        "nonce": "0x00",
        "gasPrice": "0x01",
        "gasLimit": ["0x5208"],
        "to": text(BOB),
        "value": ["0x05", "0xffffff"],
    }
    return {
        "env": {
            "currentCoinbase": text(MINER),
            "currentGasLimit": "0xffffff",
            "currentNumber": "0x01",
            "currentTimestamp": "0x01",
        },
        "pre": PRE,
        "transaction": fields | {"data": ["0x"], "sender": text(ALICE.address)},
        "post": {"Cancun": [{"indexes": {"data": 0, "gas": 0, "value": 0}, "logs": text(logs_hash(()))} | post]},
    }


def block_test(root):
    """One block of Shanghai, with Alice's transfer and two thousand million wei for Bob from outside."""
    empty, number = b"", int_to_bytes
    head = [
        empty,
        empty,
        MINER,
        root,
        *[empty] * 4,
        number(1),
        number(10**6),
        number(21_000),
        number(12),
        empty,
        bytes(32),
    ]
    block = [
        [*head, empty, empty],
        [rlp.decode(TRANSFER) if TRANSFER[0] >= 0xC0 else TRANSFER],
        [],
        [[empty, empty, BOB, number(2)]],
    ]
    return {
        "network": "Shanghai",
        "genesisBlockHeader": {"hash": "0x"},
        "pre": PRE,
        "blocks": [{"rlp": text(rlp.encode(block))}],
        "lastblockhash": "0x",
    }


def transaction_test(**expected):
    return {"txbytes": text(TRANSFER), "result": {"London": expected, "Berlin": {"exception": "not yet"}}}


KNOWN = {"hash": text(keccak256(TRANSFER)), "sender": text(ALICE.address), "intrinsicGas": "0x5208"}


def test_cases_of_every_kind_pass(tmp_path, capsys):
    """Also packed, in folders below, and beside files of other things."""
    refused = {
        "indexes": {"data": 0, "gas": 0, "value": 1},
        "expectException": "TR_NoFunds",
        "hash": text(state_before()),
    }
    cases = {
        "transfer": state_test(hash=text(root_after())),
        "too much": state_test(**refused),
        "chain": block_test(root_after(bob=2 * 10**9 + 5)),
        "bytes": transaction_test(**KNOWN),
    }
    (tmp_path / "below").mkdir()
    (tmp_path / "below" / "all.json.gz").write_bytes(gzip.compress(json.dumps(cases).encode()))
    (tmp_path / "index.json").write_text('{"count": 5}')
    assert main([str(tmp_path), "--jobs", "1"]) == 0
    assert "5 of 5 cases passed" in capsys.readouterr().out


def state_before():
    state = MemoryState()
    state.put(ALICE.address, balance=100_000)
    return state.root()


@pytest.mark.parametrize(
    ("case", "told"),
    [
        (state_test(hash=text(bytes(32))), "wrong state root"),
        (state_test(hash=text(root_after()), logs=text(bytes(32))), "wrong logs"),
        (state_test(hash=text(root_after()), expectException="TR_NoFunds"), "not refused"),
        (block_test(root_after()), "block 0: wrong state root"),
        (transaction_test(**KNOWN | {"intrinsicGas": "0x01"}), "instead of"),
    ],
)
def test_a_failure_comes_with_the_command_that_repeats_it(tmp_path, capsys, case, told):
    path = tmp_path / "cases.json"
    path.write_text(json.dumps({"it's wrong": case}))
    assert main([str(tmp_path), "--jobs", "1"]) == 1
    output = capsys.readouterr().out
    assert told in output
    assert f"make evm-tests MACHINE=plain FOLDER={path} ONLY=" in output


@pytest.mark.parametrize("case", [state_test(hash=text(root_after())), block_test(root_after(bob=2 * 10**9 + 5))])
@pytest.mark.parametrize(
    ("function", "faulty", "told"),
    [
        ("execution.updated", lambda trie, changes, paths: trie, "a node's trie has the root"),
        ("base.Base.advance", lambda *arguments: {}, "a node's stored records have the root"),
        ("trie.table.difference", lambda old, new: [], "a node's stored trie differs"),
    ],
)
def test_case_fails_if_a_node_would_not_write_its_changes(tmp_path, monkeypatch, case, function, faulty, told):
    path = tmp_path / "cases.json"
    path.write_text(json.dumps({"transfer": case}))
    monkeypatch.setattr(f"raclette.chain.{function}", faulty)
    [(_, wrong)] = run(Task(path, "plain", every=1, only="", seconds=60)).failures
    assert told in wrong


def test_a_file_that_cannot_be_read_has_failed(tmp_path, capsys):
    (tmp_path / "cases.json").write_text("{")
    assert main([str(tmp_path), "--jobs", "1"]) == 1
    assert "cannot be read" in capsys.readouterr().out


def test_runner_reports_folder_without_cases(tmp_path, capsys):
    assert main([str(tmp_path)]) == 2
    assert "no cases in" in capsys.readouterr().out


@pytest.fixture
def folder(tmp_path):
    """A folder with two files of one correct case each."""
    folder = tmp_path / "some cases"
    folder.mkdir()
    for name in ("first", "second"):
        (folder / f"{name}.json").write_text(json.dumps({name: state_test(hash=text(root_after()))}))
    return folder


def test_runner_fails_if_one_of_several_folders_has_no_cases(folder, tmp_path, capsys):
    assert main([str(folder), str(tmp_path / "missing"), "--jobs", "1"]) == 2
    output = capsys.readouterr().out
    assert "2 of 2 cases passed" in output
    assert f"no cases in {tmp_path / 'missing'}" in output


def test_runner_counts_skipped_cases_and_fails_if_none_is_left(folder, capsys):
    assert main([str(folder), "--without", "first", "--jobs", "1"]) == 0
    assert "1 of 1 cases passed on the plain machine\n1 cases skipped: first" in capsys.readouterr().out
    assert main([str(folder), "--without", "first", "--without", "second", "--jobs", "1"]) == 2


def test_runner_says_that_default_fork_was_not_tested(tmp_path, capsys):
    (tmp_path / "cases.json").write_text(json.dumps({"a": transaction_test(**KNOWN)}))
    assert main([str(tmp_path), "--jobs", "1"]) == 0
    assert "no case ran under Osaka" in capsys.readouterr().out


# Uses `spawn` as macOS does, and notes the size of each machine's memory beyond its 1 GiB.
STARTUP = """
import multiprocessing, sys
multiprocessing.set_start_method("spawn", force=True)
def note(event, arguments):
    if event == "mmap.__new__" and arguments[1] >= 1 << 30:
        print("guard bytes", arguments[1] - (1 << 30), flush=True)
sys.addaudithook(note)
"""


def run_module(words, **environment):
    command = [sys.executable, "-m", *words]
    return subprocess.run(command, env=os.environ | environment, capture_output=True, text=True, check=False)


@pytest.fixture(params=["runner", "fuzzer"])
def native_run(request, folder):
    if request.param == "runner":
        return ["raclette.lab.ethereum", str(folder), "--machine", "native", "--jobs", "2"]
    return ["raclette.lab.ethereum.differential_fuzzing", "--seeds", "1", "--jobs", "1"]


@pytest.mark.slow
def test_spawned_workers_have_guard_pages(native_run, tmp_path):
    (tmp_path / "sitecustomize.py").write_text(STARTUP)
    done = run_module([*native_run, "--fence", "after"], PYTHONPATH=str(tmp_path))
    assert done.returncode == 0, done.stdout + done.stderr
    assert set(re.findall(r"guard bytes (\d+)", done.stdout)) == {str(2 * mmap.PAGESIZE)}


@pytest.mark.slow
def test_native_run_fails_without_compiled_code(native_run):
    done = run_module(native_run, RACLETTE_NODE__COMPILED_CODE="false")
    assert done.returncode == 2
    assert done.stdout.startswith("the native machine cannot run: compiled code is disabled")


@pytest.mark.slow
@pytest.mark.parametrize("words", [["--jobs", "0"], ["--jobs", "-1"], ["--seeds", "0"]])
def test_fuzzer_refuses_a_run_that_would_compare_nothing(words):
    done = run_module(["raclette.lab.ethereum.differential_fuzzing", *words])
    assert done.returncode == 2
    assert f"{words[0]} is {words[1]}; expected at least 1" in done.stderr
