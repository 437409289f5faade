"""The monitor's line of the server's guide, run by a shell against a real node."""

import re
import sys

import pytest
from community_server import NODE, VERA, fire_timer, node_running, run, server
from programs import output_of, running
from server_recipes import GUIDE, mock, mocked
from waiting import eventually

from raclette.deploy.server.restic import Repository
from raclette.store.text_files import read_toml

__all__ = ["server"]
ON_A_FULL_DISK = """
import runpy, shutil
full = shutil.disk_usage(".")._replace(free=0)
shutil.disk_usage = lambda path: full
runpy.run_module("raclette", run_name="__main__")
"""


def mailed():
    """Run the line as cron would, and return its mail."""
    line = re.search(r"^\S+ \* \* \* \* (.*--check.*)", GUIDE.read_text("utf-8"), re.M)[1]
    rpc = read_toml(NODE / "node.toml")["rpc"]["listen"]
    return output_of("sh", "-c", line.replace("~/.local/bin/", ""), env=mocked() | {"RACLETTE_RPC": rpc})


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.timeout(600)
def test_monitor_is_silent_only_while_node_chain_disk_and_backup_are_well(server):
    mock(mail="echo mail; cat", restic="exit 1")
    assert "no JSON-RPC answer" in mailed()
    with node_running() as founder:
        founder(f"permissions grant {VERA} send")
        fire_timer()
        eventually(lambda: mailed() == "", "silence", seconds=120)
        Repository("unreachable", "secret").save(NODE)
        fire_timer(3)
        assert "the last attempt has failed" in mailed()
    (NODE / "repository.toml").unlink()
    fire_timer()
    with running(sys.executable, "-c", ON_A_FULL_DISK, "node", "--config", NODE / "node.toml"):
        eventually(lambda: "disk-low" in mailed(), "the full disk", seconds=120)
    run("raclette db mark-lost shop/shop-1/data --yes")  # halts a sole validator's chain
    with node_running():
        eventually(lambda: "lost-record" in mailed(), "the halt", seconds=120)
