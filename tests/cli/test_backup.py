"""Tests of `raclette db backup` and `raclette db restore` with intact, damaged and forged files."""

import errno
import io
import json
import os
import resource
import signal
import subprocess
import sys
import tracemalloc
import zlib
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

import pytest

from cli.pages import ROOT, typed
from cli.shell import Shell
from raclette.chain.archive import (
    FINALIZED_KEY,
    GENESIS_KEY,
    Archive,
    encode_receipts,
    number_key,
    put_block,
    read_kept,
)
from raclette.chain.block import Block
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.chain.pruning import prune_step
from raclette.chain.receipt import Receipt
from raclette.chain.storage_keys import code_key, is_code, is_slot, slot_key, with_root
from raclette.chain.trie.bulk import nodes_of_rows, root_of_nodes, root_of_state
from raclette.engine.effects import ARCHIVE
from raclette.exams.store import batch_of
from raclette.live import backup
from raclette.live.faucet.grants import Grant, GrantBook, request_id
from raclette.live.folder_metadata import BACKUP_FILE, last_backup
from raclette.live.open_database import FILE_KEY, open_database
from raclette.live.replaced_backups import Extent, loses_history
from raclette.live.resets import write_reset
from raclette.primitives.hashing import keccak256
from raclette.primitives.rlp import encode_bytes
from raclette.primitives.spelling import id_key
from raclette.protocols.hybrid import day, log, snail
from raclette.protocols.terms import Border
from raclette.protocols.terms import engine as terms
from raclette.protocols.terms.history import Terms
from raclette.store import row_file
from raclette.store.contract import FORMAT_KEY, Batch, Table
from raclette.store.database import open_existing
from raclette.store.row_file import MAGIC, RowReader, write_rows

pytestmark = pytest.mark.slow
# Written by the first release with backups: three pbft blocks on the ledger evm. Never regenerate it.
FORMAT_1 = Path(__file__).with_name("backup_of_format_1")
# The same chain, indexed and backed up by 0.23, with one grant of a faucet. Never regenerate it.
OF_0_23 = FORMAT_1 / "with_grants.backup"
CONTRACT, PLAIN, CODE = b"\xc0" * 20, b"\xc1" * 20, bytes.fromhex("60005400")
RESTORE = ("db", "restore", "chain.backup", "new")


@pytest.fixture(autouse=True)
def folder(shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node's folder with genesis.json, `data`, and chain.backup of that."""
    (tmp_path / "node").mkdir()
    monkeypatch.chdir(tmp_path / "node")
    for name in ("genesis.json", "chain.backup"):
        Path(name).write_bytes((FORMAT_1 / name).read_bytes())
    assert shell("db", "restore", "chain.backup", "data").code == 0


def rows_of(data: str) -> dict:
    with closing(open_existing(Path(data, "db"))[0]) as store:
        return {(table, key): value for table in Table for key, value in store.scan(table)}


def put(rows: dict) -> None:
    with closing(open_existing("data/db", read_only=False)[0]) as store:
        store.write(batch_of(*((*place, value) for place, value in rows.items())))


def rewrite(change: dict, **manifest: object) -> None:
    """Change the backup's rows (None deletes one) or manifest, with right checksums."""
    reader = RowReader(io.BytesIO(Path("chain.backup").read_bytes()), "", "backup")
    rows = {(table, key): value for table, key, value in reader} | change
    with Path("chain.backup").open("wb") as file:
        write_rows(file, reader.manifest | manifest, ((*at, value) for at, value in rows.items() if value is not None))


def refused(shell: Shell, code: int = 3) -> str:
    said = shell.refusal(code, *RESTORE)
    assert list(Path("new").glob("*")) == []
    return said


def test_restore_reads_format_1_and_says_what_is_forgotten(shell: Shell) -> None:
    found = shell(*RESTORE, "--json").json
    assert (found["head"], found["final"], found["proven"], len(found["warnings"])) == (3, 3, 3, 3)
    assert "has no faucet's grants" in found["warnings"][2]
    assert "transfers by contracts" in found["warnings"][1]
    assert shell("db", "check", "new", "--json").json["chain_verified"]
    assert "has forgotten how" in shell("db", "restore", "chain.backup", "third").err


def test_backup_has_the_chain_and_its_format_but_no_votes_or_key(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(row_file, "FRAME_BYTES", 100)
    put({(Table.META, FORMAT_KEY): (3).to_bytes(4), (Table.CONSENSUS, terms.TERMS_BEGUN): b"\x01"})
    chain = rows_of("data")
    put({(table, b"other/vote"): b"own" for table in (Table.CONSENSUS, Table.OUTBOX, Table.PEERS, Table.META)})
    assert shell("db", "backup", "data", "chain.backup", "--json").json["database_format"] == 3
    assert Path("chain.backup").stat().st_mode & 0o777 == 0o600
    assert shell(*RESTORE).code == 0
    restored, salt = rows_of("new"), (Table.META, b"node/record-lost")
    assert restored.pop(salt) != chain.pop(salt)
    assert restored == chain


def test_restored_faucet_has_its_grants(shell: Shell) -> None:
    grant = Grant(5, PLAIN, 25, "192.0.2.0/24", b"signed")
    put({(Table.META, b"faucet/" + bytes(32)): grant.encode()})
    assert shell("db", "backup", "data", "chain.backup", "--json").json["grants"] == 1
    assert "faucet" not in shell("db", "restore", "chain.backup", "second").err
    with closing(open_existing("second/db")[0]) as store:
        assert GrantBook(store).get(bytes(32)) == grant
    rewrite({(Table.META, b"faucet/" + bytes(32)): b"damaged"})
    assert "forged, or made from a damaged database" in refused(shell)
    rewrite({(Table.META, b"faucet/" + bytes(32)): None})
    Path("node.toml").write_text('[faucet]\nkey_file = "faucet.key"\n')
    assert "has a faucet, but the backup has no grants" in shell(*RESTORE).err


def test_backup_of_0_23_has_its_grant_under_every_spelling_of_the_request(shell: Shell) -> None:
    assert "faucet" not in shell("db", "restore", str(OF_0_23), "second").err
    with closing(open_existing("second/db")[0]) as store:
        for typed_as in ("Mai\u00a0é", " Mai e\u0301\r"):
            assert GrantBook(store).get(request_id(PLAIN, id_key(typed_as))).amount == 25


def test_only_records_without_promises_are_in_backups() -> None:
    a_day = day.RECORD + bytes(day.DAY_BYTES) + b"\n" * 8
    kept = (ARCHIVE, a_day + day.CERTIFIED, snail.RECORD, terms.RESETS, terms.TERMS_BEGUN)
    own = (a_day + b"view", log.RECORD, log.RECORD_SIGNED, terms.APPROVED)
    assert tuple(key for key in (*kept, *own) if backup.belongs(Table.CONSENSUS, key)) == kept


def test_every_truncation_and_changed_byte_is_detected() -> None:
    whole = Path("chain.backup").read_bytes()
    for place in range(len(whole)):
        for bad in (whole[:place], whole[:place] + bytes([whole[place] ^ 1]) + whole[place + 1 :]):
            with pytest.raises(backup.StoreRefused):
                list(RowReader(io.BytesIO(bad), "", "backup"))


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (lambda data: b"", "not a Raclette backup"),
        (lambda data: data[:-50], "truncated after"),
        (lambda data: data + b"x", "data follows its end"),
        (lambda data: data[:-1] + bytes([data[-1] ^ 1]), "wrong checksum"),
        (lambda data: MAGIC + (2).to_bytes(4) + data[20:], "has format 2; this version reads 1"),
        (lambda data: data[:20] + b"\xff" * 4, "a frame has 4,294,967,295 bytes"),
    ],
)
def test_restore_names_the_damage_of_a_file(shell: Shell, change: Callable[[bytes], bytes], said: str) -> None:
    Path("chain.backup").write_bytes(change(Path("chain.backup").read_bytes()))
    assert said in refused(shell)


def test_reader_does_not_unpack_more_than_its_limit() -> None:
    packed = zlib.compress(bytes(900_000), 9)
    start = MAGIC + (1).to_bytes(4) + len(packed).to_bytes(4) + packed
    tracemalloc.start()
    with pytest.raises(backup.StoreRefused, match="does not end within 1,024 bytes"):
        RowReader(io.BytesIO(start + sha256(start).digest()), "", "backup")
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak < 400_000


@pytest.mark.parametrize(
    ("rows", "manifest", "said"),
    [
        ({}, {"database_format": 99}, "has database format 99"),
        ({}, {"kind": "snapshot"}, "is a 'snapshot'; expected a backup"),
        ({(Table.META, FORMAT_KEY): (99).to_bytes(4)}, {}, "format 99 is newer"),
        ({(Table.CONSENSUS, b"vote"): b"x"}, {}, "no backup has this row"),
        ({(Table.STATE, PLAIN): None}, {}, "forged, or made from a damaged database: table state"),
        ({(Table.META, FINALIZED_KEY): b"x"}, {}, "forged, or made from a damaged database: table meta"),
    ],
)
def test_restore_refuses_newer_and_forged_content(shell: Shell, rows: dict, manifest: dict, said: str) -> None:
    rewrite(rows, **manifest)
    assert said in refused(shell)


def test_restore_refuses_false_certificates_and_names_blocks_without_any(shell: Shell) -> None:
    rows = rows_of("data")
    last = (Table.CERTIFICATES, rows[Table.META, FINALIZED_KEY])
    rewrite({last: rows[last][:-5] + bytes(5)})
    assert "table certificates" in refused(shell)
    rewrite({last: None})
    assert "No certificate proves the blocks after 2" in shell(*RESTORE).err


def header_at(key: bytes) -> Header:
    rows = rows_of("data")
    return Header.decode(rows[Table.HEADERS, rows[Table.META, key]])


@pytest.mark.parametrize("number", [3, 1 << 60])
def test_restore_refuses_a_final_block_beside_the_chain(shell: Shell, number: int) -> None:
    false = replace(header_at(FINALIZED_KEY), number=number, timestamp=1)
    rewrite({(Table.HEADERS, false.hash): false.encoded, (Table.META, FINALIZED_KEY): false.hash})
    assert "the final block is not on the head's branch" in refused(shell)


@pytest.mark.parametrize("table", [Table.HEADERS, Table.BODIES, Table.RECEIPTS])
def test_restore_refuses_records_of_a_block_outside_the_tree(shell: Shell, table: Table) -> None:
    false = Block(replace(header_at(FINALIZED_KEY), timestamp=1), (b"a false payment",))
    value = {Table.HEADERS: false.header.encoded, Table.BODIES: false.encoded_body}
    rewrite({(table, false.hash): value.get(table, encode_receipts([Receipt(True, 21_000)]))})
    assert f"table {table.value}, key {false.hash.hex()}: belongs to no block" in refused(shell)


def test_restore_refuses_an_indexed_transaction_of_a_side_block(shell: Shell) -> None:
    side = Block(replace(header_at(FINALIZED_KEY), timestamp=1), (b"a false payment",))
    batch = Batch()
    put_block(batch, side, 0)
    batch.put(Table.INDEX, keccak256(side.transactions[0]), side.hash + bytes(4))
    rewrite({(table, key): value for table, key, value in batch.operations})
    assert "no such transaction" in refused(shell)


def test_restore_refuses_an_empty_value_in_the_state(shell: Shell) -> None:
    rewrite({(Table.STATE, slot_key(CONTRACT, 77)): b""})
    assert "an empty value" in refused(shell)


def test_restore_names_unproven_blocks_above_the_final_one_and_evidence(shell: Shell) -> None:
    accusation = {(Table.EVIDENCE, bytes(32) + sha256(b"").digest()): b"equivocation\0"}
    rewrite({(Table.META, FINALIZED_KEY): header_at(FINALIZED_KEY).parent_hash} | accusation)
    said = shell(*RESTORE).err
    assert "No certificate proves the blocks after 2" in said
    assert "evidence" in said


def reset_at(header: Header, validator: bytes = b"\x11" * 32) -> Border:
    genesis = Genesis.from_json(Path("genesis.json").read_bytes())
    return Border(header, Terms.of_genesis(genesis, header_at(GENESIS_KEY)).current.successor({validator: 1}))


RESET_ROW = (Table.CONSENSUS, terms.RESETS + (1).to_bytes(4))


def test_restore_writes_no_file_for_a_reset_that_has_not_begun(shell: Shell) -> None:
    rewrite({RESET_ROW: reset_at(replace(header_at(FINALIZED_KEY), number=9)).encode()})
    assert "reset to term 1 at block 9 had not begun, and is not restored" in shell(*RESTORE).err
    assert not Path("new/resets").exists()


def test_restore_keeps_the_operators_reset_in_place_of_one_that_has_not_begun(shell: Shell) -> None:
    final = header_at(FINALIZED_KEY)
    own = write_reset(Path("new"), header_at(GENESIS_KEY).hash, reset_at(final))
    before = own.read_text()
    rewrite({RESET_ROW: reset_at(replace(final, number=9)).encode()})
    assert (shell(*RESTORE).code, own.read_text()) == (0, before)


def test_restore_names_a_reset_that_has_begun(shell: Shell) -> None:
    rewrite({RESET_ROW: reset_at(header_at(FINALIZED_KEY)).encode()})
    assert "validators' reset new/resets/term-1.json" in shell(*RESTORE).err


def test_restore_refuses_a_reset_that_poses_as_a_certified_border(shell: Shell) -> None:
    rewrite({RESET_ROW: reset_at(header_at(FINALIZED_KEY))._replace(certificate=b"x").encode()})
    assert "a reset has no certificate" in refused(shell)


def test_restore_refuses_a_reset_that_differs_from_the_operators(shell: Shell) -> None:
    final = header_at(FINALIZED_KEY)
    own = write_reset(Path("new"), header_at(GENESIS_KEY).hash, reset_at(final, b"\x22" * 32))
    rewrite({RESET_ROW: reset_at(final).encode()})
    assert f"{own} record different resets of the validators for term 1" in shell.refusal(3, *RESTORE)
    assert list(Path("new").iterdir()) == [own.parent]


def test_restore_that_fails_last_leaves_no_reset(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    def fill(_: object) -> None:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    rewrite({RESET_ROW: reset_at(header_at(FINALIZED_KEY)).encode()})
    monkeypatch.setattr(backup.RocksStore, "sync", fill)
    assert "the disk is full" in refused(shell)


def test_a_file_unpacks_to_a_bounded_multiple_of_its_size(monkeypatch: pytest.MonkeyPatch) -> None:
    rows, honest, bomb = [(Table.BODIES, b"zeros", bytes(1 << 20))], io.BytesIO(), io.BytesIO()
    write_rows(honest, {"kind": "backup"}, rows)
    with monkeypatch.context() as patched:
        patched.setattr(row_file, "RATIO_MAX", 10_000, raising=False)
        write_rows(bomb, {"kind": "backup"}, rows)
    assert list(RowReader(io.BytesIO(honest.getvalue()), "", "backup")) == rows
    with pytest.raises(backup.StoreRefused, match="does not end within"):
        list(RowReader(io.BytesIO(bomb.getvalue()), "", "backup"))


def test_restored_node_takes_its_rules_from_its_own_genesis_file(shell: Shell) -> None:
    genesis = Genesis.from_json(Path("genesis.json").read_bytes())
    false = genesis.to_json() | {"alloc": {}}
    false["config"]["protocol"]["validators"] = ["0x" + "11" * 32]
    rewrite({(Table.META, FILE_KEY): sha256(Path("genesis.json").read_bytes()).digest() + json.dumps(false).encode()})
    assert shell(*RESTORE).code == 0
    opened = open_database(Path("genesis.json"), Path("new"), with_chain=True)
    opened.store.close()
    assert opened.genesis.protocol_parameters == genesis.protocol_parameters


@pytest.mark.parametrize("said", ["does not cover", "is missing", "in place of the placeholder", "not the code"])
def test_check_and_restore_reject_forged_states_with_the_right_root(shell: Shell, said: str) -> None:
    state = {key: value for (table, key), value in rows_of("data").items() if table is Table.STATE}
    (slot,) = filter(is_slot, state)
    assert list(filter(is_code, state)) == [code_key(keccak256(CODE))]
    root = root_of_nodes(nodes_of_rows([keccak256(slot[21:]) + encode_bytes(state[slot])]))
    change = {
        "does not cover": {slot_key(PLAIN, 1): b"\x07"},
        "is missing": {code_key(keccak256(CODE)): None},
        "in place of the placeholder": {CONTRACT: with_root(state[CONTRACT], root), slot: b"\x07"},
        "not the code": {code_key(keccak256(CODE)): b"\xff"},
    }[said]
    assert root_of_state(state | change) == root_of_state(state)
    rows = {(Table.STATE, key): value for key, value in change.items()}
    put(rows)
    checked = shell("db", "check", "data", "--json")
    assert (checked.code, said in checked.json["problems"][0]) == (3, True)
    rewrite(rows)
    assert said in refused(shell)


def test_restore_refuses_a_backup_of_another_chain(shell: Shell) -> None:
    other = json.loads(Path("genesis.json").read_text())
    other["config"]["chainId"] += 1
    Path("genesis.json").write_text(json.dumps(other))
    assert "no genesis file in or beside the folder matches it" in refused(shell, 2)
    assert shell(*RESTORE, "--genesis", str(FORMAT_1 / "genesis.json")).code == 0


def test_commands_replace_no_database_and_no_other_file(shell: Shell) -> None:
    put({(Table.CONSENSUS, b"vote"): b"own"})
    before = rows_of("data")
    assert "never replaces a database" in shell.refusal(3, "db", "restore", "chain.backup", "data")
    assert "is a database" in shell.refusal(3, "db", "restore", "chain.backup", "data/db")
    assert "exists and is not a backup" in shell.refusal(3, "db", "backup", "data", "genesis.json")
    assert "in the database's folder" in shell.refusal(3, "db", "backup", "data", "data/db/LOCK")
    assert rows_of("data") == before


@pytest.mark.parametrize("first", [{"first": 0}, {}], ids=["today", "before pruning"])
@pytest.mark.parametrize(
    ("manifest", "said"),
    [
        ({"final": 4}, "up to 4, but the database only up to 3"),
        ({"final": 2}, "differs from the database in final block 2"),
        ({"genesis": "0x" + "11" * 32}, "another chain"),
        ({"head": 4}, "has blocks up to 4, but the database only up to 3"),
    ],
)
def test_backup_replaces_no_file_that_its_chain_does_not_continue(
    shell: Shell, first: dict, manifest: dict, said: str
) -> None:
    rewrite({}, **first, **manifest)
    before = Path("chain.backup").read_bytes()
    assert said in shell.refusal(3, "db", "backup", "data", "chain.backup")
    assert Path("chain.backup").read_bytes() == before
    assert last_backup(Path("data/db")) == 0


def test_snapshot_replaces_no_later_one(shell: Shell) -> None:
    manifest = shell("db", "snapshot", "data", "chain.snapshot", "--json").json
    assert shell("db", "snapshot", "data", "chain.snapshot").code == 0
    with Path("chain.snapshot").open("wb") as file:
        write_rows(file, manifest | {"block": 4}, ())
    assert "up to 4" in shell.refusal(3, "db", "snapshot", "data", "chain.snapshot")
    with Path("chain.snapshot").open("wb") as file:
        write_rows(file, manifest | {"snapshot_format": 99}, ())
    assert "has snapshot_format 99" in shell.refusal(3, "db", "snapshot", "data", "chain.snapshot")


def test_backup_of_a_pruned_node_keeps_the_whole_history_once(shell: Shell) -> None:
    assert shell("db", "backup", "data", "chain.backup", "--json").json["kept"] is None
    assert last_backup(Path("data/db")) > 0
    whole = Path("chain.backup").read_bytes()
    for first, said in ((2, "kept as chain.backup.1-3"), (3, "")):
        with closing(open_existing("data/db", read_only=False)[0]) as store:
            prune_step(Archive(store), read_kept(store), first, ())
        done = shell("db", "backup", "data", "chain.backup")
        assert (done.code, done.err.strip().rpartition(": ")[2]) == (0, said)
    assert {file.name: file.read_bytes() for file in Path().glob("chain.backup.*")} == {"chain.backup.1-3": whole}


def test_backup_of_a_pruned_node_keeps_a_history_without_final_blocks(shell: Shell) -> None:
    genesis = rows_of("data")[Table.CANONICAL, number_key(0)]
    rewrite({}, final=0, final_hash=f"0x{genesis.hex()}")  # as under nakamoto
    whole = Path("chain.backup").read_bytes()
    with closing(open_existing("data/db", read_only=False)[0]) as store:
        prune_step(Archive(store), read_kept(store), 2, ())
    assert shell("db", "backup", "data", "chain.backup", "--json").json["kept"] == "chain.backup.1-3"
    assert Path("chain.backup.1-3").read_bytes() == whole


@pytest.mark.parametrize(
    ("row_format", "manifest", "said"),
    [
        (2, {}, "has format 2"),
        (1, {"database_format": 99}, "has database_format 99"),
        (1, {"head": {"number": 9}}, "does not say which blocks"),
    ],
)
def test_backup_replaces_no_file_of_a_later_version(shell: Shell, row_format: int, manifest: dict, said: str) -> None:
    rewrite({}, **manifest)
    later = MAGIC + row_format.to_bytes(4) + Path("chain.backup").read_bytes()[len(MAGIC) + 4 :]
    Path("chain.backup").write_bytes(later)
    assert said in shell.refusal(3, "db", "backup", "data", "chain.backup")
    assert Path("chain.backup").read_bytes() == later


@pytest.mark.parametrize("size", [0, len(MAGIC) + 2, len(MAGIC) + 20, -50])
def test_backup_replaces_a_truncated_file(shell: Shell, size: int) -> None:
    Path("chain.backup").write_bytes(Path("chain.backup").read_bytes()[:size])
    assert shell("db", "backup", "data", "chain.backup", "--json").json["kept"] is None
    assert shell(*RESTORE).code == 0


def test_backup_replaces_no_better_file_that_arrives_while_it_is_written() -> None:
    with pytest.raises(backup.StoreRefused, match="has blocks up to 4"):
        backup.write_backup(Path("data/db"), Path("chain.backup"), lambda *_: rewrite({}, head=4))
    assert sorted(os.listdir()) == ["chain.backup", "data", "genesis.json"]


def test_backup_replaces_no_history_that_it_has_kept(shell: Shell) -> None:
    Path("chain.backup.1-3").write_bytes(b"kept")
    with closing(open_existing("data/db", read_only=False)[0]) as store:
        prune_step(Archive(store), read_kept(store), 2, ())
    assert "chain.backup.1-3.2" in shell("db", "backup", "data", "chain.backup").err
    assert Path("chain.backup.1-3.2").read_bytes() == (FORMAT_1 / "chain.backup").read_bytes()
    assert Path("chain.backup.1-3").read_bytes() == b"kept"


def test_backup_of_a_node_that_joined_by_snapshot_loses_a_pruned_history() -> None:
    pruned = Extent("", 5_000, 7_047, "", 7_047)
    assert loses_history(pruned, Extent("", 7_000, 7_255, "", 7_255))
    assert not loses_history(pruned, Extent("", 90_000, 92_000, "", 92_000))


def test_backup_is_dated_without_writing_to_an_earlier_mark_which_may_be_of_root(shell: Shell) -> None:
    earlier = Path("earlier")
    earlier.touch()
    os.utime(earlier, (5, 5))
    Path("data/db", BACKUP_FILE).hardlink_to(earlier)
    assert shell("db", "backup", "data", "chain.backup").code == 0
    assert last_backup(Path("data/db")) > earlier.stat().st_mtime == 5


def test_full_disk_keeps_the_earlier_backup(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    def fill(file: io.BufferedWriter, *_: object) -> None:
        file.write(MAGIC)
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(backup, "write_rows", fill)
    assert "the disk is full" in shell.refusal(3, "db", "backup", "data", "chain.backup")
    assert Path("chain.backup").read_bytes() == (FORMAT_1 / "chain.backup").read_bytes()
    assert sorted(os.listdir()) == ["chain.backup", "data", "genesis.json"]


def test_restore_whose_writes_fail_half_way_leaves_nothing(shell: Shell) -> None:
    rewrite({(Table.BODIES, b"large"): bytes(3 << 20)})
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    command = [sys.executable, "-m", "raclette", *RESTORE]
    done = subprocess.run(
        command,
        capture_output=True,
        text=True,
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, limits[1])),
    )
    assert (done.returncode, "allows no larger file" in done.stderr) == (3, True), done.stderr
    assert list(Path("new").iterdir()) == []


def test_killed_restore_leaves_no_database_and_can_be_repeated(shell: Shell) -> None:
    script = (
        "import os, raclette.cli.nodes.backup as module; from pathlib import Path;"
        "module.examine = lambda _, plan: os.kill(os.getpid(), 9);"
        "module.restore(Path('chain.backup'), Path('new'), None, False)"
    )
    assert subprocess.run([sys.executable, "-c", script]).returncode == -signal.SIGKILL
    assert [path.name for path in Path("new").iterdir()] == [backup.STAGING]
    assert shell(*RESTORE).code == 0
    assert [path.name for path in Path("new").iterdir()] == ["db"]


def test_commands_of_the_page_work(shell: Shell) -> None:
    page = ROOT / "docs/operate/backup-and-upgrade.md"
    lines = [line for line in typed(page) if line.words[0] not in ("ssh", "pipx")]
    assert len(lines) >= 5
    for line in lines:
        if line.words[0] == "raclette":
            done = shell(*line.words[1:])
            assert (done.code, line.shows(done.out + done.err)) == (0, True), (line.place, done.out, done.err)
        else:
            subprocess.run(line.words, check=True)
