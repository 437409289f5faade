"""A community's server in a test's folder, and commands of its operator and its founder."""

import re
import shlex
import shutil
import subprocess
import sys
import tomllib
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest
from cli.shell import Shell
from programs import running
from server_recipes import await_node, mocked, on_free_ports, publish, typed_in

from raclette.live.server_copies import OVERDUE_SECONDS, read_copies, write_copies

PASSPHRASE, NODE = "the founder's own", Path("shop/shop-1")
VERA, FINN, THIEF = ("0x" + digits * 20 for digits in ("11", "22", "33"))


@pytest.fixture
def server(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    publish(partial(typed_in, "shop"), PASSPHRASE)
    on_free_ports()
    shutil.copytree("shop/wallet", "founder")


def run(line, code=0, typed="", cwd=None, **variables):
    """Run a command as the server's user; return its output and errors."""
    environment = mocked() | {"RACLETTE_PASSPHRASE": PASSPHRASE} | variables
    done = subprocess.run(shlex.split(line), input=typed, cwd=cwd, env=environment, capture_output=True, text=True)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def fire_timer(code=0):
    unit = dict(re.findall(r"^(\w+)=(.*)", (NODE / "shop-1-backup.service").read_text(), re.M))
    return run(unit["ExecStart"], code, cwd=unit["WorkingDirectory"])


def make_thinning_due():
    copies = read_copies(NODE / "data")
    write_copies(NODE / "data", copies._replace(thinned=copies.thinned - OVERDUE_SECONDS))


@contextmanager
def node_running():
    """Yield a function that runs a command as the founder, and returns its output."""
    rpc = tomllib.loads((NODE / "node.toml").read_text())["rpc"]["listen"]

    def founder(line, code=0):
        done = Shell(Path("founder").resolve())(*line.split(), f"--rpc={rpc}", RACLETTE_PASSPHRASE=PASSPHRASE)
        assert done.code == code, done.err
        return done.out + done.err

    with running(sys.executable, "-m", "raclette", "node", "--config", NODE / "node.toml"):
        await_node(NODE / "node.toml")
        yield founder
