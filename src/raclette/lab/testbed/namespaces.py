"""Network namespaces: one per node, whose only route is a TUN device that the emulator holds.

Needs Linux, root (or CAP_NET_ADMIN and CAP_SYS_ADMIN), `ip` of iproute2 and /dev/net/tun. The only change to the
machine's own network is one temporary device for the controller.

A testbed runs real node processes on one machine, with the delays and faults of a wide network. Separate namespaces
keep the kernel from delivering their packets directly, so each packet takes this way:

    sender -> its TUN device -> emulator (delays or drops it) -> receiver's TUN device -> receiver

The *emulator* (`emulator.py`) is a child process. The *controller* is this process, which runs the test. It stays in
the machine's namespace, and reaches the nodes (numbered from 0) through a device under the special number `CONTROL`.
"""

import asyncio
import json
import os
import re
import shutil
import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

from raclette.lab.testbed.emulator import CONTROL, MTU_BYTES
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.sim.models import NetworkSpec, RegionTable
from raclette.system.interpreters import python_command

if TYPE_CHECKING:
    from raclette.deploy.local_network import LocalNode

# The name of a namespace or device consists of this prefix, the controller's process id and the node's number.
PREFIX = "rclt"
# Nodes in one testbed: an address holds the number in two bytes, and each node is a process.
NODES_MAX = 1_000
_REPLY_TIMEOUT_S = 20.0  # for each reply of the emulator; then TimeoutError is raised
_NETNS_FOLDER = Path("/run/netns")  # `ip` keeps a file here for each named namespace


class WiresFailed(RacletteError):
    """The system refused an operation that network emulation needs."""


def why_not() -> str:
    """Return the missing prerequisite for namespaces, or an empty string."""
    if not sys.platform.startswith("linux"):
        return "network namespaces need Linux"
    if shutil.which("ip") is None:
        return "the program `ip` (iproute2) is not installed"
    if os.geteuid() != 0:
        return "making network namespaces needs root"
    return "" if os.access("/dev/net/tun", os.R_OK | os.W_OK) else "/dev/net/tun cannot be opened"


class Namespaces:
    """Implements `deploy.links.Wires`, the network between node processes. Use `open_namespaces`, and `close` it."""

    name = "namespaces"
    emulates = True  # these wires can delay, drop and block packets

    def __init__(self, nodes: int) -> None:
        if not 1 <= nodes <= NODES_MAX:
            raise ConfigError(f"nodes: {nodes}; a testbed can run 1 to {NODES_MAX} nodes")
        self.nodes = nodes
        self._tag = f"{PREFIX}{os.getpid()}"
        # The /16 network depends on the process id, so that concurrent testbeds are unlikely to share addresses.
        self._subnet = f"10.{64 + os.getpid() % 128}"
        self._emulator: asyncio.subprocess.Process | None = None  # set between `open` and `close`

    def address(self, node: int) -> str:
        """Return the node's IP address. Nodes 0 to 249 end in .0.1 to .0.250, node 250 in .1.1, and so on."""
        return f"{self._subnet}.255.254" if node == CONTROL else f"{self._subnet}.{node // 250}.{node % 250 + 1}"

    def prefix(self, node: int) -> list[str]:
        """Return the arguments to put before a command so that it runs in the node's namespace."""
        return [] if node == CONTROL else ["ip", "netns", "exec", self._namespace(node)]

    def make_node(self, index: int, name: str, folder: Path, seed: bytes) -> LocalNode | None:
        """Return None, which tells the caller to start an ordinary local process."""
        return None

    def _namespace(self, node: int) -> str:
        return f"{self._tag}-{node}"

    def _device(self, node: int) -> str:
        return f"{self._tag}c" if node == CONTROL else f"{self._tag}t{node}"

    async def open(self, network: NetworkSpec, seed: int) -> None:
        """Start the emulator and set up each node's namespace and device. Raises WiresFailed after cleaning up."""
        await remove_stale()
        members = [CONTROL, *range(self.nodes)]
        setup = {
            "devices": {node: self._device(node) for node in members},
            "addresses": {self.address(node): node for node in members},
            "network": asdict(network),
            "nodes": self.nodes,
            "seed": seed,
        }
        try:
            # The emulator creates the devices in our namespace, and its handles stay valid when they are moved.
            await self._start_emulator(setup)
            await _ip_batch("", [f"netns add {self._namespace(node)}" for node in range(self.nodes)])
            moves = [f"link set {self._device(node)} netns {self._namespace(node)}" for node in range(self.nodes)]
            await _ip_batch("", moves)
            for node in members:
                namespace = "" if node == CONTROL else self._namespace(node)
                await _ip_batch(namespace, self._device_setup(node))
        except BaseException:  # also on cancellation
            await self.close()
            raise

    def _device_setup(self, node: int) -> list[str]:
        """Return the `ip` commands that give the node's device its address and route."""
        device = self._device(node)
        lines = [
            f"address add {self.address(node)}/32 dev {device}",
            f"link set {device} mtu {MTU_BYTES} up",
            f"route add {self._subnet}.0.0/16 dev {device} src {self.address(node)}",
        ]
        return lines if node == CONTROL else ["link set lo up", *lines]

    async def _start_emulator(self, setup: Mapping[str, Any]) -> None:
        """Start the emulator, send `setup` as its first request, and wait until it has created the devices."""
        self._emulator = await asyncio.create_subprocess_exec(
            *python_command("-m", "raclette.lab.testbed.emulator"),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            start_new_session=True,  # so that Ctrl-C in the terminal does not reach it
        )
        await self._call_emulator(setup)

    async def _call_emulator(self, request: Mapping[str, Any]) -> dict[str, Any]:
        """Send one line of JSON to the emulator and return its reply."""
        emulator = self._emulator
        if emulator is None or emulator.stdin is None or emulator.stdout is None or emulator.stderr is None:
            raise WiresFailed("the network emulator is not running")
        emulator.stdin.write(json.dumps(request).encode() + b"\n")
        with suppress(ConnectionError):  # a dead emulator is reported below, with its own error
            await emulator.stdin.drain()
        line = await asyncio.wait_for(emulator.stdout.readline(), _REPLY_TIMEOUT_S)
        if not line:
            errors = (await emulator.stderr.read()).decode(errors="replace").strip().splitlines()
            raise WiresFailed(f"the emulator ended: {errors[-1] if errors else 'no output'}")
        answer: dict[str, Any] = json.loads(line)
        return answer

    async def command(self, words: dict[str, Any]) -> dict[str, Any]:
        """Send a request to `Emulator.command`, such as {"do": "count"}; return the emulator's packet counters."""
        return await self._call_emulator(words)

    async def close(self) -> None:
        """Kill the emulator, whose devices vanish with it, and delete the namespaces. Safe after a partial `open`."""
        if self._emulator is not None:
            if self._emulator.returncode is None:
                self._emulator.kill()
            await self._emulator.wait()
            self._emulator = None
        for node in range(self.nodes):
            if (_NETNS_FOLDER / self._namespace(node)).exists():
                await _ip_batch("", [f"netns delete {self._namespace(node)}"])


async def open_namespaces(nodes: int, network: NetworkSpec, seed: int) -> Namespaces:
    """Create namespaces for that many nodes, with the delays of `network`. Raises WiresFailed, ConfigError."""
    wires = Namespaces(nodes)
    await wires.open(network, seed)
    return wires


async def _ip_batch(namespace: str, lines: list[str]) -> None:
    """Run `ip` commands in `namespace` ("": this process's). Raises WiresFailed with their first error."""
    argv = ["ip", *(["-n", namespace] if namespace else []), "-batch", "-"]
    process = await asyncio.create_subprocess_exec(
        *argv, stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.DEVNULL, stderr=asyncio.subprocess.PIPE
    )
    _, stderr = await process.communicate("".join(f"{line}\n" for line in lines).encode())
    if process.returncode:
        raise WiresFailed(f"the program `ip` failed: {stderr.decode(errors='replace').strip().splitlines()[0]}")


async def remove_stale() -> None:
    """Delete the namespaces of testbeds whose process has exited."""
    if not _NETNS_FOLDER.is_dir():
        return
    for namespace in sorted(_NETNS_FOLDER.iterdir()):
        match = re.fullmatch(rf"{PREFIX}(\d+)-\d+", namespace.name)
        if match and not Path(f"/proc/{match[1]}").exists():
            await _ip_batch("", [f"netns delete {namespace.name}"])


def network_from_json(data: Mapping[str, Any]) -> NetworkSpec:
    """Rebuild, in the emulator's process, the `NetworkSpec` that `Namespaces.open` sent as JSON."""
    table = data["table"]  # the model's table of regions, if it has one
    if table is not None:
        table = RegionTable(**{key: _lists_to_tuples(value) for key, value in table.items()})
    return NetworkSpec(**{**data, "table": table, "counts": tuple(data["counts"])})


def _lists_to_tuples(value: Any) -> Any:
    return tuple(_lists_to_tuples(item) for item in value) if isinstance(value, list) else value
