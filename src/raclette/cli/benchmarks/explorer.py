"""Command `raclette lab bench explorer`: the node's CPU cost of serving the explorer.

The explorer is the node's web interface. The benchmark builds a development chain in this process, times each kind of
page, and then serves *viewers*: connections that receive the live page's stream of updates.
"""

import asyncio
import time
from typing import TYPE_CHECKING, Annotated, Any

import typer

from raclette.cli.benchmarks.commands import show
from raclette.cli.commands import examples
from raclette.cli.output import Json, console, one_line_errors
from raclette.system.interpreters import python_command

if TYPE_CHECKING:
    from raclette.dev.backend import DevBackend
    from raclette.explorer import Explorer
    from raclette.rpc.http.site import PageRequest

# Design targets, on one core.
PAGE_MS_TARGET, FIRST_MS_TARGET, LIVE_SHARE_TARGET = 50, 1_000, 0.05
# Timed renderings of each page, after one for warm-up.
RENDERINGS = 20
# Seconds of live viewing, with one block per second.
LIVE_S = 10
# Viewers run in a separate process, so only the server's time is measured.
_VIEWERS_SCRIPT = """
import socket, sys, select
host, port, count = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
viewers = [socket.create_connection((host, port)) for _ in range(count)]
for viewer in viewers:
    viewer.sendall(f"GET /explorer/live HTTP/1.1\\r\\nHost: {host}\\r\\n\\r\\n".encode())
print("here", flush=True)
while True:
    for viewer in select.select(viewers, [], [])[0]:
        if not viewer.recv(1 << 20):
            sys.exit()
"""


@examples("raclette lab bench explorer", "raclette lab bench explorer --blocks 5000 --json")
@one_line_errors
def explorer(
    blocks: Annotated[int, typer.Option(min=10, help="Height of the chain.")] = 100_000,
    viewers: Annotated[int, typer.Option(min=1, max=100, help="Number of live viewers.")] = 20,
    json: bool = Json,
) -> None:
    """Measure the CPU time of the explorer's pages and of live viewers while blocks arrive."""
    from raclette.system.loop import run_loop

    result = run_loop(_measure(blocks, viewers, show_progress=not json))
    show(result, json, f"explorer of {blocks:,} blocks, {viewers} viewers")


async def _measure(blocks: int, viewers: int, *, show_progress: bool) -> dict[str, Any]:
    from raclette.dev.backend import DevBackend
    from raclette.dev.chain import DevChain
    from raclette.dev.rpc_table import Plan, make_genesis

    backend = DevBackend(DevChain(make_genesis(Plan())))
    for step in range(10):
        await backend.mine_many(blocks // 10)
        if show_progress:
            console.print(f"made {(step + 1) * (blocks // 10):,} blocks", style="dim")
    payment = await _pay(backend)
    pages, first_ms = await _time_pages(backend, payment)
    slowest = max(pages.values())
    live = await _measure_viewers(backend, viewers)
    return {
        "page_ms": pages,
        "slowest_page_ms": slowest,
        "slowest_page_ms_target": PAGE_MS_TARGET,
        "first_page_ms": first_ms,
        "first_page_ms_target": FIRST_MS_TARGET,
        "viewers_share_of_a_core": live,
        "viewers_share_of_a_core_target": LIVE_SHARE_TARGET,
    }


async def _pay(backend: DevBackend) -> tuple[str, str]:
    """Submit one transaction; return its hash and sender."""
    from raclette.chain.transaction import sign_transaction
    from raclette.dev.rpc_table import keys_of

    key, other = keys_of(backend.dev.genesis)[:2]
    chain_id = backend.dev.genesis.chain_id
    raw = sign_transaction(key, chain_id=chain_id, nonce=0, to=other.address, value=1, gas=21_000, max_fee=10**10)
    return f"0x{(await backend.submit(raw)).hex()}", f"0x{key.address.hex()}"


async def _time_pages(backend: DevBackend, payment: tuple[str, str]) -> tuple[dict[str, float], float]:
    """Return the CPU milliseconds of each page by name, and the CPU milliseconds of the very first request."""
    from raclette.explorer import Explorer
    from raclette.rpc.config import RpcLimits
    from raclette.rpc.feed import Feed
    from raclette.rpc.filters import Filters
    from raclette.rpc.http.loop_time_budget import LoopTimeBudget
    from raclette.rpc.http.site import PageRequest
    from raclette.rpc.lookup import Lookup
    from raclette.rpc.table import Context

    context = Context(backend, RpcLimits(), Lookup(), Filters(Feed(backend, LoopTimeBudget())))
    site = Explorer()
    transaction_hash, sender = payment
    paths = {"now": "", "blocks": "blocks", "block": "block/latest", "consensus": "consensus", "network": "network"}
    paths |= {"transaction": f"transaction/{transaction_hash}", "account": f"account/{sender}"}
    first_ms = await _mean_cpu_ms(site, PageRequest("", {}, context), times=1)
    page_ms = {}
    for name, path in paths.items():
        request = PageRequest(path, {}, context)
        await site.answer(request)
        page_ms[name] = await _mean_cpu_ms(site, request, RENDERINGS)
    context.lookup.close()
    return page_ms, first_ms


async def _mean_cpu_ms(site: Explorer, request: PageRequest, times: int) -> float:
    began = time.process_time()
    for _ in range(times):
        page = await site.answer(request)
        if page.status != 200:
            raise RuntimeError(f"{request.path}: status {page.status}")
    return round(1000 * (time.process_time() - began) / times, 2)


async def _measure_viewers(backend: DevBackend, viewers: int) -> float:
    """Return the share of a core that the server needs for the viewers at one block per second."""
    from raclette.explorer import Explorer
    from raclette.rpc.config import RpcConfig
    from raclette.rpc.http.server import RpcServer

    server = RpcServer(backend, RpcConfig(port=0), site=Explorer())
    host, port = await server.start()
    viewer_process = await asyncio.create_subprocess_exec(
        *python_command("-c", _VIEWERS_SCRIPT, host, str(port), str(viewers)), stdout=asyncio.subprocess.PIPE
    )
    try:
        if viewer_process.stdout is not None:
            await viewer_process.stdout.readline()  # wait until all viewers have sent their requests
        await asyncio.sleep(1)  # the first update costs more, and is not counted
        began = time.process_time()
        for _ in range(LIVE_S):
            await backend.mine()
            await asyncio.sleep(1)
        return round((time.process_time() - began) / LIVE_S, 4)
    finally:
        viewer_process.kill()
        await viewer_process.wait()
        await server.stop()
