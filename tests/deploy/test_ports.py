"""Tests of local port allocation: concurrent processes never get the same port."""

import os
import socket
import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path

import pytest

from raclette.deploy import ports
from raclette.deploy.ports import BLOCK, END, FIRST, PortPool, can_listen, is_free

CHILD = (
    "import sys; from pathlib import Path; from raclette.deploy import ports; ports.is_free = lambda port: True; "
    "pool = ports.PortPool(Path(sys.argv[1])); print([pool.take() for _ in range(60)], flush=True); sys.stdin.read()"
)


@pytest.fixture(autouse=True)
def in_use(monkeypatch: pytest.MonkeyPatch) -> set[int]:
    """Stand in for the machine's ports: these pools have their own locks, and other tests use the same range."""
    used: set[int] = set()
    monkeypatch.setattr(ports, "is_free", lambda port: port not in used)
    monkeypatch.setattr(ports, "can_listen", lambda port: port not in used)
    return used


def test_ports_are_different_and_below_those_of_outgoing_connections(tmp_path: Path) -> None:
    pool = PortPool(tmp_path)
    ports = [pool.take() for _ in range(3 * BLOCK)]
    assert len(set(ports)) == 3 * BLOCK
    assert all(FIRST <= port < END < 32_768 for port in ports)


@pytest.mark.slow
def test_another_process_chooses_others_until_the_first_has_ended(tmp_path: Path) -> None:
    command = [sys.executable, "-c", CHILD, str(tmp_path)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as child:
        assert child.stdout is not None
        theirs = [int(text) for text in child.stdout.readline().strip("[]\n").split(",")]
        pool = PortPool(tmp_path)
        ours = [pool.take() for _ in range(60)]
        assert not set(ours) & set(theirs)
    later = PortPool(tmp_path)
    assert later.take() in theirs


def test_port_pool_skips_a_port_in_use(tmp_path: Path, in_use: set[int]) -> None:
    in_use.add(FIRST)
    assert PortPool(tmp_path / "a").take() == PortPool(tmp_path / "b").claim(FIRST) == FIRST + 1


def test_is_free_tells_a_bound_port() -> None:
    assert is_free(0)
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        assert not is_free(taken.getsockname()[1])


def test_programs_that_claim_at_once_get_different_ports(tmp_path: Path) -> None:
    """The ports differ even before either program listens."""
    first = PortPool(tmp_path / "free").take()
    one, other = PortPool(tmp_path), PortPool(tmp_path)
    assert one.claim(first) != other.claim(first)
    assert first + 1 not in {one.take() for _ in range(3)}


def test_port_is_claimed_without_lock_where_the_folder_of_locks_is_unusable(tmp_path: Path) -> None:
    free = PortPool(tmp_path / "free").take()
    (tmp_path / "file").touch()
    assert PortPool(tmp_path / "file").claim(free) == free


@pytest.mark.parametrize("kind", ["link", "writable"])
def test_folder_that_others_could_have_made_is_not_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    """The names of the folder and of its locks are predictable for all users of the machine."""
    folder, target = tmp_path / f"raclette-ports-{os.getuid()}", tmp_path / "target"
    target.mkdir(mode=0o700)
    if kind == "link":
        folder.symlink_to(target)
    else:
        folder.mkdir()
        folder.chmod(0o777)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(ports, "_pool", cache(ports._pool.__wrapped__))
    assert ports.free_port()
    assert not list(folder.iterdir())
    assert list((tmp_path / "cache" / "raclette" / "ports").iterdir())


def test_port_that_is_in_use_only_by_ipv6_is_not_chosen() -> None:
    try:
        server = socket.create_server(("::1", 0), family=socket.AF_INET6)
    except OSError:
        pytest.skip("no IPv6")
    with server:
        assert not can_listen(server.getsockname()[1])
