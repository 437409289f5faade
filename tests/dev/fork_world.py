"""Test helpers for forks: a development chain that continues another one, and a proxy between the two servers."""

import asyncio
import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import httpx
import pytest
from dev_world import NOW, World

from raclette.dev.chain import DevChain
from raclette.dev.clock import DevClock
from raclette.dev.fork.genesis import create_fork
from raclette.dev.fork.node import ForkClient
from raclette.dev.rpc_table import Plan
from raclette.dev.start import StartOptions, start


class ForkWorld(World):
    """A world that also closes what it opened."""

    def close(self):
        if self.dev.origin is not None:
            self._wait(self.dev.origin.close())
        super().close()
        self.dev.store.close()


def continued(url, file, block="latest", told=None, **plan):
    """Return a fork of the node at `url` after `block`. `file` is its cache; `told` collects its messages."""
    tell = (told if told is not None else []).append

    async def make():
        node = ForkClient(url, tell)
        try:
            return await create_fork(node, block, Plan(**plan), file, tell)
        finally:
            await node.close()

    genesis, origin = asyncio.run(make())
    return ForkWorld(DevChain(genesis, clock=DevClock(lambda: NOW + 1_000), origin=origin))


class Between:
    """Recording proxy to a node. `trouble(calls)` may return (status, headers, JSON) to answer in its place."""

    def __init__(self, url):
        self.asked = []  # the methods of each request
        self.trouble = lambda calls: None
        client, between = httpx.Client(verify=False), self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                body = self.rfile.read(int(self.headers["content-length"]))
                parsed = json.loads(body)
                calls = parsed if isinstance(parsed, list) else [parsed]
                between.asked.append([call["method"] for call in calls])
                answer = between.trouble(calls)
                if answer is None:
                    answer = 200, {}, client.post(url, json=parsed).json()
                status, headers, found = answer
                text = json.dumps(found).encode()
                self.send_response(status)
                for name, value in {**headers, "content-length": str(len(text))}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(text)

            def log_message(self, *_):
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self._server.daemon_threads = True
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        self._thread = Thread(target=self._server.serve_forever, args=(0.01,), daemon=True)
        self._thread.start()

    def close(self):
        self._server.shutdown()
        self._server.server_close()
        self._thread.join(20)


def reopened(home, **options):
    """Start a chain as `raclette dev` does, with its own cache folder."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", str(home / "cache"))
        return ForkWorld(asyncio.run(start(StartOptions(**options))))
