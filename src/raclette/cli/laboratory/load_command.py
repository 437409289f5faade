"""Command `raclette lab load`: a load test of real processes with their ledger's typical transactions.

The transactions come from `ledgers.samples`, as in the simulator. Reports throughput, latency from submission to
inclusion, and the messages and bytes of each kind that the nodes sent.
"""

import asyncio
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.chain.presets import SAMPLE_ACCOUNTS
from raclette.cli.commands import examples
from raclette.cli.laboratory.load import ClosedLoop, percentiles
from raclette.cli.output import Json, console, one_line_errors, print_json
from raclette.cli.tables import print_table
from raclette.deploy.cpu_readings import used_per
from raclette.deploy.local_network import LocalNetwork, NetworkPlan
from raclette.ledgers import unknown_ledger
from raclette.ledgers.samples import Demand, check_outputs, sample_parameters, sample_transactions, sample_turns_of
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.protocols import find_protocol

# The seed from which the transactions' amounts, receivers and choices are drawn.
SEED = 1


@dataclass(frozen=True)
class LoadPlan:
    """A load test: `accounts` accounts send `count` transactions to `nodes` nodes, at most `outstanding` at a time.

    `outputs` is the number of recipients of each payment on the UTXO ledger `coins`.
    """

    protocol: str
    ledger: str
    nodes: int
    count: int
    outstanding: int
    accounts: int
    outputs: int

    def check(self) -> None:
        """Raise ConfigError if the plan is invalid."""
        find_protocol(self.protocol)
        if problem := unknown_ledger(self.ledger):
            raise ConfigError(f"--ledger: {problem}")
        check_outputs(self.ledger, (self.outputs, self.outputs))  # (minimum, maximum)


@examples(
    "raclette lab load",
    "raclette lab load --ledger coins --outputs 20",
    "raclette lab load --ledger poll --protocol senate --count 500",
    "raclette lab load --protocol nakamoto --ledger data --json",
)
@one_line_errors
def load(
    protocol: Annotated[str, typer.Option(help="Consensus protocol: see `raclette protocols`.")] = DEFAULT_PROTOCOL,
    ledger: Annotated[str, typer.Option(help="Ledger: see `raclette ledger list`. It decides what is sent.")] = "bank",
    nodes: Annotated[int, typer.Option("--nodes", "-n", min=1, max=64, help="Nodes, each a process.")] = 4,
    count: Annotated[int, typer.Option(min=1, help="Transactions to send.")] = 2_000,
    outstanding: Annotated[int, typer.Option(min=1, help="Maximum number of transactions in flight.")] = 200,
    accounts: Annotated[int, typer.Option(min=1, max=SAMPLE_ACCOUNTS, help="Accounts that sign in turn.")] = 100,
    outputs: Annotated[int, typer.Option(min=1, help="With --ledger coins: recipients of each payment.")] = 1,
    keep: Annotated[Path | None, typer.Option(help="Keep the nodes' folders here (configs, logs, databases).")] = None,
    json: bool = Json,
) -> None:
    """Load a network of real processes with the transactions of its ledger: rate, latency, bytes by kind of message."""
    from raclette.sim.measured_code import measured_code

    plan = LoadPlan(protocol, ledger, nodes, count, outstanding, accounts, outputs)
    plan.check()
    # Load any custom protocol or ledger. The nodes load it from its files, so `send_to` warns if it depends on Python
    # objects that exist only in this process. Nothing is sent.
    measured_code([protocol], [ledger]).send_to("real nodes")
    if keep is not None:
        result = asyncio.run(measure(plan, keep))
    else:
        with tempfile.TemporaryDirectory(prefix="raclette-load-") as folder:
            result = asyncio.run(measure(plan, Path(folder)))
    if json:
        print_json(result)
    else:
        show(result)


async def measure(plan: LoadPlan, folder: Path) -> dict[str, Any]:
    """Start the network, send everything, and count. Raises LoadFailed, ProcessFailed, ConfigError."""
    network_plan = NetworkPlan(
        folder,
        nodes=plan.nodes,
        protocol=plan.protocol,
        ledger=plan.ledger,
        accounts=plan.accounts,
        ledger_parameters=sample_parameters(plan.ledger, plan.accounts, plan.count),
    )
    async with LocalNetwork(network_plan) as network:
        demand = Demand(plan.count, SEED, plan.accounts, outputs=(plan.outputs, plan.outputs))
        transactions = sample_transactions(network.genesis, demand)
        senders = sample_turns_of(plan.ledger, plan.count, plan.accounts)  # each transaction's account index
        clients = [node.client for node in network.nodes]
        generator = ClosedLoop(clients, transactions, senders, plan.outstanding)
        start, cpu = time.perf_counter(), network.cpu_seconds()
        await generator.run(clients[0])  # the first node is watched for commits
        seconds, cpu_after = time.perf_counter() - start, network.cpu_seconds()
        # Imported late, because these modules take as long to import as all the others.
        from raclette.lab.testbed.observe import count_frames
        from raclette.sim.record import RunRecord

        record = RunRecord(protocol=plan.protocol, seed=SEED, nodes=plan.nodes, fidelity="processes")
        await count_frames(network.nodes, record)  # fills `sent` and `sent_bytes` from the nodes' metrics
        height = int(await clients[0].call("eth_blockNumber"), 16)
    last_commit_at = max(when for when, _ in generator.committed)
    p50, p99 = percentiles([latency for _, latency in generator.committed])
    return {
        "protocol": plan.protocol,
        "ledger": plan.ledger,
        "nodes": plan.nodes,
        "transactions": len(generator.committed),
        "transaction_bytes": sum(map(len, transactions)) // len(transactions),
        "height": height,
        "committed_per_s": len(generator.committed) / (last_commit_at - start),
        "p50_ms": p50,
        "p99_ms": p99,
        # Seconds per million transactions are microseconds per transaction.
        "cpu_us_per_transaction": used_per(len(generator.committed) / 1e6, cpu, cpu_after),
        "seconds": seconds,
        "messages": {kind: sum(by_node) for kind, by_node in sorted(record.sent.items())},
        "bytes": {kind: sum(by_node) for kind, by_node in sorted(record.sent_bytes.items())},
    }


def show(result: dict[str, Any]) -> None:
    """Print the result as text."""
    cpu = result["cpu_us_per_transaction"]
    console.print(
        f"{result['transactions']:,} transactions of {result['ledger']} ({result['transaction_bytes']:,} bytes each) "
        f"on {result['nodes']} {result['protocol']} nodes: {result['committed_per_s']:,.0f} a second, latency "
        f"p50 {result['p50_ms']:.0f} ms, p99 {result['p99_ms']:.0f} ms, {result['height']} blocks, "
        + ("CPU time not measured" if cpu is None else f"{cpu:.0f} us of CPU each")
    )
    kinds = sorted(result["bytes"], key=lambda kind: -result["bytes"][kind])
    rows = ((kind, f"{result['messages'].get(kind, 0):,}", f"{result['bytes'][kind]:,}") for kind in kinds)
    print_table("messages sent", ("kind", "count", "bytes"), rows)
