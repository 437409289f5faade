"""`Wires`, the interface through which `LocalNetwork` addresses and starts its nodes, and its default, `Loopback`.

Other implementations run the nodes on other machines (`remote_hosts.Hosts`), or behind an emulator of delay and loss.
"""

from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from raclette.deploy.local_network import LocalNode

LOOPBACK = "127.0.0.1"


class Wires(Protocol):
    """The network between nodes, which are numbered from 0.

    Number -1 stands for the controlling side: the tracker and the RPC clients. `name` labels the network in reports.
    """

    name: str

    @property
    def emulates(self) -> bool:
        """Whether it can delay, drop and block packets."""

    def address(self, node: int) -> str:
        """Return the address at which the node listens and is reached."""

    def prefix(self, node: int) -> list[str]:
        """Return the arguments to put before the node's command line, such as those that enter a network namespace."""

    def make_node(self, index: int, name: str, folder: Path, seed: bytes) -> LocalNode | None:
        """Return a node that starts in a special way, or None for a local process. `seed` is its private key."""

    async def command(self, words: dict[str, Any]) -> dict[str, Any]:
        """Send the command `words` to the emulator, and return its reply: see `emulator.Emulator.command`."""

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

    def make_node(self, index: int, name: str, folder: Path, seed: bytes) -> LocalNode | None:
        return None

    async def command(self, words: dict[str, Any]) -> dict[str, Any]:
        """Do nothing; callers check `emulates` first."""
        return {}

    async def close(self) -> None:
        """Do nothing; loopback holds no resources."""
