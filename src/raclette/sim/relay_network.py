"""Network description for block relay: graph, delays, faults and event codes.

To simulate thousands of miners, a *kernel* models only how blocks spread: by default a node announces a block (INV), a
neighbour requests it (GETDATA) and receives it (BLOCK). Two kernels, `block_relay.ReferenceRelay` and the compiled
`fast.relay.FastRelay`, must agree on every event. This module has what they share: their constants, their input
(`RelayNetwork`, the *wiring*) and their interface (`RelayKernel`). Times are virtual ns.

- A *place* is a region, and a block's *slot* is its number in order of creation.
- A node has a sending and a receiving *port*, each of which carries one block at a time.
- The *look-ahead* is how far a kernel may run ahead of the miners. It is at most the shortest latency, since nothing
  that a miner does can reach another node sooner.
- SimBlock is the simulator of Aoki et al. (2019), whose network model `regional` follows.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple, Protocol

from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.models import (
    PARETO_OFFSET_MS,
    PORTS,
    QUANTILE_BITS,
    Milliseconds,
    Regions,
    check_choice,
    pareto_delay,
)

# An event is ordered by (time, code); the code packs kind (3 bits), block (20), receiver (20) and sender (20).
NODE_BITS = 20
SLOT_SHIFT = 2 * NODE_BITS
KIND_SHIFT = 60
NODE_MASK = (1 << NODE_BITS) - 1
SLOT_MASK = (1 << (KIND_SHIFT - SLOT_SHIFT)) - 1
# Kinds of events: an announcement, a request or a block arrives; a block is checked; a retry is due; a cut link
# returns; a block reaches the receiving port.
INV, GETDATA, BLOCK, READY, RETRY, LINK, PORT = 1, 2, 3, 4, 5, 6, 7
RELAYS = ("announced", "pushed")
# State of a block at a node. RECEIVED is not checked yet, HELD is checked and announced, and KEPT is the node's own
# block before it is announced.
UNKNOWN, REQUESTED, RECEIVED, HELD, KEPT = 0, 1, 2, 3, 4

NEVER = 1 << 62  # a time after every event
# Longest delay of one message: a Pareto tail has no end, but a clock of 64 bits has.
DELAY_MAX_NS = 86_400 * SECOND
# The time in which a receiver validates a block.
PROCESSING_NS = 2 * MILLISECOND
# How long a node waits for a block it asked for before it asks again; many times what a block takes.
RETRY_NS = 60 * SECOND
# No kernel looks further ahead than this, and a run goes on so long after its last delivery: every kernel then stops at
# the same event.
LOOKAHEAD_MAX_NS = SECOND
# Shifts a 64-bit draw to the lag of a duplicate behind its original: up to 2**26 ns (67 ms).
LATE_SHIFT = 64 - 26
# The highest accepted rate of loss, and of duplication. At 100 % loss, retries would never end.
LOSS_PPM_MAX = 900_000
# The increment of the generator splitmix64.
GOLDEN = 0x9E3779B97F4A7C15
# The seed's random streams for a message's delay, and for whether it is lost or duplicated.
STREAM_DELAY, STREAM_FATE = 5, 7
# Node n draws its mining times from the stream with this number plus n.
STREAM_SEAL = 1 << 33
# Salts that derive two more draws from that for loss: whether a message is duplicated, and how late the copy is.
SALT_DUPLICATE, SALT_LATE = 0xD6E8FEB86659FD93, 0xA0761D6478BD642F


class Delay(NamedTuple):
    """The latency between two places: Pareto-distributed with `mean_ms`, or if that is 0, exactly `constant` ns."""

    mean_ms: Milliseconds = 0
    constant: int = 0

    @property
    def scale(self) -> int:
        """The shortest delay (ns)."""
        return int((self.mean_ms - PARETO_OFFSET_MS) * MILLISECOND) if self.mean_ms else self.constant

    def exact(self, draw: int) -> int:
        """Return the delay (ns) for a uniform 64-bit draw."""
        if not self.mean_ms:
            return self.constant
        return min(pareto_delay(self.mean_ms, draw), DELAY_MAX_NS)

    def quantiles(self) -> tuple[int, ...]:
        """Return the delay at the middle of each of 4,096 equal parts of the draws.

        Part 0 is the long tail, for which callers use `exact` instead.
        """
        return _quantiles(self)


@lru_cache(maxsize=256)
def _quantiles(delay: Delay) -> tuple[int, ...]:
    shift = 64 - QUANTILE_BITS
    return tuple(delay.exact((i << shift) + (1 << (shift - 1))) for i in range(1 << QUANTILE_BITS))


class Cut(NamedTuple):
    """The link between `a` and `b` carries nothing from `start` up to `end` (ns)."""

    a: int
    b: int
    start: int
    end: int


@dataclass(frozen=True)
class RelayNetwork:
    """The graph, delays and faults of a network that relays blocks. Times are in ns.

    `places[node]` is a node's region. From region a to region b, `delays[a][b]` is the latency of any message, and
    `transmit[a][b]` is the further time for a block's bytes. `overhead` is added to every message.
    `upload[a]` and `download[b]` are how long a block occupies the sending and the receiving port of a node there.
    Without them, with `ports="sender"` or with `stop_and_wait`, it occupies only its sender, for `transmit[a][b]`.
    `relay`: "announced" (INV, GETDATA, BLOCK) or "pushed" (one message a hop).
    `serial`: a node checks one block at a time (`processing` each); otherwise checking is a delay only.
    `stop_and_wait`: a block leaves a node only when the one before has arrived, and travels without `overhead`, as
    SimBlock has it; otherwise it leaves as soon as the last bit of the one before has left.
    `loss_ppm`, `duplicate_ppm`: how many of a million messages are lost, and how many are duplicated. This applies to
    those that are sent before the time `noise_until`.
    `prune`: skip redundant announcements. It is ignored if messages can be lost, since a node may then need a later
    announcer as a second source.
    `eager_retry`: a node repeats a request even while the block is queued or under way; if `retry` is shorter than a
    transfer, the queues then grow without bound.
    """

    graph: Sequence[Sequence[int]]  # each node's neighbours
    places: Sequence[int]
    delays: Sequence[Sequence[Delay]]
    transmit: Sequence[Sequence[int]]
    seed: int
    overhead: int = 0
    processing: int = PROCESSING_NS
    serial: bool = False
    stop_and_wait: bool = False
    loss_ppm: int = 0
    duplicate_ppm: int = 0
    retry: int = RETRY_NS
    cuts: tuple[Cut, ...] = ()
    prune: bool = True
    upload: Sequence[int] = ()
    download: Sequence[int] = ()
    ports: str = "both"
    relay: str = "announced"
    eager_retry: bool = False
    noise_until: int = 1 << 62

    def __post_init__(self) -> None:
        """Raise ConfigError for an invalid field."""
        nodes = len(self.graph)
        if not 1 <= nodes <= NODE_MASK or len(self.places) != nodes:
            raise ConfigError(
                f"nodes: the graph has {nodes} nodes and `places` (each node's region) has {len(self.places)} entries; "
                f"both must be the same number, from 1 to {NODE_MASK}"
            )
        for name in ("loss_ppm", "duplicate_ppm"):
            if not 0 <= getattr(self, name) <= LOSS_PPM_MAX:
                raise ConfigError(f"faults.{name}: {getattr(self, name)}; 0 to {LOSS_PPM_MAX} is accepted")
        for key, row in (("delays", self.delays), ("transmit", self.transmit)):
            if not all(0 <= place < len(row) for place in set(self.places)):
                raise ConfigError(f"network.{key}: give one row for each region from 0 to {max(self.places)}")
        check_choice("ports", self.ports, PORTS)
        check_choice("relay", self.relay, RELAYS)
        if self.is_pushed and self.stop_and_wait:
            raise ConfigError("network.relay: 'pushed' with stop_and_wait is not supported; use 'announced'")
        if (self.upload or self.download) and not len(self.upload) == len(self.download) == len(self.transmit):
            sizes = f"{len(self.upload)} and {len(self.download)} entries"
            raise ConfigError(
                f"network.upload, download: {sizes}; give {len(self.transmit)} entries in each list, or leave both "
                "lists empty"
            )
        if self.lookahead < 1:
            raise ConfigError("network.latency: a message must take at least one nanosecond")
        if self.retry < 1 or self.processing < 0:
            raise ConfigError("network.retry: must be at least one nanosecond, and `processing` must not be negative")
        for cut in self.cuts:
            if not (0 <= cut.a < nodes and cut.b in self.graph[cut.a] and 0 <= cut.start < cut.end):
                raise ConfigError(
                    f"faults.cuts: {tuple(cut)} does not name two connected nodes and a valid time span; give (node, "
                    "its neighbour, start, end), with 0 <= start < end"
                )

    @property
    def nodes(self) -> int:
        """The number of nodes."""
        return len(self.graph)

    @property
    def lookahead(self) -> int:
        """The shortest time (ns) that any message takes."""
        return self.overhead + min(delay.scale for row in self.delays for delay in row)

    @property
    def is_pushed(self) -> bool:
        """Whether blocks are sent without announcement and request."""
        return self.relay == "pushed"

    def transfers(self) -> list[list[tuple[int, int, int]]]:
        """Return, from each place to each, a block's time at the sender, at the receiving port, and on an idle path."""
        if self.stop_and_wait or self.ports == "sender" or not self.upload:
            # The 0 tells a kernel not to model the receiving port.
            return [[(path, 0, path) for path in row] for row in self.transmit]
        return [
            [(up, down, max(path, up, down)) for down, path in zip(self.download, row, strict=True)]
            for up, row in zip(self.upload, self.transmit, strict=True)
        ]

    def link_time(self, cut: Cut) -> int:
        """Return the time of the LINK event that ends `cut`."""
        # Kernels compute each push one look-ahead after its nominal time, so that sending ports are used in the same
        # order however far a kernel runs ahead. That includes the pushes over a restored link.
        return cut.end + (self.lookahead if self.is_pushed else 0)

    @property
    def is_impaired(self) -> bool:
        """Whether messages can be lost."""
        return bool(self.loss_ppm or self.cuts)

    @property
    def is_pruned(self) -> bool:
        """Whether an announcement is skipped if another one of that block reaches the node first."""
        return self.prune and not self.is_impaired


def threshold(ppm: int) -> int:
    """Convert a probability in parts per million to a bound: a uniform 64-bit draw is below it that often."""
    return (ppm << 64) // 1_000_000


def regional(
    graph: Sequence[Sequence[int]], model: Regions, block_bytes: int, seed: int, **changes: object
) -> RelayNetwork:
    """Return a regional model's wiring. `changes` set more fields; announced relay defaults to stop-and-wait."""
    table = model.table  # latencies, and bandwidths in bit/s, by region
    bits = block_bytes * 8
    return RelayNetwork(
        graph=graph,
        places=model.places,
        delays=[[Delay(mean) for mean in row] for row in table.latency_ms],
        transmit=[[bits * SECOND // min(up, down) for down in table.download] for up in table.upload],
        seed=seed,
        overhead=model.overhead,
        upload=[bits * SECOND // up for up in table.upload],
        download=[bits * SECOND // down for down in table.download],
        **{"stop_and_wait": changes.get("relay") != "pushed", **changes},  # type: ignore[arg-type]
    )


def uniform(
    graph: Sequence[Sequence[int]], delay: int, seed: int, *, transmit: int = 0, **changes: object
) -> RelayNetwork:
    """Return a wiring of identical links: `delay` ns for a message, `transmit` ns of each port for a block."""
    return RelayNetwork(
        graph=graph,
        places=[0] * len(graph),
        delays=[[Delay(constant=delay)]],
        transmit=[[transmit]],
        upload=[transmit],
        download=[transmit],
        seed=seed,
        **changes,  # type: ignore[arg-type]
    )


class Delivery(NamedTuple):
    """The arrival of block `slot` from `peer` at `node`, validated at `time`."""

    time: int
    node: int
    peer: int
    slot: int


class Batch(NamedTuple):
    """Deliveries in order of (time, slot, node); every one before `limit` is among them."""

    limit: int
    deliveries: Iterable[tuple[int, int, int, int]]  # each has the fields of `Delivery`


class RelayKernel(Protocol):
    """Event loop that relays blocks over a `RelayNetwork`.

    `now` is the time of the last event. `events` counts every announcement, and all other events that had an effect.
    `skipped` counts the announcements that were redundant and so not queued, and `lost` the messages that were sent and
    not received. `incomplete` is the number of blocks that some node lacks.
    """

    name: str
    nodes: int
    lookahead: int

    @property
    def now(self) -> int: ...
    @property
    def events(self) -> int: ...
    @property
    def skipped(self) -> int: ...
    @property
    def lost(self) -> int: ...
    @property
    def incomplete(self) -> int: ...

    @property
    def pending(self) -> bool:
        """Whether any event is queued."""

    def add(self, time: int, node: int) -> int:
        """Add an unannounced block at `node`; return its slot (1, 2, ...)."""

    def announce(self, time: int, slot: int, node: int) -> None:
        """Announce a block to the node's neighbours. `time` must be at least the last `Batch.limit` - `lookahead`."""

    def run(self, due: int) -> Batch:
        """Run the events before min(`due`, next delivery) + `lookahead`; `due` is the miners' next own event."""

    def finish(self) -> None:
        """Let everything that is still under way arrive."""

    def arrivals(self, slot: int) -> list[int]:
        """Return when each node had the block; -1 if it does not."""

    def digest(self) -> str:
        """Return the hex digest of all events with an effect."""


def pack(kind: int, slot: int, receiver: int, sender: int) -> int:
    """Return the code of an event."""
    return kind << KIND_SHIFT | slot << SLOT_SHIFT | receiver << NODE_BITS | sender
