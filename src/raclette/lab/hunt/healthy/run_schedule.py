"""Runs a healthy schedule with stretched repair timers, and checks the invariant `efficiency`.

- Each accepted payment is final at every node within `wait_bound`, plus the time that the protocol's own messages
  take on the busiest link.
- No node gives up a leader.

Where blocks are mined, chance decides when the next one comes. There the bound applies to a payment's way into all
mempools, and to each new height's way to all nodes.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from raclette.lab.hunt.healthy.clients import Clients, Payment
from raclette.lab.hunt.healthy.schedule import ACCOUNTS, Episode, HealthySchedule, has_outputs
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.parameters import of_new_genesis
from raclette.lab.hunt.tactic import Sink
from raclette.node.consensus.block_reassembly import GOSSIP_GRACE
from raclette.node.host import Lane
from raclette.node.sync import SyncLimits
from raclette.node.sync_handler import STATUS_INTERVAL
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.models import NetworkSpec, RegionTable, assign_regions
from raclette.sim.network import Frame
from raclette.sim.simulate import Simulation
from raclette.sim.topology import FANOUT

STRETCH = 10
# Timers that set a healthy protocol's pace, by the last part of their names. Every other timer counts as a repair
# timer, so that a new one cannot escape the check.
PACING_TIMERS = ("batch", "entry", "window", "pace", "mine", "refresh", "idle")
# The kinds of messages by which the built-in protocols give up a leader.
GIVING_UP = ("view-change", "round-change", "timeout", "dummy", "complaint")
# What the bound allows for each block: this many of the longest hops, and this time for the protocol's own pace.
HOPS_PER_BLOCK, PACE_PER_BLOCK = 20, 500 * MILLISECOND
# The factor on the time that the slowest link needs to send an episode's bytes to every other node.
TRANSFER_FACTOR = 3
# The fewest plain payments that fill a block.
PAYMENTS_PER_BLOCK = 1_000
# When an episode is ended. Miners need this time for their blocks, and it lets a finding name the whole wait.
EPISODE_MAX = 300 * SECOND


def stretched(name: str, delay: int) -> int:
    """Return a timer's delay in a healthy run. The shortest timers only gather work, and keep their delay."""
    return delay if delay <= GOSSIP_GRACE or name.endswith(PACING_TIMERS) else STRETCH * delay


def config_of(schedule: HealthySchedule) -> SimConfig:
    """Return the run, without its clients. Each node has a region of its own."""
    nodes = schedule.places
    # The simulator deals the regions out at random, so the table lists the sites in the order that undoes this.
    regions = assign_regions(nodes, (1,) * nodes, schedule.seed)
    sites = [schedule.sites[regions.index(region)] for region in range(nodes)]
    rates = tuple(site.mbit_per_s * 10**6 for site in sites)
    table = RegionTable(
        names=tuple(f"site-{region}" for region in range(nodes)),
        latency_ms=tuple(tuple(abs(one.position_ms - other.position_ms) for other in sites) for one in sites),
        overhead_ms=schedule.latency_ms,
        download=rates,
        upload=rates,
        share=(1,) * nodes,
        fixed=True,
    )
    config = SimConfig(
        protocol=schedule.protocol,
        ledger=schedule.ledger,
        nodes=nodes,
        observers=schedule.observers,
        seed=schedule.seed,
        network=NetworkSpec("regions", table=table),
        parameters=of_new_genesis(schedule.protocol, {}),
        accounts=ACCOUNTS,
        workload=Workload(count=0),
        # Other checkers expect the usual timers and clients.
        checkers=("no-engine-error",),
    )
    return replace(config, topology=FANOUT, degree=schedule.observer_links) if schedule.observer_links else config


def wait_bound(schedule: HealthySchedule, episode: Episode, payments: Collection[Payment]) -> int:
    """Return the nanoseconds that any of an episode's payments may wait."""
    positions = [site.position_ms for site in schedule.sites]
    hop = (max(positions) - min(positions) + schedule.latency_ms) * MILLISECOND
    blocks = 1 + len(payments) // PAYMENTS_PER_BLOCK
    if has_outputs(schedule.ledger) and not episode.passes_on:
        blocks += (len(payments) - 1) // episode.senders  # change can be spent only in a later block
    bits = 8 * sum(payment.size for payment in payments) * (schedule.places - 1)
    transfer = bits * SECOND // (min(site.mbit_per_s for site in schedule.sites) * 10**6)
    status = STRETCH * STATUS_INTERVAL if _may_overrun(payments, hop) else 0
    return blocks * (HOPS_PER_BLOCK * hop + PACE_PER_BLOCK) + TRANSFER_FACTOR * transfer + status


def _may_overrun(payments: Collection[Payment], hop: int) -> bool:
    """Return whether more blocks came within the two round trips of a fetch than a node fetches from one peer.

    A distant node then stops following block by block, and catches up from the status that follows a new head.
    """
    block_times = sorted({min(payment.confirmed_at.values()) for payment in payments if payment.confirmed_at})
    later_times = block_times[SyncLimits().fetches_per_peer :]
    return any(later - time < 4 * hop for time, later in zip(block_times, later_times, strict=False))


def _waits(clients: Clients, nodes: int, now: int, *, is_mined: bool) -> Iterator[tuple[int, int, str]]:
    """Yield each wait of an episode in nanoseconds, with the node that waited and what it waited for."""
    for node in range(nodes):
        for payment in clients.payments.values():
            end = payment.confirmed_at.get(node, now)
            if is_mined:
                end = min([payment.pooled_at.get(node, now), *payment.confirmed_at.values()])
            yield end - payment.accepted_at, node, f"payment {payment.number}"
        for height, times in clients.reached_at.items():
            yield times.get(node, now) - min(times.values()), node, f"height {height}"


def play_healthy(schedule: HealthySchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the episodes one after the other, until one of them breaks the bound."""
    simulation, is_mined = Simulation(config_of(schedule), sink), find_adapter(schedule.protocol).seals
    world, clients = simulation.world, Clients(simulation, is_mined=is_mined)
    world.timer_delay = stretched
    # For each node, the nanoseconds for which the protocol's own messages have occupied its link in this episode.
    occupied = [0] * schedule.places

    def count(frame: Frame) -> None:
        if frame.lane == Lane.CONSENSUS:
            bits_per_s = schedule.sites[frame.receiver].mbit_per_s * 10**6
            occupied[frame.receiver] += 8 * len(frame.payload) * SECOND // bits_per_s

    world.network.on_sent = count
    world.run_until(SECOND)  # the links come up
    breaches, accepted = [], 0
    for number, episode in enumerate(schedule.episodes):
        world.run_until(world.kernel.now + episode.idle_ms * MILLISECOND)
        clients.begin(episode)
        occupied[:] = [0] * schedule.places
        deadline = world.kernel.now + EPISODE_MAX
        while not clients.is_done and world.kernel.now < deadline:
            world.run_until(world.kernel.now + SECOND // 4)
        accepted += len(clients.payments)
        waits = _waits(clients, schedule.places, world.kernel.now, is_mined=is_mined)
        wait, node, awaited = max(waits, default=(0, 0, ""))
        if wait > (bound := wait_bound(schedule, episode, clients.payments.values()) + max(occupied)):
            detail = (
                f"with repair timers {STRETCH} times as long, a node waited {wait // MILLISECOND:,} ms for {awaited} "
                f"of episode {number}; distances and links allow {bound // MILLISECOND:,} ms"
            )
            breaches.append(Breach("efficiency", detail, world.kernel.now, node))
            break
    report = simulation.report()
    if kinds := [kind for kind in report.messages if kind.endswith(GIVING_UP)]:
        breaches.append(Breach("efficiency", f"a node gave up an honest leader by `{kinds[0]}`", world.kernel.now))
    for one in report.violations:
        breaches.append(Breach(one["checker"], one["detail"], one["time_ms"] * MILLISECOND, one["node"]))
    happened = {"blocks": report.height, "events": report.events, "healthy-payments": accepted}
    return Outcome(schedule.seed, tactic, tuple(breaches), happened, report.digest)
