"""A tour of Raclette on Windows. It needs only the installed wheel with its extra `testing`.

    python tools/windows/tour.py [STEP...]

Each step has a new home, in a folder with a space and an umlaut. The steps `simulations` and `store_digests` also run
on Linux; the latter renews `digests.json` after a change of the simulated runs.
"""

import ctypes
import json
import os
import re
import socket
import struct
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from terminal import PATIENCE_SECONDS, Program, Terminal, call, coins_of, run_steps, until

from raclette import PROTOCOLS, SimConfig, Workload, simulate
from raclette.system.files import default_cache

DIGESTS = Path(__file__).with_name("digests.json")
PAYEE = "0x" + "12" * 20
# Attaches to the console of a process, and presses Ctrl-C there.
PRESS_CTRL_C = """
import ctypes, sys
kernel = ctypes.windll.kernel32
kernel.FreeConsole()
assert kernel.AttachConsole(int(sys.argv[1])) and kernel.SetConsoleCtrlHandler(None, True)
assert kernel.GenerateConsoleCtrlEvent(0, 0)
"""
# It ends only if the limit of CPU time interrupts it.
ENDLESS_RUN = """
from raclette.system.signals import alarm
with alarm(0.2, SystemExit, counts_cpu=True):
    while True:
        pass
"""
# Runs a command, and keeps each record of a payment open for some seconds when it is about to get its name.
UNDER_A_SCANNER = """
import sys, threading
from raclette.cli import main

seconds, scanned = float(sys.argv.pop(1)), set()

def scan(event, arguments):
    if event == "os.rename" and "waiting" in str(arguments[0]) and arguments[0] not in scanned:
        scanned.add(arguments[0])
        closing = threading.Timer(seconds, open(arguments[0], "rb").close)
        closing.daemon = True
        closing.start()

sys.addaudithook(scan)
main()
"""


def digests() -> dict[str, str]:
    """Return the digest of a short simulated run of each protocol."""
    runs = {name: SimConfig(protocol=name, seed=1, workload=Workload(count=10)) for name in PROTOCOLS}
    return {name: simulate(config).digest for name, config in runs.items()}


def store_digests(terminal: Terminal) -> None:
    """Renew the stored digests."""
    DIGESTS.write_text(json.dumps(digests(), indent=1) + "\n", "utf-8", newline="\n")


def simulations(terminal: Terminal) -> None:
    """Each protocol gives the same run as on Linux, and a scenario the same run with either line end."""
    assert digests() == json.loads(DIGESTS.read_bytes()), "the runs differ from the stored ones"
    scenario = terminal.run("raclette", "scenarios", "show", "pbft-crash")
    assert "\r" not in scenario
    found = []
    for ending in ("\n", "\r\n"):
        (terminal.folder / "crash.toml").write_text(scenario, "utf-8", newline=ending)
        found.append(re.findall(r'"digest":"\w+"', terminal.run("raclette", "sim", "crash.toml", "--json")))
    assert found[0] == found[1] != []


def design_a(terminal: Terminal) -> None:
    """The audit finds each balance legal."""
    assert "All 6 balances are legal" in terminal.run("raclette", "lab", "audit", "--blocks", "10")


def design_b(terminal: Terminal) -> None:
    """The demo's processes meet at a tracker, pay by name and mine."""
    with no_process_left(terminal):
        printed = terminal.run("raclette", "demo", "--protocol", "nakamoto", "--transfers", "100")
    assert "10 payments by name committed" in printed
    assert "all five nodes have the same block" in printed


def design_b_by_hand(terminal: Terminal) -> None:
    """A new network gets a tracker and a peer, which mines on request and says that it is for study."""
    terminal.variables["RACLETTE_PASSPHRASE"] = "Käse"
    tracker = f"127.0.0.1:{free_port()}"
    easy = ("--protocol", "nakamoto", "--set", "initial_difficulty=1000")
    printed = terminal.run("raclette", "new", "network", "my class/cheese", "--tracker", tracker, *easy)
    (config,) = re.findall(r"raclette node tracker --config '(.*)'", printed)
    with terminal.started("raclette", "node", "tracker", "--config", config) as running:
        running.line_with("tracker is listening")
        joined = terminal.answer("join", tracker, "--name", "ann", "--account", "ann", "--folder", "ann", "--no-mining")
        assert joined["service"] is None
        with in_console(terminal, "node", "--config", "ann/node.toml") as node:
            node.line_with("keep a chain of value on Linux")
            terminal.run("raclette", "chain", "mine", "--rpc", joined["rpc"])
            assert coins_of(joined["rpc"], joined["beneficiary"]) == 50
            assert press_ctrl_c(terminal, node) == 0
            assert node.output.count("keep a chain of value on Linux") == 1


def design_c(terminal: Terminal) -> None:
    """The voting program refuses a second vote, also after a kill."""
    (terminal.folder / "voting.py").write_text(terminal.run("raclette", "docs", "voting.py"), "utf-8")
    with no_process_left(terminal), terminal.started("python", "voting.py", "--folder", "ann") as voting:
        voting.type("a\n7\nbrie\n")
        voting.line_with("Vote of 7 added")
    printed = terminal.run("python", "voting.py", "--folder", "ann", typed="a\n7\ntomme\nd\nq\n")
    assert re.search(r"(?s)Invalid/duplicate Vote!.*brie: 1", printed), printed


def design_d(terminal: Terminal) -> None:
    """Forty stakeholders draw senates."""
    short = ("--set", "workload.count=10", "--set", "stop.seconds=2")
    assert "Stake and leaders of" in terminal.run("raclette", "sim", "tx-rate", *short)


def design_e(terminal: Terminal) -> None:
    """Mined committees hand over."""
    assert "handed over" in terminal.run("raclette", "sim", "hybrid-rotation", "--seed", "1")


def hunt(terminal: Terminal) -> None:
    """Workers hunt, and end with Ctrl-C. An endless run is cut off."""
    assert terminal.answer("hunt", "pbft", "--seeds", "4", "--jobs", "2")
    with no_process_left(terminal), in_console(terminal, "hunt", "pbft", "--minutes", "10", "--jobs", "2") as hunting:
        until(lambda: len(processes_of(terminal, "worker_main")) >= 2, "workers")
        assert press_ctrl_c(terminal, hunting) == 130
    terminal.run("python", "-c", ENDLESS_RUN)


def contracts(terminal: Terminal) -> None:
    """The manual's contract test passes, and the development chain outlasts connections that are reset."""
    (test,) = re.findall(r"(?s)# test_cheese.py\n.*?sender=bob\)\n", manual_page("contracts/pytest.md"))
    (terminal.folder / "test_cheese.py").write_text(test, "utf-8")
    assert "1 passed" in terminal.run("python", "-m", "pytest", "test_cheese.py")
    port = free_port()
    with in_console(terminal, "dev", "--port", str(port), "--json") as dev:
        dev.line_with("ready")
        reset_connections(port)
        assert call(f"http://127.0.0.1:{port}", "eth_blockNumber") == "0x0"
        assert "Address already in use" in terminal.run("raclette", "dev", "--port", str(port), code=2)
        assert press_ctrl_c(terminal, dev) == 0


def wallet(terminal: Terminal) -> None:
    """Arguments stay text, the console keeps backslashes, and a blocked record stops a payment."""
    assert "no passphrase" in terminal.run("raclette", "wallet", "new", "erin", typed=None, code=2)
    with network(terminal, "--nodes", "1", "--ledger", "community") as (url, _):
        message = "* %PATH% ~ für Łucja"
        terminal.run("raclette", "send", "bob", "1", "--message", message)
        assert message in terminal.run("raclette", "inbox", "bob")

        (terminal.folder / "new").mkdir()
        (terminal.folder / "new" / "table.txt").write_bytes(b"a\r\nb\n\x1a")
        terminal.run("raclette", "console", typed=r"file stamp new\table.txt" + "\n")
        assert list(terminal.folder.rglob("table.txt*.json"))

        refusal = terminal.run("python", "-c", UNDER_A_SCANNER, "3600", "send", PAYEE, "3", code=2)
        assert "nothing is paid twice" in refusal
        terminal.run("python", "-c", UNDER_A_SCANNER, "0.3", "send", PAYEE, "3")
        assert coins_of(url, PAYEE) == 3
        assert list(Path(terminal.variables["RACLETTE_WALLET"], "waiting").glob(".*.lock")) == []


def kill_and_restart(terminal: Terminal) -> None:
    """A killed validator keeps its chain and catches up. Locks hold meanwhile, and Ctrl-C ends all processes."""
    with no_process_left(terminal), network(terminal, "--folder", "class") as (url, nodes):
        terminal.run("raclette", "send", PAYEE, "1")
        victim, config = nodes[3], ("node", "--config", "class/node-3/node.toml")
        until(lambda: coins_of(victim["rpc"], PAYEE) == 1, "payment at the victim")
        assert "in use by another process" in terminal.run("raclette", *config, code=3)
        assert "runs already" in terminal.run("raclette", "up", "--folder", "class", code=3)
        assert terminal.answer("db", "stats", "class/node-3")
        processes_of(terminal, "node-3")[-1].kill()
        until(lambda: not processes_of(terminal, "node-3"), "end of the victim")
        terminal.run("raclette", "send", PAYEE, "2")
        with in_console(terminal, *config) as restarted:
            until(lambda: coins_of(victim["rpc"], PAYEE) == 3, "catching up")
            assert press_ctrl_c(terminal, restarted) == 0
        reset_connections(int(url.rpartition(":")[2]))
        assert coins_of(url, PAYEE) == 3
    terminal.run("raclette", "db", "check", "class/node-3")


def refusals(terminal: Terminal) -> None:
    """What needs Linux names WSL, and changes nothing."""
    for command in (
        "node backup",
        "db restore backup data",
        "lab testbed tx-rate",
        "new network cheese --hosts 10.0.0.1",
        "join 127.0.0.1 --from-snapshot",
    ):
        assert "WSL" in terminal.run("raclette", *command.split(), code=2)
    assert list(terminal.folder.iterdir()) == []


# The longest ones come first.
STEPS = (
    *(design_b, kill_and_restart, wallet, design_b_by_hand, hunt, simulations),
    *(design_c, design_e, design_d, design_a, contracts, refusals),
)


def manual_page(name: str) -> str:
    """Return a page of the installed manual."""
    return Path(sysconfig.get_path("purelib"), "raclette/manual_files/docs", name).read_text("utf-8")


def free_port() -> int:
    """Return a port that nothing listens on."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def reset_connections(port: int) -> None:
    """Open connections and reset them at once, some before the server has accepted them."""
    for _ in range(50):
        with socket.create_connection(("127.0.0.1", port)) as connection:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("HH", 1, 0))


def in_console(terminal: Terminal, *words: str) -> Any:
    """Start a command of Raclette in a hidden console of its own, in which Ctrl-C can be pressed."""
    return terminal.started("raclette", *words, creationflags=subprocess.CREATE_NO_WINDOW)


def press_ctrl_c(terminal: Terminal, program: Program) -> int:
    """Press Ctrl-C in a program's console, and return its exit code."""
    terminal.run("python", "-c", PRESS_CTRL_C, str(program.process.pid))
    code = program.process.wait(PATIENCE_SECONDS)
    assert "Traceback" not in program.output
    return code


@contextmanager
def network(terminal: Terminal, *options: str) -> Iterator[tuple[str, list[dict[str, Any]]]]:
    """Run `up` until Ctrl-C after the block, and let the terminal use it. Yield its first URL and its nodes."""
    with in_console(terminal, "up", "--rpc-port", "0", "--json", *options) as up:
        ready = json.loads(up.line_with('"ready"'))
        terminal.variables |= ready["environment"]
        yield ready["nodes"][0]["rpc"], ready["nodes"]
        assert press_ctrl_c(terminal, up) == 0


def processes_of(terminal: Terminal, text: str = "") -> list[Any]:
    """Return the processes that run in a terminal's folder with `text` in their command, the oldest first."""
    import psutil

    found = []
    for process in psutil.process_iter():
        with suppress(psutil.Error, OSError):  # it has ended, or is the system's
            if terminal.folder.samefile(process.cwd()) and text in " ".join(process.cmdline()):
                found.append(process)
    return sorted(found, key=lambda process: process.create_time())


@contextmanager
def no_process_left(terminal: Terminal) -> Iterator[None]:
    """Wait after the block until all processes of a terminal have ended, also those whose parent has."""
    yield
    until(lambda: not processes_of(terminal), "end of all child processes")


def main() -> None:
    """Run the named steps, or all."""
    scripts = Path(sysconfig.get_path("scripts"))
    if sys.platform == "win32":  # a build server starts its jobs with Ctrl-C disabled, which children inherit
        ctypes.windll.kernel32.SetConsoleCtrlHandler(None, False)
    named = {step.__name__: step for step in (*STEPS, store_digests)}
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("RACLETTE_", "PYTHON"))}
    cache = {"XDG_CACHE_HOME": str(folder.parent)} if (folder := default_cache()) else {}
    with tempfile.TemporaryDirectory(prefix="Käse Tour ", ignore_cleanup_errors=True) as root:

        def prepare(step: str) -> Terminal:
            home = Path(root, step)
            home.mkdir()
            variables = inherited | cache | {"HOME": str(home), "USERPROFILE": str(home)}
            return Terminal(home, variables, lambda program: [str(scripts / program)])

        run_steps([named[name] for name in sys.argv[1:]] or STEPS, prepare)


if __name__ == "__main__":
    main()
