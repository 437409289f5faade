"""Tests of snapshots: their verification, their server, `raclette db snapshot` and `raclette join`."""

import asyncio
import errno
import io
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from short_windows import shorten

from cli.shell import Shell
from raclette.chain.header import EMPTY_ROOT
from raclette.chain.receipt import Receipt
from raclette.chain.storage_keys import HAS_STORAGE, code_key, is_code, is_slot, slot_key, with_root
from raclette.chain.trie.bulk import nodes_of_rows, root_of_nodes, root_of_state
from raclette.cli.benchmarks.signed_chain import VALIDATORS, SignedChain, account, certify, write_genesis
from raclette.deploy import join_folder, state_sync
from raclette.exams.store import batch_of
from raclette.exams.transport import Listener
from raclette.live import snapshots
from raclette.live.open_database import open_database
from raclette.live.resets import write_reset
from raclette.live.snapshots import SnapshotServer
from raclette.live.transport import snapshot_source
from raclette.live.transport.bootstrap import Bootstrap, SnapshotPart
from raclette.live.transport.contract import ChainIdentity, PeerAddress, Role
from raclette.live.transport.tls_transport import TlsTransport
from raclette.node import snapshot_verification
from raclette.node.consensus.lost_record import LOST_KEY
from raclette.node.database_check import open_subject
from raclette.node.snapshot import Moment
from raclette.node.snapshot_verification import Known, verify_snapshot
from raclette.node.trusted_block import TrustedBlock
from raclette.primitives import rlp
from raclette.primitives.errors import PeerFault
from raclette.primitives.hashing import keccak256
from raclette.protocols.terms import Approvals, Border, Terms, approve
from raclette.protocols.terms.history import BorderProof
from raclette.protocols.terms.record import BORDER
from raclette.store.contract import Table
from raclette.store.database import open_existing
from raclette.store.row_file import RowReader, write_rows

pytestmark = pytest.mark.slow
ACCOUNTS, HEADERS, BLOCKS_MAX = 400, 12, 4
BORDER_AT, RESET_AT, FINAL = 4, 8, 30
# The option that accepts the reset of the fixture `source`.
RESET = ("--reset", "source/data/resets/term-2.json")
# Written by the first release with snapshots, from the backup beside it. Never regenerate it.
FORMAT_1 = Path(__file__).with_name("backup_of_format_1")
OWN_ROWS = [(table, b"faucet/own", b"record") for table in (Table.META, Table.OUTBOX, Table.PEERS)]
VOTE = (Table.CONSENSUS, b"vote/\x00\x01", rlp.encode([b"", b"\x01", bytes(32)]))


class Source:
    """A chain with a border and a reset below its snapshot's headers, and that snapshot's `rows`."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.genesis = folder, folder / "genesis.json"
        write_genesis(self.genesis, ACCOUNTS)
        self.built = built = SignedChain(self.genesis, folder / "data", ACCOUNTS)
        self.chain, self.first_terms = built.chain, built.terms
        built.extend(BORDER_AT - 1)
        term = built.terms.current
        record = term.successor(dict.fromkeys(term.record.validators[:3], 1))
        approvals = Approvals(record, tuple(approve(record, signer, 0).signed[0] for signer in VALIDATORS))
        header = built.adopt(record.hash, BORDER)
        self.border = term.border_of(header, BorderProof(approvals, header, certify(term, header)))
        self.chain.finalize(header.hash, self.border.certificate)
        built.terms = built.terms.extended(self.border)
        built.extend(RESET_AT - BORDER_AT)
        self.reset = Border(self.chain.head, built.terms.current.successor())
        write_reset(folder / "data", self.chain.genesis.hash, self.reset)
        built.terms = built.terms.extended(self.reset)
        built.extend(FINAL - RESET_AT)
        moment = Moment(self.chain, built.store, built.terms)
        self.manifest, self.rows = moment.manifest, {(table, key): value for table, key, value in moment.rows()}
        self.known = Known(self.first_terms, self.chain.genesis, [self.reset])

    def file(self, change: dict | None = None, **manifest: object) -> bytes:
        """Return the snapshot with changed rows (None deletes one) and right checksums."""
        return file_of(self.manifest | manifest, self.rows | (change or {}))

    def hash(self, number: int) -> bytes:
        return self.chain.canonical(number).hash


def file_of(manifest: dict, rows: dict) -> bytes:
    order = {table: place for place, table in enumerate(snapshot_verification._ORDER)}
    kept = sorted(
        ((*at, value) for at, value in rows.items() if value is not None), key=lambda row: order.get(row[0], 9)
    )
    write_rows(file := io.BytesIO(), manifest, kept)
    return file.getvalue()


def verified(data: bytes, known: Known, bytes_max: int = 1 << 30) -> snapshot_verification.Snapshot:
    return verify_snapshot(RowReader(io.BytesIO(data), "file", "snapshot"), known, bytes_max)


@pytest.fixture(autouse=True)
def short_windows(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shorten(monkeypatch, snapshot_headers=HEADERS, snapshot_blocks=BLOCKS_MAX, headers_below=BLOCKS_MAX)
    # Deriving a new account's key would take most of a test's time.
    monkeypatch.setattr(join_folder, "_account", lambda *_: SimpleNamespace(address=account(0), public_key=b""))
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def source(tmp_path: Path, short_windows: None) -> Iterator[Source]:
    (tmp_path / "source").mkdir()
    made = Source(tmp_path / "source")
    with closing(made.built):
        yield made


class Fixed:
    """A node's snapshots: one file in parts of 4 KiB, which `change` may alter."""

    def __init__(self, data: bytes, first: int = 0, change: Callable[[SnapshotPart], SnapshotPart] = lambda part: part):
        self.data, self.blocks, self.change, self.offsets = data, (first, FINAL), change, []

    def part(self, now: float, wanted: bytes, offset: int, count: int) -> SnapshotPart:
        offset = offset if wanted == self.data[-32:] else 0
        self.offsets.append(offset)
        return self.change(SnapshotPart(self.data[-32:], len(self.data), offset, self.data[offset : offset + 4096]))


@contextmanager
def served(source: Source, *offers: Any, admission: Any = None, role: Role = Role.NODE) -> Iterator[str]:
    """Run a transport for each source of snapshots; yield the address of the first, which names the others."""
    chain, loop = ChainIdentity(source.chain.chain_id, source.chain.genesis.hash), asyncio.new_event_loop()
    transports: list[TlsTransport] = []

    async def start() -> None:
        for number, offer in reversed(list(enumerate(offers))):
            others = [PeerAddress(other.node_id, "127.0.0.1", other.port) for other in transports]
            transports.insert(0, one := TlsTransport(bytes([number]) * 32, chain, listen=("127.0.0.1", 0)))
            await one.start(Listener())
            one.admission, resets = admission, [source.reset.encode()]
            if role is Role.TRACKER and not number:
                own = str(PeerAddress(one.node_id, "127.0.0.1", one.port))
                one.bootstrap = Bootstrap(source.genesis, chain, tuple, one, (), own, resets, nodes=others.copy)
            else:
                one.bootstrap = Bootstrap(source.genesis, chain, tuple, one, others, resets=resets, snapshots=offer)

    with ExitStack() as ending:
        ending.callback(loop.close)
        (thread := threading.Thread(target=loop.run_forever)).start()
        ending.callback(thread.join)
        ending.callback(loop.call_soon_threadsafe, loop.stop)
        asyncio.run_coroutine_threadsafe(start(), loop).result()
        for stoppable in (*transports, *(offer for offer in offers if isinstance(offer, SnapshotServer))):
            ending.callback(lambda one=stoppable: asyncio.run_coroutine_threadsafe(one.stop(), loop).result())
        yield f"127.0.0.1:{transports[0].port}"


def server_of(source: Source) -> SnapshotServer:
    node = SimpleNamespace(chain=source.chain, view=SimpleNamespace(terms=lambda: source.built.terms))
    return SnapshotServer(node, source.built.store, source.folder)


def join(shell: Shell, address: str, *options: str, way: tuple = ("--from-snapshot",)) -> dict:
    outcome = shell("join", address, "--folder", "new", "--json", *RESET, *options, *way)
    assert outcome.code == 0, outcome.err
    return outcome.json["sync"]


def rows_of(database: str = "new/data/db") -> dict:
    with closing(open_existing(database)[0]) as store:
        return {(table, key): value for table in Table for key, value in store.scan(table)}


def node_with_blocks(shell: Shell, source: Source) -> dict:
    """Make a node that has two blocks and records of its own; return its rows."""
    with served(source, None) as address:
        assert "offers no snapshot" in join(shell, address)["why"]
    with closing(SignedChain(source.genesis, Path("new/data"), ACCOUNTS)) as own:
        own.extend(2)
        own.store.write(batch_of(VOTE, *OWN_ROWS))
    return rows_of()


def assert_joined(shell: Shell, source: Source) -> None:
    checked = shell("db", "check", "new/data", "--json").json
    assert (checked["problems"], checked["chain_verified"]) == ([], True)
    origin = open_database(source.genesis, Path("new/data"), with_chain=True)
    with closing(origin.store):
        chain, _, engine, _ = open_subject(origin.store, origin.genesis, origin.first_block())
        assert (chain.finalized, chain.first) == (source.chain.finalized, FINAL - BLOCKS_MAX + 1)
        assert dict(chain.entries()) == dict(source.chain.entries())
        assert engine.terms.borders == (source.border, source.reset)
    assert {path.name for path in Path("new/data").iterdir()} - {"db.until-2"} == {"db", "node.key", "resets"}


# Verification


def test_verification_rejects_each_forged_part(source: Source) -> None:
    top, below, first = source.hash(FINAL), source.hash(FINAL - 1), source.hash(FINAL - BLOCKS_MAX + 1)
    other = replace(source.chain.canonical(FINAL - 6), timestamp=0).encoded
    unapproved = source.border._replace(
        certificate=source.border.certificate[:-30] + bytes(9) + source.border.certificate[-21:]
    ).encode()
    for change, said in (
        ({(Table.STATE, account(1)): source.rows[Table.STATE, account(2)]}, "does not have the root"),
        ({(Table.STATE, account(1)): None}, "does not have the root"),
        ({(Table.STATE, b"more"): b""}, "an empty value"),
        ({(Table.CERTIFICATES, top): None}, "not those of its last blocks"),
        ({(Table.CERTIFICATES, below): source.rows[Table.CERTIFICATES, top]}, "bad-signature"),
        ({(Table.CERTIFICATES, top): source.rows[Table.CERTIFICATES, below]}, "bad-signature"),
        ({(Table.CERTIFICATES, first): None, (Table.CERTIFICATES, source.hash(20)): b"x"}, "not those of its last"),
        ({(Table.BODIES, first): source.rows[Table.BODIES, top]}, "other transactions or receipts"),
        ({(Table.RECEIPTS, first): rlp.encode([Receipt(False, 1).encode()])}, "other transactions or receipts"),
        ({(Table.RECEIPTS, first): None}, "not those of its last blocks"),
        ({(Table.BODIES, source.hash(20)): b"\xc0"}, "more than 4 bodies"),
        ({(Table.HEADERS, source.hash(FINAL - 6)): other}, "does not follow"),
        ({(Table.HEADERS, source.hash(number)): None for number in range(1, FINAL - 5)}, "lacks the headers"),
        ({(Table.CONSENSUS, (1).to_bytes(4)): None}, "border-order"),
        ({(Table.CONSENSUS, (1).to_bytes(4)): unapproved}, "bad-signature"),
        ({(Table.CONSENSUS, (2).to_bytes(4)): None}, "lacks the reset"),
        ({(Table.TRIE, b""): b"node"}, "table trie where no snapshot has"),
    ):
        with pytest.raises(PeerFault, match=said):
            verified(source.file(change), source.known)
    with pytest.raises(PeerFault, match="only the operators' reset file"):
        verified(source.file(), source.known._replace(resets=()))
    with pytest.raises(PeerFault, match="too-large"):
        verified(source.file(), source.known, 50_000)


def test_format_1_verifies_and_forged_states_with_the_right_root_do_not() -> None:
    origin = open_database(FORMAT_1 / "genesis.json", Path("data"), with_chain=True)
    with closing(origin.store):
        header = origin.first_block().header
    known, data = Known(Terms.of_genesis(origin.genesis, header), header), (FORMAT_1 / "chain.snapshot").read_bytes()
    reader, state = RowReader(io.BytesIO(data), "", "snapshot"), verified(data, known).state
    rows = {(table, key): value for table, key, value in reader}
    (slot,), (code,), contract, plain = filter(is_slot, state), filter(is_code, state), b"\xc0" * 20, b"\xc1" * 20
    root = root_of_nodes(nodes_of_rows([keccak256(slot[21:]) + rlp.encode_bytes(state[slot])]))

    def changed(change: dict) -> bytes:
        assert root_of_state(state | change) == root_of_state(state)
        return file_of(reader.manifest, rows | {(Table.STATE, key): value for key, value in change.items()})

    for said, change in {
        "does not cover": {slot_key(plain, 1): b"\x07"},
        "is missing": {code: None},
        "in place of the placeholder": {contract: with_root(state[contract], root), slot: b"\x07"},
        "not the code": {code: b"\xff"},
    }.items():
        with pytest.raises(PeerFault, match=said):
            verified(changed(change), known)
    assert state[plain] == with_root(state[plain], EMPTY_ROOT)
    unproven = {code_key(keccak256(b"unused")): b"unused", plain: with_root(state[plain], HAS_STORAGE)}
    assert verified(changed(unproven), known).state == state


def test_past_of_removed_validators_fails_against_known_terms_and_trusted_blocks(source: Source) -> None:
    """The first validators certify the true last block, and hide that they were replaced."""
    top, first_term = source.chain.finalized, source.first_terms.current
    hidden = {at: None for at in source.rows if at[0] in (Table.CONSENSUS, Table.CERTIFICATES)}
    false, new = source.file(hidden | {(Table.CERTIFICATES, top.hash): certify(first_term, top)}), source.known
    assert verified(false, new._replace(resets=())).terms.borders == ()
    at_border, recent = (TrustedBlock(number, source.hash(number)) for number in (BORDER_AT, FINAL - 1))
    for known, said in (
        (Known(source.first_terms.extended(source.border), source.border.header), "does not continue"),
        (new._replace(resets=(), trusted=at_border), "cannot be checked against"),
        (new._replace(resets=(), trusted=recent), "cannot be checked against"),
    ):
        with pytest.raises(PeerFault, match=said):
            verified(false, known)
    assert verified(source.file(), new._replace(trusted=at_border)).headers[0] == top
    with pytest.raises(PeerFault, match="is not the trusted"):
        verified(source.file(), new._replace(trusted=at_border._replace(hash=top.hash)))
    with pytest.raises(PeerFault, match="has 30 already"):
        verified(source.file(), new._replace(final=top))


# Server


def test_server_bounds_its_writes_and_keeps_a_file_that_is_fetched(source: Source, monkeypatch: Any) -> None:
    monkeypatch.setattr(snapshots, "FRESH_BLOCKS", 1)
    server, writes = server_of(source), []
    monkeypatch.setattr(
        snapshots, "write_rows", lambda *all: writes.append(threading.current_thread()) or write_rows(*all)
    )

    async def newest(now: float) -> bytes:
        if not server.part(now, b"", 0, 1).size:
            await server._writing
        return server.part(now, b"", 0, 1).id

    async def scenario() -> None:
        now = asyncio.get_running_loop().time()
        first = await newest(now)
        assert server.part(now, first, 0, 1 << 20).data == source.file()
        assert await newest(now + 100) == first, "an idle chain needs no other"
        source.built.extend(2)
        assert await newest(now) == first, "not within the pause"
        second = await newest(now + 1000)
        source.built.extend(2)
        assert server.part(now + 2000, first, 7, 1)[::2] == (first, 7)
        assert await newest(now + 2001) == second != first, "the oldest is still fetched"
        assert await newest(now + 2000 + snapshots.IDLE_SECONDS + 1) not in (first, second)
        assert server.part(now + 3000, first, 7, 1).offset == 0
        await server.stop()

    asyncio.run(scenario())
    assert len(writes) == 3
    assert threading.current_thread() not in writes


# Commands


def test_join_takes_the_servers_snapshot_which_is_that_of_db_snapshot(shell: Shell, source: Source) -> None:
    with served(source, server_of(source)) as address:
        assert join(shell, address, way=("--full-history",))["way"] == "blocks"
        said = shell("join", address, "--folder", "new", "--no-start", "--from-snapshot").out
        assert f"Verified a snapshot of block 30 (from {address})" in said
        assert "has the next ones" in join(shell, address)["why"]
    assert_joined(shell, source)
    assert shell("db", "snapshot", "new/data", "chain.snapshot", "--json").json["block"] == FINAL
    assert dict(verified(Path("chain.snapshot").read_bytes(), source.known).state) == dict(source.chain.entries())
    assert "is not a backup" in shell.refusal(3, "db", "backup", "new/data", "chain.snapshot")


@pytest.mark.parametrize("role", [Role.NODE, Role.TRACKER])
def test_join_refuses_a_reset_that_its_user_has_not_given(shell: Shell, source: Source, role: Role) -> None:
    genesis, other = source.chain.genesis.hash, source.reset._replace(header=source.chain.finalized)
    choices = [[], ["--fingerprint", genesis.hex()], ["--reset", str(write_reset(Path("other"), genesis, other))]]
    before = set(Path().rglob("*")), set(Path(shell.env["RACLETTE_WALLET"]).rglob("*"))
    with served(source, None, role=role) as address:
        for options in choices:
            said = shell.refusal(2, "join", address, "--folder", "new", "--json", *options)
            assert "get term-2.json from an operator that you trust, and add --reset FILE" in said
    assert (set(Path().rglob("*")), set(Path(shell.env["RACLETTE_WALLET"]).rglob("*"))) == before


@pytest.mark.parametrize(
    ("first", "keep_blocks", "way"), [(0, 0, "blocks"), (20, 0, "snapshot"), (0, 5000, "snapshot")]
)
def test_join_takes_the_history_unless_a_node_prunes(shell, source, first, keep_blocks, way):
    with served(source, None) as address:
        join(shell, address, way=())
    config = Path("new/node.toml")
    config.write_text(config.read_text().replace("[node]\n", f"[node]\nkeep_blocks = {keep_blocks}\n"))
    with served(source, Fixed(source.file(), first=first)) as address:
        assert join(shell, address, way=())["way"] == way


def test_full_history_is_refused_unless_the_node_can_get_it(shell: Shell, source: Source) -> None:
    words, pruned = ("--folder", "new", "--json", "--full-history", *RESET), Fixed(source.file(), first=20)
    with served(source, pruned) as address:
        assert "have pruned the blocks below 20" in shell.refusal(4, "join", address, *words)
    with served(source, pruned, Fixed(source.file())) as address:
        assert shell("join", address, *words).json["sync"]["way"] == "blocks"
        join(shell, address)
        assert "history begins at block 27" in shell.refusal(3, "join", address, *words)
    assert_joined(shell, source)


def offering(source: Source, first: int, last: int) -> Fixed:
    offer = Fixed(source.file())
    offer.blocks = (first, last)
    return offer


@pytest.mark.parametrize("role", [Role.NODE, Role.TRACKER])
def test_join_is_not_misled_by_nodes_that_are_behind_the_pruned_blocks(shell, source, role):
    words = ("--folder", "new", "--json", "--full-history", *RESET)
    empty, pruned = offering(source, 1, 0), offering(source, 20, FINAL)
    with served(source, empty, offering(source, 1, 19), pruned, role=role) as address:
        assert shell("join", address, *words).json["sync"]["way"] == "blocks"
    with served(source, empty, offering(source, 1, 18), pruned, role=role) as address:
        assert "below 20, and this node needs block 19" in shell.refusal(4, "join", address, *words)
        assert join(shell, address, way=())["way"] == "snapshot"


def test_false_range_of_a_peer_does_not_outweigh_the_named_node(shell, source):
    with served(source, offering(source, 1, FINAL), offering(source, 10**9, 10**9)) as address:
        assert join(shell, address, way=("--full-history",))["way"] == "blocks"


def test_join_refuses_a_file_whose_next_blocks_are_pruned(shell, source):
    before = node_with_blocks(shell, source)
    Path("file").write_bytes(source.file())
    with served(source, offering(source, FINAL + 2, 99)) as address:
        assert "needs block 31" in shell.refusal(4, "join", address, "--folder", "new", "--snapshot", "file", "--json")
    assert rows_of() == before


def test_join_again_says_how_to_add_a_named_node_that_is_no_peer(shell, source):
    with served(source, None, role=Role.TRACKER) as address:
        join(shell, address)
    with served(source, offering(source, 1, FINAL)) as address:
        assert f'@{address}" to network.peers' in shell("join", address, "--folder", "new", "--no-start").out
        assert "network.peers" not in shell("join", address, "--folder", "other", "--no-start", *RESET).out


@pytest.mark.parametrize("is_validator", [False, True])
def test_folder_without_a_database_joins_and_a_validator_does_not_sign(shell, source, monkeypatch, is_validator):
    if is_validator:
        monkeypatch.setattr("raclette.deploy.state_sync.Ed25519Signer", lambda seed: VALIDATORS[0])
    with served(source, Fixed(source.file(), first=20)) as address:
        join(shell, address, way=())
        key = Path("new/data/node.key").read_bytes()
        shutil.rmtree("new/data/db")
        assert join(shell, address, way=())["way"] == "snapshot"
    assert Path("new/data/node.key").read_bytes() == key
    assert ((Table.META, LOST_KEY) in rows_of()) == is_validator
    assert_joined(shell, source)


def test_join_again_needs_the_reset_only_in_the_folder(shell: Shell, source: Source) -> None:
    with served(source, None) as address:
        join(shell, address)
        again = ("join", address, "--folder", "new", "--json")
        assert [one["term"] for one in shell(*again).json["resets"]] == [2]
        (file := Path("new/data/resets/term-2.json")).unlink()
        assert "`raclette validators reset --file` for new" in shell.refusal(2, *again)
    assert not file.exists()


def test_snapshot_of_a_short_chain_has_all_its_blocks(shell: Shell, source: Source, monkeypatch: Any) -> None:
    shorten(monkeypatch, snapshot_headers=FINAL, snapshot_blocks=FINAL)
    moment = Moment(source.chain, source.built.store, source.built.terms)
    with Path("file").open("wb") as file:
        write_rows(file, moment.manifest, moment.rows())
    with served(source, None) as address:
        trust = f"{FINAL - 1}:{source.hash(FINAL - 1).hex()}"
        found = join(shell, address, "--snapshot", "file", "--trust", trust)
    assert (found["block"], found["first"]) == (FINAL, 0)
    assert shell("db", "check", "new/data", "--json").json["problems"] == []


def test_join_asks_a_trackers_nodes_and_leaves_short_chains_to_sync(shell: Shell, source: Source) -> None:
    offer = Fixed(source.file())
    with served(source, None, offer, role=Role.TRACKER) as address:
        offer.blocks = (0, HEADERS)
        assert (join(shell, address)["why"], offer.offsets) == ("the chain has only 12 final blocks", [])
        offer.blocks = (0, FINAL)
        assert join(shell, address)["way"] == "snapshot"


def test_join_skips_the_blocks_of_a_custom_ledger_on_request_however_few_they_are(shell, source, monkeypatch):
    monkeypatch.setattr(state_sync, "runs_user_code", lambda genesis: True)
    offer = Fixed(source.file())
    with served(source, None, offer, role=Role.TRACKER) as address:
        offer.blocks = (0, HEADERS)
        assert join(shell, address)["block"] == FINAL
    source.built.extend(2)
    with served(source, server_of(source)) as address:
        assert join(shell, address, way=())["way"] == "blocks"
        assert join(shell, address)["block"] == FINAL + 2


def test_join_tries_the_next_peer_after_each_bad_one(shell: Shell, source: Source, monkeypatch: Any) -> None:
    good = source.file()
    bad = {
        "does not have the root": Fixed(source.file({(Table.STATE, account(1)): None})),
        "wrong checksum": Fixed(good[:5000] + bytes(9) + good[5009:]),
        "--snapshot-limit": Fixed(good, change=lambda part: part._replace(size=1 << 40)),
        "other bytes than were asked for": Fixed(good, change=lambda part: part._replace(size=5000)),
        "a part of only 1 bytes": Fixed(good, change=lambda part: part._replace(data=part.data[:1])),
        "makes no snapshots": None,
    }
    with served(source, *bad.values(), Fixed(good)) as address:
        found = join(shell, address)
    assert [said in line for said, line in zip(bad, found["failures"], strict=True)] == [True] * len(bad)
    assert_joined(shell, source)


def drip(part: SnapshotPart) -> SnapshotPart:
    time.sleep(0.5)  # less than the slowest link's rate
    return part._replace(size=1 << 28, data=bytes(1 << 12))


@pytest.mark.parametrize(
    ("limit", "change", "said"),
    [
        ("PREPARE_SECONDS", lambda part: SnapshotPart(), "no snapshot ready"),
        ("SILENCE_SECONDS", drip, "the download fell"),
    ],
)
def test_join_gives_up_a_stalling_or_dripping_peer(
    shell: Shell, source: Source, monkeypatch: Any, limit: str, change: Any, said: str
) -> None:
    monkeypatch.setattr(snapshot_source, limit, 0.1)
    with served(source, Fixed(source.file(), change=change)) as address:
        found = join(shell, address)
    assert (found["way"], said in found["failures"][0]) == ("blocks", True)


def test_node_sends_no_snapshot_to_a_peer_that_may_not_connect(source: Source, tmp_path: Path) -> None:
    offer = Fixed(source.file())
    with served(source, offer, admission=lambda peer, role: "not listed") as address:
        peer = PeerAddress(TlsTransport(bytes(32), None).node_id, "127.0.0.1", int(address.rpartition(":")[2]))
        with pytest.raises(PeerFault, match="not-permitted"):
            asyncio.run(snapshot_source.Download(peer, b"j" * 32, tmp_path, 1 << 30, print).run())
    assert offer.offsets == []


def test_join_again_keeps_key_and_records_of_a_node_behind_pruned_peers(shell: Shell, source: Source) -> None:
    before, key = node_with_blocks(shell, source), Path("new/data/node.key").read_bytes()
    with served(source, Fixed(b"no snapshot" * 9, first=20)) as address:
        assert "has pruned the blocks below 20" in shell.refusal(4, "join", address, "--folder", "new", "--json")
    assert rows_of() == before
    with served(source, Fixed(source.file(), first=20)) as address:
        assert rows_of(join(shell, address)["replaced"]) == before
    assert {(*at, value) for at, value in rows_of().items()} >= {VOTE, *OWN_ROWS}
    assert Path("new/data/node.key").read_bytes() == key
    assert_joined(shell, source)


def test_join_names_the_cause_of_a_bad_file_and_changes_nothing(shell: Shell, source: Source) -> None:
    before, good = node_with_blocks(shell, source), source.file()
    with served(source, None) as address:
        for data, said in (
            (good[:-100], "truncated"),
            (b"", "not a Raclette snapshot"),
            ((FORMAT_1 / "chain.backup").read_bytes(), "is a 'backup'"),
            ((FORMAT_1 / "chain.snapshot").read_bytes(), "of a chain with block 0"),
            (source.file(snapshot_format=2), "snapshot format 2"),
            (source.file({(Table.STATE, account(1)): None}), "does not have the root"),
        ):
            Path("file").write_bytes(data)
            assert said in shell.refusal(3, "join", address, "--folder", "new", "--snapshot", "file", "--json")
        assert rows_of() == before
        Path("file").write_bytes(good)
        assert join(shell, address, "--snapshot", "file")["block"] == FINAL
    assert_joined(shell, source)


def test_full_disk_leaves_the_database_as_it_was(shell: Shell, source: Source, monkeypatch: Any) -> None:
    before = node_with_blocks(shell, source)

    def fill(store: Any, found: Any) -> None:
        store.write(batch_of((Table.STATE, b"half", b"way")))
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr("raclette.node.snapshot_install.write_chain", fill)
    with served(source, Fixed(source.file(), first=20)) as address:
        assert "the disk is full" in shell.refusal(3, "join", address, "--folder", "new", "--json")
    assert rows_of() == before
    assert [path.name for path in Path("new/data").glob("db*")] == ["db"]


# Runs a command with this file's windows, and kills its process before the nth call of a function.
KILLED = f"""
import os, pkgutil, sys
from raclette.cli.app import app
from raclette.chain.limits import RETENTION
vars(RETENTION).update(snapshot_headers={HEADERS}, snapshot_blocks={BLOCKS_MAX})
owner, name, calls = pkgutil.resolve_name(sys.argv[1]), sys.argv[2], [int(sys.argv[3])]
real = getattr(owner, name)
def counted(*arguments, **named):
    calls[0] -= 1
    if not calls[0]:
        os.kill(os.getpid(), 9)
    return real(*arguments, **named)
setattr(owner, name, counted)
app(sys.argv[4:])
"""
SWAP = "raclette.deploy.database_replacement"
STEPS = {
    "download": ("raclette.live.transport.snapshot_source:Download", "_take", 3),
    "verification": ("raclette.node.snapshot_verification", "nodes_of_state", 1),
    "state": ("raclette.node.snapshot_install", "put_genesis", 1),
    "before-renames": (SWAP, "sync_folder", 1),
    "between-renames": (SWAP, "sync_folder", 2),
    "after-renames": ("raclette.live.database_swap", "sync_folder", 1),
    "cleanup": ("raclette.deploy.state_sync", "discard_downloads", 1),
}
QUICK = ("download", "between-renames")


def killed(shell: Shell, address: str, owner: str, name: str, call: int) -> None:
    words = [sys.executable, "-c", KILLED, owner, name, str(call), "join", address, "--folder", "new", "--json", *RESET]
    env = os.environ | {name: value for name, value in shell.env.items() if value is not None}
    ended = subprocess.run(words, env=env, capture_output=True, check=False)
    assert ended.returncode == -signal.SIGKILL, ended


@pytest.mark.parametrize(
    "step", [pytest.param(step, marks=() if step in QUICK else pytest.mark.long) for step in STEPS]
)
def test_join_resumes_after_a_kill_with_the_voting_record(shell: Shell, source: Source, step: str) -> None:
    node_with_blocks(shell, source)
    offer = Fixed(source.file(), first=20)
    with served(source, offer) as address:
        killed(shell, address, *STEPS[step])
        with closing(open_database(source.genesis, Path("new/data"), with_chain=True).store) as store:
            assert store.get(*VOTE[:2]) == VOTE[2], "a node that starts now"
        offer.offsets.clear()
        join(shell, address)
    assert 0 not in offer.offsets
    assert_joined(shell, source)


def test_start_deletes_a_new_database_whose_voting_record_it_outdates(shell: Shell, source: Source) -> None:
    """A join was killed before its renames; the operator moves the database away much later."""
    node_with_blocks(shell, source)
    shutil.copytree("new/data/db", "new/data/db.joined")
    open_database(source.genesis, Path("new/data"), with_chain=True).store.close()
    Path("new/data/db").rename("damaged")
    with closing(open_database(source.genesis, Path("new/data"), with_chain=True).store) as store:
        assert store.get(*VOTE[:2]) is None


@pytest.mark.long
@pytest.mark.parametrize("step", ["_fetch", "_init_database", "_write_config", "_sync_node"])
def test_first_join_can_be_repeated_after_a_kill(shell: Shell, source: Source, step: str) -> None:
    with served(source, Fixed(source.file())) as address:
        killed(shell, address, "raclette.deploy.join_folder", step, 1)
        assert join(shell, address)["way"] == "snapshot"
    assert_joined(shell, source)


def test_join_fetches_again_if_the_resumed_part_was_damaged(shell: Shell, source: Source) -> None:
    node_with_blocks(shell, source)
    offer = Fixed(source.file(), first=20)
    Path(f"new/data/snapshot-{offer.data[-32:].hex()}.part").write_bytes(bytes(100))
    with served(source, offer) as address:
        assert join(shell, address)["failures"] == []
    assert (offer.offsets[0], 0 in offer.offsets) == (100, True)
