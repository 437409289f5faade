"""Command `raclette lab bench join`: sizes of a long chain, and the times to join it and to start again."""

import asyncio
import json as json_module
import os
import resource
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Annotated, Any

import typer

from raclette.cli.benchmarks.commands import show
from raclette.cli.commands import examples
from raclette.cli.output import Json, one_line_errors
from raclette.cli.progress_bars import progress_bar
from raclette.primitives.errors import ConfigError

if TYPE_CHECKING:
    from raclette.deploy.local_network import LocalNode

JOIN_CPU_S_TARGET, START_S_TARGET = 60, 2
# Starts after the first, which may compile machine code.
STARTS = 3
_NAMES = {
    "database_mb": "database with all blocks (MB)",
    "joined_database_mb": "database after the join (MB)",
    "snapshot_mb": "snapshot (MB)",
    "join_s": "join (s)",
    "join_cpu_s": "join, processor time (s)",
    "join_cpu_s_target": "the same, at most (s)",
    "start_s": "later start (s)",
    "start_cpu_s": "later start, processor time (s)",
    "start_s_target": "later start, at most (s)",
}


@examples("raclette lab bench join", "raclette lab bench join --blocks 200000 --folder long-chain --json")
@one_line_errors
def join(
    blocks: Annotated[int, typer.Option(min=2049, help="Blocks of the chain, each with one transfer.")] = 20_000,
    accounts: Annotated[int, typer.Option(min=1, help="Accounts, all funded by genesis.")] = 100_000,
    folder: Annotated[
        Path | None, typer.Option(help="Keep the chain here; a later run extends it (default: a temporary folder).")
    ] = None,
    json: bool = Json,
) -> None:
    """Build a PBFT chain with real certificates, serve it from a node, and measure `raclette join` and later starts.

    A start lasts until the node answers by RPC; the figure is the shortest of three.
    """
    with TemporaryDirectory(prefix="raclette-join-") as temporary:
        scratch = Path(temporary)
        kept = (folder or scratch).resolve() / f"chain-of-{accounts}-accounts"
        _build(kept, blocks, accounts)
        result = {"blocks": blocks, "accounts": accounts} | asyncio.run(_measure(kept, scratch, blocks))
    show(result, json, "joining by snapshot", _NAMES)


def _build(folder: Path, blocks: int, accounts: int) -> None:
    from raclette.chain.compiled_functions import enable_compiled_functions
    from raclette.cli.benchmarks.signed_chain import SignedChain, write_genesis
    from raclette.primitives.gc_tuning import collect_seldom

    enable_compiled_functions()
    collect_seldom()
    folder.mkdir(parents=True, exist_ok=True)
    if not (folder / "genesis.json").exists():
        write_genesis(folder / "genesis.json", accounts)
    with closing(SignedChain(folder / "genesis.json", folder / "data", accounts)) as built, progress_bar() as progress:
        if built.chain.head.number > blocks:
            raise ConfigError(f"--blocks {blocks}: {folder} has {built.chain.head.number} already; name another folder")
        bar = progress.add_task("building blocks", total=blocks)
        while (done := built.chain.head.number) < blocks:
            progress.update(bar, completed=done)
            built.extend(min(100, blocks - done))


async def _measure(kept: Path, scratch: Path, blocks: int) -> dict[str, Any]:
    from raclette.deploy.local_network import ProcessFailed
    from raclette.deploy.ports import free_port

    port, joined, file = free_port(), scratch / "joined", scratch / "chain.snapshot"
    served = {"genesis": str(kept / "genesis.json"), "data_dir": str(kept / "data"), "active": False, "index": False}
    written, _, _ = _run(scratch, "db", "snapshot", str(kept / "data"), str(file))
    whole = _megabytes(kept / "data" / "db")
    server = await _started(scratch / "server", {"node": served}, port)
    try:
        said, seconds, cpu = _run(scratch, "join", f"127.0.0.1:{port}", "--folder", str(joined), "--from-snapshot")
        if said["sync"]["block"] != blocks:
            raise ProcessFailed(f"join took no snapshot of block {blocks}: {said['sync']}")
        size, starts = _megabytes(joined / "data" / "db"), [await _start_times(joined) for _ in range(1 + STARTS)][1:]
    finally:
        await server.client.close()
        await server.stop()
    return {
        "database_mb": whole,
        "joined_database_mb": size,
        "snapshot_mb": written["bytes"] / 1e6,
        "join_s": seconds,
        "join_cpu_s": cpu,
        "join_cpu_s_target": JOIN_CPU_S_TARGET,
        "start_s": min(elapsed for elapsed, _ in starts),
        "start_cpu_s": min((cpu for _, cpu in starts if cpu is not None), default=None),
        "start_s_target": START_S_TARGET,
    }


def _run(scratch: Path, *arguments: str) -> tuple[Any, float, float]:
    """Run a command with a wallet of its own; return its JSON, its seconds and its CPU seconds."""
    from raclette.deploy.local_network import ProcessFailed

    own = {"RACLETTE_WALLET": str(scratch / "wallet"), "RACLETTE_PASSPHRASE": "only for this benchmark"}
    before, began = resource.getrusage(resource.RUSAGE_CHILDREN), time.perf_counter()
    command = [sys.executable, "-m", "raclette", *arguments, "--json"]
    ended = subprocess.run(command, env=os.environ | own, capture_output=True, encoding="utf-8", check=False)
    after, seconds = resource.getrusage(resource.RUSAGE_CHILDREN), time.perf_counter() - began
    if ended.returncode:
        raise ProcessFailed(f"raclette {' '.join(arguments)}: {ended.stderr or ended.stdout}")
    return json_module.loads(ended.stdout), seconds, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


async def _started(folder: Path, sections: dict[str, Any], port: int = 0) -> "LocalNode":
    """Start a node with these settings, on free ports."""
    from raclette.deploy.local_network import LocalNode, write_toml

    folder.mkdir(exist_ok=True)
    node = LocalNode(folder.name, folder, bytes(32), "127.0.0.1")
    node.forks = False  # an operator's start includes the imports
    network = sections.get("network", {}) | {"listen": f"127.0.0.1:{port}"}
    write_toml(folder / "node.toml", sections | {"network": network, "rpc": {"listen": f"127.0.0.1:{node.rpc_port}"}})
    try:
        await node.start()
    except BaseException:
        await node.client.close()
        await node.stop()
        raise
    return node


async def _start_times(folder: Path) -> tuple[float, float | None]:
    """Return the seconds and the CPU seconds until the folder's node answers."""
    from raclette.store.text_files import read_toml

    began = time.perf_counter()
    node = await _started(folder, read_toml(folder / "node.toml"))
    times = time.perf_counter() - began, node.cpu_seconds()
    await node.client.close()
    await node.stop()
    return times


def _megabytes(folder: Path) -> float:
    return sum(file.stat().st_size for file in folder.iterdir()) / 1e6
