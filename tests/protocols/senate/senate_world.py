"""Test harness for scripted senate tests."""

from typing import Any

from worlds import StoryWorld

from raclette.protocols.senate.core import HeightState
from raclette.sim.harness.world import Replica


class World(StoryWorld):
    """Places 0..n-1 are the holders."""

    def __init__(self, holders: int = 4, **options: Any) -> None:
        super().__init__("senate", holders, **options)

    def work(self, place: int = 0) -> HeightState:
        """What this holder knows of the height it works on."""
        work: HeightState = self[place].engine.core.work
        return work

    def leader(self, round_number: int = 0) -> Replica:
        """Return the leader of this round at the current height."""
        return self[self.ids.index(self.work().senate.leader(round_number))]

    def reasons(self) -> list[str]:
        """Return the reasons of all accusations."""
        return [effect.reason for _, effect in self.accusations]
