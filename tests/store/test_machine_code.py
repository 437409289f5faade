"""Tests of the cache of compiled machine code: compiled once under a lock, and not trusted when damaged."""

import fcntl
import os
from pathlib import Path
from threading import Thread

import pytest

from raclette.compiler.kernels.translate import identity
from raclette.compiler.machine_code import MachineCode, is_cached
from raclette.primitives.kernel import keccak

FIVE = "define i64 @five() { ret i64 5 }"


def test_concurrent_start_waits_for_the_first_compilation_and_reuses_it(tmp_path: Path) -> None:
    compiled: list[str] = []

    def compiling(who: str, meanwhile: Thread | None = None) -> str:
        compiled.append(who)
        if meanwhile is not None:
            meanwhile.start()
        return FIVE

    second = Thread(target=lambda: MachineCode("five", FIVE, lambda: compiling("second"), tmp_path))
    MachineCode("five", FIVE, lambda: compiling("first", second), tmp_path)
    second.join()
    assert compiled == ["first"]


def test_damaged_code_does_not_count_as_kept(tmp_path: Path) -> None:
    MachineCode("five", FIVE, lambda: FIVE, tmp_path)
    assert is_cached("five", FIVE, tmp_path)
    (kept,) = tmp_path.glob("five-*.o")
    kept.write_bytes(b"")
    assert not is_cached("five", FIVE, tmp_path)


def test_lock_ends_though_a_forked_process_has_its_file_open(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    copies, lock = [], fcntl.flock

    def copying(fd: int, operation: int) -> None:
        copies.append(os.dup(fd))  # what a fork does: the copy shares the lock
        lock(fd, operation)

    monkeypatch.setattr(fcntl, "flock", copying)
    MachineCode("five", FIVE, lambda: FIVE, tmp_path)
    with (tmp_path / "five.lock").open("rb") as file:
        lock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    for copy in copies:
        os.close(copy)


def test_identity_of_kernels_changes_with_constants_from_elsewhere(monkeypatch: pytest.MonkeyPatch) -> None:
    before = identity([keccak])
    monkeypatch.setattr(keccak, "FROM_ELSEWHERE", 32, raising=False)
    assert identity([keccak]) != before
