"""Hard fork schedule of a chain: one fork for all blocks, or activation blocks and times as in geth's `config`.

    {"homesteadBlock": 0, …, "londonBlock": 0, "shanghaiTime": 0, "cancunTime": 1767225600}

A fork, with all earlier ones, applies from the first block that reaches its number or time. The schedule is stored as
`config.ledger.fork` in the genesis file, so it does not affect the genesis digest of a chain without contracts.
"""

import re
from collections.abc import Mapping
from itertools import pairwise
from typing import Any, NamedTuple

from raclette.chain.foreign_genesis import respelled
from raclette.chain.genesis import quantity
from raclette.ledgers.evm.forks import Fork
from raclette.primitives.errors import ConfigError
from raclette.primitives.frozen_unicode import is_printable
from raclette.primitives.spelling import did_you_mean

# Oldest fork first: `timetable_of` checks the activations against this order.
_FORK_BY_KEY = {
    "homesteadBlock": Fork.HOMESTEAD,
    "eip150Block": Fork.TANGERINE,
    "eip158Block": Fork.SPURIOUS,
    "byzantiumBlock": Fork.BYZANTIUM,
    "constantinopleBlock": Fork.CONSTANTINOPLE,
    "constantinopleFixBlock": Fork.PETERSBURG,  # as Besu calls it
    "petersburgBlock": Fork.PETERSBURG,
    "istanbulBlock": Fork.ISTANBUL,
    "berlinBlock": Fork.BERLIN,
    "londonBlock": Fork.LONDON,
    "preMergeForkBlock": Fork.PARIS,  # older Besu's name
    "mergeForkBlock": Fork.PARIS,  # older geth's name
    "mergeNetSplitBlock": Fork.PARIS,  # Besu's spelling
    "mergeNetsplitBlock": Fork.PARIS,
    "shanghaiTime": Fork.SHANGHAI,
    "cancunTime": Fork.CANCUN,
    "pragueTime": Fork.PRAGUE,
    "osakaTime": Fork.OSAKA,
}
# A value of 0 means that the merge is active from the start.
_MERGE_KEY = "terminalTotalDifficulty"
# Keys that are accepted but have no effect: the DAO fork, difficulty bomb delays, blob limits, and EIP-155 (replay
# protection), which always applies here.
_IGNORED_KEYS = re.compile(r"(daoFork|eip155|muirGlacier|arrowGlacier|grayGlacier)Block|bpo\dTime", re.IGNORECASE)


class Activation(NamedTuple):
    """Activation of a fork: the first block that reaches both number and timestamp."""

    fork: Fork
    number: int
    timestamp: int


class ForkSchedule:
    """Fork schedule. `forks` are those that the chain's blocks can have, newest first."""

    def __init__(self, begins: Mapping[Fork, tuple[int, int]]) -> None:
        """Take each fork's first block number and timestamp."""
        # The chain starts with the newest fork that is active at genesis; no block has an older one.
        first = max((fork for fork, begin in begins.items() if begin == (0, 0)), default=Fork.FRONTIER)
        later = sorted((fork for fork in begins if fork > first), reverse=True)
        self._activations = [*(Activation(fork, *begins[fork]) for fork in later), Activation(first, 0, 0)]
        self.forks = (*later, first)

    @property
    def begins(self) -> tuple[Activation, ...]:
        """Activations, oldest first."""
        return tuple(reversed(self._activations))

    def at(self, number: int, timestamp: int) -> Fork:
        """Return the fork of a block."""
        return next(
            fork for fork, from_block, from_time in self._activations if number >= from_block and timestamp >= from_time
        )


def timetable_of(config: Any) -> ForkSchedule:
    """Parse the genesis parameter `fork`: a fork's name or a mapping with geth's keys.

    Letter case is ignored. Raises ConfigError.
    """
    if not isinstance(config, Mapping):
        return ForkSchedule({fork_called(config, "config.ledger.fork"): (0, 0)})
    config = respelled(config, _FORK_BY_KEY)  # gives each key the letter case that it has in the table
    # Each key's block number or Unix time. `quantity` parses a number, and names the setting if it is invalid.
    starts = {key: quantity(config[key], f"config.{key}") for key in _FORK_BY_KEY if config.get(key) is not None}
    for key in config:
        if key not in _FORK_BY_KEY and key != _MERGE_KEY and not (_IGNORED_KEYS.fullmatch(key) and is_printable(key)):
            suggestion = did_you_mean(key, _FORK_BY_KEY)
            raise ConfigError(f"config.{key} is unknown; {suggestion}accepted: {', '.join(_FORK_BY_KEY)}")
    # Each fork's (first block number, first timestamp), with 0 for the one that its key does not give.
    activation_points: dict[Fork, tuple[int, int]] = {}
    for unit in ("Block", "Time"):
        keys = [key for key in starts if key.endswith(unit)]
        for before, key in pairwise(keys):
            if starts[key] < starts[before]:
                raise ConfigError(
                    f"config.{key} is {starts[key]}, but config.{before} is {starts[before]}; "
                    "a newer fork must not begin before an older one"
                )
        activation_points |= {
            _FORK_BY_KEY[key]: (starts[key], 0) if unit == "Block" else (0, starts[key]) for key in keys
        }
    # As in geth, Petersburg by default begins with Constantinople, whose faulty EIP-1283 it removes.
    if Fork.PETERSBURG not in activation_points and Fork.CONSTANTINOPLE in activation_points:
        activation_points[Fork.PETERSBURG] = activation_points[Fork.CONSTANTINOPLE]
    # A chain that is merged from the start gets the rules of Paris together with London's, unless a key says when.
    if (
        Fork.LONDON in activation_points
        and config.get(_MERGE_KEY) is not None
        and not quantity(config[_MERGE_KEY], f"config.{_MERGE_KEY}")
    ):
        activation_points.setdefault(Fork.PARIS, activation_points[Fork.LONDON])
    return ForkSchedule(activation_points)


def fork_called(name: Any, setting: str) -> Fork:
    """Return the fork of this name, in any case. Raises ConfigError, which names the `setting` that has the name."""
    known = {fork.name.lower(): fork for fork in Fork}
    normalised = str(name).strip().lower()
    if normalised not in known:
        raise ConfigError(f"{setting} is {name!r}; {did_you_mean(normalised, known)}accepted: {', '.join(known)}")
    return known[normalised]
