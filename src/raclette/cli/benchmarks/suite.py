"""Command `raclette lab bench suite`: CPU cost of a contract test suite on Raclette and other test chains.

The tests are in `raclette.testing.suite_work` and run in a subprocess. A chain either lives inside that process, or is
a server (a *node*) whose CPU time is added to the tests' own.
"""

import json as json_module
import os
import shutil
import statistics
import subprocess
from collections.abc import Mapping, Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.extras import need
from raclette.cli.output import Json, errors, one_line_errors, print_json
from raclette.cli.tables import print_table
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.store.installation import install_command
from raclette.system.interpreters import python_command

# In-process chains: display name -> (argument of `suite_work`, module that it needs besides web3.py, or "").
IN_PROCESS = {"raclette.testing": ("raclette", ""), "RacletteBackend": ("raclette-tester", "eth_tester")}
IN_PROCESS |= {"py-evm": ("py-evm", "eth")}
COLUMNS = ("chain", "passed", "tests' CPU s", "node's CPU s", "together", "times raclette.testing")
SUITE_TIMEOUT_S = 600
NO_BYTECODE = (
    "PYTHONDONTWRITEBYTECODE is set and no bytecode is cached: each Python process compiles its imports, which adds "
    "seconds to its figure. Unset the variable to measure an ordinary installation."
)


@examples("raclette lab bench suite", "raclette lab bench suite --only raclette.testing --only anvil --json")
@one_line_errors
def suite(
    only: Annotated[list[str] | None, typer.Option(help="Only this chain; may be given several times.")] = None,
    rounds: Annotated[int, typer.Option(min=1, max=20, help="Runs on each chain, in turn; the median counts.")] = 1,
    anvil: Annotated[Path | None, typer.Option(help="Anvil's program (default: anvil on the PATH).")] = None,
    hardhat: Annotated[
        Path | None, typer.Option(help="A Hardhat project, to measure its `npx hardhat node`.", metavar="DIR")
    ] = None,
    json: bool = Json,
) -> None:
    """Measure the CPU seconds of 240 web3.py contract tests on each installed test chain."""
    need("psutil")
    if find_spec("web3") is None:
        raise ConfigError(f"web3 is not installed; it comes with: {install_command('testing')}")
    nodes = _nodes(anvil, hardhat)
    chains = [*nodes, *(name for name, (_, module) in IN_PROCESS.items() if not module or find_spec(module))]
    if unknown := set(only or ()) - set(chains):
        raise ConfigError(
            f"--only {min(unknown)}: this chain is unknown or not installed; accepted: {', '.join(chains)}"
        )
    chosen = [name for name in chains if only is None or name in only]
    if _lacks_bytecode():
        errors.print(NO_BYTECODE, markup=False)
    runs: dict[str, list[dict[str, Any]]] = {name: [] for name in chosen}
    for number in range(rounds):
        for name in chosen:
            errors.print(f"round {number + 1} of {rounds}: {name}", markup=False)
            runs[name].append(_measure(name, nodes))
    medians = {name: _median(chain_runs) for name, chain_runs in runs.items()}
    reference = medians.get("raclette.testing")
    for figures in medians.values():
        figures["times_raclette_testing"] = figures["cpu_s"] / reference["cpu_s"] if reference else None
    if json:
        print_json({"chains": medians, "rounds": rounds})
    else:
        print_table(
            "a suite of contract tests",
            COLUMNS,
            [_row(name, figures) for name, figures in medians.items()],
            numbers=COLUMNS[1:],
        )
    if any(figures["failure"] for figures in medians.values()):
        raise typer.Exit(1)


def _lacks_bytecode() -> bool:
    """Return whether each measured Python process has to compile Raclette or web3.py from source."""
    specs = map(find_spec, ("raclette", "web3"))
    files = [Path(spec.cached) for spec in specs if spec is not None and spec.cached]
    return bool(os.environ.get("PYTHONDONTWRITEBYTECODE")) and not all(file.exists() for file in files)


def _nodes(anvil: Path | None, hardhat: Path | None) -> dict[str, list[str]]:
    """Return the command of each chain that is a server."""
    nodes = {"raclette dev": python_command("-m", "raclette", "dev", "--quiet")}
    if (program := shutil.which(anvil or "anvil")) is not None:
        nodes["anvil"] = [program, "--silent"]
    elif anvil is not None:
        raise ConfigError(f"{anvil}: no program found there; give --anvil the path of Anvil's executable")
    if hardhat is not None:
        program = str(hardhat / "node_modules/.bin/hardhat")
        if not Path(program).exists():
            raise ConfigError(f"{hardhat} is not a Hardhat project: {program} is missing; install Hardhat there")
        # In a container, Hardhat would listen on every interface.
        nodes["hardhat"] = [program, "--config", str(hardhat / "hardhat.config.js"), "node", "--hostname", "127.0.0.1"]
    return nodes


def _measure(name: str, nodes: Mapping[str, Sequence[str]]) -> dict[str, Any]:
    """Run the tests on one chain, and return their figures. `cpu_s` is `client_cpu_s` plus `node_cpu_s`."""
    from raclette.cli.benchmarks.request_rate import Server

    if name not in nodes:
        argument, _ = IN_PROCESS[name]
        figures = _run_tests(argument)
        return {**figures, "client_cpu_s": figures["cpu_s"], "node_cpu_s": 0.0}
    with Server(name, nodes[name]) as server:
        figures = _run_tests(server.url)
        node_cpu_s = server.cpu_seconds()
    return {
        **figures,
        "client_cpu_s": figures["cpu_s"],
        "node_cpu_s": node_cpu_s,
        "cpu_s": figures["cpu_s"] + node_cpu_s,
    }


def _run_tests(chain: str) -> dict[str, Any]:
    """Run the tests in a process of their own. Raises RacletteError."""
    command = python_command("-m", "raclette.testing.suite_work", chain)
    try:
        process = subprocess.run(command, capture_output=True, text=True, timeout=SUITE_TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        raise RacletteError(f"the tests on {chain} have not ended after {SUITE_TIMEOUT_S} s") from None
    if process.returncode:
        raise RacletteError(f"the tests on {chain} did not run: {(process.stderr.strip() or '?').splitlines()[-1]}")
    figures: dict[str, Any] = json_module.loads(process.stdout.splitlines()[-1])
    return figures


def _median(runs: Sequence[dict[str, Any]]) -> dict[str, Any]:
    """Return the worst count of passed tests, and medians of the seconds."""
    worst = min(runs, key=lambda run: run["passed"])
    return {**worst, **{key: statistics.median(run[key] for run in runs) for key in worst if key.endswith("cpu_s")}}


def _row(name: str, figures: dict[str, Any]) -> list[str]:
    times, node_cpu_s = figures["times_raclette_testing"], figures["node_cpu_s"]
    seconds = [f"{figures['client_cpu_s']:.1f}", f"{node_cpu_s:.1f}" if node_cpu_s else "", f"{figures['cpu_s']:.1f}"]
    return [name, f"{figures['passed']} of {figures['tests']}", *seconds, "" if times is None else f"{times:.1f}"]
