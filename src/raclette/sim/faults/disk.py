"""Disk faults: slow fsync and full disk.

Each class implements `contract.Fault` for the simulator: it begins at `at` and ends after `lasting` (virtual ns).
`on_processes` says whether it can also be applied to real processes. Nodes are named by their index.
"""

from dataclasses import dataclass
from typing import ClassVar

from raclette.sim.world import World


@dataclass(frozen=True, slots=True)
class SlowDisk:
    """An fsync of `node` takes `fsync` ns. Of several at a time the slowest counts."""

    kind: ClassVar[str] = "slow-disk"
    on_processes: ClassVar[bool] = False
    at: int
    node: int
    lasting: int
    fsync: int

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.note(self.node, "slow-disk", {"fsync_ns": self.fsync})
        world.hosts[self.node].slow_disk(self.fsync)

    def end(self, world: World) -> None:
        world.hosts[self.node].slow_disk(self.fsync, over=True)


@dataclass(frozen=True, slots=True)
class FullDisk:
    """Full disk at `node`: as on a live host, the process stops at its first write and restarts when there is room.

    Nothing that depends on the write is sent. There is no retry, since memory and disk differ after a failed write.
    """

    kind: ClassVar[str] = "full-disk"
    on_processes: ClassVar[bool] = False
    at: int
    node: int
    lasting: int

    @property
    def involved(self) -> tuple[int, ...]:
        return (self.node,)

    def begin(self, world: World) -> None:
        world.note(self.node, "full-disk", {})
        world.fill_disk(self.node)

    def end(self, world: World) -> None:
        world.note(self.node, "room-on-disk", {})
        world.free_disk(self.node)
