"""Tactic `bursts`: performance tests in which simulated nodes get many transactions and no fault is injected.

Nodes can be correct and still waste bandwidth, for example by sending a transaction twice. This module exposes that
with a *burst*: many large transactions at validators with slow uplinks. Like each *tactic* (kind of randomised test),
it draws a *schedule*, the input of one run, from a seed and plays it. `draw_schedule`, `read_schedule` and `play` also
serve the other fault-free runs, those of the package `healthy`, which get most seeds, and the catch-ups of
`body_downloads`.

A node's *share* is the bytes needed to send its clients' transactions to every other node. With 4 nodes and 1 MB at
each, it is 3 MB, which takes 24 s at 1 Mbit/s. The invariant `efficiency` requires that:

- all transactions are final at every node within `TIME_FACTOR` times the time that the largest share takes on one
  uplink, or within `DEADLINE_MIN_S` if that is longer;
- no node sends more than `BYTES_FACTOR` times the largest share.

A *calm* run instead has small payments at a steady rate on fast links. Its payments and their repair may take
`CALM_FACTOR` times the shares, and its decisions as many times one copy for each node.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from raclette.lab.hunt.body_downloads import DownloadSchedule, draw_download, play_download
from raclette.lab.hunt.healthy.run_schedule import play_healthy
from raclette.lab.hunt.healthy.schedule import HealthySchedule, draw_healthy
from raclette.lab.hunt.ledger_seeds import ledger_of_seed
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.parameters import of_new_genesis
from raclette.lab.hunt.tactic import Schedule, Sink
from raclette.ledgers.evm.planned_calls import Call
from raclette.node.host import Lane
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.units import HOUR, MILLISECOND, SECOND
from raclette.protocols import PROTOCOLS
from raclette.protocols.terms import has_terms
from raclette.sim.config import SimConfig, Workload
from raclette.sim.models import NetworkSpec
from raclette.sim.network import Frame
from raclette.sim.simulate import Simulation
from raclette.sim.upkeep import running_nodes

_STREAM = 253  # id of the seed's random stream that draws a burst
_STREAM_KIND = 258  # id of an independent one, which chooses between a burst and a healthy run
TIME_FACTOR, DEADLINE_MIN_S, BYTES_FACTOR = 3, 15, 2
_STREAM_CALM, CALM_FACTOR = 285, 1.3
# The kinds of frames that spread transactions, and those that announce a final block.
_SPREADING = ("transactions", "block-transactions", "get-block-transactions", "ihave", "graft", "prune", "bodies")
_DECISIONS = ("committed", "finalized", "settled")
# Bytes of data in one transaction, up to about the most that a mempool takes. The data is zeros, which cost least gas.
DATA_SIZES = (3_000, 12_000, 48_000, 120_000)
KBIT_PER_S = (1_000, 2_000, 4_000, 10_000)
# Range of a burst's total size.
BURST_BYTES = (1_500_000, 3_000_000)
COUNT_MAX = 200  # caps a drawn `count`, even if the burst then stays below that range
RECEIVER = bytes(19) + b"\xff"  # the address to which all transactions go
# (minimum, maximum) of each field of a schedule that is read from a file.
_FIELD_RANGES = {
    "nodes": (4, 16),
    "count": (1, 10_000),
    "size": (0, 128_000),
    "kbit_per_s": (1, 10**6),
    "latency_ms": (0, 1_000),
    "calm_rate": (0, 1_000),
}


@dataclass(frozen=True)
class BurstSchedule(Schedule):
    """`count` transactions of `size` bytes go to `nodes` validators in turn; with `at_one`, all go to the first.

    `Schedule` adds the JSON form and calls `check` on reading it. `simpler` offers smaller versions of a failing run,
    and `places` is the number of lines in the run's diagram.
    """

    protocol: str
    seed: int
    nodes: int = 4
    count: int = 120
    size: int = 48_000
    kbit_per_s: int = 1_000
    latency_ms: int = 1
    at_one: bool = False
    calm_rate: int = 0  # payments a second in a calm run; 0 for a burst

    @property
    def places(self) -> int:
        return self.nodes

    def simpler(self) -> Iterator[BurstSchedule]:
        if self.nodes > 4:
            yield replace(self, nodes=4)
        if self.count > 1:
            yield replace(self, count=self.count // 2)

    def describe(self) -> list[str]:
        where = "one of them" if self.at_one else "all in turn"
        pace = f", {self.calm_rate} a second" if self.calm_rate else ""
        return [
            f"{self.nodes} {self.protocol} nodes, uplinks of {self.kbit_per_s:,} kbit/s, {self.latency_ms} ms apart",
            f"{self.count} transactions of {self.size:,} bytes at {where}{pace}",
        ]

    def check(self, path: str) -> None:
        for key, (minimum, maximum) in _FIELD_RANGES.items():
            if not minimum <= getattr(self, key) <= maximum:
                raise ConfigError(f"{path}.{key}: {getattr(self, key)}; accepted are {minimum:,} to {maximum:,}")


def has_bursts(protocol: str) -> bool:
    """Return whether this is a built-in protocol with finality certificates, the only kind run on slow uplinks."""
    return protocol in PROTOCOLS and has_terms(PROTOCOLS[protocol])


def draw_schedule(protocol: str, seed: int) -> Schedule:
    """Draw a healthy run, or for a third of the seeds of a protocol with certificates, a burst or a catch-up."""
    random = Random(seed, _STREAM_KIND)
    # Some seeds prescribe a ledger, whereas a burst always runs on `evm`.
    has_slow_uplinks = has_bursts(protocol) and not ledger_of_seed(seed) and random.chance(1, 3)
    if not has_slow_uplinks:
        return draw_healthy(protocol, seed)
    if random.chance(1, 3):
        return draw_download(protocol, seed)
    return draw_calm_load(protocol, seed) if Random(seed, _STREAM_CALM).chance(1, 3) else draw_burst(protocol, seed)


def read_schedule(protocol: str, values: Mapping[str, Any], path: str) -> Schedule:
    """Read any kind of schedule from JSON. Raises ConfigError."""
    if isinstance(values, Mapping) and "sources" in values:
        return DownloadSchedule.from_json(protocol, values, path)
    # Only a healthy schedule has the field "episodes".
    kind = HealthySchedule if isinstance(values, Mapping) and "episodes" in values else BurstSchedule
    return kind.from_json(protocol, values, path)


def play(
    schedule: BurstSchedule | HealthySchedule | DownloadSchedule, tactic: str, sink: Sink | None = None
) -> Outcome:
    """Run any kind of schedule. `tactic` labels the outcome, and `sink` receives the simulation's trace."""
    if isinstance(schedule, DownloadSchedule):
        return play_download(schedule, tactic, sink)
    if isinstance(schedule, HealthySchedule):
        return play_healthy(schedule, tactic, sink)
    return play_burst(schedule, tactic, sink)


def draw_burst(protocol: str, seed: int) -> BurstSchedule:
    """Draw the schedule of this seed."""
    random = Random(seed, _STREAM)
    size = random.choice(DATA_SIZES)
    return BurstSchedule(
        protocol,
        seed,
        nodes=random.choice((4, 4, 5, 7)),
        count=min(COUNT_MAX, random.between(*BURST_BYTES) // size),
        size=size,
        kbit_per_s=random.choice(KBIT_PER_S),
        latency_ms=random.choice((1, 20)),
        at_one=random.chance(1, 4),
    )


def draw_calm_load(protocol: str, seed: int) -> BurstSchedule:
    """Draw a calm run."""
    random = Random(seed, _STREAM)
    nodes, latency_ms, rate = (
        random.choice((4, 5, 7, 10)),
        random.choice((1, 20, 50)),
        random.choice((20, 100, 400)),
    )
    return BurstSchedule(protocol, seed, nodes, 150, size=0, kbit_per_s=100_000, latency_ms=latency_ms, calm_rate=rate)


def config_of(schedule: BurstSchedule) -> SimConfig:
    """Return the simulator's settings for this schedule."""
    nodes, data = schedule.nodes, bytes(schedule.size)
    # Simulated clients always submit to the nodes in turn, so with `at_one` the other nodes get empty transactions.
    # Transaction n goes to node `n % nodes`, from the account with that number (the first argument of `Call`).
    count = schedule.count * (nodes if schedule.at_one else 1)
    calls = (Call(n % nodes, RECEIVER, b"" if schedule.at_one and n % nodes else data) for n in range(count))
    bits_per_s = 1_000 * schedule.kbit_per_s
    interval = SECOND // schedule.calm_rate if schedule.calm_rate else MILLISECOND
    return SimConfig(
        protocol=schedule.protocol,
        ledger="evm",
        nodes=nodes,
        seed=schedule.seed,
        # With `ports="sender"`, a frame occupies only its sender's uplink.
        network=NetworkSpec("constant", schedule.latency_ms * MILLISECOND, bits_per_s=bits_per_s, ports="sender"),
        parameters=of_new_genesis(schedule.protocol, {}),  # the defaults of a newly created network
        accounts=nodes,
        # After `patience`, a client would also submit to the next node, and so change the shares.
        workload=Workload(count=count, interval=interval, patience=HOUR, calls=tuple(calls)),
    )


def play_burst(schedule: BurstSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run until all transactions are final everywhere, or the time for that has passed."""
    config = config_of(schedule)
    simulation = Simulation(config, sink)
    world, transactions = simulation.world, simulation.clients.transactions
    relay_bytes = [len(transaction.raw) * (config.nodes - 1) for transaction in transactions]
    largest_share = max(sum(relay_bytes[node :: config.nodes]) for node in range(config.nodes))
    needed_ns = largest_share * 8 * SECOND // (1_000 * schedule.kbit_per_s)
    start = config.workload.start  # the virtual time of the first submission, in ns
    end = start + max(TIME_FACTOR * needed_ns, DEADLINE_MIN_S * SECOND)

    def count_unfinished() -> int:
        """Count the pairs of a running node and a transaction that is not final there."""
        locations = (
            (node.chain, node.chain.locate(tx.hash)) for _, node in running_nodes(world) for tx in transactions
        )
        # `location[0]` is the header of the block that contains the transaction.
        return sum(location is None or location[0].number > chain.finalized.number for chain, location in locations)

    bytes_sent: Counter[int] = Counter()  # by node, for messages of all kinds
    spread_bytes = 0

    def count(frame: Frame) -> None:
        nonlocal spread_bytes
        bytes_sent[frame.sender] += len(frame.payload)
        announces_block = frame.kind == "ihave" and frame.lane == Lane.BLOCKS
        spread_bytes += len(frame.payload) if frame.kind in _SPREADING and not announces_block else 0

    world.network.on_sent = count
    world.run_until(start)
    while world.kernel.now < end and (simulation.clients.waiting or count_unfinished()):
        world.run_until(min(end, world.kernel.now + SECOND // 2))
    report, problems = simulation.report(), []
    elapsed_ns, max_bytes_sent = world.kernel.now - start, max(bytes_sent.values())
    if unfinished_count := count_unfinished():
        subject = f"{unfinished_count} of {len(transactions) * config.nodes} copies of the transactions"
        problems.append(
            f"{subject} are not final after {elapsed_ns / SECOND:.1f} s; the links need {needed_ns / SECOND:.1f} s"
        )
    if schedule.calm_rate:
        if spread_bytes > CALM_FACTOR * sum(relay_bytes):
            problems.append(f"payments have taken {spread_bytes:,} bytes, where the shares are {sum(relay_bytes):,}")
        decisions = sum(report.messages.get(kind, 0) for kind in _DECISIONS)
        if decisions > CALM_FACTOR * report.height * (config.nodes - 1):
            problems.append(f"{config.nodes} nodes have sent {decisions:,} decisions for {report.height:,} blocks")
    elif max_bytes_sent > BYTES_FACTOR * largest_share:
        problems.append(f"a node has sent {max_bytes_sent:,} bytes, where the largest share is {largest_share:,}")
    breaches = [  # violations that the simulator's own checkers found
        Breach(entry["checker"], entry["detail"], entry["time_ms"] * MILLISECOND, entry["node"])
        for entry in report.violations
    ]
    breaches += [Breach("efficiency", problem, world.kernel.now) for problem in problems]
    happened = {  # statistics of the run
        "blocks": report.height,
        "events": report.events,
        "burst-ms": elapsed_ns // MILLISECOND,
        "bytes-sent": bytes_sent.total(),
    }
    return Outcome(schedule.seed, tactic, tuple(breaches), happened, report.digest)
