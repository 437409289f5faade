"""A Windows laptop pays and votes with peers on Linux. The argument is a command that runs a program on the laptop."""

import json
import os
import re
import shutil
import sys
import sysconfig
import tempfile
from pathlib import Path
from typing import NamedTuple

from terminal import Terminal, coins_of, run_steps, until

VOTING = Path(__file__).parents[2] / "examples" / "voting.py"
PAYEE = "0x" + "34" * 20


class Machines(NamedTuple):
    """A terminal on each machine."""

    server: Terminal
    laptop: Terminal


def laptop_pays(machines: Machines) -> None:
    """The laptop joins a class's network, and a payment through its own node reaches the server's chain."""
    server, laptop = machines
    with server.started("raclette", "up", "--folder", "class", "--rpc-port", "0", "--json") as up:
        ready = json.loads(up.line_with('"ready"'))
        server.variables |= ready["environment"]
        joined = laptop.answer("join", ready["join"], "--name", "wendy", "--account", "wendy", "--folder", "wendy")
        with laptop.started("raclette", "node", "--config", r"wendy\node.toml") as node:
            node.line_with("JSON-RPC on")
            laptop.variables["RACLETTE_RPC"] = joined["rpc"]
            server.run("raclette", "send", joined["beneficiary"], "10")
            until(lambda: coins_of(joined["rpc"], joined["beneficiary"]) == 10, "payment on the laptop")
            laptop.run("raclette", "send", "sample-1", "1", "--from", "wendy", "--message", "Grüße")
            laptop.run("raclette", "send", PAYEE, "2", "--from", "wendy")
            until(lambda: coins_of(ready["nodes"][0]["rpc"], PAYEE) == 2, "payment on the server")
            assert "Grüße" in server.run("raclette", "inbox", "bob")  # whom the chain calls sample-1
        up.process.terminate()
        up.process.wait()


def laptop_votes(machines: Machines) -> None:
    """The voting programs of both machines share a tally, and refuse each other's voter."""
    server, laptop = machines
    shutil.copy(VOTING, laptop.folder)
    with server.started("python", "-u", str(VOTING), "teacher") as teacher:
        address = teacher.line_with("listens at").split()[-1]
        teacher.type("a\n1\nbrie\n")
        teacher.line_with("Vote of 1 added")
        printed = laptop.run("python", "voting.py", "wendy", address, typed="a\n1\ntomme\na\n2\ntomme\nd\nq\n")
        assert re.search(r"(?s)Invalid/duplicate Vote!.*Vote of 2 added.*brie: 1\s+tomme: 1", printed), printed
        teacher.type("d\n")
        teacher.line_with("tomme: 1")


def main() -> None:
    """Run all steps."""
    (run_on_laptop,) = sys.argv[1:]
    scripts = Path(sysconfig.get_path("scripts"))
    variables = {name: value for name, value in os.environ.items() if not name.startswith("RACLETTE_")}
    variables |= {"RACLETTE_WALLET": "wallet", "RACLETTE_PASSPHRASE": "Käse"}
    with tempfile.TemporaryDirectory(prefix="Käse Tour ") as root:

        def prepare(step: str) -> Machines:
            server, laptop = Path(root, step, "server"), Path(root, step, "laptop")
            server.mkdir(parents=True)
            laptop.mkdir()
            return Machines(
                Terminal(server, variables, lambda program: [str(scripts / program)]),
                Terminal(laptop, variables, lambda program: [run_on_laptop, program]),
            )

        run_steps((laptop_pays, laptop_votes), prepare)


if __name__ == "__main__":
    main()
