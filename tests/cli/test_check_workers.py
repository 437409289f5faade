"""Tests of `raclette db check` and `raclette db restore` on a chain of several ranges, alone and with workers."""

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

import psutil
import pytest
from rich.progress import Progress
from waiting import PATIENCE_S, eventually

from cli.shell import Shell
from raclette.chain import verify_blocks
from raclette.chain.archive import Archive, FirstKept, number_key
from raclette.chain.pruning import prune_step
from raclette.chain.verify_blocks import RANGE_BLOCKS, BlockCheck, CheckPlan, RangeReport
from raclette.cli.benchmarks.signed_chain import VALIDATORS, SignedChain, certify, write_genesis
from raclette.cli.nodes import check_workers
from raclette.cli.nodes.check_workers import plan_check
from raclette.cli.nodes.db import open_chain_with_engine
from raclette.lab.workers import Workers
from raclette.live.backup import write_backup
from raclette.live.open_database import read_genesis
from raclette.node.database_check import examine
from raclette.protocols.terms import Approvals, approve
from raclette.protocols.terms.history import BorderProof
from raclette.protocols.terms.record import BORDER
from raclette.store.contract import Batch, Table
from raclette.store.rocks import RocksStore

pytestmark = pytest.mark.slow
ACCOUNTS, BORDER_AT, HEAD = 3, 20, 2 * RANGE_BLOCKS + 50
# The highest block of the second range.
EDGE = HEAD - RANGE_BLOCKS
PLACES = (HEAD, EDGE + 1, EDGE, EDGE - 100, 1)
CHECK, RESTORE = ("db", "check", "data"), ("db", "restore", "chain.backup", "new")


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with genesis.json, `data` and chain.backup of a chain that loses a validator at `BORDER_AT`."""
    folder = tmp_path_factory.mktemp("chain")
    write_genesis(folder / "genesis.json", ACCOUNTS)
    with closing(SignedChain(folder / "genesis.json", folder / "data", ACCOUNTS)) as built:
        built.extend(BORDER_AT - 1)
        term = built.terms.current
        record = term.successor(dict.fromkeys(term.record.validators[1:], 1))
        approvals = Approvals(record, tuple(approve(record, signer, 0).signed[0] for signer in VALIDATORS))
        header = built.adopt(record.hash, BORDER)
        border = term.border_of(header, BorderProof(approvals, header, certify(term, header)))
        built.chain.finalize(header.hash, border.certificate)
        built.terms = built.terms.extended(border)
        built.extend(HEAD - BORDER_AT)
    write_backup(folder / "data/db", folder / "chain.backup", lambda done, total: None)
    return folder


@pytest.fixture(autouse=True)
def store(original: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[RocksStore]:
    """The database of a copy of that folder, which is the working directory."""
    monkeypatch.chdir(shutil.copytree(original, tmp_path / "node"))
    with closing(RocksStore(Path("data/db").resolve())) as opened:
        yield opened


@pytest.fixture
def own_ranges(monkeypatch: pytest.MonkeyPatch) -> list[range]:
    """The ranges that this process verifies."""
    ranges, verify = [], BlockCheck.verify_range

    def noted(check: BlockCheck, numbers: range) -> RangeReport:
        ranges.append(numbers)
        return verify(check, numbers)

    monkeypatch.setattr(BlockCheck, "verify_range", noted)
    return ranges


def key_of(store: RocksStore, table: Table, number: int) -> bytes:
    return number_key(number) if table is Table.CANONICAL else Archive(store).canonical(number)


def flip(store: RocksStore, table: Table, number: int) -> str:
    """Change one bit of a block's row, or change it back. Return how its problem begins."""
    key = key_of(store, table, number)
    value = bytearray(store.get(table, key))
    value[-2] ^= 1
    store.write(Batch((table, key, bytes(value))))
    return f"table {table.value}, key {key.hex()}"


def problems(shell: Shell, jobs: int = 1) -> list[str]:
    outcome = shell(*CHECK, "--jobs", str(jobs), "--json")
    assert (outcome.code, outcome.err) == (3 if outcome.json["problems"] else 0, "")
    return [line.partition(":")[0] for line in outcome.json["problems"]]


def opener() -> Callable:
    return partial(open_chain_with_engine, genesis=read_genesis(Path("genesis.json")))


@pytest.mark.parametrize(("cores", "jobs", "expected"), [(2, None, 2), (64, None, 4), (64, 16, 16)])
def test_only_the_default_number_of_workers_is_capped(
    store: RocksStore, monkeypatch: pytest.MonkeyPatch, cores: int, jobs: int | None, expected: int
) -> None:
    def report_count(store: RocksStore, open_chain: Callable, count: int, numbers: range) -> Iterator[tuple]:
        yield numbers, count

    monkeypatch.setattr(check_workers, "usable_cores", lambda: cores)
    monkeypatch.setattr(check_workers, "_from_workers", report_count)
    plan = plan_check(store, opener(), {}, jobs, Progress())
    assert list(plan.verify_ranges(None, range(1_000_000, 0, -1))) == [expected]


def test_workers_verify_all_blocks_across_a_change_of_validators(shell: Shell, own_ranges: list[range]) -> None:
    assert shell(*RESTORE, "--jobs", "2", "--json").json["proven"] == HEAD
    assert own_ranges == []


@pytest.mark.parametrize("table", [Table.HEADERS, Table.BODIES, Table.CANONICAL])
def test_check_finds_damage_at_the_ends_of_chain_and_ranges(shell: Shell, store: RocksStore, table: Table) -> None:
    for number in PLACES:
        expected = flip(store, table, number)
        assert problems(shell)[0] == expected, number
        flip(store, table, number)


def test_workers_report_each_damage_once_and_in_order(shell: Shell, store: RocksStore, own_ranges: list[range]) -> None:
    expected = [flip(store, table, number) for number in PLACES for table in (Table.RECEIPTS, Table.CERTIFICATES)]
    found = problems(shell, 2)
    assert (sorted(found), own_ranges) == (sorted(expected), [])
    assert problems(shell, 1) == found


def test_restore_refuses_intact_ranges_that_do_not_join(shell: Shell, store: RocksStore) -> None:
    real = Archive(store).need_header(key_of(store, Table.HEADERS, EDGE))
    twin = replace(real, timestamp=real.timestamp + 1)
    store.write(Batch((Table.HEADERS, twin.hash, twin.encoded), (Table.CANONICAL, number_key(EDGE), twin.hash)))
    assert shell("db", "backup", "data", "chain.backup").code == 0
    before = set(psutil.Process().children())
    assert shell.refusal(3, *RESTORE, "--jobs", "2").endswith(
        f"{number_key(EDGE).hex()}: does not point to the chain's block at this height"
    )
    assert set(psutil.Process().children()) <= before
    assert list(Path("new").iterdir()) == []


def test_workers_verify_what_a_pruned_chain_keeps(shell: Shell, store: RocksStore) -> None:
    kept = FirstKept()
    while kept.block < EDGE - 10:
        kept = prune_step(Archive(store), kept, EDGE - 10, {BORDER_AT})
    assert kept.header > BORDER_AT
    assert problems(shell) == []
    expected = [flip(store, Table.CERTIFICATES, number) for number in (kept.block, kept.block - 1, kept.header)]
    pruned = key_of(store, Table.BODIES, kept.block - 1)
    store.write(Batch((Table.BODIES, pruned, b"\xc0")))
    assert problems(shell, 2) == [*expected, f"table bodies, key {pruned.hex()}"]


@pytest.mark.parametrize("table", [Table.BODIES, Table.RECEIPTS])
def test_missing_row_does_not_hide_a_stray_one(shell: Shell, store: RocksStore, table: Table) -> None:
    key, stray = key_of(store, table, EDGE), bytes(32)
    store.write(Batch((table, key, None), (table, stray, store.get(table, key))))
    assert problems(shell)[:2] == [f"table {table.value}, key {each.hex()}" for each in (key, stray)]


def test_check_reads_each_block_once_and_reports_progress(store: RocksStore) -> None:
    subject, shown = opener()(store), []
    assert store.counts[Table.HEADERS].reads < HEAD // 10
    tables = (Table.HEADERS, Table.BODIES, Table.RECEIPTS)
    plan = CheckPlan(progress=lambda *step: shown.append(step), rows_max=dict.fromkeys(tables, HEAD + 1))
    assert list(examine(subject, plan=plan)) == []
    assert [store.counts[table].reads + store.counts[table].scanned for table in tables] == [HEAD + 1] * 3
    assert shown[:3] == [("blocks", done, HEAD + 1) for done in (RANGE_BLOCKS, 2 * RANGE_BLOCKS, HEAD + 1)]


def test_check_finds_all_damage_after_its_workers_are_killed(
    store: RocksStore, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(verify_blocks, "RANGE_BLOCKS", 16)
    expected = [flip(store, Table.RECEIPTS, number) for number in range(HEAD, 0, -1)]
    others, run = set(psutil.Process().children()), Workers.run

    def run_and_kill(workers: Workers, ranges: Iterator[range]) -> Iterator:
        for count, answer in enumerate(run(workers, ranges)):
            if count == 10:
                for process in set(psutil.Process().children()) - others:
                    process.kill()
                    eventually(lambda killed=process: killed.status() == psutil.STATUS_ZOMBIE, "its end")
            yield answer

    monkeypatch.setattr(Workers, "run", run_and_kill)
    found = examine(opener()(store), plan=plan_check(store, opener(), {}, 2, Progress()))
    assert [line.partition(":")[0] for line in found] == expected
    assert "ended with code -9" in capsys.readouterr().err
    assert set(psutil.Process().children()) <= others


def test_check_keeps_its_moment_while_a_node_prunes(store: RocksStore, capsys: pytest.CaptureFixture[str]) -> None:
    expected = flip(store, Table.RECEIPTS, 1)
    with closing(RocksStore(store.path, read_only=True)) as moment:
        prune_step(Archive(store), FirstKept(), 10, ())
        (found,) = examine(opener()(moment), plan=plan_check(moment, opener(), {}, 2, Progress()))
    assert found.startswith(expected)
    assert "a running node has changed the database" in capsys.readouterr().err


@contextmanager
def held_workers(words: tuple[str, ...], scratch: Path) -> Iterator[tuple[subprocess.Popen, list[int]]]:
    """Run a command whose two workers stop while their interpreters start. Yield it and their process ids."""
    Path("held").mkdir()
    Path("sitecustomize.py").write_text(
        "import os, sys, time\n"
        "if 'raclette.lab.worker_main' in sys.orig_argv:\n"
        "    os.mkdir(f'held/{os.getpid()}')\n"
        f"    time.sleep({3 * PATIENCE_S})\n"
    )
    env = os.environ | {"TMPDIR": str(scratch), "PYTHONPATH": os.pathsep.join([os.getcwd(), *sys.path])}
    command = [sys.executable, "-m", "raclette", *words, "--jobs", "2"]
    as_in_terminal = partial(signal.signal, signal.SIGINT, signal.SIG_DFL)  # a background job ignores it
    with subprocess.Popen(
        command, env=env, preexec_fn=as_in_terminal, stderr=subprocess.PIPE, text=True, start_new_session=True
    ) as process:
        try:
            eventually(lambda: len(os.listdir("held")) == 2, "both workers")
            yield process, list(map(int, os.listdir("held")))
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


@pytest.mark.parametrize("words", [CHECK, RESTORE])
def test_ctrl_c_leaves_no_worker_file_or_traceback(words: tuple[str, ...], tmp_path: Path) -> None:
    (scratch := tmp_path / "scratch").mkdir()
    with held_workers(words, scratch) as (process, workers):
        os.killpg(process.pid, signal.SIGINT)
        _, said = process.communicate(timeout=PATIENCE_S)
    assert (process.returncode, said.strip()) == (130, "interrupted")
    assert not any(map(psutil.pid_exists, workers))
    assert [*scratch.iterdir(), *Path("new").glob("*")] == []


@pytest.mark.parametrize("words", [CHECK, RESTORE])
def test_workers_import_nothing_from_the_current_folder(
    shell: Shell, words: tuple[str, ...], own_ranges: list[range], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("PYTHONSAFEPATH", raising=False)
    Path("multiprocessing.py").write_text("open('imported', 'w').close()")
    assert shell(*words, "--jobs", "2").code == 0
    assert (Path("imported").exists(), own_ranges) == (False, [])
    assert "PYTHONSAFEPATH" not in os.environ


def test_workers_import_nothing_from_the_current_folder_if_python_ignores_the_environment() -> None:
    Path("multiprocessing.py").write_text("open('imported', 'w').close()")
    folders = list(filter(os.path.isabs, sys.path))
    program = f"import runpy, sys; sys.path[:] = {folders}; runpy.run_module('raclette', run_name='__main__')"
    command = [sys.executable, "-E", "-c", program, *CHECK, "--jobs", "2"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S, check=True)
    assert done.stderr == ""
    assert not Path("imported").exists()
