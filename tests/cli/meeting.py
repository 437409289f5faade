"""In-process trackers and nodes for documentation pages that start them in separate terminals."""

import asyncio
from collections.abc import Coroutine
from contextlib import AsyncExitStack
from pathlib import Path
from threading import Thread
from typing import Any

from waiting import eventually

from raclette.live.config import NodeConfigFile, TrackerConfigFile, load_config
from raclette.live.process import NodeProcess, open_process, open_tracker
from raclette.rpc.config import RpcConfig
from raclette.rpc.http.server import RpcServer

START_S = 60


class Meeting:
    """Trackers and nodes on one event loop in a background thread, each on a free port."""

    def __init__(self) -> None:
        self.tracker = ""
        self.nodes: list[NodeProcess] = []
        self._loop = asyncio.new_event_loop()
        self._thread = Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        self._stack = AsyncExitStack()

    def _do(self, work: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(START_S)

    def start_tracker(self, file: Path) -> None:
        """As `raclette node tracker --config FILE`."""
        config = load_config(TrackerConfigFile, file)
        network = config.network.model_copy(update={"listen": "127.0.0.1:0"})
        host = self._do(self._stack.enter_async_context(open_tracker(config.model_copy(update={"network": network}))))
        self.tracker = f"127.0.0.1:{host.transport.port}"

    def start_node(self, file: Path) -> str:
        """Start a node like `raclette node --config FILE`, wait for all links and return its RPC URL."""
        config = load_config(NodeConfigFile, file)
        network = config.network.model_copy(update={"listen": "127.0.0.1:0"})
        config = config.model_copy(update={"network": network})
        node = self._do(self._stack.enter_async_context(open_process(config)))
        server = RpcServer(node.host, RpcConfig(port=0))
        host, port = self._do(server.start())
        self._stack.push_async_callback(server.stop)
        self.nodes.append(node)
        self._wait_for_links()
        return f"http://{host}:{port}"

    def _wait_for_links(self) -> None:
        others = len(self.nodes) - 1
        eventually(
            lambda: all(len(node.node.view.peers()) >= others for node in self.nodes), "all links", seconds=START_S
        )

    def close(self) -> None:
        """Stop all nodes and trackers in reverse order."""
        self._do(self._stack.aclose())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(START_S)
        self._loop.close()
