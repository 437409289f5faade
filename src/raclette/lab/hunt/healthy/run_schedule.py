"""Simulates a fault-free (*healthy*) network, and checks that its payments do not depend on repair timers.

A *repair timer* repeats a message, asks another peer or replaces a leader. The run makes these timers much longer, so
that a payment that needs one is clearly late. The input of `play_healthy` is a *schedule*, which lists the nodes'
*sites* (position and bandwidth) and the *episodes* (batches of payments). The invariant `efficiency` requires that:

- Each accepted payment is final at every node within `wait_bound_ns`, plus the time that the protocol's own messages
  take on the busiest link.
- No node asks to replace a leader.

Where blocks are mined, chance decides when the next one comes. There the bound applies to the time that a payment
takes to reach all mempools, and to the time that each new height takes to reach all nodes.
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
from raclette.protocols import find_protocol
from raclette.sim.config import SimConfig, Workload
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.models import NetworkSpec, RegionTable, assign_regions
from raclette.sim.network import Frame
from raclette.sim.simulate import Simulation
from raclette.sim.topology import FANOUT

REPAIR_TIMER_FACTOR = 10
# Timers that set a healthy protocol's pace, by the last part of their names. Every other timer counts as a repair
# timer, so that a new one cannot escape the check.
PACING_TIMERS = ("batch", "entry", "window", "pace", "mine", "refresh", "idle")
# The kinds of messages by which the built-in protocols ask to replace a leader.
LEADER_CHANGE_KINDS = ("view-change", "round-change", "timeout", "dummy", "complaint")
# For each block, the bound allows this many hops (the longest one-way delay), and this time for the pacing timers.
HOPS_PER_BLOCK, PACING_NS_PER_BLOCK = 20, 500 * MILLISECOND
# The factor on the time that the slowest link needs to send an episode's bytes to every other node.
TRANSFER_FACTOR = 3
# The fewest plain payments that fill a block.
PAYMENTS_PER_BLOCK = 1_000
# The timeout of an episode. It is long so that miners can find their blocks, and a failure can report the whole wait.
EPISODE_MAX = 300 * SECOND


def stretched_delay(name: str, delay: int) -> int:
    """Return a timer's delay in a healthy run. Timers up to `GOSSIP_GRACE` only gather work, and are kept."""
    return delay if delay <= GOSSIP_GRACE or name.endswith(PACING_TIMERS) else REPAIR_TIMER_FACTOR * delay


def config_of(schedule: HealthySchedule) -> SimConfig:
    """Return the simulator's settings, without a workload. Each node has a region of its own."""
    nodes = schedule.places  # the number of nodes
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
        fixed=True,  # no random variation of the delays
    )
    # The check counts every request for another leader as a failure, so a primary must lead until it fails.
    has_tenure = "tenure_ms" in find_protocol(schedule.protocol).parameters.model_fields
    config = SimConfig(
        protocol=schedule.protocol,
        ledger=schedule.ledger,
        nodes=nodes,
        observers=schedule.observers,
        seed=schedule.seed,
        network=NetworkSpec("regions", table=table),
        parameters=of_new_genesis(schedule.protocol, {"tenure_ms": 0} if has_tenure else {}),
        accounts=ACCOUNTS,
        workload=Workload(count=0),
        # Other checkers expect the usual timers and clients.
        checkers=("no-engine-error",),
    )
    return replace(config, topology=FANOUT, degree=schedule.observer_links) if schedule.observer_links else config


def wait_bound_ns(schedule: HealthySchedule, episode: Episode, payments: Collection[Payment]) -> int:
    """Return how long any of an episode's payments may wait.

    This is the time to agree on the blocks that the payments need, plus the time to relay their bytes. If a node may
    fall behind, it also includes one interval between the status messages in which peers report their heads.
    """
    positions = [site.position_ms for site in schedule.sites]
    hop_ns = (max(positions) - min(positions) + schedule.latency_ms) * MILLISECOND
    blocks = 1 + len(payments) // PAYMENTS_PER_BLOCK
    # On a UTXO ledger the senders pay from their change, unless each receiver makes the next payment (`passes_on`).
    if has_outputs(schedule.ledger) and not episode.passes_on:
        blocks += (len(payments) - 1) // episode.senders  # change can be spent only in a later block
    bits = 8 * sum(payment.size for payment in payments) * (schedule.places - 1)
    transfer_ns = bits * SECOND // (min(site.mbit_per_s for site in schedule.sites) * 10**6)
    status_wait_ns = REPAIR_TIMER_FACTOR * STATUS_INTERVAL if _blocks_outpace_fetches(payments, hop_ns) else 0
    return blocks * (HOPS_PER_BLOCK * hop_ns + PACING_NS_PER_BLOCK) + TRANSFER_FACTOR * transfer_ns + status_wait_ns


def _blocks_outpace_fetches(payments: Collection[Payment], hop_ns: int) -> bool:
    """Return whether blocks came faster than a node can fetch them from one peer.

    A fetch takes two round trips (four hops), and a peer's list holds `fetches_per_peer`. If more blocks come in
    that time, a distant node stops following block by block, and catches up after a peer's next status message.
    """
    block_times = sorted({min(payment.confirmed_at.values()) for payment in payments if payment.confirmed_at})
    later_times = block_times[SyncLimits().fetches_per_peer :]
    return any(later - time < 4 * hop_ns for time, later in zip(block_times, later_times, strict=False))


def _waits(clients: Clients, nodes: int, now: int, *, is_mined: bool) -> Iterator[tuple[int, int, str]]:
    """Yield each wait of an episode in nanoseconds, with the node that waited and what it waited for."""
    for node in range(nodes):
        for payment in clients.payments.values():
            end = payment.confirmed_at.get(node, now)
            if is_mined:
                # Once any node has the payment in a block, it no longer has to reach this node's mempool.
                end = min([payment.pooled_at.get(node, now), *payment.confirmed_at.values()])
            yield end - payment.accepted_at, node, f"payment {payment.number}"
        for height, times in clients.reached_at.items():
            yield times.get(node, now) - min(times.values()), node, f"height {height}"


def play_healthy(schedule: HealthySchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the episodes one after the other, until one of them breaks the bound. `sink` receives the log entries."""
    simulation, is_mined = Simulation(config_of(schedule), sink), find_adapter(schedule.protocol).seals
    world, clients = simulation.world, Clients(simulation, is_mined=is_mined)
    world.timer_delay = stretched_delay
    # For each node, the nanoseconds for which the protocol's own messages have occupied its link in this episode.
    link_busy_ns = [0] * schedule.places

    def add_busy_time(frame: Frame) -> None:
        if frame.lane == Lane.CONSENSUS:
            bits_per_s = schedule.sites[frame.receiver].mbit_per_s * 10**6
            link_busy_ns[frame.receiver] += 8 * len(frame.payload) * SECOND // bits_per_s

    world.network.on_sent = add_busy_time
    world.run_until(SECOND)  # the links come up
    breaches, accepted = [], 0
    for number, episode in enumerate(schedule.episodes):
        world.run_until(world.kernel.now + episode.idle_ms * MILLISECOND)
        clients.begin(episode)
        link_busy_ns[:] = [0] * schedule.places
        deadline = world.kernel.now + EPISODE_MAX
        while not clients.is_done and world.kernel.now < deadline:
            world.run_until(world.kernel.now + SECOND // 4)
        accepted += len(clients.payments)
        waits = _waits(clients, schedule.places, world.kernel.now, is_mined=is_mined)
        wait_ns, node, awaited = max(waits, default=(0, 0, ""))
        if wait_ns > (bound_ns := wait_bound_ns(schedule, episode, clients.payments.values()) + max(link_busy_ns)):
            detail = (
                f"with repair timers {REPAIR_TIMER_FACTOR} times as long, "
                f"a node waited {wait_ns // MILLISECOND:,} ms for {awaited} "
                f"of episode {number}; distances and links allow {bound_ns // MILLISECOND:,} ms"
            )
            breaches.append(Breach("efficiency", detail, world.kernel.now, node))
            break
    report = simulation.report()
    if kinds := [kind for kind in report.messages if kind.endswith(LEADER_CHANGE_KINDS)]:
        breaches.append(Breach("efficiency", f"a node gave up an honest leader by `{kinds[0]}`", world.kernel.now))
    for entry in report.violations:
        breaches.append(Breach(entry["checker"], entry["detail"], entry["time_ms"] * MILLISECOND, entry["node"]))
    happened = {"blocks": report.height, "events": report.events, "healthy-payments": accepted}
    return Outcome(schedule.seed, tactic, tuple(breaches), happened, report.digest)
