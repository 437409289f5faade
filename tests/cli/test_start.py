"""Tests that commands import only what they need, for a fast start. They count modules, not seconds."""

import subprocess
import sys
from pathlib import Path

import pytest

from raclette.ledgers.evm.native.machine import kernels
from raclette.version import VERSION

# Modules that the command list and the help of common commands must not import.
HEAVY = {
    *("gmpy2", "httpx", "llvmlite", "numpy", "pydantic", "raclette.lab", "raclette.ledgers.evm"),
    *("raclette.live", "raclette.protocols", "raclette.sim", "starlette"),
}
# Modules that no help may import, even if the command itself needs them.
HEAVIEST = {"httpx", "llvmlite", "matplotlib", "numpy", "raclette.lab", "raclette.sim"}
# Modules that a tracker does not need, nor (except RPC) a node that does not mine. LLVM alone costs 40 MB each.
FOREIGN = {"httpx", "llvmlite", "numpy", "raclette.lab", "raclette.rpc", "raclette.sim"}
PROGRAM = """
import sys
from contextlib import suppress
from raclette.cli import main
from raclette.cli.commands import ENTRIES

def type_in(*words):
    sys.argv[1:] = words
    with suppress(SystemExit):
        main()

for words in (["--version"], ["--help"], ["sim", "--help"], ["send", "--help"]):
    type_in(*words)
print(*sys.modules, file=sys.stderr)
type_in("tracker")
print(*sys.modules, file=sys.stderr)
for path in ENTRIES:
    type_in(*path, "--help")
print(*sys.modules, file=sys.stderr)
"""


@pytest.mark.slow
def test_help_and_tracker_import_no_heavy_modules(tmp_path: Path) -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=True, cwd=tmp_path)
    assert done.stdout.startswith("raclette ")
    assert "Publish an account's name" in done.stdout, "the list of commands"
    assert "--fee" in done.stdout, "the help of send"
    for_help, *refusal, for_tracker, for_all_help = done.stderr.splitlines()
    assert not HEAVY & set(for_help.split())
    assert "genesis" in "".join(refusal), "it came as far as its database"
    assert "raclette.live.process" in for_tracker.split()
    assert not FOREIGN & set(for_tracker.split())
    assert "raclette.cli.nodes.up" in for_all_help.split()
    assert not HEAVIEST & set(for_all_help.split())


@pytest.mark.slow
def test_version_imports_no_argument_parser(tmp_path: Path) -> None:
    program = "import sys; from raclette.cli import main; main(); print(*sys.modules)"
    command = [sys.executable, "-c", program, "--version"]
    version, modules = subprocess.check_output(command, text=True, cwd=tmp_path).splitlines()
    assert version.startswith(f"raclette {VERSION}+")
    assert "typer" not in modules.split()


@pytest.mark.slow
def test_dev_starts_without_modules_that_only_some_requests_need(tmp_path: Path) -> None:
    program = "import atexit, sys; atexit.register(lambda: print(*sys.modules)); from raclette.cli import main; main()"
    command = [sys.executable, "-c", program, "dev", "--port", "0", "--seconds", "0"]
    done = subprocess.run(command, capture_output=True, text=True, check=True, cwd=tmp_path)
    modules = set(done.stdout.splitlines()[-1].split())
    assert "raclette.rpc.http.server" in modules
    assert not {"cryptography", "gmpy2", "google.protobuf", "llvmlite", "raclette.protocols"} & modules
    assert not {"rich.table", "rocksdict", "sqlite3", "structlog", "websockets"} & modules
    assert not {"raclette.dev.fork.forwarding", "raclette.node.health.conditions"} & modules


@pytest.mark.slow
def test_dev_runs_its_first_call_on_the_cached_native_evm(tmp_path: Path) -> None:
    kernels()
    program = (
        "from raclette.cli import main; from raclette.cli.ethereum.dev_screen import Screen; "
        "Screen.begin = lambda self, chain, *_: print(chain.ledger.is_quick); main()"
    )
    command = [sys.executable, "-c", program, "dev", "--port", "0", "--seconds", "0"]
    assert subprocess.check_output(command, text=True, cwd=tmp_path) == "True\nstopped\n"


@pytest.mark.slow
def test_sim_and_hunt_import_no_web_server_and_no_figures(tmp_path: Path) -> None:
    program = "import sys, raclette.lab.hunt.hunter, raclette.lab.scenario; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, cwd=tmp_path)
    modules = set(done.stdout.split())
    assert "raclette.lab.report.run_summary" in modules
    assert not {"jinja2", "raclette.explorer", "raclette.lab.report.run", "uvicorn"} & modules
