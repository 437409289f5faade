"""Tests of `raclette db`: statistics, indexing and verification of intact and damaged databases."""

import json
from pathlib import Path

import pytest
from rpc_world import CHAIN_ID, World

from cli.shell import Shell
from raclette.chain.chain import Chain, ChainCallbacks, no_reward
from raclette.chain.genesis import Genesis, even_alloc, make_genesis_block
from raclette.chain.trie.bulk import root_of_state
from raclette.cli.nodes.db import format_size
from raclette.engine.contract import Draft
from raclette.exams.store import batch_of
from raclette.ledgers import ledger_of
from raclette.ledgers.bank.samples import sample_transfers
from raclette.primitives.units import ETHER
from raclette.store.contract import Batch, Table
from raclette.store.counts import FILE_NAME
from raclette.store.database import open_existing, open_store
from raclette.store.rocks import RocksStore

BLOCKS = 4
GENESIS = Genesis("pbft", "bank", alloc=even_alloc(20, 100 * ETHER))


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """The data_dir of a node that has four blocks of five transfers, the last two not final; the genesis beside it."""
    folder = tmp_path / "network" / "node-0"
    folder.mkdir(parents=True)
    (tmp_path / "network" / "genesis.json").write_text(json.dumps(GENESIS.to_json()))
    ledger = ledger_of(GENESIS)
    block, state = make_genesis_block(GENESIS, ledger, root_of_state)
    waiting = [ledger.decode(raw) for raw in sample_transfers(5 * BLOCKS, 1, GENESIS.chain_id, accounts=20)]
    store = open_store(folder / "db", GENESIS.chain_id, block.hash)
    chain = Chain.open(
        store,
        block,
        state,
        ledger,
        chain_id=GENESIS.chain_id,
        callbacks=ChainCallbacks(no_reward, lambda skip: [waiting.pop(0) for _ in range(5)]),
    )
    for number in range(1, BLOCKS + 1):
        built = chain.build(chain.head, Draft(number, b"\xaa" * 20))
        chain.check(built)
        chain.adopt(built.hash)
        if number <= 2:
            chain.finalize(built.hash, b"certificate")
    chain.flush()
    assert chain.head.number == BLOCKS
    assert len(chain.executed(chain.head.hash).transactions) == 5
    store.close()
    return folder


def edit(data: Path, table: Table, change: bytes | None) -> bytes:
    """Replace the last value of a table, or delete it. Returns its key."""
    store, _ = open_existing(data / "db", read_only=False)
    key, _ = next(iter(store.scan(table, reverse=True)))
    batch = Batch()
    if change is None:
        batch.delete(table, key)
    else:
        batch.put(table, key, change)
    store.write(batch)
    store.close()
    return key


@pytest.mark.slow
def test_db_index_completes_and_rebuilds_the_index(shell: Shell, data: Path) -> None:
    assert shell("db", "index", str(data), "--json").json["blocks"] == BLOCKS + 1
    assert "; 0 of them are new" in shell("db", "index", str(data / "db")).out
    again = shell("db", "index", str(data), "--again", "--json").json
    assert (again["blocks"], again["indexed_to"], again["deleted"] > 5 * BLOCKS) == (BLOCKS + 1, BLOCKS, True)
    assert shell("db", "check", str(data), "--json").json["ok"]


@pytest.mark.slow
def test_the_index_is_stored_as_the_nodes_configuration_says(shell: Shell, data: Path) -> None:
    for text, used in (('[storage.index]\ncompression = "zstd"\n', "zstd"), ("[storage.index]\nsize = 1\n", "lz4")):
        (data / "node.toml").write_text(text)
        assert shell("db", "index", str(data)).code == 0
        tables = shell("db", "stats", str(data), "--json").json["tables"]
        assert [row["compression"] for row in tables if row["table"] == "index"] == [used]


@pytest.mark.slow
def test_statistics_have_every_table(shell: Shell, data: Path) -> None:
    found = shell("db", "stats", str(data), "--json").json
    assert found["chain_id"] == GENESIS.chain_id
    assert len(found["genesis"]) == 66
    tables = {row["table"]: row for row in found["tables"]}
    assert list(tables) == [table.value for table in Table]
    assert tables["headers"]["keys"] == BLOCKS + 1
    assert tables["headers"]["writes"] == BLOCKS + 1
    assert tables["headers"]["written_bytes"] > tables["headers"]["writes"] * 500
    person = shell("db", "stats", str(data / "db")).out
    assert found["genesis"] in person
    assert "reads and writes since 20" in person
    assert max(map(len, person.splitlines()[1:])) <= 80


@pytest.mark.slow
def test_statistics_leave_empty_what_an_older_version_has_not_counted(shell: Shell, data: Path) -> None:
    (data / "db" / FILE_NAME).unlink()
    found = shell("db", "stats", str(data), "--json").json
    assert found["counted_since"] is None
    assert {row["writes"] for row in found["tables"]} == {None}
    assert "reads and writes are not known" in shell("db", "stats", str(data)).out


@pytest.mark.slow
def test_db_stats_queries_a_running_node(
    shell: Shell, node: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert "keeps its data in memory" in shell("db", "stats").out
    store = RocksStore(tmp_path / "db")
    monkeypatch.setattr(node.backend, "store", store)
    store.write(batch_of((Table.OUTBOX, b"k", b"v")))
    found = shell("db", "stats", "--json").json
    assert found["chain_id"] == CHAIN_ID
    row = found["tables"][list(Table).index(Table.OUTBOX)]
    assert (row["table"], row["writes"], row["raw_bytes"]) == ("outbox", 1, None)
    assert "reads and writes since 20" in shell("db", "stats").out
    store.close()


@pytest.mark.slow
def test_db_check_verifies_an_intact_database_with_the_nearby_genesis(shell: Shell, data: Path) -> None:
    outcome = shell("db", "check", str(data), "--json")
    assert outcome.code == 0
    assert outcome.json["ok"]
    assert outcome.json["chain_verified"]
    assert outcome.json["problems"] == []
    assert {row["table"]: row["records"] for row in outcome.json["tables"]}["bodies"] == BLOCKS + 1
    assert "the chain is whole" in shell("db", "check", str(data)).out


@pytest.mark.slow
def test_the_genesis_is_where_the_nodes_configuration_says(shell: Shell, data: Path, tmp_path: Path) -> None:
    (data.parent / "genesis.json").rename(tmp_path / "elsewhere.json")
    (data / "node.toml").write_text(f'[node]\ngenesis = "{tmp_path / "elsewhere.json"}"\n')
    assert shell("db", "check", str(data), "--json").json["chain_verified"]


def test_without_a_genesis_only_the_records_can_be_read(shell: Shell, data: Path) -> None:
    (data.parent / "genesis.json").unlink()
    assert "pass --genesis FILE (`db check` also works without one, with --records-only)" in shell.refusal(
        2, "db", "check", str(data)
    )
    outcome = shell("db", "check", str(data), "--records-only", "--json")
    assert (outcome.code, outcome.json["ok"], outcome.json["chain_verified"]) == (0, True, False)


def test_another_chains_genesis_is_refused(shell: Shell, data: Path, tmp_path: Path) -> None:
    other = tmp_path / "other.json"
    other.write_text(json.dumps(Genesis("pbft", "bank", chain_id=7).to_json()))
    assert "is not the genesis of this database" in shell.refusal(2, "db", "check", str(data), "--genesis", str(other))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("table", "change"),
    [
        (Table.BODIES, None),
        (Table.BODIES, b"\xc0"),
        (Table.RECEIPTS, b"\xff"),
        (Table.CANONICAL, bytes(32)),
        (Table.INDEX, bytes(36)),
        (Table.INDEX, b"short"),
        (Table.TRIE, b"\x80"),
        (Table.UNDO, None),
    ],
)
def test_damage_is_found_and_named(shell: Shell, data: Path, table: Table, change: bytes | None) -> None:
    key = edit(data, table, change)
    outcome = shell("db", "check", str(data), "--json")
    assert outcome.code == 3
    assert not outcome.json["ok"]
    problems = " ".join(outcome.json["problems"])
    assert f"table {table.value}" in problems
    assert key.hex() in problems or not key
    assert "damaged" in shell("db", "check", str(data)).out


@pytest.mark.slow
def test_a_changed_balance_is_found(shell: Shell, data: Path) -> None:
    edit(data, Table.STATE, b"\xc2\x80\x80")
    outcome = shell("db", "check", str(data), "--json")
    assert outcome.code == 3
    assert "table state: its root is" in outcome.json["problems"][0]


@pytest.mark.slow
def test_flipped_bytes_on_disk_are_found_and_the_other_tables_still_read(shell: Shell, data: Path) -> None:
    edit(data, Table.META, b"\x01")  # opened for writing, so that RocksDB moves its log into table files
    shell("db", "stats", str(data))
    files = sorted((data / "db").glob("*.sst"), key=lambda file: file.stat().st_size)
    largest = files[-1]
    contents = bytearray(largest.read_bytes())
    contents[60:80] = bytes(byte ^ 0xFF for byte in contents[60:80])
    largest.write_bytes(contents)
    outcome = shell("db", "check", str(data), "--records-only", "--json")
    assert outcome.code == 3
    assert any(row["damage"] for row in outcome.json["tables"])
    assert sum(row["damage"] is None for row in outcome.json["tables"]) >= len(Table) - 2


def test_a_folder_without_a_database(shell: Shell, tmp_path: Path) -> None:
    assert shell.refusal(3, "db", "stats", str(tmp_path)).endswith("no database here")
    assert shell.refusal(3, "db", "check", str(tmp_path / "nothing")).endswith("no database here")


def test_a_trackers_database_has_no_chain_to_verify(shell: Shell, data: Path) -> None:
    block, _ = make_genesis_block(GENESIS, ledger_of(GENESIS), root_of_state)
    open_store(data.parent / "tracker" / "db", GENESIS.chain_id, block.hash).close()
    outcome = shell("db", "check", str(data.parent / "tracker"), "--json")
    assert (outcome.code, outcome.json["chain_verified"]) == (0, False)


def test_sizes_have_binary_units() -> None:
    assert [format_size(size) for size in (0, 1023, 1024, 1536, 5 << 30)] == [
        "0 B",
        "1023 B",
        "1.0 KiB",
        "1.5 KiB",
        "5.0 GiB",
    ]
