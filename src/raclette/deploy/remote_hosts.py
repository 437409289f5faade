"""Runs the nodes of a `LocalNetwork` on other machines over SSH; the hosts need only Raclette.

`LocalNetwork` normally starts each node as a child process. Here the child is `ssh`, and the node runs at its far end.
`open_hosts` reads the *inventory*, the file that lists the machines, and returns `Hosts`, from which the network gets a
`RemoteNode` for each node. The tracker (the server that lists peers) stays on this machine.

Peers connect to each other directly, with the real network's delays. RPC and metrics are reached only by SSH tunnels.
Of a `Host`, `ssh` is the login (user@host), `ssh_words` the same as arguments for ssh, `address` what peers dial,
`raclette` the program's path, and `folder` the parent of its nodes' folders.
"""

import asyncio
import io
import tarfile
from contextlib import suppress
from pathlib import Path
from typing import Any
from weakref import WeakKeyDictionary

from raclette.deploy.extension_files import extension_paths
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
COMMAND_TIMEOUT_S = 30.0
# Connections to one host that may log in at the same time: sshd drops some of those beyond ten (`MaxStartups`).
LOGINS_AT_ONCE = 8
# A session prints this marker once it has logged in. Its log is polled until the marker appears.
_LOGGED_IN = "session-begun"
_POLL_INTERVAL_S = 0.05
# Adds the folder of pipx and `pip install --user`, which a non-interactive shell's PATH often lacks.
_PATH = 'PATH="$PATH:$HOME/.local/bin"'
# The profiler's output file, in the node's remote folder.
_PROFILE = "node.prof"

# Event loop -> host -> the semaphore that limits concurrent logins. A semaphore cannot be shared between loops.
_login_limiters: WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, asyncio.Semaphore]] = WeakKeyDictionary()


def login_limiter(host: Host) -> asyncio.Semaphore:
    """Return the semaphore to hold while a connection to this host logs in."""
    limiters = _login_limiters.setdefault(asyncio.get_running_loop(), {})
    return limiters.setdefault(host.ssh, asyncio.Semaphore(LOGINS_AT_ONCE))


async def run_remotely(host: Host, command: str, content: bytes = b"") -> None:
    """Run a shell command on the host, with `content` as input. Raises ProcessFailed with its last line of output."""
    async with login_limiter(host):
        await _run_ssh(host, command, content)


async def _run_ssh(host: Host, command: str, content: bytes) -> None:
    process = await asyncio.create_subprocess_exec(
        *SSH, *host.ssh_words, command,
        stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
    )  # fmt: skip
    try:
        output, _ = await asyncio.wait_for(process.communicate(content), COMMAND_TIMEOUT_S)
    except TimeoutError:
        process.kill()
        raise ProcessFailed(f"{host.ssh} did not answer within {COMMAND_TIMEOUT_S:.0f} s") from None
    if process.returncode:
        lines = output.decode(errors="replace").strip().splitlines()
        raise ProcessFailed(f"{host.ssh}: {lines[-1] if lines else f'ended with {process.returncode}'}")


async def fetch(host: Host, path: str, into: Path) -> None:
    """Copy the host's file `path`, already quoted for the shell. Failures are silent, except for a timeout."""
    async with login_limiter(host):
        await _fetch(host, path, into)


async def _fetch(host: Host, path: str, into: Path) -> None:
    process = await asyncio.create_subprocess_exec(
        *SSH, *host.ssh_words, f"cat {path}",
        stdin=asyncio.subprocess.DEVNULL, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.DEVNULL,
    )  # fmt: skip
    try:
        content, _ = await asyncio.wait_for(process.communicate(), COMMAND_TIMEOUT_S)
    except TimeoutError:
        process.kill()
        raise ProcessFailed(f"{host.ssh} did not answer within {COMMAND_TIMEOUT_S:.0f} s") from None
    if not process.returncode:
        into.write_bytes(content)


def claim_remotely(folder: str) -> str:
    """Return a shell command that creates a folder and fails if other users could replace its contents.

    Nodes keep keys and run code there. The folder must belong to this user or root, and have the sticky bit, as /tmp
    has, if others can write to it.
    """
    path = remote_path(folder)
    owned = '-maxdepth 0 \\( -user "$(id -u)" -o -user 0 \\)'
    protected = "\\( ! -perm -020 ! -perm -002 -o -perm -1000 \\)"  # -020, -002: writable; -1000: sticky
    # The first `find` tests the path itself, which may be a symbolic link; the second tests the folder behind it.
    is_safe = f'[ -n "$(find {path} {owned})" ] && [ -n "$(find {path}/. {owned} {protected})" ]'
    refusal = quote(f"{folder}: other users can change it; name another `folder` in the inventory")
    return f"(umask 077 && mkdir -p {path}) && {{ {is_safe} || {{ echo {refusal}; exit 1; }}; }}"


class RemoteNode(LocalNode):
    """A node that runs in an SSH session; signals are sent through separate sessions.

    The inherited `_process` is the local ssh (None before `spawn`), `running` says whether that is alive, and the local
    file `log` gets its output. The inherited `start` calls `spawn`, and then waits until the RPC `client` is answered.
    """

    def __init__(self, name: str, folder: Path, seed: bytes, host: Host, port: int, *, keep: bool = False) -> None:
        """Use the host's `port` for peers and the next two for RPC and metrics. `keep` reuses the host's database.

        `folder` is the node's folder on this machine, and `seed` is its private key.
        """
        super().__init__(name, folder, seed, host.address)
        self._host = host
        self.is_far = True  # lets `LocalNetwork` list the peers in node.toml, as the tracker may be out of reach
        self._copied = False  # true after the upload, so that a restart keeps the remote folder
        self._keep = keep
        self._profile: Path | None = None  # the local file for the profile; None without profiling
        self._remote_folder = remote_path(f"{host.folder}/{name}")  # quoted for the shell
        self.files = {"data_dir": ".", "genesis": "genesis.json"}  # for node.toml, relative to the remote folder
        self.listen_host = listen_host(host.address)  # where the node listens for peers
        self.local_host = LOOPBACK  # where it listens for RPC and metrics
        # The local ports that the base class chose become the local ends of the tunnels, which clients use. The port
        # attributes then get the host's ports, since they go into node.toml.
        tunnels = {"rpc": (self.rpc_port, port + 1), "metrics": (self.metrics_port, port + 2)}
        self.rpc_url = f"http://{LOOPBACK}:{self.rpc_port}"
        self.metrics_url = f"http://{LOOPBACK}:{self.metrics_port}"
        self.client.url = self.rpc_url
        self.port, self.rpc_port, self.metrics_port = port, port + 1, port + 2
        self._forward = [word for here, there in tunnels.values() for word in ("-L", f"{here}:{LOOPBACK}:{there}")]

    async def spawn(self) -> None:
        """Copy the node's files on the first call, then start it in an SSH session."""
        if not self._copied:
            await self._upload_files()
        program = remote_program(self._host.raclette)
        # `exec` keeps the shell's process id, so the file `pid` names the node for later signals.
        start = f"cd {self._remote_folder} && echo $$ > pid && echo {_LOGGED_IN} && export {_PATH} && "
        start += f"exec {program} node --config node.toml"
        # The node stops when its standard input closes, so it cannot outlive the session or this process.
        start += " --end-with-input"
        if self._profile is not None:
            start += f" --profile {_PROFILE}"
        async with login_limiter(self._host):
            await self._begin_session(start)

    async def _begin_session(self, start: str) -> None:
        """Run the shell command `start` on the host; return after the login, the session's end or a timeout."""
        # The wait only keeps the login limiter held. A failed start is detected later, by the wait for the node's RPC.
        with self.log.open("ab") as log:
            session_offset = log.tell()  # an earlier session's marker must not count
            self._process = await asyncio.create_subprocess_exec(
                *SSH, *self._forward, *self._host.ssh_words, start,
                stdin=asyncio.subprocess.PIPE, stdout=log, stderr=log, start_new_session=True,
            )  # fmt: skip
        deadline = asyncio.get_running_loop().time() + COMMAND_TIMEOUT_S
        while self.running and asyncio.get_running_loop().time() < deadline:
            if _LOGGED_IN.encode() in self.log.read_bytes()[session_offset:]:
                return
            await asyncio.sleep(_POLL_INTERVAL_S)

    async def _upload_files(self) -> None:
        """Copy the key, the configuration, the genesis and any custom protocol or ledger modules to the host."""
        node_folder = self._remote_folder
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w") as archive:
            for path in (self.folder / "node.key", self.folder / "node.toml", self.folder.parent / "genesis.json"):
                archive.add(path, path.name)
            genesis = read_genesis(self.folder.parent / "genesis.json")
            for path in extension_paths(genesis.protocol, genesis.ledger):
                archive.add(path, path.name)
        remove_old = "" if self._keep else f"rm -rf {node_folder} && "
        claim = claim_remotely(self._host.folder)
        # With the option `o`, tar gives the files to the remote user, instead of restoring their owner.
        await self._run_on_host(
            f"umask 077 && {claim} && {remove_old}mkdir -p {node_folder} && tar xof - -C {node_folder}",
            packed.getvalue(),
        )
        self._copied = True

    async def _run_on_host(self, command: str, content: bytes = b"") -> None:
        """Run a shell command on this node's host, as `run_remotely` does."""
        await run_remotely(self._host, command, content)

    async def _send_signal(self, signal_name: str) -> None:
        if self.running:
            await self._run_on_host(f"kill -{signal_name} $(cat {self._remote_folder}/pid)")

    async def kill(self) -> None:
        """Send SIGKILL on the host."""
        await self._end("KILL")

    async def stop(self) -> None:
        """Send SIGTERM on the host, then fetch the profile if one was requested."""
        was_running = self.running
        await self._end("TERM")
        if was_running and self._profile is not None:
            await fetch(self._host, f"{self._remote_folder}/{_PROFILE}", self._profile)

    def profile_into(self, path: Path) -> None:
        """Enable profiling; the file is copied from the host on stop."""
        path.unlink(missing_ok=True)
        self._profile = path

    async def _end(self, signal_name: str) -> None:
        """Signal the node, with SIGKILL after STOP_TIMEOUT_S. Then kill the local ssh, which its tunnels keep alive."""
        if self._process is None or not self.running:
            return
        pid = f"$(cat {self._remote_folder}/pid)"
        # A zombie counts as exited: its session reaps it only after the tunnels close.
        exit_if_gone = 'case "$(ps -o state= -p $p)" in ""|Z*) exit 0;; esac'
        wait_loop = f"for i in $(seq {10 * int(STOP_TIMEOUT_S)}); do {exit_if_gone}; sleep 0.1; done"
        await self._run_on_host(f"p={pid}; kill -{signal_name} $p; {wait_loop}; kill -KILL $p")
        with suppress(ProcessLookupError):
            self._process.kill()
        await self._process.wait()

    async def suspend(self) -> None:
        await self._send_signal("STOP")

    async def resume(self) -> None:
        await self._send_signal("CONT")

    async def wipe(self) -> None:
        """Empty the stopped node's database, and let it vote although it has lost the record of its votes."""
        program = remote_program(self._host.raclette)
        await self._run_on_host(
            f"cd {self._remote_folder} && rm -rf db && export {_PATH} && {program} db sign-again . --yes"
        )

    def cpu_seconds(self, *, alone: bool = False) -> float | None:
        """Return None: remote CPU time is not measured."""
        return None


class Hosts:
    """The network of a run on real machines, reached over SSH. `deploy.links.Wires` documents the interface."""

    name = "ssh"
    emulates = False  # it cannot delay, drop or block packets

    def __init__(self, inventory: Inventory, nodes: int, *, keep: bool = False) -> None:
        """Place the nodes; `keep` is as for `RemoteNode`. Raises ConfigError if there are too few slots."""
        self._inventory = inventory
        self._placements = place_nodes(inventory.hosts, nodes)  # (host, first port) for each node
        self._keep = keep

    async def check(self) -> None:
        """Check that each host is reachable and has Raclette. Raises ConfigError with a line per failing host."""
        hosts = dict.fromkeys(host for host, _ in self._placements)
        results = await asyncio.gather(*(_look_for_raclette(host) for host in hosts), return_exceptions=True)
        errors = [error for error in results if isinstance(error, BaseException)]
        if unexpected := next((error for error in errors if not isinstance(error, ProcessFailed)), None):
            raise unexpected
        if errors:
            raise ConfigError("\n".join(map(str, errors)))

    def address(self, node: int) -> str:
        """Return the node's address. Node -1 is this machine, which runs the tracker."""
        return self._inventory.control if node < 0 else self._placements[node][0].address

    def prefix(self, node: int) -> list[str]:
        """Return no arguments: a node's command line needs no wrapper here."""
        return []

    def make_node(self, index: int, name: str, folder: Path, seed: bytes) -> LocalNode | None:
        host, port = self._placements[index]
        return RemoteNode(name, folder, seed, host, port, keep=self._keep)

    async def command(self, words: dict[str, Any]) -> dict[str, Any]:
        """Ignore a request to the network emulator, such as for a partition; callers check `emulates` first."""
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
    await run_remotely(host, f"{_PATH}; command -v {program} > /dev/null || {{ {missing}; exit 1; }}")
