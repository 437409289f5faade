"""Interface of a use: one thing that operators or clients do with a network."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from zlib import crc32

from raclette.primitives.randomness import Random
from raclette.sim.config import SimConfig


@dataclass(frozen=True)
class Use:
    """`add` returns the run with this use, or unchanged if the use does not fit its protocol or its other uses.

    It is drawn for one run in `one_in`.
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
