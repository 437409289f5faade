"""Tests of the runner for Ethereum's JSON test format, with hand-made passing and failing cases."""

import gzip
import json

import pytest

from raclette.chain.transaction import sign_transfer
from raclette.lab.ethereum.__main__ import main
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
        (state_test(hash=text(bytes(32))), "another state"),
        (state_test(hash=text(root_after()), logs=text(bytes(32))), "other logs"),
        (state_test(hash=text(root_after()), expectException="TR_NoFunds"), "not refused"),
        (block_test(root_after()), "block 0: another state"),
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


def test_a_file_that_cannot_be_read_has_failed(tmp_path, capsys):
    (tmp_path / "cases.json").write_text("{")
    assert main([str(tmp_path), "--jobs", "1"]) == 1
    assert "cannot be read" in capsys.readouterr().out


def test_runner_reports_folder_without_cases(tmp_path, capsys):
    assert main([str(tmp_path)]) == 2
    assert "no cases in" in capsys.readouterr().out
