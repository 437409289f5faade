"""Test fixture: the nodes of `raclette new network` and `raclette join` in this process, operated by commands."""

import re
import shutil
import time
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import patch

from waiting import eventually

from cli.meeting import Meeting
from cli.shell import PASSPHRASE, Outcome, Shell
from raclette.cli.nodes.node import _rpc_config
from raclette.deploy.network_folders import Machine, Plan, create_network
from raclette.deploy.ports import free_port
from raclette.explorer import Explorer
from raclette.live.config import NodeConfigFile, load_config
from raclette.live.keyfile import load_or_create_key
from raclette.live.process import NodeProcess, open_process
from raclette.live.transport import tls_transport
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols.terms import approve
from raclette.rpc.http.server import RpcServer
from raclette.rpc.methods import method_table


class Consortium(Meeting):
    """Nodes by index: the founders, then those that have joined."""

    def __init__(self, folder: Path, shell: Shell, founders: int, **plan: Any) -> None:
        super().__init__()
        self.folder, self.shell = folder, shell
        machines = [Machine("127.0.0.1", free_port(), free_port()) for _ in range(founders)]
        made = create_network(folder / "cheese", Plan(machines, **plan), lambda: PASSPHRASE)
        self.configs = [folder / "cheese" / name / "node.toml" for name in made.names]
        self.running: dict[int, NodeProcess] = {}
        self._stacks: dict[int, AsyncExitStack] = {}

    def settings(self, index: int) -> NodeConfigFile:
        return load_config(NodeConfigFile, self.configs[index])

    def signer(self, index: int) -> Ed25519Signer:
        return Ed25519Signer(load_or_create_key(self.settings(index).key_path))

    def id(self, index: int) -> str:
        return "0x" + self.signer(index).public_key.hex()

    def url(self, index: int) -> str:
        return f"http://{self.settings(index).rpc.listen}"

    def address(self, index: int) -> str:
        return f"127.0.0.1:{self.running[index].transport.port}"

    def start(self, *indexes: int, is_old: bool = False) -> None:
        """Start nodes; an old one announces no rules."""
        for index in indexes:
            settings, stack = self.settings(index), self._stacks.setdefault(index, AsyncExitStack())
            with patch.object(tls_transport, "RULES_KNOWN", 0 if is_old else tls_transport.RULES_KNOWN):
                self.running[index] = process = self._do(stack.enter_async_context(open_process(settings)))
            config = replace(_rpc_config(settings.rpc), files=None)
            server = RpcServer(process.host, config, method_table(settings.rpc.methods), Explorer())
            self._do(server.start())
            stack.push_async_callback(server.stop)

    def stop(self, *indexes: int) -> None:
        for index in indexes:
            self.running.pop(index, None)
            self._do(self._stacks.pop(index).aclose())

    def join(self, *options: str, at: int = 0) -> int:
        """Run `raclette join` without starting the node; return its index."""
        folder = self.folder / f"joined-{len(self.configs)}"
        self.joined = self.shell("join", self.address(at), "--folder", str(folder), "--no-start", *options)
        assert self.joined.code == 0, self.joined.err
        return self._add(folder)

    def copy_folder(self, index: int) -> int:
        """Copy a node's settings and key, as for another machine; return the copy's index."""
        folder, omitted = self.folder / f"copy-{len(self.configs)}", shutil.ignore_patterns("db", "past.json", ".*")
        return self._add(shutil.copytree(self.configs[index].parent, folder, ignore=omitted))

    def _add(self, folder: Path) -> int:
        file = folder / "node.toml"
        file.write_text(re.sub(r'(?m)^(listen = ".*:)\d+', lambda found: f"{found[1]}{free_port()}", file.read_text()))
        self.configs.append(file)
        return len(self.configs) - 1

    def run(self, index: int, *words: str, typed: str = "") -> Outcome:
        """Run `raclette validators` with the node's configuration."""
        return self.shell("validators", *words, "--config", str(self.configs[index]), typed=typed)

    def agree(self, indexes: Any, *words: str) -> list[Outcome]:
        outcomes = [self.run(index, *words, "--yes") for index in indexes]
        assert [one.err for one in outcomes if one.code] == []
        return outcomes

    def approve_rules(self, rules: int, *indexes: int) -> None:
        """Submit the approvals that the commands of a later release would sign."""
        record = self.term(indexes[0]).successor(rules=rules)
        for index in indexes:
            self._do(self.running[index].host.submit_approvals(approve(record, self.signer(index), int(time.time()))))

    def pay(self) -> None:
        """Make a payment at node 0."""
        wallet = str(self.folder / "cheese" / "wallet")
        paid = self.shell("send", "0x" + "11" * 20, "1", "--again", "--rpc", self.url(0), RACLETTE_WALLET=wallet)
        assert paid.code == 0, paid.err

    def level(self) -> None:
        """Wait until the heads of all running nodes are equal and final."""
        chains = [process.node.chain for process in self.running.values()]
        eventually(
            lambda: len({one.hash for chain in chains for one in (chain.head, chain.finalized)}) == 1, "one head"
        )

    def linked(self, index: int, count: int) -> None:
        eventually(lambda: len(self.running[index].node.view.peers()) == count, f"{count} links")

    def term(self, index: int) -> Any:
        return self.running[index].node.view.terms().current

    def await_term(self, number: int, *indexes: int) -> None:
        eventually(lambda: all(self.term(one).number == number for one in indexes or self.running), f"term {number}")

    def close(self) -> None:
        self.stop(*self._stacks)
        super().close()


@contextmanager
def founded(folder: Path, shell: Shell, founders: int, **plan: Any) -> Iterator[Consortium]:
    """Yield a running network."""
    network = Consortium(folder, shell, founders, **plan)
    try:
        network.start(*range(founders))
        for index in range(founders):
            network.linked(index, founders - 1)
        yield network
    finally:
        network.close()
