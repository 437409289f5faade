"""Ranges of seeds whose runs all use one built-in ledger, for `raclette hunt --ledger`.

An *ordinary* seed, outside these ranges, draws its ledger (the chain's application) from those whose trait
`hunt_weight` is above 0. Adding a ledger to that draw would change the runs of recorded seeds. Each built-in ledger
therefore also has a range of seeds of its own, so that the seed alone still replays a run.
"""

from collections.abc import Iterable

from raclette.ledgers import BUILT_IN, traits_of
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are

SEEDS_PER_LEDGER = 10**12


def first_seed_of(ledger: str) -> int:
    """Return the first seed of a ledger's range. Raises ConfigError."""
    if ledger not in BUILT_IN:
        raise ConfigError(f"--ledger: {ledger!r} is not a built-in ledger; {accepted_are(ledger, BUILT_IN)}")
    return SEEDS_PER_LEDGER * (1 + BUILT_IN.index(ledger))


def ledger_of_seed(seed: int) -> str | None:
    """Return the ledger in whose range the seed lies; None for an ordinary seed."""
    index = seed // SEEDS_PER_LEDGER - 1
    return BUILT_IN[index] if 0 <= index < len(BUILT_IN) else None


def ledgers_for(seed: int, names: Iterable[str]) -> list[str]:
    """Return the ledgers that a seed draws from: its own, or else those of `names` that ordinary seeds use."""
    ledger = ledger_of_seed(seed)
    return [ledger] if ledger else [name for name in names if traits_of(name).hunt_weight]
