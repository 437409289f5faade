"""Interface of the network between a testbed's processes, and its loopback implementation."""

from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from raclette.deploy.local_network import LocalNode

LOOPBACK = "127.0.0.1"


class Wires(Protocol):
    """Network between numbered nodes; -1 is the controller. `name` appears in the report."""

    name: str

    @property
    def emulates(self) -> bool:
        """Whether it can delay, drop and block packets."""

    def address(self, node: int) -> str:
        """Return the address at which the node listens and is reached."""

    def prefix(self, node: int) -> list[str]:
        """Return the words to put before the node's command."""

    def make_node(self, index: int, name: str, folder: Path, seed: bytes) -> "LocalNode | None":
        """Return a node that needs a special way of starting, or None for a local process."""

    async def command(self, words: dict[str, Any]) -> dict[str, Any]:
        """Send a command to the emulator: see `emulator.Emulator.command`."""

    async def close(self) -> None:
        """Release all resources."""


class Loopback:
    """This machine's loopback network, without delay, loss or partitions."""

    name = "loopback"
    emulates = False

    def address(self, node: int) -> str:
        return LOOPBACK

    def prefix(self, node: int) -> list[str]:
        return []

    def make_node(self, index: int, name: str, folder: Path, seed: bytes) -> "LocalNode | None":
        return None

    async def command(self, words: dict[str, Any]) -> dict[str, Any]:
        """Do nothing; callers check `emulates` first."""
        return {}

    async def close(self) -> None:
        """Do nothing; loopback holds no resources."""
