"""Catch-ups of the tactic `bursts`: a node fetches megabytes of blocks over links of very different speeds.

The *need* is the time that the best honest peer alone would take to send the missing blocks, with its round trips and
the load that goes on meanwhile. The invariant
`efficiency` requires that the node is level within `TIME_FACTOR` times the need plus `SLACK_NS`, and that it makes
its peers send at most `BYTES_PERCENT` of the bodies plus one full answer. Each faulty peer may add `FAULTY_PEER_NS`.

A *steady load* takes a third of a slow line, which also carries each new block a second time, in the download. There
the node must instead have halved its lag when the load ends.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.parameters import of_new_genesis
from raclette.lab.hunt.tactic import Schedule, Sink
from raclette.ledgers.evm.planned_calls import Call
from raclette.node.sync import ANSWER_BYTES_MAX, BODIES_PER_REQUEST_MAX, SyncLimits
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.units import HOUR, MILLISECOND, SECOND
from raclette.sim.config import SimConfig, Workload
from raclette.sim.kernel import Kind
from raclette.sim.models import NetworkSpec
from raclette.sim.simulate import Simulation, view_of

TIME_FACTOR, SLACK_NS, BYTES_PERCENT, FAULTY_PEER_NS = 2, 5 * SECOND, 130, 31 * SECOND
_STREAM, _STREAM_BUSY = 271, 273
_RECEIVER = bytes(19) + b"\xff"
_TRANSACTION_BYTES_MAX = 120_000
_CHAIN_BYTES = (3_000_000, 6_000_000)
_BLOCKS_MAX = 4_000
# A continuing load lasts so many seconds. It has this many blocks a second, by default and at most.
_LOAD_S, _LOAD_PER_S, _LOAD_PER_S_MAX = 60, 4, 20
# What a block of the load takes on a link besides its data: header, certificate, announcements and statuses.
_LOAD_BLOCK_BYTES = 2_000
# That holds for three peers. Each further one adds its own announcements and statuses.
_LOAD_PEERS, _LOAD_PEER_BYTES = 3, 400


@dataclass(frozen=True)
class Source:
    """A peer with all blocks. While it competes for the node's link, it gets 1 / `handicap` of a fair share.

    Unless `answers` is -1, it answers only that many requests for bodies. If it then `feigns` a transfer, its link
    stays busy; otherwise it is silent. Its frames and the node's take `extra_ms` longer than the others'. Its answer
    number `late_answer`, counting headers and bodies from 0, leaves `late_ms` late.
    """

    kbit_per_s: int
    handicap: int = 1
    answers: int = -1
    feigns: bool = False
    extra_ms: int = 0
    late_answer: int = 0
    late_ms: int = 0


@dataclass(frozen=True)
class DownloadSchedule(Schedule):
    """A node whose link carries `kbit_per_s` returns to `sources`, and lacks blocks with `sizes` bytes of data.

    Unless `load_bytes` is 0, further blocks with so many bytes keep coming, `load_per_s` in a second.
    """

    protocol: str
    seed: int
    sources: tuple[Source, ...]
    sizes: tuple[int, ...]
    kbit_per_s: int
    latency_ms: int = 15
    load_bytes: int = 0
    load_per_s: int = _LOAD_PER_S

    @property
    def load_blocks(self) -> int:
        """The most blocks that the load adds."""
        return _LOAD_S * self.load_per_s if self.load_bytes else 0

    @property
    def places(self) -> int:
        return len(self.sources) + 1

    @property
    def honest(self) -> list[Source]:
        """The sources that answer every request."""
        return [source for source in self.sources if source.answers < 0]

    def simpler(self) -> Iterator[DownloadSchedule]:
        for index in range(len(self.sources)):
            if (fewer := replace(self, sources=self.sources[:index] + self.sources[index + 1 :])).honest:
                yield fewer

    def describe(self) -> list[str]:
        chain = f"{len(self.sizes)} {self.protocol} blocks with {sum(self.sizes):,} bytes"
        return [f"a node with {self.kbit_per_s:,} kbit/s lacks {chain}", *map(str, self.sources)]

    def check(self, path: str) -> None:
        if not self.honest or len(self.sources) > 16:
            raise ConfigError(f"{path}.sources: give up to 16, of which at least one answers every request")
        if not 0 < len(self.sizes) <= _BLOCKS_MAX or not all(0 < size <= 1_000_000 for size in self.sizes):
            raise ConfigError(f"{path}.sizes: give 1 to {_BLOCKS_MAX:,} sizes of 1 to 1,000,000 bytes")
        if not 0 <= self.load_bytes <= _TRANSACTION_BYTES_MAX:
            raise ConfigError(f"{path}.load_bytes: give 0 to {_TRANSACTION_BYTES_MAX:,}, not {self.load_bytes}")
        if not 0 < self.load_per_s <= _LOAD_PER_S_MAX:
            raise ConfigError(f"{path}.load_per_s: give 1 to {_LOAD_PER_S_MAX}, not {self.load_per_s}")
        if any(min(each.extra_ms, each.late_answer, each.late_ms) < 0 for each in self.sources):
            raise ConfigError(f"{path}.sources: extra_ms, late_answer and late_ms must be at least 0")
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
    schedule = DownloadSchedule(protocol, seed, tuple(sources), tuple(sizes), own, random.choice((1, 15, 80)))
    busy = Random(seed, _STREAM_BUSY)
    return _under_steady_load(schedule, busy) if busy.chance(1, 12) else _widened(schedule, random)


def _under_steady_load(schedule: DownloadSchedule, random: Random) -> DownloadSchedule:
    """Draw a slow line to fast peers, of which a steady load of small blocks takes a third. A liar may remain."""
    per_s = random.between(10, _LOAD_PER_S_MAX)
    faulty = [each for each in schedule.sources if each.answers >= 0][:1]
    sources = (*[Source(100_000)] * random.between(3, 6), *faulty)
    block_bytes = _LOAD_BLOCK_BYTES + (len(sources) - _LOAD_PEERS) * _LOAD_PEER_BYTES
    return replace(
        schedule,
        sources=sources,
        sizes=(1,) * random.between(300, 900),
        kbit_per_s=3 * per_s * block_bytes // 125,
        latency_ms=random.choice((40, 100)),
        load_bytes=1,
        load_per_s=per_s,
    )


def _widened(schedule: DownloadSchedule, random: Random) -> DownloadSchedule:
    """Draw long round trips, late answers, a chain of small blocks and a continuing load, each in some of the seeds."""
    distances = random.choice(((0,), (0,), (300,), (550,), (1_400,), (0, 550, 1_400)))  # one way, in ms
    late_ms = random.choice((0, 0, 1_600, 3_000))
    sources = [
        replace(
            each, extra_ms=random.choice(distances), late_answer=random.below(4), late_ms=random.choice((0, late_ms))
        )
        for each in schedule.sources
    ]
    if random.chance(1, 8):
        faulty = [each for each in sources if each.answers >= 0]
        sources = [*(each for each in sources if each.answers < 0)][:4] + faulty[:1]  # each executes all blocks
        schedule = replace(schedule, sizes=(1,) * random.between(1_000, 2_500))
    best = max((each for each in sources if each.answers < 0), key=lambda each: each.kbit_per_s)
    # The load takes at most a twentieth of the best peer's link. Gossip brings a part of it several times.
    kbit_per_s = min(schedule.kbit_per_s, best.kbit_per_s)
    bytes_max = kbit_per_s * 125 // _LOAD_PER_S // 20 - _LOAD_BLOCK_BYTES
    load_bytes = random.choice((0, 100, 32_000))
    if not 0 < load_bytes <= bytes_max:
        return replace(schedule, sources=tuple(sources))
    # The validator comes first. With a slow uplink it would leave the other sources behind too.
    sources.remove(best)
    return replace(schedule, sources=(best, *sources), load_bytes=load_bytes)


def _need_ns(schedule: DownloadSchedule, source: Source, blocks: int, chain_bytes: int) -> int:
    """Return the time in which one source could bring the node level, with as many open requests as sync allows."""
    round_trip_ns = 2 * (schedule.latency_ms + source.extra_ms) * MILLISECOND
    at_once = SyncLimits().requests_per_peer

    def sending_ns(count: int, size: int) -> int:
        round_trips = max(-(-count // (at_once * BODIES_PER_REQUEST_MAX)), -(-size // (at_once * ANSWER_BYTES_MAX)))
        return 8 * size * MILLISECOND // min(schedule.kbit_per_s, source.kbit_per_s) + round_trips * round_trip_ns

    # A status and the first headers come before any body.
    need_ns = 2 * round_trip_ns + source.late_ms * MILLISECOND + sending_ns(blocks, chain_bytes)
    added = min(schedule.load_blocks, need_ns * schedule.load_per_s // SECOND)
    return need_ns + sending_ns(added, added * (schedule.load_bytes + _LOAD_BLOCK_BYTES))


def _with_chain(schedule: DownloadSchedule, sink: Sink | None) -> Simulation:
    """Return a network whose only validator, node 0, has made the blocks while the last node was down."""
    step = _TRANSACTION_BYTES_MAX
    blocks = [[min(step, size - done) for done in range(0, size, step)] for size in schedule.sizes]
    calls = tuple(Call(0, _RECEIVER, bytes(size)) for block in blocks for size in block)
    calls += (Call(0, _RECEIVER, bytes(schedule.load_bytes)),) * schedule.load_blocks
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
        world.run_until(world.kernel.now + (SECOND // 4 if len(blocks) < 1_000 else SECOND // 100))
    world.run_until(world.kernel.now + 10 * SECOND)
    return simulation


def play_download(schedule: DownloadSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run until the returning node is level, or has taken many times too long."""
    simulation, late = _with_chain(schedule, sink), len(schedule.sources)
    world, network, send = simulation.world, simulation.world.network, simulation.world.network.send
    answer_sizes: list[list[int]] = [[] for _ in schedule.sources]
    answer_counts = [0] * late

    def send_or_withhold(sender: int, receivers: list[int], lane: int, payload: bytes, kind: str) -> None:
        if kind not in ("headers", "bodies") or receivers != [late]:
            send(sender, receivers, lane, payload, kind)
            return
        source = schedule.sources[sender]
        if kind == "bodies":
            if len(answer_sizes[sender]) == source.answers:
                if source.feigns:
                    network.keep_busy(sender, late, until=world.kernel.now + HOUR)
                return
            answer_sizes[sender].append(len(payload))
        is_late = source.late_ms and answer_counts[sender] == source.late_answer
        answer_counts[sender] += 1
        if is_late:
            due = world.kernel.now + source.late_ms * MILLISECOND
            world.plan(due, Kind.FAULT, sender, 0, lambda _: send(sender, receivers, lane, payload, kind), None)
        else:
            send(sender, receivers, lane, payload, kind)

    network.send = send_or_withhold  # type: ignore[method-assign]
    for node, source in enumerate(schedule.sources):
        network.shape(node, late, 1_000 * source.kbit_per_s, 1_000 * schedule.kbit_per_s, source.handicap)
        for sender, receiver in ((node, late), (late, node)):
            network.slow(sender, receiver, source.extra_ms * MILLISECOND)
    chain = view_of(world.hosts[0])
    height, start = chain.head.number, world.kernel.now
    transactions = simulation.clients.transactions
    missed = transactions[: len(transactions) - schedule.load_blocks]
    load, problems = list(transactions[len(missed) :]), []
    if simulation.clients.waiting > len(load):
        problems.append(
            f"{simulation.clients.waiting - len(load)} transactions of the chain to fetch were never executed"
        )
    body_bytes = sum(len(transaction.raw) for transaction in missed)
    header_bytes = height * (len(chain.head.encoded) + len(chain.certificate(chain.head.hash) or b""))
    need_ns = min(_need_ns(schedule, source, height, body_bytes + header_bytes) for source in schedule.honest)
    allowed_ns = TIME_FACTOR * need_ns + SLACK_NS + (late - len(schedule.honest)) * FAULTY_PEER_NS
    # Under load, a node is level if it lacks only the blocks of the time that gossip takes to offer and send one.
    gossip_ns = SECOND + 3 * (schedule.latency_ms + max(each.extra_ms for each in schedule.honest)) * MILLISECOND
    lag_max = gossip_ns * schedule.load_per_s // SECOND

    world.restart(late)
    lag_after_load = 0
    while view_of(world.hosts[late]).head.number < max(height, chain.head.number - lag_max):
        if world.kernel.now >= start + 20 * allowed_ns:
            break
        if load:
            body_bytes += len(load[0].raw)
            world.submit(0, load.pop(0))
            lag_after_load = 0 if load else chain.head.number - view_of(world.hosts[late]).head.number
        world.run_until(world.kernel.now + SECOND // schedule.load_per_s)

    elapsed_ns, sent = world.kernel.now - start, sum(map(sum, answer_sizes))
    if schedule.load_per_s > _LOAD_PER_S:
        allowed_ns += _LOAD_S * SECOND
        if 2 * lag_after_load > height:
            problems.append(f"the node lacked {height} blocks, and still {lag_after_load} after {_LOAD_S} s of load")
    if elapsed_ns > allowed_ns:
        problems.append(f"catching up took {elapsed_ns / SECOND:.1f} s; the best peer needs {need_ns / SECOND:.1f} s")
    if sent > body_bytes * BYTES_PERCENT // 100 + ANSWER_BYTES_MAX:
        problems.append(f"peers have sent {sent:,} bytes for bodies of {body_bytes:,}")
    report = simulation.report()
    breaches = [Breach(each["checker"], each["detail"], each["time_ms"] * MILLISECOND) for each in report.violations]
    breaches += [Breach("efficiency", problem, world.kernel.now) for problem in problems]
    happened = {"blocks": height, "events": report.events, "catch-up-ms": elapsed_ns // MILLISECOND, "bytes-sent": sent}
    happened["allowed-ms"] = allowed_ns // MILLISECOND
    return Outcome(schedule.seed, tactic, tuple(breaches), happened, report.digest)
