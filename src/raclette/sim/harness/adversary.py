"""Helpers shared by the adversaries of several protocols: engine access, bounded memory, ancestor lookup."""

from typing import Generic, TypeVar

from raclette.chain.header import Header
from raclette.engine.contract import ChainView
from raclette.primitives.randomness import Random
from raclette.sim.harness.world import Replica
from raclette.sim.liars.forging.craft import keep

# Entries (or heights, views...) in each memory of an adversary: more than a short run has.
REMEMBERED_MAX = 32

C = TypeVar("C")
K = TypeVar("K")
V = TypeVar("V")


class Mind(Generic[C]):
    """Base class of an `adapter.Trickster` whose engine has a core of type `C`."""

    def __init__(self, replica: Replica, random: Random) -> None:
        self.replica = replica
        self.random = random

    @property
    def core(self) -> C:
        """Core of the running engine, which a restart replaces."""
        core: C = self.replica.engine.core
        return core


def remember(memory: dict[K, V], key: K, value: V) -> None:
    """Store an entry, evicting the oldest beyond `REMEMBERED_MAX`."""
    keep(memory, key, value, REMEMBERED_MAX)


def note(memory: dict[int, dict[K, V]], place: int, key: K, value: V) -> None:
    """Store an entry under a height, view or iteration; eviction removes a whole `place`."""
    known = memory.get(place, {})
    known[key] = value
    remember(memory, place, known)


def below(chain: ChainView, header: Header, steps: int) -> Header:
    """Return the ancestor `steps` blocks below, or the lowest known one."""
    for _ in range(steps):
        header = (chain.header(header.parent_hash) if header.number else None) or header
    return header
