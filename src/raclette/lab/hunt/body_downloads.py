"""Catch-ups of the tactic `bursts`: a node fetches megabytes of blocks over links of very different speeds.

The *need* is the time that the best honest peer alone would take to send the missing bodies. The invariant
`efficiency` requires that the node is level within `TIME_FACTOR` times the need plus `SLACK_NS`, and that it makes
its peers send at most `BYTES_PERCENT` of the bodies plus one full answer. Each faulty peer may add `FAULTY_PEER_NS`.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.parameters import of_new_genesis
from raclette.lab.hunt.tactic import Schedule, Sink
from raclette.ledgers.evm.planned_calls import Call
from raclette.node.sync import ANSWER_BYTES_MAX
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.units import HOUR, MILLISECOND, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.models import NetworkSpec
from raclette.sim.simulate import Simulation, view_of

TIME_FACTOR, SLACK_NS, BYTES_PERCENT, FAULTY_PEER_NS = 2, 5 * SECOND, 130, 31 * SECOND
_STREAM = 271
_RECEIVER = bytes(19) + b"\xff"
_TRANSACTION_BYTES_MAX = 120_000
_CHAIN_BYTES = (3_000_000, 6_000_000)


@dataclass(frozen=True)
class Source:
    """A peer with all blocks. While it competes for the node's link, it gets 1 / `handicap` of a fair share.

    Unless `answers` is -1, it answers only that many requests for bodies. If it then `feigns` a transfer, its link
    stays busy; otherwise it is silent.
    """

    kbit_per_s: int
    handicap: int = 1
    answers: int = -1
    feigns: bool = False


@dataclass(frozen=True)
class DownloadSchedule(Schedule):
    """A node whose link carries `kbit_per_s` returns to `sources`, and lacks blocks with `sizes` bytes of data."""

    protocol: str
    seed: int
    sources: tuple[Source, ...]
    sizes: tuple[int, ...]
    kbit_per_s: int
    latency_ms: int = 15

    @property
    def places(self) -> int:
        return len(self.sources) + 1

    @property
    def honest(self) -> list[Source]:
        """The sources that answer every request."""
        return [source for source in self.sources if source.answers < 0]

    def simpler(self) -> Iterator["DownloadSchedule"]:
        for index in range(len(self.sources)):
            if (fewer := replace(self, sources=self.sources[:index] + self.sources[index + 1 :])).honest:
                yield fewer

    def describe(self) -> list[str]:
        chain = f"{len(self.sizes)} {self.protocol} blocks with {sum(self.sizes):,} bytes"
        return [f"a node with {self.kbit_per_s:,} kbit/s lacks {chain}", *map(str, self.sources)]

    def check(self, path: str) -> None:
        if not self.honest or len(self.sources) > 16:
            raise ConfigError(f"{path}.sources: give up to 16, of which at least one answers every request")
        if not 0 < len(self.sizes) <= 1_000 or not all(0 < size <= 1_000_000 for size in self.sizes):
            raise ConfigError(f"{path}.sizes: give 1 to 1,000 sizes of 1 to 1,000,000 bytes")
        if min(self.kbit_per_s, self.latency_ms, *(min(each.kbit_per_s, each.handicap) for each in self.sources)) < 1:
            raise ConfigError(f"{path}: each rate, handicap and latency must be at least 1")


def draw_download(protocol: str, seed: int) -> DownloadSchedule:
    """Draw the links, blocks and peers of this seed; half of the seeds have one to four faulty peers."""
    random = Random(seed, _STREAM)
    uplinks = (128, 128, 1_000, 20_000, 100_000)
    sources = [Source(random.choice(uplinks), random.choice((1, 1, 3, 10))) for _ in range(random.between(2, 6))]
    for _ in range(random.between(1, 4) if random.chance(1, 2) else 0):
        sources.append(Source(100_000, answers=random.choice((0, 0, 1, 3)), feigns=random.chance(2, 3)))
    random.shuffle(sources)
    # Small blocks first make slow peers look fast.
    sizes = [100] * random.choice((0, 0, 40))
    choices = random.choice(((30_000,), (100_000,), (450_000,), (100, 30_000, 450_000)))
    total = random.between(*_CHAIN_BYTES)
    while sum(sizes) < total:
        sizes.append(random.choice(choices))
    own = random.choice((300, 600, 3_000, 20_000, 100_000))
    return DownloadSchedule(protocol, seed, tuple(sources), tuple(sizes), own, random.choice((1, 15, 80)))


def _with_chain(schedule: DownloadSchedule, sink: Sink | None) -> Simulation:
    """Return a network whose only validator, node 0, has made the blocks while the last node was down."""
    step = _TRANSACTION_BYTES_MAX
    blocks = [[min(step, size - done) for done in range(0, size, step)] for size in schedule.sizes]
    calls = tuple(Call(0, _RECEIVER, bytes(size)) for block in blocks for size in block)
    config = SimConfig(
        protocol=schedule.protocol,
        ledger="evm",
        nodes=schedule.places,
        observers=schedule.places - 1,
        seed=schedule.seed,
        network=NetworkSpec("constant", schedule.latency_ms * MILLISECOND),
        parameters=of_new_genesis(schedule.protocol, {}),
        accounts=1,
        workload=Workload(count=len(calls), start=1_000 * HOUR, calls=calls),  # it only signs them
        checkers=("agreement",),
    )
    simulation = Simulation(config, sink)
    world, transactions = simulation.world, iter(simulation.clients.transactions)
    world.run_until(SECOND)
    world.crash(len(schedule.sources), "clean")
    for block in blocks:
        # With the lowest nonce last, all become executable at once, and so share a block.
        for transaction in reversed([next(transactions) for _ in block]):
            world.submit(0, transaction)
        world.run_until(world.kernel.now + SECOND // 4)
    world.run_until(world.kernel.now + 10 * SECOND)
    return simulation


def play_download(schedule: DownloadSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run until the returning node is level, or has taken many times too long."""
    simulation, late = _with_chain(schedule, sink), len(schedule.sources)
    world, network, send = simulation.world, simulation.world.network, simulation.world.network.send
    answer_sizes: list[list[int]] = [[] for _ in schedule.sources]

    def send_or_withhold(sender: int, receivers: list[int], lane: int, payload: bytes, kind: str) -> None:
        if kind == "bodies" and receivers == [late]:
            if len(answer_sizes[sender]) == (source := schedule.sources[sender]).answers:
                if source.feigns:
                    network.keep_busy(sender, late, until=world.kernel.now + HOUR)
                return
            answer_sizes[sender].append(len(payload))
        send(sender, receivers, lane, payload, kind)

    network.send = send_or_withhold  # type: ignore[method-assign]
    for node, source in enumerate(schedule.sources):
        network.shape(node, late, 1_000 * source.kbit_per_s, 1_000 * schedule.kbit_per_s, source.handicap)
    chain_bytes = sum(map(len, simulation.clients.raws))
    best_kbit_per_s = min(schedule.kbit_per_s, max(source.kbit_per_s for source in schedule.honest))
    need_ns = 8 * chain_bytes * MILLISECOND // best_kbit_per_s
    allowed_ns = TIME_FACTOR * need_ns + SLACK_NS + (late - len(schedule.honest)) * FAULTY_PEER_NS
    height, start = view_of(world.hosts[0]).head.number, world.kernel.now
    world.restart(late)
    while view_of(world.hosts[late]).head.number < height and world.kernel.now < start + 20 * allowed_ns:
        world.run_until(world.kernel.now + SECOND // 10)

    elapsed_ns, sent, problems = world.kernel.now - start, sum(map(sum, answer_sizes)), []
    if simulation.clients.waiting:
        problems.append(f"{simulation.clients.waiting} transactions of the chain to fetch were never executed")
    if elapsed_ns > allowed_ns:
        problems.append(f"catching up took {elapsed_ns / SECOND:.1f} s; the best peer needs {need_ns / SECOND:.1f} s")
    if sent > chain_bytes * BYTES_PERCENT // 100 + ANSWER_BYTES_MAX:
        problems.append(f"peers have sent {sent:,} bytes for bodies of {chain_bytes:,}")
    report = simulation.report()
    breaches = [Breach(each["checker"], each["detail"], each["time_ms"] * MILLISECOND) for each in report.violations]
    breaches += [Breach("efficiency", problem, world.kernel.now) for problem in problems]
    happened = {"blocks": height, "events": report.events, "catch-up-ms": elapsed_ns // MILLISECOND, "bytes-sent": sent}
    return Outcome(schedule.seed, tactic, tuple(breaches), happened, report.digest)
