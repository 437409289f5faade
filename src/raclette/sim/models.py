"""How long a message takes: latency and bandwidth between two nodes.

A *frame* (encoded message) takes a transfer time, which depends on its size, plus a random delay. The models keep no
random state: callers such as `network.py` pass a *draw*, a uniform 64-bit number. `make_model` builds one of two:

- `Lan` gives all pairs of nodes the same latency, uniform jitter and bandwidth. It also serves "wan" and "constant".
- `Regions` looks them up in a `RegionTable`, such as SimBlock's six regions of the Internet (Aoki et al. 2019). Unless
  the table is `fixed`, latency is Pareto distributed, with scale = mean - 5 and shape = mean / 5, for a mean in ms.

A *link* leads from one node to another. A *port* is a node's upload or download capacity, which all its links share.
Both models only store the following two settings; the functions named here apply them:

- `ports` (`port_rates`, `transfer_times`): with "both", a frame occupies a sending and a receiving port. With "sender",
  it occupies only its sender, at the rate of the link.
- `delays` (`delay_period`, `delay_number`): with "per-link", a link keeps one draw for a period. With "per-message",
  each frame has its own. On an ordered link a slow frame then holds up those behind it, so latency grows with traffic.
"""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import lru_cache
from importlib.resources import files
from typing import Protocol

from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim import fixed_point

# A draw's top `QUANTILE_BITS` bits index a table of Pareto delays. Small draws give long delays, so index 0 covers the
# whole long tail, which one value cannot represent; those delays are computed from the full draw.
QUANTILE_BITS = 12
_TAIL_SHIFT = 64 - QUANTILE_BITS
_STREAM_REGIONS = 1  # selects the seed's random stream for placing nodes in regions
# SimBlock's scale of the Pareto law is this much below the mean latency.
PARETO_OFFSET_MS = 5
type Milliseconds = int | Fraction
WAN_LATENCY, WAN_JITTER, WAN_BITS_PER_S = 20 * MILLISECOND, 5 * MILLISECOND, 100_000_000
PORTS, DELAYS = ("both", "sender"), ("per-link", "per-message")
# How long a link keeps a random delay: a fixed time for `Regions`, and a multiple of the jitter for `Lan`. In-order
# delivery then holds a frame back only when the delay drops from one period to the next. That adds at most 1/192 of a
# uniform jitter to the mean, and under 3 % to the shortest latency of `internet-2019`.
PARETO_PERIOD_NS = 250 * MILLISECOND
JITTERS_PER_PERIOD = 8
# `delay_number` offsets a link's periods by `key >> PHASE_SHIFT` ns, so that links do not change their delays together.
PHASE_SHIFT = 24


def check_choice(key: str, value: str, accepted: Sequence[str]) -> None:
    """Raise ConfigError unless `value` of the setting `network.<key>` is accepted."""
    if value not in accepted:
        raise ConfigError(f"network.{key}: {value!r} is unknown; accepted are {', '.join(accepted)}")


class NetworkModel(Protocol):
    """Latency and bandwidth between any two nodes."""

    def delay(self, sender: int, receiver: int, draw: int) -> int:
        """Return the ns from the last bit sent to the last bit received; `draw` is a uniform 64-bit number."""

    def bandwidth(self, sender: int, receiver: int) -> int:
        """Return the link's bits per second; 0 means unlimited."""

    def region(self, node: int) -> str:
        """Return the name of the node's region, for reports."""


@dataclass(frozen=True, slots=True)
class Lan:
    """All nodes on one switch: `latency` in ns, `bits_per_s` of each port, and up to `jitter` ns of uniform delay."""

    latency: int = MILLISECOND // 2
    bits_per_s: int = 1_000_000_000
    jitter: int = 0
    ports: str = "both"
    delays: str = "per-link"

    def __post_init__(self) -> None:
        """Raise ConfigError for an unknown setting."""
        check_choice("ports", self.ports, PORTS)
        check_choice("delays", self.delays, DELAYS)

    def delay(self, sender: int, receiver: int, draw: int) -> int:
        return self.latency + (draw * self.jitter >> 64)  # draw / 2**64 is uniform in [0, 1)

    def bandwidth(self, sender: int, receiver: int) -> int:
        return self.bits_per_s

    def region(self, node: int) -> str:
        return "lan"


def pareto_delay(mean_ms: Milliseconds, draw: int) -> int:
    """Return the delay (ns) of one message between regions `mean_ms` apart."""
    mean = Fraction(mean_ms)
    scale = int((mean_ms - PARETO_OFFSET_MS) * MILLISECOND)
    # The distribution's shape is a fifth of the mean in ms, passed as numerator and denominator.
    return fixed_point.pareto(scale, mean.numerator, 5 * mean.denominator, draw)


@lru_cache(maxsize=64)
def pareto_quantiles(mean_ms: Milliseconds) -> tuple[int, ...]:
    """Return a table of 4,096 delays, indexed by a draw's top bits. For index 0, callers use `pareto_delay`."""
    half = 1 << (_TAIL_SHIFT - 1)  # each quantile is represented by the draw in its middle
    return tuple(pareto_delay(mean_ms, (i << _TAIL_SHIFT) + half) for i in range(1 << QUANTILE_BITS))


@dataclass(frozen=True)
class RegionTable:
    """Latencies and bandwidths of regions, as in `data/internet-2019.json`.

    `latency_ms[a][b]` is the mean from region a to b, or with `fixed` the exact value; `overhead_ms` is added to it. By
    region, `download` and `upload` are a node's bits per second, and `share` is the relative number of nodes.
    `degree_per_1000` is the distribution of outbound links for `topology.bitcoin_like`.
    """

    names: tuple[str, ...]
    latency_ms: tuple[tuple[Milliseconds, ...], ...]
    overhead_ms: Milliseconds
    download: tuple[int, ...]
    upload: tuple[int, ...]
    share: tuple[int, ...]
    degree_per_1000: tuple[int, ...] = ()
    fixed: bool = False

    def __post_init__(self) -> None:
        """Raise ConfigError if the tables differ in size or a latency is too low."""
        count = len(self.names)
        shapes = (len(self.latency_ms), len(self.download), len(self.upload), len(self.share))
        if not count or set(shapes) != {count} or any(len(row) != count for row in self.latency_ms):
            raise ConfigError(f"network.latency: give one row and one column for each of the {count} regions")
        lowest = min(latency for row in self.latency_ms for latency in row)
        if lowest < 0 or (not self.fixed and lowest <= PARETO_OFFSET_MS):
            accepted = "at least 0" if self.fixed else f"more than {PARETO_OFFSET_MS}"
            raise ConfigError(f"network.latency: {float(lowest):g} ms is too low; it must be {accepted} ms")


@lru_cache(maxsize=1)
def internet_2019() -> RegionTable:
    """Load the table of the six regions of 2019."""
    raw = json.loads((files("raclette.sim") / "data" / "internet-2019.json").read_text("utf-8"))
    return RegionTable(
        names=tuple(raw["regions"]),
        latency_ms=tuple(tuple(row) for row in raw["latency_ms"]),
        overhead_ms=raw["message_overhead_ms"],
        download=tuple(raw["download_bits_per_s"]),
        upload=tuple(raw["upload_bits_per_s"]),
        share=tuple(raw["share_per_10000"]),
        degree_per_1000=tuple(raw["outbound_degree_per_1000"]),
    )


def assign_regions(nodes: int, share: Sequence[int], seed: int) -> list[int]:
    """Return a random region for each node, in proportion to `share`. Rounding running totals keeps the sum exact."""
    total = sum(share)
    regions: list[int] = []
    cumulative = 0
    for region, weight in enumerate(share):
        cumulative += weight
        regions += [region] * ((cumulative * nodes + total // 2) // total - len(regions))
    Random(seed, _STREAM_REGIONS).shuffle(regions)
    return regions


class Regions:
    """A `NetworkModel` in which latency and bandwidth depend on the regions of sender and receiver."""

    def __init__(
        self, places: Sequence[int], table: RegionTable, ports: str = "both", delays: str = "per-link"
    ) -> None:
        """Put node i into region `places[i]`. Raises ConfigError for an unknown region or setting."""
        check_choice("ports", ports, PORTS)
        check_choice("delays", delays, DELAYS)
        if places and not 0 <= min(places) <= max(places) < len(table.names):
            raise ConfigError(
                f"network.regions: a node is in a region that does not exist; numbers 0 to {len(table.names) - 1} are "
                "accepted"
            )
        self.places = list(places)
        self.table = table
        self.ports = ports
        self.delays = delays
        self.overhead = int(table.overhead_ms * MILLISECOND)  # ns, added to every delay

    def delay(self, sender: int, receiver: int, draw: int) -> int:
        mean = self.table.latency_ms[self.places[sender]][self.places[receiver]]
        if self.table.fixed:
            return self.overhead + int(mean * MILLISECOND)
        quantile = draw >> _TAIL_SHIFT
        return self.overhead + (pareto_quantiles(mean)[quantile] if quantile else pareto_delay(mean, draw))

    def bandwidth(self, sender: int, receiver: int) -> int:
        return min(self.table.upload[self.places[sender]], self.table.download[self.places[receiver]])

    def region(self, node: int) -> str:
        return self.table.names[self.places[node]]


def port_rates(model: NetworkModel, node: int) -> tuple[int, int]:
    """Return the bits per second of a node's sending and receiving port.

    0 means that the node has no such port. Without a sending port a frame occupies its sender at the rate of the link:
    so it is with `ports = "sender"`, and in models that derive from neither `Lan` nor `Regions`.
    """
    if isinstance(model, Lan) and model.ports == "both":
        return model.bits_per_s, model.bits_per_s
    if isinstance(model, Regions) and model.ports == "both":
        return model.table.upload[model.places[node]], model.table.download[model.places[node]]
    return 0, 0


def transfer_times(size: int, link: int, upload: int, download: int) -> tuple[int, int, int]:
    """Return the nanoseconds that `size` bytes take at the sender, at the receiving port, and over an idle path.

    The rates are in bits per second: `link` from `NetworkModel.bandwidth` (0: unlimited), the others from `port_rates`
    (0: no port). The stages overlap, so an idle path takes as long as the slowest of link and ports, not their sum.
    """
    bit_nanoseconds = size * 8 * SECOND
    path = bit_nanoseconds // link if link else 0
    sending = bit_nanoseconds // upload if upload else path
    receiving = (bit_nanoseconds // download or 1) if download else 0  # at least 1 ns if there is a port
    slower_port = sending if sending > receiving else receiving
    return sending, receiving, path if path > slower_port else slower_port


def delay_period(model: NetworkModel) -> int:
    """Return the nanoseconds for which a link keeps one draw of its delay; 0 if each frame has its own draw."""
    if isinstance(model, Lan) and model.delays == "per-link":
        return JITTERS_PER_PERIOD * model.jitter
    if isinstance(model, Regions) and model.delays == "per-link":
        return PARETO_PERIOD_NS
    return 0


def delay_number(key: int, period: int, start: int, number: int) -> int:
    """Return the index of the draw that delays a link's frame `number`, whose first bit leaves at `start`.

    `key` is the seed of the link's sequence of draws. Frames within one `period` (ns) share a draw; with 0, none do.
    """
    return (start + (key >> PHASE_SHIFT)) // period if period else number


@dataclass(frozen=True)
class NetworkSpec:
    """The name and parameters of a network model.

    `name`: lan, wan, internet-2019 (which need no figures), constant (all nodes `latency` ns apart, up to `jitter` ns
    more, ports of `bits_per_s`; 0: size costs no time) or regions (`table`). `counts`, if given, says how many nodes
    are in each region of a model that has regions; without it the model's shares do. `ports` and `delays`
    apply to every model.
    """

    name: str = "lan"
    latency: int = MILLISECOND // 2
    jitter: int = 0
    bits_per_s: int = 1_000_000_000
    table: RegionTable | None = None
    counts: tuple[int, ...] = ()
    ports: str = "both"
    delays: str = "per-link"

    def __str__(self) -> str:
        return self.name


def make_model(which: str | NetworkSpec, nodes: int, seed: int) -> NetworkModel:
    """Return the network model for a name or spec. Raises ConfigError.

    Names are "lan", "wan" (20 ms, 100 Mbit/s, 5 ms jitter) and "internet-2019"; "constant" and "regions" need a spec.
    """
    spec = NetworkSpec(which) if isinstance(which, str) else which
    if spec.name == "lan":
        return Lan(ports=spec.ports, delays=spec.delays)
    if spec.name == "wan":
        return Lan(WAN_LATENCY, WAN_BITS_PER_S, WAN_JITTER, spec.ports, spec.delays)
    if spec.name == "constant" and spec is which:  # the caller must have passed a spec, which has the figures
        return Lan(spec.latency, spec.bits_per_s, spec.jitter, spec.ports, spec.delays)
    table = internet_2019() if spec.name == "internet-2019" else spec.table if spec.name == "regions" else None
    if table is None:
        raise ConfigError(f"network: {spec.name!r} is unknown; accepted are lan, wan, internet-2019")
    if spec.counts and (len(spec.counts) != len(table.names) or sum(spec.counts) != nodes or min(spec.counts) < 0):
        raise ConfigError(
            f"network.nodes: {list(spec.counts)}; give a count for each of the {len(table.names)} regions, "
            f"so that they add up to {nodes} nodes"
        )
    return Regions(assign_regions(nodes, spec.counts or table.share, seed), table, spec.ports, spec.delays)
