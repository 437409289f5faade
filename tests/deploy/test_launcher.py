"""Tests of the launcher: a forked node is as separate a process as one with its own interpreter."""

import asyncio
import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import psutil
import pytest
from waiting import eventually, until

from raclette.deploy import local_network
from raclette.deploy.launcher import UNKNOWN_EXIT, Launcher, shared_launcher
from raclette.deploy.local_network import LocalNetwork, LocalProcess, NetworkPlan, ProcessFailed

pytestmark = [pytest.mark.live, pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")]

# A launcher whose children run their first argument. Its generators have been used before the first fork.
PROGRAM = """
import json, os, random, signal, ssl, sys
from raclette.deploy.launcher import serve
def draw(): return [random.random(), ssl.RAND_bytes(16).hex(), os.urandom(16).hex()]
draw()
serve()
exec(sys.argv[1])
"""
WAIT = "sys.stdin.read()"


@pytest.fixture
def launcher(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[psutil.Process]:
    """Make local processes use a launcher of PROGRAM, which first runs the fixture's parameter."""
    before = set(psutil.Process().children())
    with closing(Launcher(["-c", getattr(request, "param", "") + PROGRAM])) as own:
        monkeypatch.setattr(local_network, "shared_launcher", lambda: own)
        (process,) = set(psutil.Process().children()) - before
        yield process


async def spawned(folder: Path, argument: str, *prefix: str) -> LocalProcess:
    folder.mkdir(exist_ok=True)
    await (process := LocalProcess(folder.name, folder, [argument], prefix)).spawn()
    return process


async def outcome(folder: Path, argument: str, *prefix: str) -> tuple[int | None, str]:
    process = await spawned(folder, argument, *prefix)
    await until(lambda: not process.running, "the exit")
    return process.exit_code, process.log_tail()


async def value(folder: Path, expression: str) -> Any:
    return json.loads((await outcome(folder, f"print(json.dumps({expression}))"))[1])


async def starts_an_interpreter(folder: Path, *prefix: str) -> bool:
    """Return whether the real command runs: in a child of PROGRAM, `pass` is silent."""
    return "unknown command 'pass'" in (await outcome(folder, "pass", *prefix))[1]


def has_ended(process: psutil.Process) -> bool:
    with suppress(psutil.NoSuchProcess):
        return process.status() == psutil.STATUS_ZOMBIE
    return True


def test_launcher_imports_requested_modules_for_all_later_forks(launcher, tmp_path):
    async def run():
        loaded = "'colorsys' in sys.modules"
        assert not await value(tmp_path / "before", loaded)
        process = LocalProcess("first", tmp_path, ["pass"])
        process.modules = ["colorsys"]
        await process.spawn()
        await until(lambda: not process.running, "the exit")
        assert await value(tmp_path / "after", loaded)

    asyncio.run(run())


def test_forks_have_their_own_logs_and_exit_codes(launcher, tmp_path):
    async def run():
        code = "print({0}); print({0}, file=sys.stderr); sys.exit({0})"
        return await asyncio.gather(*(outcome(tmp_path / str(n), code.format(n)) for n in range(65)))

    assert asyncio.run(run()) == [(n, f"{n}\n{n}") for n in range(65)]
    assert launcher.children() == []


def test_forks_draw_their_own_random_numbers(launcher, tmp_path):
    assert len({drawn for name in "abc" for drawn in asyncio.run(value(tmp_path / name, "draw()"))}) == 9


def test_fork_gets_the_present_environment_and_folder(launcher, tmp_path, monkeypatch):
    monkeypatch.setenv("ADDED", "gruy\udce8re")
    monkeypatch.delenv("PATH")
    monkeypatch.chdir(tmp_path)
    found = asyncio.run(value(tmp_path, "[dict(os.environ), os.getcwd(), os.getcwd() in sys.path]"))
    assert found == [os.environ | {"PYTHONUNBUFFERED": "1"}, str(tmp_path), False]


def test_fork_inherits_no_descriptor_handler_or_session(launcher, tmp_path):
    async def run():
        other = await spawned(tmp_path / "other", WAIT)
        state = "os.getsid(0) == os.getpid(), signal.getsignal(signal.SIGCHLD), signal.set_wakeup_fd(-1)"
        found = await value(tmp_path, f"[{state}, os.listdir('/proc/self/fd')]")
        assert found == [True, signal.SIG_DFL, -1, list("0123")]  # 3 is the listed folder
        await other.stop()

    asyncio.run(run())


def test_signals_reach_only_their_fork(launcher, tmp_path):
    async def run():
        one, other = [await spawned(tmp_path / name, WAIT) for name in "ab"]
        status = psutil.Process(one.pid).status
        await one.suspend()
        await until(lambda: status() == psutil.STATUS_STOPPED, "the suspension")
        await other.kill()
        assert (one.exit_code, other.exit_code) == (None, -signal.SIGKILL)
        await one.resume()
        await one.stop()
        assert one.exit_code == -signal.SIGTERM

    asyncio.run(run())


def test_forks_survive_the_launcher_and_later_starts_work(launcher, tmp_path):
    async def run():
        process = await spawned(tmp_path / "early", WAIT)
        launcher.kill()
        assert await starts_an_interpreter(tmp_path)
        assert process.running
        await process.stop()
        assert process.exit_code == UNKNOWN_EXIT

    asyncio.run(run())


@pytest.mark.parametrize("is_forked", [False, True])
def test_cancelled_start_leaves_no_process(launcher, tmp_path, is_forked):
    async def run():
        launcher.suspend()
        start = asyncio.create_task(spawned(tmp_path, "print('runs'); signal.pause()"))
        await asyncio.sleep(0)  # sends the request
        if is_forked:
            launcher.resume()
            eventually((tmp_path / "log").read_text, "the fork")
        start.cancel()
        with pytest.raises(asyncio.CancelledError):
            await start
        launcher.resume()
        assert await outcome(tmp_path / "next", "pass") == (0, "")
        await until(lambda: not launcher.children(), "the end of the cancelled process")

    asyncio.run(run())


@pytest.mark.parametrize(
    "launcher",
    ["import faulthandler, os; os.register_at_fork(after_in_parent=lambda: faulthandler.dump_traceback_later(999))"],
    ids=["a thread in C after the first fork"],
    indirect=True,
)
def test_launcher_counts_threads_before_each_fork(launcher, tmp_path):
    assert [asyncio.run(starts_an_interpreter(tmp_path / name)) for name in "ab"] == [False, True]


@pytest.mark.parametrize("launcher", ["raise ImportError"], indirect=True)
def test_process_starts_although_the_launcher_fails(launcher, tmp_path):
    assert asyncio.run(starts_an_interpreter(tmp_path))


def test_prefix_or_changed_python_variable_starts_an_interpreter(launcher, tmp_path, monkeypatch):
    assert asyncio.run(starts_an_interpreter(tmp_path / "prefix", "env"))
    monkeypatch.setenv("PYTHONHASHSEED", "4711")
    assert asyncio.run(starts_an_interpreter(tmp_path / "variable"))


def test_macos_has_no_launcher(monkeypatch):
    monkeypatch.setattr(sys, "platform", "darwin")
    assert shared_launcher.__wrapped__() is None


def test_forked_node_restarts_and_reports_its_own_error(tmp_path, monkeypatch):
    async def run():
        async with LocalNetwork(NetworkPlan(tmp_path, nodes=1, accounts=2)) as network:
            (node,) = network.nodes
            await node.kill()
            await node.start()
            assert psutil.Process(node.pid).parent().ppid() == os.getpid()
            await node.stop()
            assert (node.exit_code, node.log.read_text().count("node-ready")) == (0, 2)
            monkeypatch.setenv("RACLETTE_LOG__LEVEL", "loud")
            with pytest.raises(ProcessFailed, match=r"node-0 ended with 2: .*loud"):
                await node.start()

    with closing(Launcher()) as own:
        monkeypatch.setattr(local_network, "shared_launcher", lambda: own)
        asyncio.run(run())


@pytest.mark.end_to_end
def test_up_forks_its_nodes_and_all_end_when_it_is_killed(tmp_path):
    words = [sys.executable, "-m", "raclette", "up", "-n", "2", "--json", "--rpc-port", "0", "--folder", tmp_path]
    with subprocess.Popen(words, stdout=subprocess.PIPE) as up:
        try:
            assert json.loads(up.stdout.readline())["event"] == "ready"
            (launcher,) = psutil.Process(up.pid).children()
            forks = launcher.children()
            assert sorted(fork.name() for fork in forks) == ["node-0", "node-1", "tracker"]
        finally:
            up.kill()
    eventually(lambda: all(map(has_ended, (launcher, *forks))), "the end of all processes")
