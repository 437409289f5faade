"""Command `raclette lab bench join`: sizes of long chains, and the times to join, start, check and restore.

How long does a new operator wait for a usable node? Two chains are written directly to disk, without running consensus,
and then served to real node processes:

- `_measure`: a chain with many accounts, which a new node joins by downloading a snapshot of the state.
- `_measure_old`: the *old chain*, which imitates a mostly idle network. A new node fetches all its blocks, and the
  figures are extrapolated to a year.

A `chain_folder` holds genesis.json and data/, and survives with --folder. Everything in `scratch` is deleted.
"""

import asyncio
import json as json_module
import os
import shutil
import subprocess
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Annotated, Any

import typer

from raclette.cli.benchmarks.commands import show
from raclette.cli.commands import examples
from raclette.cli.output import Json, one_line_errors
from raclette.cli.progress_bars import progress_bar
from raclette.primitives.errors import ConfigError
from raclette.system.interpreters import python_command
from raclette.system.usage import cpu_seconds_of_children

if TYPE_CHECKING:
    from raclette.deploy.local_network import LocalNode

# Goals in seconds. They are only printed beside the figures: missing one is no failure.
JOIN_CPU_S_TARGET, START_S_TARGET = 60, 2
# Timed starts of a node. One more start precedes them and is not counted, since it may compile machine code.
STARTS = 3
# The old chain: its accounts, and its blocks for each transfer.
OLD_ACCOUNTS, OLD_BLOCKS_PER_TRANSFER = 100, 100
YEAR_MS = 365 * 86_400_000
# How often a syncing node is polled, and how long it may get no new block before the benchmark fails.
POLL_INTERVAL_S, STALL_TIMEOUT_S = 0.2, 120
# Labels of the result's keys in the text output.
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
    "old_blocks": "old chain, blocks",
    "old_database_mb": "old chain, database (MB)",
    "old_fetch_s": "old chain, fetch (s)",
    "old_check_s": "old chain, db check (s)",
    "old_restore_s": "old chain, db restore (s)",
    "year_database_gb": "extrapolated to a year, database (GB)",
    "year_fetch_min": "extrapolated to a year, fetch (min)",
    "year_check_min": "extrapolated to a year, db check (min)",
    "year_restore_min": "extrapolated to a year, db restore (min)",
}


@examples("raclette lab bench join", "raclette lab bench join --blocks 200000 --folder long-chain --json")
@one_line_errors
def join(
    # A node joins an unpruned chain by snapshot only if it is longer than the 2,048 ancestors that a snapshot includes.
    blocks: Annotated[int, typer.Option(min=2049, help="Blocks of the chain, each with one transfer.")] = 20_000,
    accounts: Annotated[int, typer.Option(min=1, help="Accounts, all funded by genesis.")] = 100_000,
    folder: Annotated[
        Path | None, typer.Option(help="Keep the chains here; a later run extends them (default: a temporary folder).")
    ] = None,
    json: bool = Json,
    old_blocks: Annotated[int, typer.Option(min=0, help="Blocks of the old chain; 0 omits it.")] = 20_000,
) -> None:
    """Build a PBFT chain with real certificates, serve it from a node, and measure `raclette join` and later starts.

    A start lasts until the node answers by RPC; the figure is the shortest of three.
    The old chain is that of a new evm network, with a transfer in every hundredth block. A node fetches all of it, and
    its database is checked and restored. The figures for a year also multiply fixed costs, which weigh less with more
    --old-blocks.
    """
    with TemporaryDirectory(prefix="raclette-join-") as temporary:
        scratch = Path(temporary)
        chain_folder = (folder or scratch).resolve() / f"chain-of-{accounts}-accounts"
        _build(chain_folder, blocks, accounts)
        result = {"blocks": blocks, "accounts": accounts} | asyncio.run(_measure(chain_folder, scratch, blocks))
        if old_blocks:
            old = chain_folder.with_name("old-chain")
            _build(old, old_blocks, OLD_ACCOUNTS, "evm", OLD_BLOCKS_PER_TRANSFER)
            result |= _measure_old(old, scratch, old_blocks)
    show(result, json, "joining", _NAMES)


def _build(folder: Path, blocks: int, accounts: int, ledger: str = "bank", every: int = 1) -> None:
    """Create or extend the chain in `folder` to `blocks` blocks, with one transfer per `every` blocks."""
    from raclette.chain.compiled_functions import enable_compiled_functions
    from raclette.cli.benchmarks.signed_chain import SignedChain, write_genesis
    from raclette.primitives.gc_tuning import collect_seldom

    enable_compiled_functions()  # this and rarer garbage collection speed up the building
    collect_seldom()
    folder.mkdir(parents=True, exist_ok=True)
    if not (folder / "genesis.json").exists():
        write_genesis(folder / "genesis.json", accounts, ledger)
    built = SignedChain(folder / "genesis.json", folder / "data", accounts, every)
    with closing(built), progress_bar() as progress:
        if built.chain.head.number > blocks:
            raise ConfigError(f"{folder} has {built.chain.head.number} blocks, more than {blocks}; name another folder")
        bar = progress.add_task("building blocks", total=blocks)
        while (done := built.chain.head.number) < blocks:
            progress.update(bar, completed=done)
            built.extend(min(100, blocks - done))  # 100 blocks for each update of the bar


async def _measure(chain_folder: Path, scratch: Path, blocks: int) -> dict[str, Any]:
    """Serve the chain from one node; measure how another joins from a snapshot, and how fast it then starts."""
    from raclette.deploy.local_network import ProcessFailed
    from raclette.deploy.ports import free_port

    port, joined, snapshot_file = free_port(), scratch / "joined", scratch / "chain.snapshot"
    server_settings = {
        "genesis": str(chain_folder / "genesis.json"),
        "data_dir": str(chain_folder / "data"),
        "active": False,  # propose no blocks, so that the chain keeps its length
        "index": False,  # build no index of transactions in the background
    }
    # This file only gives the size of a snapshot; the joining node gets its own from the server.
    snapshot_output, _, _ = _run_raclette(scratch, "db", "snapshot", str(chain_folder / "data"), str(snapshot_file))
    database_mb = _megabytes(chain_folder / "data" / "db")
    async with _running(scratch / "server", {"node": server_settings}, port):
        join_output, seconds, cpu = _run_raclette(
            scratch, "join", f"127.0.0.1:{port}", "--folder", str(joined), "--from-snapshot"
        )
        if join_output["sync"]["block"] != blocks:
            raise ProcessFailed(
                f"`raclette join` did not download the snapshot of block {blocks}: {join_output['sync']}"
            )
        size_mb = _megabytes(joined / "data" / "db")
        _warm_up, *starts = [await _start_times(joined) for _ in range(1 + STARTS)]
    return {
        "database_mb": database_mb,
        "joined_database_mb": size_mb,
        "snapshot_mb": snapshot_output["bytes"] / 1e6,
        "join_s": seconds,
        "join_cpu_s": cpu,
        "join_cpu_s_target": JOIN_CPU_S_TARGET,
        "start_s": min(elapsed for elapsed, _ in starts),
        "start_cpu_s": min((cpu for _, cpu in starts if cpu is not None), default=None),
        "start_s_target": START_S_TARGET,
    }


def _measure_old(chain_folder: Path, scratch: Path, blocks: int) -> dict[str, Any]:
    """Time a full sync, a database check and a restore of the old chain."""
    from raclette.deploy.genesis_defaults import IDLE_INTERVAL_MS

    shutil.copy(chain_folder / "genesis.json", scratch)  # the commands look for it beside the data folder
    fetched, backup = scratch / "fetched", str(scratch / "backup")
    seconds = {"fetch": asyncio.run(_fetch(chain_folder, fetched, blocks))}
    _, seconds["check"], _ = _run_raclette(scratch, "db", "check", str(fetched))
    _run_raclette(scratch, "db", "backup", str(fetched), backup)
    _, seconds["restore"], _ = _run_raclette(scratch, "db", "restore", backup, str(scratch / "restored"))
    # `years` is the time in which an idle network, with a block every IDLE_INTERVAL_MS, would make this chain.
    size_mb, years = _megabytes(fetched / "db"), blocks * IDLE_INTERVAL_MS / YEAR_MS
    return {
        "old_blocks": blocks,
        "old_database_mb": size_mb,
        **{f"old_{work}_s": taken for work, taken in seconds.items()},
        "year_database_gb": size_mb / 1000 / years,
        **{f"year_{work}_min": taken / 60 / years for work, taken in seconds.items()},
    }


async def _fetch(chain_folder: Path, folder: Path, blocks: int) -> float:
    """Return the seconds that a new node in `folder` needs for all blocks, counted from when its RPC answers."""
    from raclette.deploy.local_network import ProcessFailed
    from raclette.deploy.ports import free_port

    port, common = free_port(), {"genesis": str(chain_folder / "genesis.json"), "active": False}
    server_settings = common | {"data_dir": str(chain_folder / "data"), "index": False}
    async with _running(folder.with_name("old-server"), {"node": server_settings}, port) as server:
        node_id = (await server.client.call("raclette_status"))["nodeId"]
        sections = {"node": common | {"data_dir": str(folder)}, "network": {"peers": [f"{node_id}@127.0.0.1:{port}"]}}
        async with _running(folder, sections) as node:
            began = progressed_at = time.perf_counter()
            reached = 0
            while (height := int(await node.client.call("eth_blockNumber"), 16)) < blocks:
                if height > reached:
                    reached, progressed_at = height, time.perf_counter()
                elif time.perf_counter() - progressed_at > STALL_TIMEOUT_S:
                    raise ProcessFailed(
                        f"the new node has stayed at block {height} of {blocks} for {STALL_TIMEOUT_S} s"
                    )
                await asyncio.sleep(POLL_INTERVAL_S)
            return time.perf_counter() - began


def _run_raclette(scratch: Path, *arguments: str) -> tuple[Any, float, float]:
    """Run a command with a wallet of its own; return its JSON, its seconds and its CPU seconds."""
    from raclette.deploy.local_network import ProcessFailed

    environment = {"RACLETTE_WALLET": str(scratch / "wallet"), "RACLETTE_PASSPHRASE": "only for this benchmark"}
    before, began = cpu_seconds_of_children(), time.perf_counter()
    command = python_command("-m", "raclette", *arguments, "--json")
    process = subprocess.run(command, env=os.environ | environment, capture_output=True, encoding="utf-8", check=False)
    after, seconds = cpu_seconds_of_children(), time.perf_counter() - began
    if process.returncode:
        raise ProcessFailed(f"raclette {' '.join(arguments)}: {process.stderr or process.stdout}")
    return json_module.loads(process.stdout), seconds, after - before


@asynccontextmanager
async def _running(folder: Path, sections: dict[str, Any], port: int = 0) -> AsyncIterator[LocalNode]:
    """Run a node process, and yield it once its RPC answers.

    Overwrites the folder's node.toml with the tables `sections`. `port` is for peers; 0 picks a free one.
    """
    from raclette.deploy.local_network import LocalNode, write_toml

    folder.mkdir(exist_ok=True)
    # The key of zeros is a placeholder that never reaches the process.
    node = LocalNode(folder.name, folder, bytes(32), "127.0.0.1")
    node.forks = False  # use a new interpreter, not a forked one: an operator's start includes the imports
    network = sections.get("network", {}) | {"listen": f"127.0.0.1:{port}"}
    write_toml(folder / "node.toml", sections | {"network": network, "rpc": {"listen": f"127.0.0.1:{node.rpc_port}"}})
    try:
        await node.start()
        yield node
    finally:
        await node.client.close()
        await node.stop()


async def _start_times(folder: Path) -> tuple[float, float | None]:
    """Start and stop the folder's node; return the seconds and CPU seconds (None if unknown) until it answered."""
    from raclette.store.text_files import read_toml

    began = time.perf_counter()
    async with _running(folder, read_toml(folder / "node.toml")) as node:
        return time.perf_counter() - began, node.cpu_seconds()


def _megabytes(folder: Path) -> float:
    return sum(file.stat().st_size for file in folder.iterdir()) / 1e6
