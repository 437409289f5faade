"""Seeded selection of a scenario's nodes, and distribution of hash power and stake among *owners* (nodes or accounts).

Each draw has its own random stream, so that adding a fault does not change the liars (Byzantine nodes). Amounts are
relative integers, computed in fixed point so that all machines agree. `groups` are the scenario's named lists of nodes,
and `path` is the scenario key to name in an error.
"""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from math import lcm

from raclette.lab.scenario.model import Choice, Distribution, Portion, Scenario
from raclette.lab.scenario.section import ScenarioError
from raclette.lab.scenario.values import MILLION
from raclette.primitives.randomness import Random
from raclette.sim import fixed_point

# Ids of the random streams. The benchmark draws hash power from the same stream, so that a node gets the same share.
STREAM_POWER, STREAM_STAKE, STREAM_LIARS, STREAM_FAULTS = 6, 11, 12, 13
# Exponents and shapes are rounded to thousandths.
_MILLI = 1_000
# The integer that stands for an amount of 1 in Pareto and normal distributions.
_UNIT = 1_000_000
# A sum of 12 uniform draws from a range is nearly normal, with the range's width as standard deviation (Irwin-Hall).
_IRWIN_HALL_DRAWS = 12


def choose(
    choice: Choice,
    *,
    eligible: Sequence[int],
    weights: Sequence[int],
    groups: Mapping[str, Sequence[int]],
    random: Random,
    path: str,
) -> tuple[int, ...]:
    """Return the selected nodes among `eligible`, ascending. Raises ScenarioError.

    `choice` is a tuple of nodes, a group's name, a number of nodes to draw, or a `Portion`. A portion takes nodes in
    random order, skipping each that would bring their `weights` above that share (ppm) of the eligible total.
    """
    if isinstance(choice, tuple):
        return _checked_nodes(choice, eligible, path)
    if isinstance(choice, str):
        if choice not in groups:
            advice = f"accepted are {', '.join(groups)}" if groups else "define it in [groups]"
            raise ScenarioError(path, f"there is no group {choice!r}; {advice}")
        return _checked_nodes(groups[choice], eligible, path)
    shuffled = random.sample(eligible, len(eligible))
    if isinstance(choice, Portion):
        total, selected_weight, selected = sum(weights[node] for node in eligible), 0, []
        for node in shuffled:
            if not weights[node] and choice < MILLION:  # a weightless node would fit any share; only 100 % takes it
                continue
            if (selected_weight + weights[node]) * MILLION <= choice * total:
                selected_weight += weights[node]
                selected.append(node)
        return tuple(sorted(selected))
    if choice > len(eligible):
        raise ScenarioError(path, f"{choice} nodes; accepted are at most {len(eligible)}")
    return tuple(sorted(shuffled[:choice]))


def _checked_nodes(nodes: Sequence[int], eligible: Sequence[int], path: str) -> tuple[int, ...]:
    for index, node in enumerate(nodes):
        if node not in eligible:
            accepted = f"{eligible[0]} to {eligible[-1]}" if eligible else "none"
            raise ScenarioError(f"{path}[{index}]", f"there is no such node {node}; accepted are {accepted}")
    return tuple(sorted(nodes))


def divide(
    distribution: Distribution, count: int, groups: Mapping[str, Sequence[int]], random: Random, path: str
) -> tuple[int, ...]:
    """Return the relative amounts of `count` owners. Raises ScenarioError for a key of the table `path`."""
    if distribution.kind == "list":
        if len(distribution.values) != count or not sum(distribution.values):
            raise ScenarioError(
                f"{path}.values",
                f"{len(distribution.values)} amounts are given; the list needs exactly {count}, "
                "and at least one must be above 0",
            )
        return distribution.values
    if distribution.kind == "shares":
        return _divide_by_shares(distribution.shares, count, groups, path)
    if distribution.kind == "zipf":
        exponent = round(distribution.exponent * _MILLI)
        log_count = fixed_point.log2(count)
        # 1000 * (count / rank) ** distribution.exponent. The second argument of `exp2` scales its result.
        amounts = [
            fixed_point.exp2((log_count - fixed_point.log2(rank)) * exponent // _MILLI, _MILLI)
            for rank in range(1, count + 1)
        ]
        random.shuffle(amounts)
        return tuple(amounts)
    if _uses_quantiles(distribution):
        amounts = _pareto_masses(round(distribution.shape * _MILLI), count)
        random.shuffle(amounts)
        return tuple(amounts)
    if distribution.kind == "pareto":
        shape = round(distribution.shape * _MILLI)
        # The arguments are the minimum, the shape as numerator and denominator, and a uniform draw.
        return tuple(fixed_point.pareto(_UNIT, shape, _MILLI, random.next64()) for _ in range(count))
    if distribution.kind == "normal":
        span = max(1, distribution.deviation)  # in millionths of the mean, `_UNIT`
        sums = (sum(random.below(span) for _ in range(_IRWIN_HALL_DRAWS)) for _ in range(count))
        return tuple(max(1, _UNIT + each - _IRWIN_HALL_DRAWS // 2 * span) for each in sums)
    return (1,) * count


def power_notes(scenario: Scenario) -> list[str]:
    """Return a line for the report if the default `sampling` of a Pareto distribution decides hash power or stake."""
    keys = [
        f'{key}.sampling = "random"'
        for key, distribution in (("hash-power", scenario.hash_power), ("stake", scenario.stake))
        if _uses_quantiles(distribution) and "sampling" not in distribution.model_fields_set
    ]
    if not keys:
        return []
    return [f"Pareto amounts follow the distribution's quantiles; for independent draws, set {' and '.join(keys)}."]


def _uses_quantiles(distribution: Distribution) -> bool:
    """Return whether amounts follow Pareto quantiles instead of draws. That needs a finite mean: a shape above 1."""
    return (
        distribution.kind == "pareto"
        and distribution.sampling == "quantiles"
        and round(distribution.shape * _MILLI) > _MILLI
    )


def _pareto_masses(shape: int, count: int) -> list[int]:
    """Return the masses of `count` equally likely bins of a Pareto law, largest first; `shape` is in thousandths.

    The largest k owners together have (k / count) ** (1 - 1 / shape) of the whole: the law's Lorenz curve.
    """
    scale = _UNIT * count * shape // (shape - _MILLI)  # the smallest mass is at least about `_UNIT`
    cumulative = [
        fixed_point.exp2(fixed_point.log2(rank) * (shape - _MILLI) // shape, scale) for rank in range(1, count + 1)
    ]
    return [upper - lower for lower, upper in pairwise([0, *cumulative])]


def _divide_by_shares(
    shares: Mapping[str, int], count: int, groups: Mapping[str, Sequence[int]], path: str
) -> tuple[int, ...]:
    members: dict[str, tuple[int, ...]] = {}
    for name in shares:
        if name not in groups:
            advice = f"accepted are {', '.join(groups)}" if groups else "define it in [groups]"
            raise ScenarioError(f"{path}.shares.{name}", f"there is no such group; {advice}")
        members[name] = _checked_nodes(groups[name], range(count), f"groups.{name}")
    if sum(shares.values()) > MILLION:
        raise ScenarioError(f"{path}.shares", "the shares add up to more than 100%")
    return set_shares((1,) * count, [(members[name], shares[name]) for name in shares], f"{path}.shares")


def set_shares(amounts: Sequence[int], group_shares: Sequence[tuple[Sequence[int], int]], path: str) -> tuple[int, ...]:
    """Rescale `amounts` exactly, so that each (owners, share in ppm) of `group_shares` holds that share of the total.

    A group splits its share equally, and all other owners keep their ratios. Raises ScenarioError.
    """
    grouped = [owner for owners, _ in group_shares for owner in owners]
    if len(set(grouped)) != len(grouped):
        raise ScenarioError(path, "one node is in two groups")
    total_ppm = sum(share for _, share in group_shares)
    others_total = sum(amount for owner, amount in enumerate(amounts) if owner not in set(grouped))
    if total_ppm > MILLION or (total_ppm < MILLION and not others_total):
        raise ScenarioError(
            path,
            f"the shares make {total_ppm / 10_000:g}%; they must make 100%, or less if other nodes can take the rest",
        )
    # The new total is MILLION * base * scale. Every group's size divides `scale`, so nothing is rounded.
    scale = lcm(*(len(owners) for owners, _ in group_shares if owners), 1)
    base = others_total or 1
    rescaled = [amount * (MILLION - total_ppm) * scale for amount in amounts]
    for owners, share in group_shares:
        for owner in owners:
            rescaled[owner] = share * base * scale // len(owners)
    return tuple(rescaled)
