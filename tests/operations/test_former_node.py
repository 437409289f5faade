"""Tests that no command reports success while a node serves another database than its folder's."""

import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from community_server import NODE, VERA, fire_timer, node_running, run, server
from programs import running
from server_recipes import await_node, mock

from raclette.live.addresses import parse_host_port
from raclette.store.text_files import read_toml

__all__ = ["server"]
pytestmark = [pytest.mark.slow, pytest.mark.live, pytest.mark.timeout(600)]
DATABASE = NODE / "data/db"


def contents(folder):
    return {file.name: file.read_bytes() for file in folder.iterdir()}


@pytest.mark.parametrize("change", ["deleted", "moved", "exchanged"])
def test_node_exits_without_its_database_and_leaves_the_new_one_alone(server, change):
    command = sys.executable, "-m", "raclette", "node", "--config", "node.toml"
    with running(*command, cwd=NODE, stderr=subprocess.PIPE, text=True) as node:
        await_node(NODE / "node.toml")
        copied = contents(Path(shutil.copytree(DATABASE, "copy")))
        if change == "deleted":
            shutil.rmtree(DATABASE)
        elif change == "moved":
            NODE.rename("away")
        else:
            DATABASE.rename("away")
            Path("copy").rename(DATABASE)
        assert "deleted, moved or exchanged" in node.communicate(timeout=60)[1]
        assert node.returncode == 3
    assert contents(DATABASE) == copied if change == "exchanged" else not DATABASE.exists()


def test_start_backup_and_restore_refuse_while_another_node_runs(server):
    mock(systemctl='test "$2" != is-active || echo active')
    with node_running() as founder:
        founder(f"permissions grant {VERA} send")
        run("sh shop/shop-1/start")
        fire_timer()
    restore, stop = "raclette node restore other --copy shop/shop-1/backup", "systemctl --user stop shop-1"
    assert stop in run("sh shop/shop-1/start", 1)
    assert stop in run(f"{restore} --yes", 3)
    assert "Verified" in run(restore, 1, "no\n")

    mock(systemctl="")
    pages = read_toml(NODE / "node.toml")["wallet_page"]["listen"][0]
    with socket.create_server(parse_host_port(pages)):  # a node of 0.18 in deleted files, without systemd
        assert pages in fire_timer(3)
        assert pages in run(f"{restore} --yes", 3)
    assert not Path("other").exists()
    fire_timer()
