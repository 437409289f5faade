"""Nodes on other machines, controlled over SSH; the hosts need only Raclette.

The tracker runs locally. RPC ports are tunnelled through SSH, not opened to the network. Delays are those of the real
network; partitions and loss are not emulated.
"""

import asyncio
import io
import tarfile
from contextlib import suppress
from pathlib import Path
from typing import Any
from weakref import WeakKeyDictionary

from raclette.deploy.extension_files import own_code
from raclette.deploy.inventory import (
    Host,
    Inventory,
    place_nodes,
    read_inventory,
    remote_path,
    remote_program,
)
from raclette.deploy.links import LOOPBACK
from raclette.deploy.local_network import STOP_TIMEOUT_S, LocalNode, ProcessFailed
from raclette.deploy.network_folders import listen_host
from raclette.live.process import read_genesis
from raclette.primitives.errors import ConfigError
from raclette.system.shell import quote

SSH = ("ssh", "-o", "BatchMode=yes", "-o", "ConnectTimeout=10", "-o", "ExitOnForwardFailure=yes")
# Timeout of one SSH command, such as a kill or a copy.
WORD_TIMEOUT_S = 30.0
# Connections to one host that may log in at the same time: sshd drops some of those beyond ten (`MaxStartups`).
LOGINS_AT_ONCE = 8
# A session's first output, and the polling interval of its log until then.
_LOGGED_IN, _LOOK_S = "session-begun", 0.05
# Where pip and pipx put programs of one user, which a shell without a terminal does not look through.
_PATH = 'PATH="$PATH:$HOME/.local/bin"'
# A node's profile, beside its database.
_PROFILE = "node.prof"

# Event loop -> host -> the semaphore that limits concurrent logins.
_gates: WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, asyncio.Semaphore]] = WeakKeyDictionary()


def login(host: Host) -> asyncio.Semaphore:
    """Return the semaphore to hold while a connection to this host logs in."""
    gates = _gates.setdefault(asyncio.get_running_loop(), {})
    return gates.setdefault(host.ssh, asyncio.Semaphore(LOGINS_AT_ONCE))


async def tell(host: Host, command: str, content: bytes = b"") -> None:
    """Run one command there. Raises ProcessFailed that repeats what it said."""
    async with login(host):
        await _tell(host, command, content)


async def _tell(host: Host, command: str, content: bytes) -> None:
    process = await asyncio.create_subprocess_exec(
        *SSH, *host.ssh_words, command,
        stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
    )  # fmt: skip
    try:
        said, _ = await asyncio.wait_for(process.communicate(content), WORD_TIMEOUT_S)
    except TimeoutError:
        process.kill()
        raise ProcessFailed(f"{host.ssh} did not answer within {WORD_TIMEOUT_S:.0f} s") from None
    if process.returncode:
        words = said.decode(errors="replace").strip().splitlines()
        raise ProcessFailed(f"{host.ssh}: {words[-1] if words else f'ended with {process.returncode}'}")


async def fetch(host: Host, path: str, into: Path) -> None:
    """Copy a file from there, if there is one."""
    async with login(host):
        await _fetch(host, path, into)


async def _fetch(host: Host, path: str, into: Path) -> None:
    process = await asyncio.create_subprocess_exec(
        *SSH, *host.ssh_words, f"cat {path}",
        stdin=asyncio.subprocess.DEVNULL, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.DEVNULL,
    )  # fmt: skip
    try:
        content, _ = await asyncio.wait_for(process.communicate(), WORD_TIMEOUT_S)
    except TimeoutError:
        process.kill()
        raise ProcessFailed(f"{host.ssh} did not answer within {WORD_TIMEOUT_S:.0f} s") from None
    if not process.returncode:
        into.write_bytes(content)


def claim_remotely(folder: str) -> str:
    """Return a shell command that creates a folder and fails if other users could replace its contents.

    Nodes keep keys and run code there. The folder must belong to this user or root, and have the sticky bit, as /tmp
    has, if others can write to it.
    """
    path = remote_path(folder)
    owned = '-maxdepth 0 \\( -user "$(id -u)" -o -user 0 \\)'
    closed = "\\( ! -perm -020 ! -perm -002 -o -perm -1000 \\)"
    found = f'[ -n "$(find {path} {owned})" ] && [ -n "$(find {path}/. {owned} {closed})" ]'
    refusal = quote(f"{folder}: other users can change it; name another `folder` in the inventory")
    return f"(umask 077 && mkdir -p {path}) && {{ {found} || {{ echo {refusal}; exit 1; }}; }}"


class RemoteNode(LocalNode):
    """A node that runs in an SSH session; signals are sent through separate sessions."""

    def __init__(self, name: str, folder: Path, seed: bytes, host: Host, port: int, *, keep: bool = False) -> None:
        """Reuse the host's existing database if `keep`."""
        super().__init__(name, folder, seed, host.address)
        self._host = host
        self.is_far = True
        self._copied = False
        self._keep = keep
        self._profile: Path | None = None
        self._home = remote_path(f"{host.folder}/{name}")
        self.files = {"data_dir": ".", "genesis": "genesis.json"}
        self.listen_host, self.local_host = listen_host(host.address), LOOPBACK
        tunnels = {"rpc": (self.rpc_port, port + 1), "metrics": (self.metrics_port, port + 2)}
        self.rpc_url = f"http://{LOOPBACK}:{self.rpc_port}"
        self.metrics_url = f"http://{LOOPBACK}:{self.metrics_port}"
        self.client.url = self.rpc_url
        self.port, self.rpc_port, self.metrics_port = port, port + 1, port + 2
        self._forward = [word for near, far in tunnels.values() for word in ("-L", f"{near}:{LOOPBACK}:{far}")]

    async def spawn(self) -> None:
        """Copy the node's files on the first call, then start it in an SSH session."""
        if not self._copied:
            await self._copy()
        program = remote_program(self._host.raclette)
        start = f"cd {self._home} && echo $$ > pid && echo {_LOGGED_IN} && export {_PATH} && "
        start += f"exec {program} node --config node.toml"
        # It ends with the session, and so with us.
        start += " --end-with-input"
        if self._profile is not None:
            start += f" --profile {_PROFILE}"
        async with login(self._host):
            await self._begin_session(start)

    async def _begin_session(self, start: str) -> None:
        """Run `start` there; return when the login is over or the session has ended."""
        with self.log.open("ab") as log:
            size = log.tell()
            self._process = await asyncio.create_subprocess_exec(
                *SSH, *self._forward, *self._host.ssh_words, start,
                stdin=asyncio.subprocess.PIPE, stdout=log, stderr=log, start_new_session=True,
            )  # fmt: skip
        deadline = asyncio.get_running_loop().time() + WORD_TIMEOUT_S
        while self.running and asyncio.get_running_loop().time() < deadline:
            if _LOGGED_IN.encode() in self.log.read_bytes()[size:]:
                return
            await asyncio.sleep(_LOOK_S)

    async def _copy(self) -> None:
        home, packed = self._home, io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w") as archive:
            for path in (self.folder / "node.key", self.folder / "node.toml", self.folder.parent / "genesis.json"):
                archive.add(path, path.name)
            genesis = read_genesis(self.folder.parent / "genesis.json")
            for path in own_code(genesis.protocol, genesis.ledger):
                archive.add(path, path.name)
        empty = "" if self._keep else f"rm -rf {home} && "
        claim = claim_remotely(self._host.folder)
        await self.word(f"umask 077 && {claim} && {empty}mkdir -p {home} && tar xof - -C {home}", packed.getvalue())
        self._copied = True

    async def word(self, command: str, content: bytes = b"") -> None:
        """Run one command there. Raises ProcessFailed that repeats what it said."""
        await tell(self._host, command, content)

    async def _there(self, signal_name: str) -> None:
        if self.running:
            await self.word(f"kill -{signal_name} $(cat {self._home}/pid)")

    async def kill(self) -> None:
        """Send SIGKILL on the host."""
        await self._end("KILL")

    async def stop(self) -> None:
        """Send SIGTERM on the host, then fetch the profile if one was requested."""
        was_running = self.running
        await self._end("TERM")
        if was_running and self._profile is not None:
            await fetch(self._host, f"{self._home}/{_PROFILE}", self._profile)

    def profile_into(self, path: Path) -> None:
        """Enable profiling; the file is copied from the host on stop."""
        path.unlink(missing_ok=True)
        self._profile = path

    async def _end(self, signal_name: str) -> None:
        """Signal it, and return when it is gone; then end the session, which would wait for its tunnels."""
        if self._process is None or not self.running:
            return
        pid = f"$(cat {self._home}/pid)"
        # A zombie counts as exited: its session reaps it only after the tunnels close.
        look = 'case "$(ps -o state= -p $p)" in ""|Z*) exit 0;; esac'
        gone = f"for i in $(seq {10 * int(STOP_TIMEOUT_S)}); do {look}; sleep 0.1; done"
        await self.word(f"p={pid}; kill -{signal_name} $p; {gone}; kill -KILL $p")
        with suppress(ProcessLookupError):
            self._process.kill()
        await self._process.wait()

    async def suspend(self) -> None:
        await self._there("STOP")

    async def resume(self) -> None:
        await self._there("CONT")

    async def wipe(self) -> None:
        program = remote_program(self._host.raclette)
        await self.word(f"cd {self._home} && rm -rf db && export {_PATH} && {program} db sign-again . --yes")

    def cpu_seconds(self, *, alone: bool = False) -> float | None:
        """Return None: remote CPU time is not measured."""
        return None


class Hosts:
    """`deploy.links.Wires` on real machines, reached over SSH."""

    name = "ssh"
    emulates = False

    def __init__(self, inventory: Inventory, nodes: int, *, keep: bool = False) -> None:
        """Place the nodes; `keep` is as for `RemoteNode`. Raises ConfigError if there are too few slots."""
        self._inventory = inventory
        self._places = place_nodes(inventory.hosts, nodes)
        self._keep = keep

    async def check(self) -> None:
        """Check that each host is reachable and has Raclette. Raises ConfigError with a line per failing host."""
        hosts = dict.fromkeys(host for host, _ in self._places)
        found = await asyncio.gather(*(_look_for_raclette(host) for host in hosts), return_exceptions=True)
        wrong = [error for error in found if isinstance(error, BaseException)]
        if other := next((error for error in wrong if not isinstance(error, ProcessFailed)), None):
            raise other
        if wrong:
            raise ConfigError("\n".join(map(str, wrong)))

    def address(self, node: int) -> str:
        return self._inventory.control if node < 0 else self._places[node][0].address

    def prefix(self, node: int) -> list[str]:
        return []

    def make_node(self, index: int, name: str, folder: Path, seed: bytes) -> LocalNode | None:
        host, port = self._places[index]
        return RemoteNode(name, folder, seed, host, port, keep=self._keep)

    async def command(self, words: dict[str, Any]) -> dict[str, Any]:
        """Do nothing; callers check `emulates` first."""
        return {}

    async def close(self) -> None:
        """Do nothing; nodes stop with their network."""


async def open_hosts(inventory: Path, nodes: int, *, keep: bool = False) -> Hosts:
    """Read the inventory and check its hosts. Raises ConfigError with a line per mistake or unusable host."""
    hosts = Hosts(read_inventory(inventory), nodes, keep=keep)
    await hosts.check()
    return hosts


async def _look_for_raclette(host: Host) -> None:
    program = remote_program(host.raclette)
    missing = f"echo no program {program}: install Raclette there, or say in the inventory where it is"
    await tell(host, f"{_PATH}; command -v {program} > /dev/null || {{ {missing}; exit 1; }}")
