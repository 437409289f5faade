"""The schedule of a healthy run: nodes with unequal distances and links, and episodes of load."""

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

_STREAM = 257
ACCOUNTS = 100
LEDGERS = ("bank", "evm", "coins")
_POOL = MempoolLimits()
# Counts at which a node begins to treat a burst differently.
_BURST_LIMITS = (_POOL.gap_max, WINDOW_BYTES // ITEM_BYTES_MIN, _POOL.sender_count_max, _POOL.count_max)
# The most transactions of a burst times the nodes, which bounds a run's CPU time.
_COPIES_MAX = 50_000
_SIZES = ((0,), (0, 0, LARGE_BYTES // 2, LARGE_BYTES), (4_000, 0), (4_000, 0), (4_000,), (24_000, 0, 0))


def can_pay_on(ledger: str) -> bool:
    """Return whether the ledger has the payments that a healthy run needs."""
    return PAYMENTS in traits_of(ledger).capabilities


def has_outputs(ledger: str) -> bool:
    """Return whether the ledger's payments spend outputs, as on `coins`, instead of using an account's nonce."""
    return OUTPUTS in traits_of(ledger).capabilities


@dataclass(frozen=True)
class Site:
    """A node's position on a line, whose distances are one-way delays, and the rate of its link in both directions."""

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

    Validators are linked with each other. An observer is linked with all nodes, or with `observer_links` of them.
    """

    protocol: str
    seed: int
    sites: tuple[Site, ...]
    episodes: tuple[Episode, ...]
    ledger: str = "bank"
    observers: int = 0
    observer_links: int = 0
    latency_ms: int = 1

    parts_field = "episodes"

    @property
    def places(self) -> int:
        return len(self.sites)

    def simpler(self) -> Iterator["HealthySchedule"]:
        return self.with_one_simpler(lambda one: [replace(one, count=one.count // 2)] if one.count > 1 else [])

    def describe(self) -> list[str]:
        sites = ", ".join(f"{site.position_ms} ms ({site.mbit_per_s} Mbit/s)" for site in self.sites)
        return [
            f"{self.places} healthy {self.protocol} nodes with the ledger {self.ledger}; {self.observers} have no vote",
            f"a hop takes {self.latency_ms} ms plus the distance between these positions: {sites}",
            *(f"episode {number}: {episode.describe()}" for number, episode in enumerate(self.episodes)),
        ]

    def check(self, path: str) -> None:
        def within(key: str, least: int, most: int, *values: int) -> None:
            if not values or not least <= min(values) <= max(values) <= most:
                raise ConfigError(f"{path}.{key}: {list(values)}; accepted are {least:,} to {most:,}")

        paying = [name for name in BUILT_IN if can_pay_on(name)]
        if self.ledger not in paying:
            raise ConfigError(f"{path}.ledger: {self.ledger!r}; accepted are {', '.join(paying)}")
        within("sites", 1, 32, self.places)
        within("sites.position_ms", 0, 1_000, *(site.position_ms for site in self.sites))
        within("sites.mbit_per_s", 1, 100_000, *(site.mbit_per_s for site in self.sites))
        within("observers", 0, self.places - 1, self.observers)
        if self.observer_links:
            within("observer_links", 2, self.places - 1, self.observer_links)
        within("latency_ms", 0, 1_000, self.latency_ms)
        for number, episode in enumerate(self.episodes):
            within(f"episodes.{number}.count", 1, 30 if episode.passes_on else _COPIES_MAX, episode.count)
            within(f"episodes.{number}.interval_us", 0, 10**6, episode.interval_us)
            within(f"episodes.{number}.idle_ms", 0, 60_000, episode.idle_ms)
            within(f"episodes.{number}.senders", 1, ACCOUNTS, episode.senders)
            within(f"episodes.{number}.nodes", 0, self.places - 1, *episode.nodes)
            within(f"episodes.{number}.first_size", 0, 120_000, episode.first_size)
            within(f"episodes.{number}.sizes", 0, 120_000, *episode.sizes)


def draw_healthy(protocol: str, seed: int) -> HealthySchedule:
    """Draw the schedule of this seed."""
    random, entry = Random(seed, _STREAM), find_protocol(protocol)
    # Where blocks are both mined and elected by stake (`ballot`), votes are flooded and blocks are small. Large runs
    # would take minutes there.
    is_costly = entry.seals and entry.enrolls
    validators = 4 if is_costly else random.choice((4, 4, 4, 4, 5, 7, 10))
    observers = random.choice((0, 0, 1, 2))
    nodes, ledger = validators + observers, random.choice(LEDGERS)
    if (own_ledger := ledger_of_seed(seed)) and can_pay_on(own_ledger):
        ledger = own_ledger
    rates = random.choice(((100,), (100,), (20,), (1_000, 100, 20), (100, 100, 5)))
    sites = tuple(Site(position, random.choice(rates)) for position in _draw_positions(random, nodes))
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
        # Without voters, the sparse topology would not link the miners with each other.
        observer_links=0 if entry.declared.final_by_work else observer_links,
        latency_ms=random.choice((1, 1, 1, 20)),
    )


def _draw_positions(random: Random, nodes: int) -> list[int]:
    span_ms, distant = random.choice((10, 20, 40, 80)), random.below(nodes)
    one_distant = [span_ms if node == distant else 0 for node in range(nodes)]
    two_places = [random.choice((0, span_ms)) for _ in range(nodes)]
    scattered = [random.between(0, span_ms) for _ in range(nodes)]
    return random.choice((one_distant, one_distant, two_places, scattered))


def _draw_episode(random: Random, nodes: int) -> Episode:
    sizes = random.choice(_SIZES)
    single = Episode(idle_ms=random.between(1, 4_000), nodes=(random.below(nodes),), first_size=sizes[0], sizes=sizes)
    dependent = replace(single, count=random.between(2, 12), interval_us=random.choice((0, 2_000)))
    passed_on = replace(single, count=random.between(2, 9), passes_on=True)
    stream = replace(single, count=40, senders=20, interval_us=random.choice((100, 10_000, 50_000)))
    return random.choice((single, dependent, passed_on, stream, replace(stream, nodes=tuple(range(nodes)))))


def _draw_burst(random: Random, nodes: int, ledger: str) -> Episode:
    """Draw a burst within a fifth of a limit. It lasts long enough for a slow link to become busy."""
    limit = _POOL.held_max if has_outputs(ledger) else random.choice(_BURST_LIMITS)
    is_payroll = not has_outputs(ledger) and limit <= _POOL.sender_count_max and random.chance(1, 2)
    return Episode(
        count=min(limit * random.between(80, 120) // 100, _COPIES_MAX // nodes),
        interval_us=random.choice((5, 30, 30)),
        senders=1 if is_payroll else ACCOUNTS,
        nodes=tuple(random.sample(range(nodes), random.choice((1, 1, 2)))),
        first_size=random.choice((0, 5_000)),
    )
