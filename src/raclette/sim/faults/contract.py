"""Interface of a simulated fault, which begins at `at` and ends after `lasting` (virtual ns).

`begin` adds the fault's effect and `end` removes only that effect; neither overwrites state. Random faults mostly
overlap, and the end of one must not end another. After the last fault the network is intact and liveness can be
checked.

Every fault is a frozen dataclass of integers, strings and integer tuples, so a failing run's faults can be stored
(`json_format`) and minimised.
"""

from typing import Protocol

from raclette.sim.world import World


class Fault(Protocol):
    """A scheduled fault."""

    @property
    def kind(self) -> str:
        """Its name: that of its class in lower case with dashes."""

    @property
    def at(self) -> int:
        """The start time."""

    @property
    def lasting(self) -> int:
        """The duration; 0 if the fault never ends."""

    @property
    def on_processes(self) -> bool:
        """Whether the fault can be applied to real processes without privileges."""

    @property
    def involved(self) -> tuple[int, ...]:
        """The nodes that the fault names; empty if it affects all."""

    def begin(self, world: World) -> None:
        """Apply the fault."""

    def end(self, world: World) -> None:
        """Revert the fault."""
