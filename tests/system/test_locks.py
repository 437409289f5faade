"""Tests that each lock excludes the system call with which releases up to 0.21 take it, in both directions."""

import os
import subprocess
import sys
from contextlib import ExitStack, contextmanager

import pytest

from raclette.system.locks import lock, lock_database, lock_file, lock_holder, lockable_folder, published

# Takes a lock, says whether it has it, and holds it until its input ends.
EARLIER_RELEASE = """
import fcntl, os, sys
call, path = sys.argv[1:]
fd = os.open(path, os.O_RDONLY if os.path.isdir(path) else os.O_RDWR | os.O_CREAT)
try:
    getattr(fcntl, call)(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
except BlockingIOError:
    print("excluded", flush=True)
else:
    print("locked", flush=True)
sys.stdin.read()
"""


@contextmanager
def earlier_release(call, path):
    command = [sys.executable, "-IS", "-c", EARLIER_RELEASE, call, path]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield process.stdout.readline().strip(), process.pid


def of_folder(held, folder):
    lock(held.enter_context(lockable_folder(folder)))


def of_record(held, folder):
    held.enter_context(lock_file(folder / ".record.lock"))


def of_database(held, folder):
    held.callback(os.close, lock_database(folder))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("take", "call", "name"),
    [(of_folder, "flock", ""), (of_record, "flock", ".record.lock"), (of_database, "lockf", "LOCK")],
)
def test_lock_excludes_an_earlier_release_and_is_excluded_by_it(tmp_path, take, call, name):
    with ExitStack() as held:
        take(held, tmp_path)
        with earlier_release(call, tmp_path / name) as (answer, _):
            assert answer == "excluded"
    with earlier_release(call, tmp_path / name) as (answer, _), ExitStack() as held:
        assert answer == "locked"
        with pytest.raises(BlockingIOError):
            take(held, tmp_path)


def test_lock_holder_names_the_process_while_it_has_the_database(tmp_path):
    with earlier_release("lockf", tmp_path / "LOCK") as (_, pid):
        assert lock_holder(tmp_path) == pid
    assert lock_holder(tmp_path) is None


def test_lock_file_is_deleted_by_its_holder_alone(tmp_path):
    path = tmp_path / ".record.lock"
    with lock_file(path):
        with pytest.raises(BlockingIOError), lock_file(path):
            pass
        assert path.exists()
    assert not path.exists()


def test_published_file_is_locked_and_complete_while_it_exists(tmp_path):
    path = tmp_path / "network.json"
    with published(path, b"{}"), path.open("rb") as reader:
        with pytest.raises(BlockingIOError):
            lock(reader.fileno(), is_shared=True)
        assert reader.read() == b"{}"
    assert list(tmp_path.iterdir()) == []
