"""Tests of opening a database: genesis accounts are read once, and later starts recognise the file by its digest."""

import json
from pathlib import Path

import pytest

from raclette.chain import opening
from raclette.chain.genesis import Genesis, even_alloc
from raclette.ledgers import ledger_of
from raclette.live.open_database import FILE_KEY, OpenDatabase, chain_identity, open_database
from raclette.node.node import NodeConfig, open_node
from raclette.primitives.errors import ConfigError, StoreRefused
from raclette.primitives.signing import Ed25519Signer
from raclette.store.contract import Batch, Table

GENESIS = Genesis("nakamoto", "bank", alloc=even_alloc(50, 10**18))


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "genesis.json"
    path.write_text(json.dumps(GENESIS.to_json()))
    return path


def start(file: Path) -> OpenDatabase:
    return open_database(file, file.parent / "node", with_chain=True)


def no_accounts(*_: object) -> None:
    raise AssertionError("the accounts were read again")


@pytest.mark.slow
def test_a_later_start_reads_no_accounts_and_has_the_same_state(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(opening, "ROWS_AT_ONCE_MAX", 7)  # so that this state is a large one
    start(file).store.close()
    chain = chain_identity(GENESIS)
    monkeypatch.setattr("raclette.live.open_database.make_genesis_block", no_accounts)
    again = start(file)
    assert again.chain == chain
    assert not again.genesis.alloc
    config = NodeConfig(again.genesis, Ed25519Signer(bytes(32)), bytes(20), first_block=again.first_block())
    node = open_node(config, again.store)
    assert not list(node.chain.verify())
    assert dict(again.store.scan(Table.STATE)) == ledger_of(GENESIS).genesis(GENESIS.alloc)
    again.store.close()


@pytest.mark.slow
def test_a_database_of_a_version_that_left_no_digest_opens_and_gets_one(file: Path) -> None:
    first = start(file)
    batch = Batch()
    batch.delete(Table.META, FILE_KEY)
    first.store.write(batch)
    first.store.close()
    second = start(file)
    assert second.chain == first.chain
    assert second.store.get(Table.META, FILE_KEY) is not None
    second.store.close()


@pytest.mark.slow
@pytest.mark.parametrize("with_chain", [True, False])
def test_respelled_genesis_accounts_open_the_same_chain(file: Path, with_chain: bool) -> None:
    """This holds for a node's database and for a tracker's, which has no state."""
    folder, data = file.parent / "node", GENESIS.to_json()
    open_database(file, folder, with_chain=with_chain).store.close()
    alloc = {address.lower(): {**entry, "balance": int(entry["balance"])} for address, entry in data["alloc"].items()}
    for changes in ({"alloc": alloc}, {"spelling": "free"}):
        file.write_text(json.dumps(data | changes))
        for _ in range(2):  # first computed, then read from the database
            again = open_database(file, folder, with_chain=with_chain)
            assert again.chain == chain_identity(GENESIS)
            again.store.close()
    data["config"]["protocol"]["block_interval_s"] = 7
    for changes in ({}, {"alloc": alloc}):
        file.write_text(json.dumps(data | changes))
        with pytest.raises(StoreRefused, match="writing an account differently can create a different chain"):
            open_database(file, folder, with_chain=with_chain)


def test_all_mistakes_of_a_genesis_file_are_told_at_once(file: Path) -> None:
    data = GENESIS.to_json() | {"gasLimit": 1, "alloc": {"0x12": {}, "0x" + "11" * 20: {"money": 1}}}
    data["config"]["protocol"]["intervall"] = 7
    file.write_text(json.dumps(data))
    with pytest.raises(ConfigError) as refusal:
        start(file)
    for part in (
        "genesis.json: gasLimit is 1",
        "config.protocol.intervall: unknown",
        "'0x12' has 2 digits",
        ".money is",
    ):
        assert part in str(refusal.value)
    assert not (file.parent / "node").exists()


@pytest.mark.slow
def test_another_file_is_read_and_must_be_of_the_same_chain(file: Path) -> None:
    start(file).store.close()
    file.write_text(json.dumps(GENESIS.to_json(), indent=2))
    start(file).store.close()
    file.write_text(json.dumps(GENESIS.to_json() | {"alloc": {}}))
    with pytest.raises(StoreRefused, match="holds a chain with genesis"):
        start(file)


def test_genesis_in_milliseconds_is_refused_and_a_later_one_is_dated(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "genesis.json"
    genesis = {"config": {"chainId": 4713, "protocol": "nakamoto", "ledger": "bank"}, "alloc": {}}
    file.write_text(json.dumps(genesis | {"timestamp": 1_798_106_357_000}))
    with pytest.raises(ConfigError, match="the year 58,949; give seconds since 1970"):
        start(file)
    assert not (tmp_path / "node").exists()
    file.write_text(json.dumps(genesis | {"timestamp": 7_000_000_000}))
    for _ in range(2):
        start(file).store.close()
        assert "2191-10-27T" in capsys.readouterr().err
