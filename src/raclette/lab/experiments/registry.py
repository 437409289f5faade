"""Registry of experiments.

An experiment is a module that defines `EXPERIMENT`: one of `MODULES` in this package, or any module in a built-in
protocol's package `lab.experiments`.
"""

from collections.abc import Iterator, Sequence
from functools import lru_cache
from importlib import import_module
from pkgutil import iter_modules

from raclette.lab.experiments.contract import Experiment
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.protocols import PROTOCOLS

# In the order in which they are shown: what the network does, what chains do, what attackers gain, what votes cost.
MODULES = (
    "propagation",
    "stale_rate",
    "block_interval",
    "gossip",
    "chain_growth",
    "ghost",
    "double_spend",
    "selfish",
    "optimal_selfish",
    "stubborn_map",
    "uniform_ties",
    "publish_or_perish",
    "uncle_rewards",
    "chain_quality",
    "hops",
    "uplinks",
    "committee",
)


@lru_cache(maxsize=1)
def experiments() -> tuple[Experiment, ...]:
    """Return all experiments, in the order in which they are shown."""
    shared = [import_module(f"raclette.lab.experiments.{name}").EXPERIMENT for name in MODULES]
    of_protocols = list(_of_protocols())
    ids = {experiment.id for experiment in (*shared, *of_protocols)}
    # A protocol's experiment is shown after the one that its `follows` names, or at the end if there is none.
    return tuple(_with_followers([*shared, *(each for each in of_protocols if each.follows not in ids)], of_protocols))


def _of_protocols() -> Iterator[Experiment]:
    for protocol in PROTOCOLS.values():
        if package := protocol.lab("experiments"):
            for entry in iter_modules(package.__path__, f"{package.__name__}."):
                if experiment := getattr(import_module(entry.name), "EXPERIMENT", None):
                    yield experiment


def _with_followers(listed: Sequence[Experiment], own: Sequence[Experiment]) -> Iterator[Experiment]:
    """Yield each listed experiment and then, recursively, the protocols' `own` experiments that follow it."""
    for experiment in listed:
        yield experiment
        yield from _with_followers([other for other in own if other.follows == experiment.id], own)


def find(name: str) -> Experiment:
    """Return the experiment with this id. Raises ConfigError."""
    for experiment in experiments():
        if experiment.id == name:
            return experiment
    known = [experiment.id for experiment in experiments()]
    raise ConfigError(f"experiment: {name!r} is unknown; {accepted_are(name, known)}")
