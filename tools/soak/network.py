"""Node processes, driven as an operator drives them: by commands, signals and RPC."""

import asyncio
import json
import os
import shutil
import sys
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from raclette.deploy.local_network import LocalProcess, write_toml
from raclette.deploy.ports import free_port
from raclette.store.text_files import read_toml
from raclette.wallet.client import RpcClient, RpcError, Unreachable
from soak.replay_audit import RECORDING_HASH_SEED, tool_environment

PYTHON = (sys.executable,)
# Time for one step, on a machine that is ten times slower than usual.
PATIENCE_S = 180.0


class SoakFailed(Exception):
    """A command failed, a node exited, or the network did not reach a state in time."""


class Node(LocalProcess):
    """The node of a folder with a node.toml. It gets a free RPC port and a JSON log; `port` replaces its peer port."""

    def __init__(self, folder: Path, port: int | None = None) -> None:
        self.config = folder / "node.toml"
        super().__init__(folder.name, folder, ["node", "--config", str(self.config)])
        settings = read_toml(self.config)
        settings["rpc"]["listen"] = f"127.0.0.1:{free_port()}"
        settings["log"] = {"level": "info", "format": "json"}
        if port is not None:
            settings["network"]["listen"] = f"127.0.0.1:{port}"
        write_toml(self.config, settings)
        self.address = settings["network"]["listen"]
        self.data = folder / settings["node"]["data_dir"]
        self.client = RpcClient(settings["rpc"]["listen"])
        self.id = ""
        # How `raclette join` fetched its chain: "snapshot" or "blocks"; empty for a founder.
        self.way = ""
        # Should its process run? Do clients send it transfers?
        self.is_expected = self.is_open = False
        # Is each run of its process recorded from the next start on? The files so far.
        self.is_recorded = False
        self.recordings: list[Path] = []

    async def start(self, python: Sequence[str] = PYTHON) -> None:
        """Start the node with this interpreter, and wait until it answers."""
        module, environment = ["raclette"], None
        if self.is_recorded and python == PYTHON:
            self.recordings.append(file := self.folder / f"recording-{len(self.recordings) + 1}")
            module, environment = ["soak.recorder", str(file)], tool_environment(RECORDING_HASH_SEED)
        # Early releases lack the flag, which stops the node if this process is killed.
        words = [*python, "-m", *module, *self._arguments, *(["--end-with-input"] if python == PYTHON else [])]
        with self.log.open("ab") as log:
            self._process = await asyncio.create_subprocess_exec(
                *words, stdin=asyncio.subprocess.PIPE, stdout=log, stderr=log, env=environment, start_new_session=True
            )
        self.is_expected = True
        self.id = (await self.until(lambda: self.client.call("raclette_nodeInfo"), "an answer"))["nodeId"]
        self.is_open = True

    async def kill(self) -> None:
        self.is_expected = self.is_open = False
        await super().kill()

    async def stop(self) -> None:
        """Send SIGTERM. Raises SoakFailed unless the node exits with code 0."""
        self.is_expected = self.is_open = False
        await super().stop()
        if self.exit_code:
            raise SoakFailed(f"{self.name} exited with {self.exit_code} after SIGTERM; see {self.log}")

    async def until(self, question: Callable[[], Awaitable[Any]], what: str, every: float = 0.1) -> Any:
        """Repeat a question to this node until its result is true, and return that."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            self.check()
            with suppress(Unreachable, RpcError):
                if found := await question():
                    return found
            await asyncio.sleep(every)
        raise SoakFailed(f"{self.name}: waited {PATIENCE_S:.0f} s for {what}; see {self.log}")

    async def final(self) -> int:
        """Return the number of the last final block."""
        return int((await self.client.call("eth_getBlockByNumber", "finalized", False))["number"], 16)

    async def first(self) -> int:
        """Return the number below which the blocks are pruned."""
        return (await self.client.call("raclette_status")).get("first", 0)

    def configure(self, **changes: object) -> None:
        """Change keys of `[node]` for the next start."""
        settings = read_toml(self.config)
        settings["node"] |= changes
        write_toml(self.config, settings)

    async def reach(self, number: int) -> None:
        """Wait until this block is final here."""

        async def has_reached() -> bool:
            return await self.final() >= number

        await self.until(has_reached, f"final block {number}")

    async def terms(self, holds: Callable[[dict[str, Any]], object] = bool, what: str = "its term") -> dict[str, Any]:
        """Return the result of `raclette_terms` as soon as it fulfils `holds`."""

        async def look() -> dict[str, Any] | None:
            said = await self.client.call("raclette_terms")
            return said if holds(said) else None

        return await self.until(look, what, 0.03)


class Network:
    """All nodes that have run, and the current validators. Leaving the context kills what still runs."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.nodes: list[Node] = []
        self.validators: list[Node] = []
        # The nodes that were given `keep_blocks`.
        self.pruning: list[Node] = []
        self.term = self._joined = 0

    async def __aenter__(self) -> Network:
        return self

    async def __aexit__(self, *_: object) -> None:
        await each(self.nodes, Node.kill)
        await each(self.nodes, lambda node: node.client.close())

    @property
    def running(self) -> list[Node]:
        """The nodes whose processes should run."""
        return [node for node in self.nodes if node.is_expected]

    @property
    def recordings(self) -> list[Path]:
        """One file for each run of a recorded node's process."""
        return [file for node in self.nodes for file in node.recordings]

    async def run(self, *words: object) -> tuple[int | None, str, str]:
        """Run `raclette WORDS --json` with a wallet of its own; return the exit code, the output and the messages."""
        wallet = {"RACLETTE_WALLET": str(self.folder / "wallet"), "RACLETTE_PASSPHRASE": "soak test"}
        pipe = asyncio.subprocess.PIPE
        command = [*PYTHON, "-m", "raclette", *map(str, words), "--json"]
        process = await asyncio.create_subprocess_exec(*command, stdout=pipe, stderr=pipe, env=os.environ | wallet)
        try:
            output, messages = await asyncio.wait_for(process.communicate(), PATIENCE_S)
        finally:
            if process.returncode is None:
                process.kill()
                await process.wait()
        return process.returncode, output.decode(), messages.decode()

    async def command(self, *words: object) -> Any:
        """Return the JSON output of a command that must succeed."""
        code, output, messages = await self.run(*words)
        if code:
            raise SoakFailed(f"raclette {' '.join(map(str, words))}: exit code {code}: {messages}{output}")
        return json.loads(output)

    async def found(self, protocol: str, size: int, parameters: Mapping[str, Any], alloc: Mapping[str, Any]) -> None:
        """Create and start a network without a tracker."""
        file = self.folder / "alloc.json"
        file.write_text(json.dumps({"alloc": alloc}))
        hosts = ",".join(f"127.0.0.1:{free_port()}" for _ in range(size))
        settings = [f"--set={key}={value}" for key, value in parameters.items()]
        options = ["--hosts", hosts, "--protocol", protocol, "--alloc", file, *settings]
        made = await self.command("new", "network", self.folder / "founder", *options)
        await self.start(Path(node["folder"]) for node in made["nodes"])

    async def start(self, folders: Iterable[Path], python: Sequence[str] = PYTHON) -> None:
        """Start the founders."""
        for folder in folders:
            self._add(Node(folder))
        self.validators = list(self.nodes)
        await each(self.nodes, lambda node: node.start(python))

    async def join(self, contact: Node) -> Node:
        """Create a node with `raclette join`, and start it."""
        self._joined += 1
        folder = self.folder / f"joined-{self._joined}"
        made = await self.command(
            "join", contact.address, "--folder", folder, "--name", folder.name, "--no-start", "--from-snapshot"
        )
        node = Node(folder, free_port())
        node.way = (made.get("sync") or {}).get("way", "blocks")
        self._add(node)
        await node.start()
        return node

    def copy(self, node: Node) -> Node:
        """Return another machine with a stopped node's key, settings and data, on ports of its own."""
        folder = self.folder / f"{node.name}-copy-{len(self.nodes)}"
        shutil.copytree(node.folder, folder, ignore=shutil.ignore_patterns("recording-*", node.log.name))
        self._add(copy := Node(folder, free_port()))
        return copy

    def _add(self, node: Node) -> None:
        """Record every second node, so that the others run unchanged, and each that begins with a snapshot."""
        node.is_recorded = len(self.nodes) % 2 == 0 or node.way == "snapshot"
        self.nodes.append(node)

    async def level(self) -> None:
        """Wait until every running node has a final block that none has now."""
        highest = max(await each(self.running, Node.final))
        await each(self.running, lambda node: node.reach(highest + 1))


async def each(nodes: Iterable[Node], action: Callable[[Node], Awaitable[Any]]) -> list[Any]:
    """Run an action on all these nodes at once; the first failure cancels the others."""
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(action(node)) for node in nodes]
    return [task.result() for task in tasks]
