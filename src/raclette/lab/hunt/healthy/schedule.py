"""The input (*schedule*) of a latency test on a fault-free (*healthy*) network, and its generation from a seed.

Even without faults, a slow link or a full queue can hold up payments. To provoke that, a schedule gives each node a
position and a bandwidth, and lists *episodes*: batches of payments, one batch after the other. A *burst* is an episode
whose size is near one of a node's limits.

The module `hunt.bursts` calls `draw_healthy`, and `run_schedule` runs the result. The numbers in the draws only tune
the mix of tests; a value that is repeated in a `random.choice` is drawn more often.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from raclette.chain.mempool import MempoolLimits
from raclette.lab.hunt.ledger_seeds import ledger_of_seed
from raclette.lab.hunt.tactic import Schedule
from raclette.ledgers import BUILT_IN, traits_of
from raclette.ledgers.traits import OUTPUTS, PAYMENTS
from raclette.node.peers.pulls import ITEM_BYTES_MIN, LARGE_BYTES, WINDOW_BYTES
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol

_STREAM = 257  # selects one of the seed's independent random sequences
ACCOUNTS = 100  # funded in genesis
LEDGERS = ("bank", "evm", "coins")  # the chain's applications, from which a seed draws one
_MEMPOOL_LIMITS = MempoolLimits()
# Numbers of transactions at which a node reaches a limit: the largest nonce gap, the open requests to one peer, one
# sender's share of the mempool, and the whole mempool.
_BURST_LIMITS = (
    _MEMPOOL_LIMITS.gap_max,
    WINDOW_BYTES // ITEM_BYTES_MIN,
    _MEMPOOL_LIMITS.sender_count_max,
    _MEMPOOL_LIMITS.count_max,
)
# Limit on (transactions of a burst) * (nodes), which bounds a run's CPU time.
_COPIES_MAX = 50_000
# Choices for `Episode.sizes`. Nodes announce a transaction above `LARGE_BYTES` instead of sending it at once.
_PADDING_PATTERNS = ((0,), (0, 0, LARGE_BYTES // 2, LARGE_BYTES), (4_000, 0), (4_000, 0), (4_000,), (24_000, 0, 0))


def can_pay_on(ledger: str) -> bool:
    """Return whether the ledger has the payments that a healthy run needs."""
    return PAYMENTS in traits_of(ledger).capabilities


def has_outputs(ledger: str) -> bool:
    """Return whether the ledger's payments spend outputs, as on `coins`, instead of using an account's nonce."""
    return OUTPUTS in traits_of(ledger).capabilities


@dataclass(frozen=True)
class Site:
    """A node's position on a line, and its bandwidth. The distance between two positions is a one-way delay."""

    position_ms: int = 0
    mbit_per_s: int = 100


@dataclass(frozen=True)
class Episode:
    """`count` payments, `interval_us` apart, after the network has been idle for `idle_ms`.

    The first `senders` accounts pay in turn, so each payment needs its sender's previous nonce or change. The accounts
    are spread over `nodes`. The first payment carries `first_size` extra bytes, and the others those of `sizes` in
    turn. With `passes_on`, each receiver is a new account, which makes the next payment as soon as it has the money.
    """

    count: int = 1
    interval_us: int = 0
    idle_ms: int = 1_000
    senders: int = 1
    nodes: tuple[int, ...] = (0,)
    first_size: int = 0
    sizes: tuple[int, ...] = (0,)
    passes_on: bool = False

    def describe(self) -> str:
        """Describe the episode in one line."""
        if self.passes_on:
            payers = "each from the money that the previous one brought"
        else:
            payers = f"from {self.senders} accounts, {self.interval_us:,} microseconds apart"
        sizes = f"extra bytes: {self.first_size}, then {list(self.sizes)} in turn"
        return f"{self.count:,} payments at nodes {list(self.nodes)}, {payers}; {sizes}"


@dataclass(frozen=True)
class HealthySchedule(Schedule):
    """One node for each of the `sites`; the last `observers` have no vote. Every hop takes at least `latency_ms`.

    Validators are linked with each other. An observer is linked with `observer_links` nodes, or with all if that is 0.
    The base class supports *shrinking*: a failing schedule is retried with fewer episodes, and in its `simpler` forms.
    """

    protocol: str
    seed: int
    sites: tuple[Site, ...]
    episodes: tuple[Episode, ...]
    ledger: str = "bank"
    observers: int = 0
    observer_links: int = 0
    latency_ms: int = 1

    parts_field = "episodes"  # the field from which shrinking removes items

    @property
    def places(self) -> int:
        """The number of nodes."""
        return len(self.sites)

    def simpler(self) -> Iterator[HealthySchedule]:
        """Yield a copy for each episode of several payments, in which that episode has half as many."""
        return self.with_one_simpler(lambda one: [replace(one, count=one.count // 2)] if one.count > 1 else [])

    def describe(self) -> list[str]:
        sites = ", ".join(f"{site.position_ms} ms ({site.mbit_per_s} Mbit/s)" for site in self.sites)
        return [
            f"{self.places} healthy {self.protocol} nodes with the ledger {self.ledger}; {self.observers} have no vote",
            f"a hop takes {self.latency_ms} ms plus the distance between these positions: {sites}",
            *(f"episode {number}: {episode.describe()}" for number, episode in enumerate(self.episodes)),
        ]

    def check(self, path: str) -> None:  # `path` prefixes the field's name in an error
        def check_range(key: str, minimum: int, maximum: int, *values: int) -> None:
            if not values or not minimum <= min(values) <= max(values) <= maximum:
                raise ConfigError(f"{path}.{key}: {list(values)}; accepted are {minimum:,} to {maximum:,}")

        payment_ledgers = [name for name in BUILT_IN if can_pay_on(name)]
        if self.ledger not in payment_ledgers:
            raise ConfigError(f"{path}.ledger: {self.ledger!r}; accepted are {', '.join(payment_ledgers)}")
        check_range("sites", 1, 32, self.places)
        check_range("sites.position_ms", 0, 1_000, *(site.position_ms for site in self.sites))
        check_range("sites.mbit_per_s", 1, 100_000, *(site.mbit_per_s for site in self.sites))
        check_range("observers", 0, self.places - 1, self.observers)
        if self.observer_links:
            check_range("observer_links", 2, self.places - 1, self.observer_links)
        check_range("latency_ms", 0, 1_000, self.latency_ms)
        for number, episode in enumerate(self.episodes):
            check_range(f"episodes.{number}.count", 1, 30 if episode.passes_on else _COPIES_MAX, episode.count)
            check_range(f"episodes.{number}.interval_us", 0, 10**6, episode.interval_us)
            check_range(f"episodes.{number}.idle_ms", 0, 60_000, episode.idle_ms)
            check_range(f"episodes.{number}.senders", 1, ACCOUNTS, episode.senders)
            check_range(f"episodes.{number}.nodes", 0, self.places - 1, *episode.nodes)
            check_range(f"episodes.{number}.first_size", 0, 120_000, episode.first_size)
            check_range(f"episodes.{number}.sizes", 0, 120_000, *episode.sizes)


def draw_healthy(protocol: str, seed: int) -> HealthySchedule:
    """Draw the schedule of this seed."""
    random, entry = Random(seed, _STREAM), find_protocol(protocol)
    # The protocol `ballot` both mines blocks (`seals`) and elects them by stake (`enrolls`). It floods votes and has
    # small blocks, so large runs would take minutes.
    is_costly = entry.seals and entry.enrolls
    validators = 4 if is_costly else random.choice((4, 4, 4, 4, 5, 7, 10))
    observers = random.choice((0, 0, 1, 2))
    nodes, ledger = validators + observers, random.choice(LEDGERS)
    # Each built-in ledger has a reserved range of seeds (`raclette hunt --ledger`), which overrides the draw.
    if (required_ledger := ledger_of_seed(seed)) and can_pay_on(required_ledger):
        ledger = required_ledger
    mbit_choices = random.choice(((100,), (100,), (20,), (1_000, 100, 20), (100, 100, 5)))
    sites = tuple(Site(position, random.choice(mbit_choices)) for position in _draw_positions(random, nodes))
    episodes = [_draw_episode(random, nodes) for _ in range(random.between(2, 4))]
    if not is_costly and random.chance(1, 6):
        episodes.insert(random.below(len(episodes)), _draw_burst(random, nodes, ledger))
    observer_links = random.choice((0, 2)) if observers else 0
    return HealthySchedule(
        protocol,
        seed,
        sites,
        tuple(episodes),
        ledger,
        observers,
        # `observer_links` selects a topology that fully links only the voters, and pure proof of work has none.
        observer_links=0 if entry.declared.final_by_work else observer_links,
        latency_ms=random.choice((1, 1, 1, 20)),
    )


def _draw_positions(random: Random, nodes: int) -> list[int]:
    span_ms, distant_node = random.choice((10, 20, 40, 80)), random.below(nodes)
    one_distant = [span_ms if node == distant_node else 0 for node in range(nodes)]
    two_clusters = [random.choice((0, span_ms)) for _ in range(nodes)]
    scattered = [random.between(0, span_ms) for _ in range(nodes)]
    return random.choice((one_distant, one_distant, two_clusters, scattered))


def _draw_episode(random: Random, nodes: int) -> Episode:
    sizes = random.choice(_PADDING_PATTERNS)
    single = Episode(idle_ms=random.between(1, 4_000), nodes=(random.below(nodes),), first_size=sizes[0], sizes=sizes)
    dependent = replace(single, count=random.between(2, 12), interval_us=random.choice((0, 2_000)))
    passed_on = replace(single, count=random.between(2, 9), passes_on=True)
    stream = replace(single, count=40, senders=20, interval_us=random.choice((100, 10_000, 50_000)))
    return random.choice((single, dependent, passed_on, stream, replace(stream, nodes=tuple(range(nodes)))))


def _draw_burst(random: Random, nodes: int, ledger: str) -> Episode:
    """Draw an episode with 80% to 120% of the payments at which a node reaches one of its limits.

    The burst lasts long enough for a slow link to become busy.
    """
    # `held_max` limits the transactions that wait in the mempool for the output that they spend.
    limit = _MEMPOOL_LIMITS.held_max if has_outputs(ledger) else random.choice(_BURST_LIMITS)
    # A single account can reach only the limits that lie within its share of the mempool.
    has_one_sender = not has_outputs(ledger) and limit <= _MEMPOOL_LIMITS.sender_count_max and random.chance(1, 2)
    return Episode(
        count=min(limit * random.between(80, 120) // 100, _COPIES_MAX // nodes),
        interval_us=random.choice((5, 30, 30)),
        senders=1 if has_one_sender else ACCOUNTS,
        nodes=tuple(random.sample(range(nodes), random.choice((1, 1, 2)))),
        first_size=random.choice((0, 5_000)),
    )
