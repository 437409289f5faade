"""Tests that frames, draws, tables and keys stay as earlier releases have them, and that no stored file changes."""

import shutil
import subprocess
from hashlib import sha256
from pkgutil import resolve_name

import pytest
from stored_formats import GENESIS, control_frames, current_results, node_frames, stored_results
from stored_runs import CHECKSUMS, FOLDER, SUFFIX, VERIFIER, Replica

from raclette.live.transport.controls import decode_control
from raclette.live.wire_pb2 import Control
from raclette.node.wire import Frame
from raclette.store.contract import Table

BYTES_MAX = 500_000
ADD_ONE = "add a sample: see 'Stored runs of protocols' in docs/project/testing.md"
TABLES = "meta headers bodies receipts canonical certificates state trie undo index consensus outbox peers evidence"
# Keys, key prefixes and format numbers of the database. A constant may move or get another name, but no other value.
KEYS = {
    "chain.address_index:MARK": b"mention/",
    "chain.archive:BASE_KEY": b"chain/base",
    "chain.archive:BORROWED_KEY": b"chain/borrowed",
    "chain.archive:CHAIN_ID_KEY": b"chain/id",
    "chain.archive:FINALIZED_KEY": b"chain/finalized",
    "chain.archive:FIRST_BLOCK_KEY": b"chain/first",
    "chain.archive:FORMAT": 1,
    "chain.archive:FORMAT_KEY": b"chain/format",
    "chain.archive:FORMAT_WITH_MOVES": 2,
    "chain.archive:GENESIS_KEY": b"chain/genesis",
    "chain.archive:HEAD_KEY": b"chain/head",
    "chain.archive:HISTORY_KEY": b"chain/history",
    "chain.archive:RESULTS_SUFFIX": b"/results",
    "chain.archive:TREE_PREFIX": b"tree/",
    "chain.archive:UNDO_FROM_KEY": b"chain/undo-from",
    "chain.history:ROW": b"history/",
    "chain.indexing:REACHED_KEY": b"mentions/reached",
    "dev.records:SETTINGS_KEY": b"dev/settings",
    "engine.effects:ARCHIVE": b"~archive/",
    "engine.effects:TERMS": b"~terms/",
    "library.lost_values:PREFIX": b"lost/1/",
    "live.database_stamp:STAMP_KEY": b"live/stamp",
    "live.open_database:FILE_KEY": b"live/genesis-file",
    "live.open_database:FIRST_KEY": b"live/genesis-header",
    "live.tracker.book:NEWCOMER_PREFIX": b"newcomer/",
    "live.tracker.book:PAGE_PREFIX": b"tracker/",
    "live.tracker.client:_NEIGHBOURS_KEY": b"neighbours",
    "live.tracker.client:_SEQUENCE_KEY": b"sequence",
    "live.tracker.client:_USEFUL_KEY": b"useful",
    "live.tracker.outbox:ENTRY_PREFIX": b"out/",
    "live.validator_addresses:KEY_PREFIX": b"where/",
    "node.backup_rows:GRANTS": b"faucet/",
    "node.consensus.lost_record:LOST_KEY": b"node/record-lost",
    "node.consensus.lost_record:NEW_KEY": b"node/record-new",
    "node.consensus.lost_record:WAIVED_KEY": b"node/record-waived",
    "node.peers.scores:FORMER_PREFIX": b"score/",
    "node.peers.scores:KEY_PREFIX": b"conduct/",
    "node.pool.promised_transactions:PREFIX": b"transaction/",
    "node.sync_handler:WEIGHT_KEY": b"node/weight",
    "protocols.hybrid.day:CERTIFIED": b"certified",
    "protocols.hybrid.day:RECORD": b"day/",
    "protocols.hybrid.log:RECORD": b"log/",
    "protocols.hybrid.log:RECORD_SIGNED": b"signed/",
    "protocols.hybrid.snail:RECORD": b"snail/",
    "protocols.hybrid.snail_archive:BLOCK": b"~archive/snail/block/",
    "protocols.hybrid.snail_archive:DAY": b"~archive/snail/day/",
    "protocols.hybrid.snail_archive:END": b"~archive/snail/end/",
    "protocols.hybrid.snail_archive:FIRST": b"~archive/snail/first",
    "protocols.hybrid.snail_archive:NUMBER": b"~archive/snail/number/",
    "protocols.hybrid.snail_archive:SIDE": b"~archive/snail/side/",
    "protocols.mysticeti.sealed_branch:SEALED": b"sealed",
    "protocols.terms.engine:APPROVED": b"~terms/approvals/",
    "protocols.terms.engine:COMPLETE": b"complete/",
    "protocols.terms.engine:RESETS": b"~terms/reset/",
    "protocols.terms.engine:TERMS_BEGUN": b"~terms/begun",
    "protocols.terms.engine:WITHDRAWN": b"withdrawn/",
    "protocols.terms.instance:RECORDS": b"~terms/instance/",
    "store.contract:FORMAT_FIRST": 1,
    "store.contract:FORMAT_KEY": b"store/format",
    "store.contract:FORMAT_PRUNED": 4,
    "store.contract:FORMAT_WITH_ARCHIVE": 2,
    "store.contract:FORMAT_WITH_TERMS": 3,
    "store.database:CHAIN_ID_KEY": b"store/chain-id",
    "store.database:GENESIS_KEY": b"store/genesis",
}
# What nodes must agree on, but only long or unusual runs would show.
RULES = {
    "engine.contract:DESCENDANTS_MAX": 256,
    "node.consensus.lost_record:PREFIX_BYTES": 8,
    "node.host:FRAME_BYTES_MAX": 4_194_304,
    "protocols.ballot.records:RING": 64,
    "protocols.ballot.vote_store:ROUNDS_MAX": 64,
    "protocols.committee:SEATS_MAX": 1_024,
    "protocols.committee:VALIDATORS_MAX": 128,
    "protocols.hybrid.fruits:FRUITS_MAX": 64,
    "protocols.hybrid.records:COMPLAINTS_MAX": 16,
    "protocols.mysticeti.committer:ANCHOR": 3,
    "protocols.mysticeti.committer:WAVE": 2,
    "protocols.mysticeti.engine:MILESTONE": 8,
    "protocols.mysticeti.messages:PARENTS_MAX": 512,
    "protocols.mysticeti.order:QUIET_MAX": 24,
    "protocols.mysticeti.order:RANK_BITS": 8,
    "protocols.nakamoto.difficulty:CUBIC_1": 195_766_423_245_049,
    "protocols.nakamoto.difficulty:CUBIC_2": 971_821_376,
    "protocols.nakamoto.difficulty:CUBIC_3": 5_127,
    "protocols.nakamoto.difficulty:GOLDEN": 11_400_714_819_323_198_485,
    "protocols.nakamoto.difficulty:PAUSE_INTERVALS": 5,
    "protocols.nakamoto.difficulty:PAUSE_PART": 4,
    "protocols.nakamoto.medians:MEDIAN_SPAN": 11,
    "protocols.nakamoto.parameters:EMA_PARTS": 1_024,
    "protocols.nakamoto.parameters:SCHEDULED_PARTS": 64,
    "protocols.nakamoto.rules:EXTRA_BYTES_MAX": 32,
    "protocols.terms.record:BRACKETS_MAX": 64,
    "protocols.terms.record:FILLER": b"\x00\x00filler",
    "protocols.terms.record:PARAMETERS_BYTES_MAX": 4_096,
}

pytestmark = pytest.mark.slow


def kinds_without_sample(schema, samples):
    (choice,) = schema.DESCRIPTOR.oneofs
    sampled = {schema.FromString(encoded).WhichOneof(choice.name) for _, _, encoded in samples}
    return {field.name for field in choice.fields} - sampled


def test_samples_give_their_stored_results():
    current, stored = current_results(), stored_results()
    assert {name: current.get(name) for name in stored} == stored
    assert current.keys() == stored.keys(), ADD_ONE


def test_gate_reads_every_kind_of_stored_frame():
    node, stored = Replica(GENESIS, 0).node, stored_results()
    samples = list(node_frames(node.decode))
    assert not kinds_without_sample(Frame, samples), ADD_ONE
    for name, content, _ in samples:
        assert node.gate.open(bytes.fromhex(stored[name]), VERIFIER).content == content, name


def test_link_reads_every_kind_of_stored_control_frame():
    stored = stored_results()
    assert not kinds_without_sample(Control, control_frames()), ADD_ONE
    for name, content, _ in control_frames():
        assert decode_control(bytes.fromhex(stored[name])) == content, name


def test_database_keeps_its_tables_keys_and_format_numbers():
    assert {table.name: table.value for table in Table} == {name.upper(): name for name in TABLES.split()}
    assert {name: resolve_name("raclette." + name) for name in KEYS} == KEYS


def test_rules_keep_their_constants():
    assert {name: resolve_name("raclette." + name) for name in RULES} == RULES


def test_files_have_their_listed_checksums_and_stay_small():
    files = list(FOLDER.glob("*" + SUFFIX))
    lines = [f"{sha256(file.read_bytes()).hexdigest()}  {file.name}" for file in files]
    assert sorted(lines) == sorted(CHECKSUMS.read_text().splitlines())
    assert sum(file.stat().st_size for file in files) < BYTES_MAX


@pytest.mark.skipif(not (shutil.which("git") and (FOLDER.parents[2] / ".git").exists()), reason="needs git's history")
def test_each_file_keeps_its_first_committed_checksum():
    command = ["git", "log", "--reverse", "--patch", "--no-color", "--format=", "--", CHECKSUMS.name]
    first = {}
    for line in subprocess.check_output(command, cwd=FOLDER, text=True).splitlines():
        if line.startswith("+") and line.endswith(SUFFIX):
            first.setdefault(line.split()[-1], line.removeprefix("+"))
    assert set(first.values()) <= set(CHECKSUMS.read_text().splitlines())
