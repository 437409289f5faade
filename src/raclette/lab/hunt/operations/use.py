"""Interface of a use: one thing that operators or clients do with a network.

The hunt (randomised testing) builds the config of a simulated run by applying a random subset of uses, such as pruning
or validator changes, to a plain network.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from zlib import crc32

from raclette.primitives.randomness import Random
from raclette.sim.config import SimConfig


@dataclass(frozen=True)
class Use:
    """A transformation of a run's config, which is applied with probability 1 / `one_in`.

    `add` returns the config with this use, or unchanged if the use does not fit the protocol or the earlier uses.
    `name` selects the use's random numbers, so renaming a use changes the runs of recorded seeds.
    """

    name: str
    add: Callable[[SimConfig, Random], SimConfig]
    one_in: int = 2


def with_uses(config: SimConfig, uses: Iterable[Use]) -> SimConfig:
    """Add those uses that the run's seed draws. Each has a random stream of its own."""
    for use in uses:
        random = Random(config.seed, crc32(use.name.encode()))
        if random.chance(1, use.one_in):
            config = use.add(config, random)
    return config
