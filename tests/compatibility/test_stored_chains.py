"""Tests that chains of earlier releases keep their meaning, and that they cover every ledger and action.

If a chain fails, the change would split a network at its upgrade. Put it behind a genesis parameter; keep the file.
"""

import shutil
import subprocess
import tomllib
from functools import cache
from hashlib import sha256
from pathlib import Path

import pytest
import stored_chains
from action_kinds import kinds_of_ledger, kinds_of_transaction
from stored_chains import CHECKSUMS, FOLDER, NAMES, SUCCEEDED, SUFFIX, Replica, Writer, open_ledger, read

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis
from raclette.chain.presets import sample_key
from raclette.chain.rewards import decode_reward
from raclette.ledgers import BUILT_IN, permissions
from raclette.ledgers.data import sign_entry
from raclette.ledgers.evm.fork_schedule import timetable_of
from raclette.ledgers.evm.forks import Fork

ROOT = Path(__file__).parents[2]
BYTES_MAX = 1_400_000
ADD_ONE = "add a chain: see 'Stored chains' in docs/project/testing.md"

pytestmark = pytest.mark.slow


def without_new_keys(answer, stored):
    """Drop the keys that the stored answer lacks, since a later release may add some."""
    if isinstance(answer, dict) and isinstance(stored, dict):
        return {key: without_new_keys(value, stored[key]) for key, value in answer.items() if key in stored}
    if isinstance(answer, list) and isinstance(stored, list) and len(answer) == len(stored):
        return list(map(without_new_keys, answer, stored, strict=True))
    return answer


def replay(stored):
    replica = Replica(stored["genesis"], decode_reward(bytes.fromhex(stored["reward"])))
    assert replica.chain.head.hash.hex() == stored["hash"], "genesis"
    for step in stored["steps"]:
        block = Block.decode(bytes.fromhex(step["block"]))
        offered = list(map(bytes.fromhex, step["offered"]))
        print("block", block.number)
        # It compares the roots of state and receipts. It would not execute a block that `propose` has built before.
        replica.chain.check(block)
        assert replica.outcomes(offered, block) == step["outcomes"]
        assert replica.propose(offered, block.header.timestamp).header == block.header
        replica.chain.adopt(block.hash)
        for path, arguments, answer in step["queries"]:
            assert without_new_keys(replica.answer(path, arguments), answer) == answer, (path, arguments)
    assert replica.members() == stored["members"]


def chains_of(ledger_name):
    return [name for name in NAMES if name.startswith(ledger_name + "-")]


@cache
def parameters_of(name):
    return Genesis.from_json(read(name)["genesis"]).ledger_parameters


@pytest.mark.parametrize("name", NAMES)
def test_stored_chain_gives_the_same_roots_receipts_refusals_and_answers(name):
    replay(read(name))


@pytest.mark.parametrize("ledger_name", BUILT_IN)
def test_every_action_succeeds_and_fails_in_a_stored_chain(ledger_name):
    kinds, succeeded, failed = set(), set(), set()
    for stored in map(read, chains_of(ledger_name)):
        ledger = open_ledger(Genesis.from_json(stored["genesis"]))
        assert ledger.name == ledger_name
        kinds.update(kinds_of_ledger(ledger))
        for step in stored["steps"]:
            for raw, outcome in zip(step["offered"], step["outcomes"], strict=True):
                found = succeeded if outcome["status"] == SUCCEEDED else failed
                found.update(kinds_of_transaction(ledger, bytes.fromhex(raw)))
    assert kinds, ADD_ONE
    assert not kinds - succeeded, ADD_ONE
    assert not kinds - failed, ADD_ONE


def test_every_ledger_has_a_chain_without_parameters_and_one_with_each():
    defaults = tomllib.loads((ROOT / "tests/chain/genesis_defaults.toml").read_text())["ledgers"]
    for ledger_name in BUILT_IN:
        chosen = list(map(parameters_of, chains_of(ledger_name)))
        assert {} in chosen, f"{ledger_name}: {ADD_ONE}"
        assert not set(defaults[ledger_name]).difference(*chosen), f"{ledger_name}: {ADD_ONE}"


def test_every_permission_and_fork_is_in_a_stored_genesis():
    restricted, forks = set(), set()
    for parameters in map(parameters_of, NAMES):
        restricted.update(parameters.get("permissions", ()))
        if "fork" in parameters:
            forks.update(timetable_of(parameters["fork"]).forks)
    assert restricted == set(permissions.NAMES), ADD_ONE
    assert forks == set(Fork), ADD_ONE


def test_files_have_their_listed_checksums_and_stay_small():
    files = list(FOLDER.glob("*" + SUFFIX))
    lines = [f"{sha256(file.read_bytes()).hexdigest()}  {file.name}" for file in files]
    assert sorted(lines) == sorted(CHECKSUMS.read_text().splitlines())
    assert sum(file.stat().st_size for file in files) < BYTES_MAX


@pytest.mark.skipif(not (shutil.which("git") and (ROOT / ".git").exists()), reason="needs the history of git")
def test_each_file_keeps_its_first_committed_checksum():
    command = ["git", "log", "--reverse", "--patch", "--no-color", "--format=", "--", CHECKSUMS.name]
    first = {}
    for line in subprocess.check_output(command, cwd=FOLDER, text=True).splitlines():
        if line.startswith("+") and line.endswith(SUFFIX):
            first.setdefault(line.split()[-1], line.removeprefix("+"))
    assert set(first.values()) <= set(CHECKSUMS.read_text().splitlines())


def test_writer_saves_a_chain_that_replays_and_replaces_no_file(tmp_path, monkeypatch):
    monkeypatch.setattr(stored_chains, "FOLDER", tmp_path)
    monkeypatch.setattr(stored_chains, "CHECKSUMS", tmp_path / CHECKSUMS.name)
    writer = Writer({"config": {"chainId": 7, "protocol": "pbft", "ledger": "data"}})
    entry = sign_entry(sample_key(0), chain_id=7, data=b"cheese")
    assert writer.add_block([entry], timestamp=100) == ["succeeded"]
    assert writer.add_block([entry], timestamp=103) == ["duplicate"]
    assert writer.add_query("count") == 1
    writer.save("data-cheese", written_by="a test")
    replay(read("data-cheese"))
    with pytest.raises(FileExistsError):
        writer.save("data-cheese", written_by="a test")
