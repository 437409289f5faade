"""Random variation of genesis parameters, with unusual values at which a small network is still safe and live.

The tactic `borders` tests the ends of the parameters' ranges; here unusual values are combined with crashes, lies and
message loss. The draws use a separate random stream, so the rest of a schedule is unaffected.

A *schedule* is the input of one run of the hunt, and a *tactic* generates such schedules. The unusual values are the
`odd_values` of the protocol's *adapter*, its description for the hunt. *Liars* are the indices of Byzantine nodes, and
a *seat* is a unit of voting weight.
"""

from collections.abc import Collection, Mapping, Sequence
from functools import cached_property
from typing import Any

from raclette.engine.parameter_bounds import accepts
from raclette.primitives.randomness import Random
from raclette.protocols import find_protocol
from raclette.protocols.parameters import parse_parameters
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.seats import faults_of

_STREAM = 126
# One schedule in `VARIED_ONE_IN` is varied, in at most `CHANGES_MAX` parameters.
VARIED_ONE_IN, CHANGES_MAX = 3, 4
# Attempts to draw a valid combination.
TRIES = 20
# Odd values for every protocol whose committee is in genesis.
COMMITTEE_VALUES: Mapping[str, Sequence[Any]] = {
    "weights": (),  # drawn for the committee at hand
    "alternate": (False, True),
    # Schedules skew clocks further than this only for nodes that are exempt from guarantees.
    "clock_drift_s": (10, 11, 7_200),
    "idle_interval_ms": (0, 1_000),
}
# These parameters vary only in runs without Byzantine nodes: if there are few seats, one such node may own too many.
_ONLY_WITHOUT_LIARS = ("seats", "malicious", "faults", "quorum")


class WithDefaults(dict[str, Any]):
    """The `given` parameters as a dict, in which indexing an omitted key returns the value that the engine uses.

    That value comes from parsing `complete`, which also has the parameters derived from the committee. Iteration, `in`
    and `get` see only the given keys, so a schedule is written back as it was read.
    """

    def __init__(self, given: Mapping[str, Any], protocol: str, complete: Mapping[str, Any]) -> None:
        super().__init__(given)
        self._protocol, self._complete = protocol, complete

    @cached_property
    def _effective(self) -> dict[str, Any]:
        return parse_parameters(find_protocol(self._protocol).parameters, self._complete).model_dump()

    def __missing__(self, name: str) -> Any:
        return self._effective[name]


def of_new_genesis(protocol: str, given: Mapping[str, Any]) -> dict[str, Any]:
    """Complete `given` with the values of a new genesis file, which enables the rules of new chains.

    Keys that are not protocol parameters (an adapter's own) are kept.
    """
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
    """Return `given`, sometimes with a few valid `odd_values` of the adapter; names in `without` never change."""
    random, choices_by_name = Random(seed, _STREAM), find_adapter(protocol).odd_values
    if not choices_by_name or not random.chance(1, VARIED_ONE_IN):
        return given
    model = find_protocol(protocol).parameters
    # Placeholder validators, without which the model cannot validate a draw.
    ids = {"validators": [f"0x{number:064x}" for number in range(voters)]} if "validators" in model.model_fields else {}
    names = [name for name in choices_by_name if name not in without and not (liars and name in _ONLY_WITHOUT_LIARS)]
    for _ in range(TRIES):
        drawn = dict(given)
        for name in random.sample(names, random.between(1, min(CHANGES_MAX, len(names)))):
            # An empty list of choices stands for voting weights.
            drawn[name] = (
                random.choice(choices_by_name[name]) if choices_by_name[name] else _draw_weights(random, voters, liars)
            )
        if accepts(model, {**ids, **{name: value for name, value in drawn.items() if name in model.model_fields}}):
            return drawn
    return given


def _draw_weights(random: Random, voters: int, liars: Collection[int]) -> list[int]:
    """Draw weights that keep Byzantine seats within the tolerated number; equal weights if no draw does."""
    for _ in range(TRIES):
        weights = [random.choice((1, 1, 2, 3, 5)) for _ in range(voters)]
        if sum(weights[liar] for liar in liars) <= faults_of(sum(weights)):
            return weights
    return [1] * voters
