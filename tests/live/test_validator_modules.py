"""Tests that validator_modules.txt lists what a real validator loads, and that SECURITY.md has its size."""

import ast
import asyncio
import re
from functools import cache, partial
from pathlib import Path

import pytest
from waiting import until

from raclette.deploy.local_network import START_TIMEOUT_S, LocalNetwork, NetworkPlan
from raclette.ledgers.bank.samples import sample_transfers

ROOT = Path(__file__).parents[2]
PACKAGE = ROOT / "src" / "raclette"
# How far the figure in SECURITY.md may be from the count, as a fraction.
ROUNDING = 0.05
DOCUMENTED = (ast.Module, ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)

FILES = re.findall(r"^[^#\s]+", (PACKAGE / "validator_modules.txt").read_text(), re.M)
LISTED = set(FILES)
# What a listed module imports only if an option, a protocol or a ledger needs it.
ON_USE = (
    "cli/sample_network.py",
    "deploy/network_folders.py",
    "deploy/windows_limits.py",
    "explorer/",
    "live/faucet/",
    "live/miner/",
    "live/preflight.py",
    "primitives/key_import.py",
    "primitives/keystore.py",
    "protocols/kit/",
    "rpc/",
    "store/shared_folder.py",
    "store/sources.py",
    "store/module_objects.py",
    "system/interpreters.py",
    "webapp/",
)
# The RPC is Ethereum's, so it shares these formats with the ledger `evm`. None of them executes a contract.
FORMATS_OF_RPC = {
    f"ledgers/evm/{name}.py"
    for names in (
        "__init__ abi/__init__ abi/interface abi/types addresses admission contract envelope",
        "fork_schedule forks opcodes overrides records schedule tokens",
    )
    for name in names.split()
}


def file_of(module: str) -> str:
    """Return the path of a module or package, relative to Raclette's folder."""
    path = PACKAGE.parent.joinpath(*module.split("."))
    return (path / "__init__.py" if path.is_dir() else path.with_suffix(".py")).relative_to(PACKAGE).as_posix()


@cache
def count_code_lines(source: str) -> int:
    """Count the lines that are not blank, a comment or part of a docstring."""
    lines = dict(enumerate(source.split("\n"), start=1))
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, DOCUMENTED) and ast.get_docstring(node) is not None:
            for number in range(node.body[0].lineno, node.body[0].end_lineno + 1):
                del lines[number]
    return sum(bool(line.strip()) and not line.lstrip().startswith("#") for line in lines.values())


def lines_of(files) -> int:
    return sum(count_code_lines((PACKAGE / file).read_text(encoding="utf-8")) for file in files)


def loaded_by(node) -> set[str]:
    """Return the files of the modules that a node has logged under PYTHONVERBOSE."""
    return set(map(file_of, re.findall(r"import '(raclette\b[\w.]*)' #", node.log.read_text())))


@pytest.mark.live
@pytest.mark.end_to_end
def test_validator_loads_the_listed_modules_and_rpc_adds_no_ledger(tmp_path, monkeypatch):
    network = LocalNetwork(NetworkPlan(tmp_path, nodes=2, protocol="pbft", ledger="bank", accounts=2))
    with_rpc, validator = network.nodes

    async def pay():
        """Execute a transfer, which needs the votes of both nodes."""
        try:
            await network.tracker.spawn()
            monkeypatch.setenv("PYTHONVERBOSE", "1")  # unlike in the launcher, so each node gets its own interpreter
            with monkeypatch.context() as patch:
                patch.setenv("RACLETTE_RPC__ENABLED", "false")
                await validator.spawn()
            await with_rpc.start()
            (raw,) = sample_transfers(1, 0, network.genesis.chain_id, accounts=2)
            sent = await with_rpc.client.call("eth_sendRawTransaction", "0x" + raw.hex())
            receipt = partial(with_rpc.client.call, "eth_getTransactionReceipt", sent)
            await until(lambda: network.check() or receipt(), "the transfer", seconds=START_TIMEOUT_S, every=0.05)
        finally:
            await network.stop()

    asyncio.run(pay())
    loaded = loaded_by(validator) | {"__main__.py"}  # which Python runs without importing it
    assert len(FILES) == len(LISTED), "a file is listed twice"
    assert sorted(loaded - LISTED) == [], "add these to validator_modules.txt"
    assert sorted(LISTED - loaded) == [], "delete these from validator_modules.txt"

    added = loaded_by(with_rpc) - LISTED
    assert {file for file in added if file.startswith(("ledgers/", "protocols/"))} == FORMATS_OF_RPC
    (stated,) = re.findall(r"loads about ([\d,]+) lines", (ROOT / "SECURITY.md").read_text())
    assert int(stated.replace(",", "")) == pytest.approx(lines_of(LISTED | added), rel=ROUNDING)


@pytest.mark.slow
def test_listed_modules_import_nothing_else_on_rare_paths():
    """A function's import would escape the test above, which runs only the usual path."""
    imported = set()
    for file in LISTED:
        for function in ast.walk(ast.parse((PACKAGE / file).read_text())):
            if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef):
                modules = (node.module for node in ast.walk(function) if isinstance(node, ast.ImportFrom))
                imported |= {file_of(module) for module in modules if module.startswith("raclette")}
    assert imported & LISTED
    assert sorted(file for file in imported - LISTED if not file.startswith(ON_USE)) == []


def test_explanations_cost_no_lines():
    plain = 'def greet():\n    return """Hello,\n    world"""\n'
    explained = plain.replace(":\n", ':  # why\n    """Greet.\n\n    At length.\n    """\n\n    # A reason.\n')
    assert count_code_lines(plain) == count_code_lines('"""A module."""\n\n' + explained) == 3
