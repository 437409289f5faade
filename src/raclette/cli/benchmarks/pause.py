"""Command `raclette lab bench pause`: the longest pause after one of four validators is killed."""

import asyncio
import tempfile
import time
from collections.abc import Iterable
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from raclette.cli.commands import examples
from raclette.cli.output import Json, errors, one_line_errors, print_json
from raclette.cli.tables import print_table

if TYPE_CHECKING:
    from raclette.deploy.local_network import LocalNetwork

VALIDATORS = 4
# Transfers under load: the seconds between two, their number, and how many precede the kill.
INTERVAL_S, TRANSFERS, TRANSFERS_BEFORE_KILL = 0.1, 50, 10
# Idle network: the seconds without a transfer before the kill, and the transfers after it, one for each leader.
IDLE_S, IDLE_TRANSFERS = 1.0, 4


@examples("raclette lab bench pause", "raclette lab bench pause --protocol hotstuff --validator 0 --json")
@one_line_errors
def pause(
    protocol: Annotated[
        list[str] | None, typer.Option(help="Only this protocol; repeatable (default: all with a fixed committee).")
    ] = None,
    validator: Annotated[
        int | None, typer.Option(min=0, max=VALIDATORS - 1, help="Kill only this one (default: each in turn).")
    ] = None,
    json: bool = Json,
) -> None:
    """Measure the longest time in which a transfer waits and none is committed, after a validator is killed.

    Each case starts four processes with a new network's settings and takes about ten seconds. The validator gets
    SIGKILL, under ten transfers a second or on an idle network, and stays down.
    """
    from raclette.protocols import PROTOCOLS, find_protocol
    from raclette.sim.measured_code import measured_code

    names = protocol or [name for name, known in PROTOCOLS.items() if known.has_fixed_committee]
    for name in names:
        find_protocol(name)  # raises for an unknown name
    # Load custom protocols, and warn if the node processes will not see objects of this program.
    measured_code(names).send_to("real nodes")
    killed = range(VALIDATORS) if validator is None else [validator]
    cases, pauses = list(product(names, killed)), []
    for number, (name, victim) in enumerate(cases, 1):
        errors.print(f"{number} of {len(cases)}: {name}, validator {victim}", markup=False, highlight=False)
        pauses.append([asyncio.run(_measure_on_new_network(name, victim, idle=idle)) for idle in (False, True)])
    rows = [(*case, round(busy, 2), round(idle, 2)) for case, (busy, idle) in zip(cases, pauses, strict=True)]
    longest = max(max(busy_s, idle_s) for _, _, busy_s, idle_s in rows)
    if json:
        keys = ("protocol", "validator", "under_load_s", "idle_s")
        print_json({"longest_pause_s": longest, "cases": [dict(zip(keys, row, strict=True)) for row in rows]})
    else:
        columns = ("protocol", "killed validator", "under load (s)", "idle (s)")
        print_table(f"longest pause: {longest} s", columns, rows, numbers=columns[1:])


async def _measure_on_new_network(protocol: str, victim: int, *, idle: bool) -> float:
    from raclette.deploy.local_network import LocalNetwork, NetworkPlan

    with tempfile.TemporaryDirectory(prefix="raclette-pause-") as folder:
        async with LocalNetwork(NetworkPlan(Path(folder), nodes=VALIDATORS, protocol=protocol)) as network:
            await network.linked()
            return await measure_pause(network, victim, idle=idle)


async def measure_pause(network: LocalNetwork, victim: int, *, idle: bool) -> float:
    """Kill a node of a new network and send transfers to the others in turn; return the longest pause in seconds.

    Raises RpcError if a transfer is not committed within 20 s.
    """
    from raclette.ledgers.bank.samples import sample_transfers

    clients = [node.client for index, node in enumerate(network.nodes) if index != victim]
    signed_transfers = sample_transfers(TRANSFERS, seed=1, chain_id=network.genesis.chain_id, accounts=TRANSFERS)

    async def pay(number: int, delay: float = 0.0) -> tuple[float, float]:
        await asyncio.sleep(delay)
        sent = time.perf_counter()
        await clients[number % len(clients)].call("eth_sendRawTransactionSync", "0x" + signed_transfers[number].hex())
        return sent, time.perf_counter()

    async def kill(delay: float) -> None:
        await asyncio.sleep(delay)
        await network.nodes[victim].kill()

    await pay(0)  # not measured; shows that the network commits
    if idle:
        await kill(IDLE_S)
        return longest_pause([await pay(1 + number, INTERVAL_S) for number in range(IDLE_TRANSFERS)])
    payments = asyncio.gather(*(pay(number, number * INTERVAL_S) for number in range(1, TRANSFERS)))
    await kill(TRANSFERS_BEFORE_KILL * INTERVAL_S)
    return longest_pause(await payments)


def longest_pause(transfers: Iterable[tuple[float, float]]) -> float:
    """Return the longest time in which a transfer waited and none was committed.

    Each transfer is (time sent, time committed). Every commit ends a pause. That pause began at the previous commit, or
    when the oldest transfer still pending was sent, whichever is later.
    """
    times = list(transfers)
    first_sent, _ = min(times)
    commit_times = sorted(end for _, end in times)
    return max(
        end - max(previous, min(sent for sent, committed in times if committed >= end))
        for previous, end in zip([first_sent, *commit_times], commit_times, strict=False)
    )
