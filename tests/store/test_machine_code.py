"""Tests of the cache of compiled machine code: compiled once under a lock, and not trusted when damaged."""

import fcntl
import os
import sys
from pathlib import Path
from threading import Thread

import pytest

from raclette.compiler.kernels.translate import identity
from raclette.compiler.machine_code import MachineCode, is_cached
from raclette.primitives.kernel import keccak
from raclette.system.files import default_cache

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


@pytest.mark.slow
@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no modes")
@pytest.mark.parametrize(
    ("levels_up", "mode", "is_trusted"),
    [(0, 0o644, True), (0, 0o666, False), (1, 0o777, False), (1, 0o1777, False), (2, 0o777, False), (2, 0o1777, True)],
)
def test_code_is_compiled_anew_if_others_can_write_its_cache(tmp_path, levels_up, mode, is_trusted):
    cache, compilations = tmp_path / "above" / "cache", []

    def write_ir():
        compilations.append(1)
        return "define i64 @one() { ret i64 1 }"

    MachineCode("one", "key", write_ir, cache)
    (file,) = cache.glob("*.o")
    (file, *file.parents)[levels_up].chmod(mode)
    MachineCode("one", "key", write_ir, cache)
    assert len(compilations) == (1 if is_trusted else 2)
    if os.geteuid() == 0:
        os.chown(file, 12_345, -1)
        assert not is_cached("one", "key", cache)


def test_relative_cache_home_is_ignored(monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", "here")
    assert default_cache().is_absolute()
