"""Every parameter of genesis, with odd values at which a small world still does soon what its protocol promises.

At the ends of their ranges parameters are asked by the tactic `borders`; here engines and whole nodes live with them
through crashes, lies and lost messages. Draws have a stream of their own, so that a schedule is otherwise what it was.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from raclette.engine.values import accepts
from raclette.lab.hunt.engines.adapter import find_adapter
from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol
from raclette.sim.checkers.seats import faults_of

_STREAM = 126
# One schedule in so many has parameters from here, so many at most.
ONE_IN, CHANGES_MAX = 3, 4
TRIES = 20
# Odd values for every protocol whose committee is in genesis.
COMMITTEE_VALUES: Mapping[str, Sequence[Any]] = {
    "weights": (),  # drawn for the committee at hand
    "alternate": (True,),
    # No clock of a schedule is further off than this, but those that nobody promises anything about.
    "clock_drift_s": (10, 11, 7_200),
    "idle_interval_ms": (0, 1_000),
}
# Where few seats are drawn, even one liar may own too many.
_FOR_THE_HONEST = ("seats", "malicious", "faults", "quorum")


def of_new_genesis(protocol: str, given: Mapping[str, Any]) -> dict[str, Any]:
    """`given`, completed with the values that a new genesis file writes out. A rule that only new chains follow is then
    in force. Keys that are no parameter of the protocol (an adapter's own) are kept."""
    model = find_protocol(protocol).parameters
    chosen = {name: value for name, value in given.items() if name in model.model_fields}
    return {**model.written_out(chosen), **given}


def varied(
    protocol: str,
    seed: int,
    given: Mapping[str, Any],
    voters: int,
    liars: Collection[int],
    *,
    without: Collection[str] = (),
) -> Mapping[str, Any]:
    """`given`, or one time in so many the same with a few of the adapter's `odd_values`, none of those `without`,
    that the protocol's model accepts."""
    random, values = Random(seed, _STREAM), find_adapter(protocol).odd_values
    if not values or not random.chance(1, ONE_IN):
        return given
    model = find_protocol(protocol).parameters
    ids = {"validators": [f"0x{number:064x}" for number in range(voters)]} if "validators" in model.model_fields else {}
    names = [name for name in values if name not in without and not (liars and name in _FOR_THE_HONEST)]
    for _ in range(TRIES):
        drawn = dict(given)
        for name in random.sample(names, random.between(1, min(CHANGES_MAX, len(names)))):
            drawn[name] = random.choice(values[name]) if values[name] else _weights(random, voters, liars)
        if accepts(model, {**ids, **{name: value for name, value in drawn.items() if name in model.model_fields}}):
            return drawn
    return given


def _weights(random: Random, voters: int, liars: Collection[int]) -> list[int]:
    """Seats of which liars own no more than the protocol bears; one each if that is not to be had."""
    for _ in range(TRIES):
        weights = [random.choice((1, 1, 2, 3, 5)) for _ in range(voters)]
        if sum(weights[liar] for liar in liars) <= faults_of(sum(weights)):
            return weights
    return [1] * voters
