"""Fork schedule of a chain: one fork for all blocks, or activation blocks and times as in geth's `config`.

    {"homesteadBlock": 0, …, "londonBlock": 0, "shanghaiTime": 0, "cancunTime": 1767225600}

A fork, with all earlier ones, applies from the first block that reaches its number or time. The schedule is stored as
the ledger's parameter `fork`, so it enters the genesis digest only of chains with contracts.
"""

import re
from collections.abc import Mapping
from itertools import pairwise
from typing import Any, NamedTuple

from raclette.chain.foreign_genesis import respelled
from raclette.chain.genesis import quantity
from raclette.ledgers.evm.forks import Fork
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean

_BEGINS = {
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
_MERGED = "terminalTotalDifficulty"
# Forks without effect on contracts: bomb delays, blob limits, and EIP-155, which always applies here.
_UNNOTICED = re.compile(r"(daoFork|eip155|muirGlacier|arrowGlacier|grayGlacier)Block|bpo\dTime", re.IGNORECASE)


class Activation(NamedTuple):
    """Activation of a fork: the first block that reaches both number and timestamp."""

    fork: Fork
    number: int
    timestamp: int


class ForkSchedule:
    """Fork schedule. `forks` are those that the chain's blocks can have, newest first."""

    def __init__(self, begins: Mapping[Fork, tuple[int, int]]) -> None:
        """Take each fork's first block number and timestamp."""
        first = max((fork for fork, begin in begins.items() if begin == (0, 0)), default=Fork.FRONTIER)
        later = sorted((fork for fork in begins if fork > first), reverse=True)
        self._steps = [*(Activation(fork, *begins[fork]) for fork in later), Activation(first, 0, 0)]
        self.forks = (*later, first)

    @property
    def begins(self) -> tuple[Activation, ...]:
        """Activations, oldest first."""
        return tuple(reversed(self._steps))

    def at(self, number: int, timestamp: int) -> Fork:
        """Return the fork of a block."""
        return next(fork for fork, start, since in self._steps if number >= start and timestamp >= since)


def timetable_of(said: Any) -> ForkSchedule:
    """Parse a fork name (in any case) or geth's keys. Raises ConfigError."""
    if not isinstance(said, Mapping):
        return ForkSchedule({fork_called(said, "config.ledger.fork"): (0, 0)})
    said = respelled(said, _BEGINS)
    places = {key: quantity(said[key], f"config.{key}") for key in _BEGINS if said.get(key) is not None}
    for key in said:
        if key not in _BEGINS and key != _MERGED and not _UNNOTICED.fullmatch(key):
            question = did_you_mean(key, _BEGINS)
            raise ConfigError(f"config.{key} is unknown; {question}accepted: {', '.join(_BEGINS)}")
    begins: dict[Fork, tuple[int, int]] = {}
    for unit in ("Block", "Time"):
        keys = [key for key in places if key.endswith(unit)]
        for before, key in pairwise(keys):
            if places[key] < places[before]:
                raise ConfigError(
                    f"config.{key} is {places[key]}, but config.{before} {places[before]}; accepted: forks in order"
                )
        begins |= {_BEGINS[key]: (places[key], 0) if unit == "Block" else (0, places[key]) for key in keys}
    if Fork.PETERSBURG not in begins and Fork.CONSTANTINOPLE in begins:
        begins[Fork.PETERSBURG] = begins[Fork.CONSTANTINOPLE]  # as geth: the faulty one was never in use
    if Fork.LONDON in begins and said.get(_MERGED) is not None and not quantity(said[_MERGED], f"config.{_MERGED}"):
        begins.setdefault(Fork.PARIS, begins[Fork.LONDON])
    return ForkSchedule(begins)


def fork_called(name: Any, setting: str) -> Fork:
    """Return the fork of this name, in any case. Raises ConfigError, which names the `setting` that has the name."""
    known = {fork.name.lower(): fork for fork in Fork}
    plain = str(name).strip().lower()
    if plain not in known:
        raise ConfigError(f"{setting} is {name!r}; {did_you_mean(plain, known)}accepted: {', '.join(known)}")
    return known[plain]
