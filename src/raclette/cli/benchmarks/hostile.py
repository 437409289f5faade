"""`raclette lab bench hostile`: latency of payments beside hostile peers and RPC clients at their limits.

The benchmark starts a local network and times payments at its first node, at first without load. It then repeats this
under each *load*: one kind of abusive traffic from `hostile_peers` or `hostile_clients`, sent by a subprocess.
"""

import asyncio
import pickle
import sys
import tempfile
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from subprocess import PIPE
from typing import Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.output import VERDICT_FAILED, Json, one_line_errors, print_json
from raclette.cli.tables import print_table
from raclette.deploy.cpu_readings import used_per
from raclette.primitives.errors import ConfigError
from raclette.system.interpreters import python_command

# Allowed payment latency: this multiple of the idle latency plus this many milliseconds.
ALLOWED_FACTOR, ALLOWED_EXTRA_MS = 5, 20
# Blocks made before measuring, for loads that request old blocks.
HISTORY_BLOCKS = 200
COLUMNS = ("load", "median (ms)", "99th percentile (ms)", "allowed (ms)", "payments", "node's CPU (%)")
# Wait between the start of a load and the measurement, in which the load's peers connect.
SETTLE_S = 1.0


@examples(
    "raclette lab bench hostile",
    "raclette lab bench hostile --load headers --load transactions --json",
    "raclette lab bench hostile --nodes 4 --seconds 20",
)
@one_line_errors
def hostile(
    load: Annotated[list[str] | None, typer.Option(help="Measure this load only. Can be repeated.")] = None,
    seconds: Annotated[float, typer.Option(min=0.1, help="How long to measure beside each load.")] = 5.0,
    nodes: Annotated[int, typer.Option(min=1, help="Validators, each a process. The first one gets the load.")] = 1,
    history: Annotated[int, typer.Option(min=1, max=10_000, help="Blocks to make first.")] = HISTORY_BLOCKS,
    json: bool = Json,
) -> None:
    """Measure the latency of single payments, idle and under each kind of hostile load.

    Peers send cheap requests, worthless transactions and false claims, stay silent, or read nothing. RPC clients send
    forms, large bodies, WebSocket messages, pipelined requests and slow queries, or do not read responses and
    notifications.

    Fails if the median is more than five times that of the idle node plus 20 ms. The load runs in a separate process.
    """
    loads = _loads()
    names = load or list(loads)
    for name in names:
        if name not in loads:
            raise ConfigError(f"--load: {name!r} is unknown; accepted: {', '.join(loads)}")
    result = asyncio.run(_measure(names, seconds, nodes, history))
    if json:
        print_json(result)
    else:
        keys = ("p50_ms", "p99_ms", "allowed_ms", "payments", "cpu_percent")
        rows = [
            [name, *("-" if row[key] is None else f"{row[key]:,.1f}" for key in keys)]
            for name, row in (("none", result["idle"]), *result["loads"].items())
        ]
        print_table("payments beside hostile load", COLUMNS, rows, numbers=COLUMNS[1:])
    if not result["within_limits"]:
        raise typer.Exit(VERDICT_FAILED)


def _loads() -> dict[str, Any]:
    """Return the loads of peers and of RPC clients by name."""
    from raclette.cli.benchmarks import hostile_clients, hostile_peers

    return {**hostile_peers.LOADS, **hostile_clients.LOADS}


async def _measure(names: Sequence[str], seconds: float, nodes: int, history: int) -> dict[str, Any]:
    from raclette.cli.benchmarks.hostile_peers import Target
    from raclette.cli.laboratory.load import percentiles, single_requests
    from raclette.deploy.local_network import LocalNetwork, NetworkPlan
    from raclette.ledgers.bank.samples import sample_transfers
    from raclette.live.transport.contract import ChainIdentity

    with tempfile.TemporaryDirectory(prefix="raclette-hostile-") as folder:
        async with LocalNetwork(NetworkPlan(Path(folder), nodes=nodes, ledger="evm", accounts=2)) as network:
            await network.linked()
            node, chain_id, next_nonce = network.nodes[0], network.genesis.chain_id, 0

            async def pay(count: int) -> list[float]:
                """Send payments one at a time, and return their latencies."""
                nonlocal next_nonce
                transfers = sample_transfers(count, 1, chain_id, accounts=1, first_nonce=next_nonce)
                next_nonce += count
                return await single_requests(node.client, transfers)

            async def measure_payments(duration_s: float) -> dict[str, Any]:
                loop = asyncio.get_running_loop()
                latencies: list[float] = []
                start, cpu_before = loop.time(), node.cpu_seconds()
                while loop.time() < start + duration_s or len(latencies) < 2:
                    latencies += await pay(1)
                median, p99 = percentiles(latencies)
                # CPU seconds per hundredth of the elapsed time are a percentage of one core.
                cpu = used_per((loop.time() - start) / 100, cpu_before, node.cpu_seconds())
                return {"p50_ms": median, "p99_ms": p99, "payments": len(latencies), "cpu_percent": cpu}

            await pay(history)
            idle = await measure_payments(seconds)
            allowed = ALLOWED_FACTOR * idle["p50_ms"] + ALLOWED_EXTRA_MS
            head = int(await node.client.call("eth_blockNumber"), 16)
            # The loads get the hashes of the genesis block, which identifies the chain, and of the newest blocks.
            numbers = [0, *range(max(1, head - 40), head + 1)]
            rpc_blocks = [await node.client.call("eth_getBlockByNumber", hex(number), False) for number in numbers]
            blocks = tuple(bytes.fromhex(block["hash"][2:]) for block in rpc_blocks)
            target = Target(node.host, node.port, node.rpc_url, ChainIdentity(chain_id, blocks[0]), blocks)
            loads = {}
            for name in names:
                async with _under_load(name, target):
                    loads[name] = await measure_payments(seconds) | {"allowed_ms": allowed}
    within = all(row["p50_ms"] <= allowed for row in loads.values())
    return {"idle": idle | {"allowed_ms": allowed}, "loads": loads, "nodes": nodes, "within_limits": within}


@asynccontextmanager
async def _under_load(name: str, target: Any) -> AsyncIterator[None]:
    """Run this load in a process while the context lasts. Raises ProcessFailed."""
    from raclette.deploy.local_network import START_TIMEOUT_S, ProcessFailed

    command = python_command("-c", f"from {__name__} import run_load; run_load()")
    process = await asyncio.create_subprocess_exec(*command, stdin=PIPE, stdout=PIPE)
    assert process.stdin is not None
    assert process.stdout is not None
    try:
        process.stdin.write(pickle.dumps((name, target)))
        has_begun = b""
        with suppress(TimeoutError):
            has_begun = await asyncio.wait_for(process.stdout.readline(), START_TIMEOUT_S)
        if not has_begun:
            raise ProcessFailed(f"the load {name} did not start within {START_TIMEOUT_S:.0f} s")
        await asyncio.sleep(SETTLE_S)
        yield
    finally:
        with suppress(ProcessLookupError):
            process.terminate()
        await process.wait()


def run_load() -> None:
    """Run in the subprocess: read a load's name and target from standard input, and send it until terminated."""
    name, target = pickle.load(sys.stdin.buffer)
    print(name, flush=True)  # `_under_load` waits for this line
    asyncio.run(_loads()[name](target))
