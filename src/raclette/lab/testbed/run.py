"""One run of a scenario on real processes: start, load, faults, settling and verdict.

Input (`SimConfig`, with times in ns) and results have the simulator's form, so that real and simulated runs can be
compared. After the load and the faults, the network must *settle*: the nodes that `sim.liveness` requires
share a chain with all the clients' transactions.

The *wires* are the network between the processes; `wires.emulates` if they can delay and drop packets. The *tracker*
is the server that tells nodes their peers.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from raclette.deploy.links import Wires
from raclette.deploy.local_network import LocalNetwork, LocalNode, NetworkPlan
from raclette.lab.testbed.clients import Clients
from raclette.lab.testbed.faults import FaultPlan
from raclette.lab.testbed.kept_runs import cleared, marking
from raclette.lab.testbed.observe import RunObserver, count_frames
from raclette.lab.testbed.skipped import applied, not_done, tracker_policy
from raclette.lab.testbed.verdicts import Verdicts
from raclette.ledgers.samples import sample_transactions
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import declaration_of, find_protocol
from raclette.sim import measures
from raclette.sim.config import (
    SimConfig,
    demand_of,
    make_alloc,
    protocol_parameters,
    with_defaults,
    workload_parameters,
)
from raclette.sim.faults import quiet_from
from raclette.sim.liveness import Failure, Heights, LivenessJudge, advise_longer_run
from raclette.sim.models import make_model
from raclette.sim.record import RunRecord, fault_periods
from raclette.sim.simulate import conditions_of
from raclette.sim.world import node_ids
from raclette.wallet.client import RpcError, Unreachable

# Interval between checks of whether the network has settled.
POLL_INTERVAL_S = 0.1
# Under mining, the lowest head may be this many blocks above the heads' common ancestor in a settled network: short
# forks are normal, and on an overloaded machine all nodes may never show the same head at once.
APART_MAX = 2


@dataclass(frozen=True)
class RunResult:
    """Result of a run. `report` has the externally observable keys of `SimReport`, plus `wires` and `skipped`."""

    report: dict[str, Any]
    record: RunRecord


async def run_on_processes(
    config: SimConfig,
    folder: Path,
    wires: Wires,
    progress: Callable[[str], None] = lambda text: None,
    *,
    neighbours: str = "",
    profiles: Path | None = None,
) -> RunResult:
    """Run the scenario and stop all processes. Raises ProcessFailed, WiresFailed, ConfigError, StoreRefused.

    The files of an earlier run in `folder` are replaced.
    `neighbours` is the tracker's policy (empty: by the topology), `profiles` a folder for the nodes' profiles.
    """
    plan = NetworkPlan(
        folder,
        nodes=config.nodes,
        observers=config.observers,  # how many nodes do not vote; unrelated to `RunObserver`
        protocol=config.protocol,
        ledger=config.ledger,
        parameters=_simulated_parameters(config),
        ledger_parameters=workload_parameters(config, config.accounts),
        alloc=make_alloc(config),
        wires=wires,
        neighbours=tracker_policy(config, neighbours),
        profiles=profiles,
    )
    progress(f"starting {config.nodes} processes on {wires.name}")
    # `cleared` locks the folder and deletes an earlier run's files. `marking` lists the files that `LocalNetwork`
    # writes, so that the next run may delete them. `async with` starts and stops the processes.
    with cleared(folder):
        with marking(folder):
            network = LocalNetwork(plan)
        async with network:
            return await _Runner(config, network, wires, progress).run()


def _simulated_parameters(config: SimConfig) -> dict[str, Any]:
    """Return the parameters of the simulator's genesis, since a local network has defaults of its own."""
    genesis_parameters = protocol_parameters(config, node_ids(config.nodes, config.seed))
    # A local network would fill in its own `half_life_s` (of the difficulty rule), so pass the simulator's default
    # explicitly. It sets no other parameter that a genesis may omit.
    names = genesis_parameters.keys() | {"half_life_s"}
    resolved = with_defaults(config.protocol, genesis_parameters)
    return {key: value for key, value in resolved.items() if key in names} | dict(config.parameters)


class _Runner:
    """One run over a network that is up.

    Three parts work concurrently: `_clients` submit transactions, `_faults` injects faults, and `_observer` follows the
    nodes over RPC and fills `_record`. A block is an index into `_record.blocks`, and times count from the start.
    """

    def __init__(self, config: SimConfig, network: LocalNetwork, wires: Wires, progress: Callable[[str], None]) -> None:
        self._config = config
        self._network = network
        self._wires = wires
        self._progress = progress
        nodes: Sequence[LocalNode] = network.nodes
        model = make_model(config.network, config.nodes, config.seed)
        self._record = RunRecord(
            protocol=config.protocol,
            seed=config.seed,
            nodes=config.nodes,
            fidelity="processes",
            regions=[model.region(node) for node in range(config.nodes)],
            honest=[True] * config.nodes,
            power=[1] * config.nodes,
            conditions=conditions_of(applied(config, emulates=wires.emulates), network.genesis),
        )
        if not wires.emulates:
            self._record.conditions.network = wires.name
        self._observer = RunObserver(nodes, self._record, {node.beneficiary: i for i, node in enumerate(nodes)})
        workload = config.workload
        raw_transactions = sample_transactions(network.genesis, demand_of(config))
        # `patience` is the time after which a client also sends an unexecuted transaction to the next node.
        self._clients = Clients(nodes, raw_transactions, workload.times(config.seed), workload.patience, self._observer)
        self._faults = FaultPlan(config.faults, nodes, wires)
        # The tracker links nodes anew when their neighbours fail, so only the faults decide which can reach each other.
        judged = replace(applied(config, emulates=wires.emulates), topology="full")
        self._judge = LivenessJudge(judged, limit=config.time_limit)
        # A protocol `seals` if it mines blocks.
        self._fork_depth_max = APART_MAX if find_protocol(config.protocol).seals else 0

    async def run(self) -> RunResult:
        """Run the workload and faults, then check the properties."""
        config = self._config
        await self._observer.open()
        faults = asyncio.create_task(self._faults.run())
        clients = asyncio.create_task(self._clients.run())
        try:
            failure = await self._wait_until_settled(config, faults)
        finally:
            for task in (faults, clients):
                task.cancel()
            await asyncio.gather(faults, clients, return_exceptions=True)
            await self._observer.close()
        excused, running = self._judge.roster(self._observer.now).excused, self._running()
        self._record.down = [node for node in range(config.nodes) if node in excused or node not in running]
        # Each of these calls checks one property, and adds its failures to `verdicts.violations`.
        verdicts = Verdicts(self._observer, self._network.nodes)
        verdicts.liveness("" if failure is None else failure.detail)
        if config.workload.count:
            verdicts.progress()
        verdicts.agreement()
        verdicts.exactly_once()
        await verdicts.supply(sum(int(entry["balance"], 0) for entry in self._network.genesis.alloc.values()))
        await verdicts.outcomes(config.workload.calls, self._clients.hashes)
        stall = "" if failure is None else failure.cause.value
        advise_longer_run(verdicts.violations, stall, "stop.settle")
        await count_frames(self._network.nodes, self._record)  # fills the record's `sent` and `sent_bytes`
        self._record.orders = self._clients.transaction_times()  # an "order" is a client's transaction
        self._observer.finish()  # marks the record's main chain and final blocks
        self._record.faults = fault_periods(self._faults.injected, self._record.end)
        return RunResult(await self._report(verdicts) | {"stall": stall}, self._record)

    async def _wait_until_settled(self, config: SimConfig, faults: asyncio.Task[None]) -> Failure | None:
        """Wait until the scenario has ended and settled, or timed out; return why liveness fails, or None.

        The stages are those of a simulated run, which `SimConfig` describes.
        """
        scenario_end = max(config.duration, quiet_from(config.faults), config.workload.end(config.seed))
        deadline: int | None = None  # of settling, once that has begun
        while True:
            now, running = self._observer.now, self._running()
            if faults.done():
                faults.result()  # raises if a fault could not be injected
            is_over = now >= scenario_end and faults.done()
            is_cut_short = config.time_limit is not None and now >= config.time_limit
            self._judge.observe(now, running, self._unfinished, is_over=is_over)
            if not (is_over or is_cut_short):
                unsettled = self._unfinished(list(running)) if running else "all nodes are down"
            else:
                failure = self._judge.failure(now, running, self._unfinished)
                awaited = "the next block has not come" if self._judge.awaits_block(now) else ""
                unsettled = awaited if failure is None else failure.detail
                if deadline is None and (is_cut_short or not self._judge.shortfall(now, running)):
                    deadline = now + config.settle
                if deadline is not None and (not unsettled or now >= deadline):
                    return failure
            self._progress(f"{now / SECOND:6.1f} s  {unsettled or 'settled'}")
            await asyncio.sleep(POLL_INTERVAL_S)

    def _running(self) -> dict[int, Heights]:
        """Return the last known heights of each node that runs."""
        final_blocks = {finality.node: finality.block for finality in self._record.finals}
        return {
            index: Heights(self._height(self._observer.head(index)), self._height(final_blocks.get(index, 0)))
            for index, node in enumerate(self._network.nodes)
            if node.running
        }

    def _unfinished(self, nodes: Sequence[int]) -> str:
        """Describe what these running nodes lack: a common chain, or a client's transaction in it."""
        if self._clients.waiting:
            return f"{self._clients.waiting} transactions are not executed"
        heads = [self._observer.head(index) for index in nodes]
        common = self._common_ancestor(heads)
        # A node that merely lags is no fork: its head is then the common ancestor.
        if min(self._height(head) for head in heads) - self._height(common) > self._fork_depth_max:
            return f"{len(set(heads))} different heads"
        on_common_chain = {
            tx_hash for block in self._observer.branch(common) for tx_hash in self._observer.transactions(block)
        }
        lost = sum(1 for tx_hash in self._clients.hashes if tx_hash not in on_common_chain)
        return f"{lost} transactions fell out of the chain" if lost else ""

    def _common_ancestor(self, heads: Sequence[int]) -> int:
        """Return the newest common ancestor of the heads."""
        branches = [self._observer.branch(head) for head in heads]  # each from the head down to genesis
        rest = [set(branch) for branch in branches[1:]]
        return next(block for block in branches[0] if all(block in branch for branch in rest))

    def _height(self, block: int) -> int:
        return self._record.blocks[block].height

    async def _elections(self) -> dict[str, int]:
        """Return the report's entry `elections`, if mining elects committees and a node answers."""
        days = []
        for node in self._network.nodes if declaration_of(self._config.protocol).rotation else ():
            with suppress(Unreachable, RpcError):
                days += [day["day"] for day in (await node.client.call("raclette_committees"))["days"]]
        # A "day" is one committee's period. Genesis names the committee of day 1, so that one was not elected.
        return {"elections": max(days) - 1} if days else {}

    async def _report(self, verdicts: Verdicts) -> dict[str, Any]:
        config, record = self._config, self._record
        waits = measures.latencies(record)
        head = record.blocks[self._observer.main_head()]
        packet_counts: Mapping[str, int] = {}
        if self._wires.emulates:
            with suppress(asyncio.TimeoutError):
                packet_counts = await self._wires.command({"do": "count"})
        skipped = not_done(config, self._network.plan.neighbours, emulates=self._wires.emulates)
        return {
            "protocol": config.protocol,
            "ledger": config.ledger,
            "nodes": config.nodes,
            "seed": config.seed,
            "network": record.conditions.network,
            "fidelity": "processes",
            "wires": self._wires.name,
            "agreed": not verdicts.violations,
            "height": head.height,
            "head": head.hash,
            "violations": verdicts.violations,
            "transactions": len(waits.ended),  # those that were executed
            "submitted": config.workload.count,
            "virtual_ms": self._observer.now // MILLISECOND,  # real time, under the simulator's key
            "p50_ms": waits.percentile_ms(50),
            "p99_ms": waits.percentile_ms(99),
            "messages": {kind: sum(row) for kind, row in sorted(record.sent.items())},
            "bytes": {kind: sum(row) for kind, row in sorted(record.sent_bytes.items())},
            "packets": dict(packet_counts),
            "refused": dict(sorted(self._clients.refused.items())),
            "crashes": self._faults.crashes,
            "excused": self._judge.roster(record.end).excused_by_reason(),
            "unreachable_goal": self._judge.unreachable_goal,
            "skipped": [vars(each) for each in skipped],  # the parts of the scenario that were not reproduced
            **await self._elections(),
        }
