"""Experiment: probability that an adversary gets 1/3 or 2/3 of a random committee's seats.

The number of bad members is binomial, or hypergeometric in a finite population. Exact rational sums are compared with
sampled committees; events too rare to sample are recounted seat by seat.

`p` is the adversary's share of the population and `n` the committee's size. A `population` of 0 is infinite.
"""

from fractions import Fraction
from functools import lru_cache
from math import comb

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Progress, Result, Row, Settings
from raclette.lab.experiments.plots import points
from raclette.lab.experiments.statistics import binomial_tolerance, compare, point_seed, wilson_interval
from raclette.lab.figures import Axis, Figure, Layer, Line
from raclette.primitives.errors import ConfigError

RAPIDCHAIN = Paper(
    "Zamani, Movahedi and Raykova 2018, RapidChain", "section 5 (cumulative hypergeometric distribution)"
)
OMNILEDGER = Paper("Kokoris-Kogias et al. 2018, OmniLedger", "section 6 (binomial distribution of shard failure)")
_STREAM = 400  # selects this experiment's random numbers
# If fewer than `_HITS_MIN` hits are expected, `tail_probability_by_seats` replaces the sampled value, unless the
# committee has more than `_COUNTED_MAX` members, for which that takes too long.
_HITS_MIN, _COUNTED_MAX = 10, 300
SHARES = {"P(at least 1/3)": Fraction(1, 3), "P(at least 2/3)": Fraction(2, 3)}


def seats(share: Fraction, members: int) -> int:
    """Return `share` of `members`, rounded up."""
    return -(-share.numerator * members // share.denominator)


@lru_cache(maxsize=1024)
def tail_probability(p: float, members: int, bad: int, population: int = 0) -> Fraction:
    """Return the exact probability of `bad` or more bad members."""
    if population:
        adversaries = adversary_count(p, population)
        ways = sum(
            comb(adversaries, k) * comb(population - adversaries, members - k)
            for k in range(bad, min(members, adversaries) + 1)
        )
        return Fraction(ways, comb(population, members))
    share = Fraction(p)
    bad_weight, good_weight = share.numerator, share.denominator - share.numerator
    # Each term, comb(members, k) * bad_weight**k * good_weight**(members - k), is derived from that of k + 1.
    if not bad_weight:
        return Fraction(bad <= 0)
    ways, term = 0, bad_weight**members
    for k in range(members, bad - 1, -1):
        ways += term
        term = term * (k * good_weight) // ((members - k + 1) * bad_weight)
    return Fraction(ways, share.denominator**members)


def adversary_count(p: float, population: int) -> int:
    """Return the rounded number of adversaries in a finite population."""
    return round(Fraction(p) * population)


def tail_probability_by_seats(p: float, members: int, bad: int, population: int = 0) -> Fraction:
    """Compute `tail_probability` independently, by dynamic programming over the seats."""
    share = Fraction(p)
    adversaries = adversary_count(p, population)
    # `ways[k]` counts the ways to fill the seats so far with k bad members, out of `total` ways.
    ways, total = [1], 1
    for seat in range(members):
        next_ways = [0] * (len(ways) + 1)
        for bad_so_far, count in enumerate(ways):
            bad_choices = max(adversaries - bad_so_far, 0) if population else share.numerator
            pool = population - seat if population else share.denominator
            next_ways[bad_so_far + 1] += count * bad_choices
            next_ways[bad_so_far] += count * max(pool - bad_choices, 0)
        ways = next_ways
        total *= population - seat if population else share.denominator
    return Fraction(sum(ways[bad:]), total)


def run(settings: Settings, progress: Progress) -> Result:
    """Return the rows for every p and n."""
    population = settings.whole("population")
    grid = [(p, n) for p in settings.numbers("p") for n in settings.wholes("n")]
    rows: list[Row] = []
    for number, (p, n) in enumerate(grid):
        if population and n > population:
            raise ConfigError(
                f"n: a committee of {n} exceeds the population of {population}; lower n or raise population"
            )
        progress(number / len(grid), f"p = {p:g}, n = {n}")
        rows += _rows_for_point(settings, p, n, population)
    return Result(tuple(rows), (_figure(settings, rows),))


def _rows_for_point(settings: Settings, p: float, n: int, population: int) -> list[Row]:
    import numpy as np

    from raclette.lab.experiments.jit.counting import committees
    from raclette.lab.experiments.jit.draws import stream_key, threshold

    trials = settings.whole("trials")
    needed = np.array([seats(share, n) for share in SHARES.values()], dtype=np.int64)
    key, adversaries = stream_key(point_seed(settings.seed, p, n), _STREAM), adversary_count(p, population)
    # `threshold` scales a probability to 64 bits. `hits` counts the committees that reach each of `needed`.
    hits = committees(key, threshold(p), adversaries, population, n, needed, trials)
    point = {"p": p, "n": n} | ({"population": population} if population else {})
    return [
        _row(settings, quantity, point, int(hit), tail_probability(p, n, int(bad), population), int(bad), population)
        for quantity, hit, bad in zip(SHARES, hits, needed, strict=True)
    ]


def _row(
    settings: Settings, quantity: str, point: dict[str, float], hits: int, exact: Fraction, bad: int, population: int
) -> Row:
    """Compare the sampled or recounted probability of `bad` or more bad members with `exact`; `point` has p and n."""
    trials, theory = settings.whole("trials"), float(exact)
    is_sampled = theory * trials >= _HITS_MIN or point["n"] > _COUNTED_MAX
    value = (
        hits / trials if is_sampled else float(tail_probability_by_seats(point["p"], int(point["n"]), bad, population))
    )
    return compare(
        quantity if is_sampled else f"{quantity}, counted",
        point,
        value,
        wilson_interval(hits, trials) if is_sampled else (value, value),
        published=theory,
        closed_form=theory,
        tolerance=binomial_tolerance(theory, trials) if is_sampled else 1e-12 * theory,
        grounds="4 sigma of the trials" if is_sampled else "exact but for the last digits; too rare to be drawn",
        trials=trials if is_sampled else 0,
        seed=settings.seed,
        source=str(RAPIDCHAIN if population else OMNILEDGER),
    )


def _figure(settings: Settings, rows: list[Row]) -> Figure:
    layers: list[Layer] = []
    population = settings.whole("population")
    sizes = sorted(set(settings.wholes("n")))
    for series, p in enumerate(settings.numbers("p")):
        for dashed, (quantity, share) in enumerate(SHARES.items()):
            exact = [float(tail_probability(p, n, seats(share, n), population)) for n in sizes]
            layers.append(Line(f"{quantity}, p = {p:g}", sizes, exact, dashed=bool(dashed), series=series))
        # Show the sampled rows, except those whose interval begins at 0, which a log axis cannot show.
        drawn = [row for row in rows if row.parameters["p"] == p and row.trials and row.low > 0]
        layers.append(points(f"drawn, p = {p:g}", drawn, "n", series=series))
    return Figure(
        "committee",
        "Committees that fail",
        Axis("members of the committee", scale="log"),
        Axis("probability", scale="log"),
        layers,
        caption="Lines: exact probabilities; points: committees drawn, with 95 % intervals.",
    )


EXPERIMENT = Experiment(
    id="committee",
    title="Committees drawn by lot: chance of a bad one",
    claim="An adversary's chance of 1/3 or 2/3 of the seats falls exponentially with the committee size.",
    papers=(OMNILEDGER, RAPIDCHAIN),
    parameters=(
        Parameter("p", "adversary's share", (0.2, 0.25, 1 / 3), 0.001, 0.999, quick=(0.25,)),
        Parameter("n", "members of the committee", (16, 32, 64, 128, 256), 1, 2_000, quick=(32, 64), whole=True),
        Parameter("population", "population size; 0: infinite", 0, 0, 1_000_000, whole=True),
        Parameter("trials", "committees drawn", 1_000_000, 1_000, 100_000_000, quick=100_000, whole=True),
    ),
    run=run,
)
