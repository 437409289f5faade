"""Tests that a new chain begins with the genesis as it was written, and that an existing one goes on."""

import json
import random
from dataclasses import replace

import pytest
from structlog.testing import capture_logs

from raclette.chain.genesis import Genesis, owners_of
from raclette.chain.presets import SAMPLE_MARK, sample_key
from raclette.live.genesis_review import genesis_warnings, refuse_if_misread
from raclette.live.open_database import LARGE_BYTES, open_database
from raclette.live.preflight import UnchangedDisk
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import checksum_address, parse_address

MONEY = {"balance": "100"}


def with_storage(storage):
    return Genesis("nakamoto", "evm", alloc={"0x" + "c0" * 20: {"code": "0x00", "storage": storage}})


@pytest.mark.parametrize("seed", range(4))
def test_single_typo_in_an_address_is_refused_or_read_as_typed(seed):
    draw = random.Random(seed)
    for _ in range(2_000):
        texts = [checksum_address(draw.randbytes(20)) for _ in range(3)]
        texts = [text.lower() for text in texts] if seed else texts
        which, at, letter = draw.randrange(3), draw.randrange(42), draw.choice(["", "0x", *"xxX0oOcg "])
        texts[which] = texts[which][:at] + letter + texts[which][at + draw.randrange(3) :]
        genesis = Genesis("nakamoto", "bank", alloc=dict.fromkeys(texts, MONEY))
        try:
            owners = owners_of(genesis.alloc)
            refuse_if_misread(genesis)
        except ConfigError:
            continue
        assert owners == [parse_address(text) for text in texts]


@pytest.mark.parametrize(
    "genesis",
    [
        Genesis("nakamoto", "bank", alloc={"0x110x" + "11" * 18: MONEY, "0x" + "ab" * 20: MONEY}),
        with_storage({"0x01": "0x5", "0x1": "0x6"}),
        with_storage({"0x0x1": "0x5", "0x1": "0x6"}),
    ],
)
def test_misread_file_begins_no_chain_but_continues_one(genesis, tmp_path):
    file, folder = tmp_path / "genesis.json", tmp_path / "data"
    file.write_text(json.dumps(genesis.to_json()))
    with pytest.raises(ConfigError, match=r"alloc\.0x.*raclette join"):
        open_database(file, folder, with_chain=True, may_begin=True)
    assert not folder.exists()
    open_database(file, folder, with_chain=True).store.close()  # as `join` does
    file.write_text(json.dumps(genesis.to_json(), indent=1))
    open_database(file, folder, with_chain=True, may_begin=True).store.close()
    assert ["must keep it unchanged" in warning for warning in genesis_warnings(genesis)] == [True]


@pytest.mark.slow
def test_check_warns_of_a_large_file_that_a_restart_does_not_parse(tmp_path):
    file, folder = tmp_path / "genesis.json", tmp_path / "data"
    file.write_text(json.dumps(with_storage({"0x01": "0x5", "0x1": "0x6"}).to_json()) + " " * LARGE_BYTES)
    open_database(file, folder, with_chain=True).store.close()
    with capture_logs() as logs:
        open_database(file, folder, with_chain=True, may_begin=True, disk=UnchangedDisk(folder)).store.close()
    assert [log["event"] for log in logs] == ["genesis-doubtful"]


@pytest.mark.parametrize(
    ("storage", "warnings"),
    [
        ({"0x0": "1000"}, 1),
        ({"10": 1}, 1),
        ({"0x0": "5e18"}, 1),
        ({"9": "0x1000", "0x0": 1000, "a0": "09", "1": f"{10:064}"}, 0),
    ],
)
def test_only_a_word_with_two_readings_gets_a_warning(storage, warnings):
    assert len(list(genesis_warnings(with_storage(storage)))) == warnings


@pytest.mark.parametrize("index", [0, 999])
def test_real_network_is_warned_of_a_public_key_in_any_role(index):
    address = checksum_address(sample_key(index).address)
    for fields in (
        {"alloc": {address: MONEY}},
        {"ledger_parameters": {"permissions": {"admin": [address]}}},
        {"ledger_parameters": {"organisers": [address]}},
    ):
        genesis = Genesis("pbft", "community", **fields)
        assert [address in warning for warning in genesis_warnings(genesis)] == [True]
        assert list(genesis_warnings(replace(genesis, extra_data=SAMPLE_MARK))) == []
