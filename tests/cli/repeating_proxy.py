"""An HTTP proxy that delivers every request twice, as a load balancer may."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest.mock import patch

import httpx

from cli.shell import Shell


@contextmanager
def repeating(shell: Shell, route: Callable[[bytes], tuple[str, str]] | None = None) -> Iterator[list[bytes]]:
    """Put the proxy before the shell's node, and yield the requests that submit a transaction.

    The client gets the second answer. `route` chooses the URLs for a request's two copies.
    """
    node, submissions = shell.env["RACLETTE_RPC"], []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["content-length"]))
            if b"eth_sendRawTransaction" in body:
                submissions.append(body)
            for url in route(body) if route else (node, node):
                answer = upstream.post(url, content=body, headers={"content-type": "application/json"})
            self.send_response(answer.status_code)
            self.send_header("content-length", str(len(answer.content)))
            self.send_header("connection", "close")
            self.end_headers()
            self.wfile.write(answer.content)

        def log_message(self, *_: object) -> None:
            pass

    with httpx.Client(trust_env=False, timeout=60) as upstream, ThreadingHTTPServer(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
        try:
            with patch.dict(shell.env, RACLETTE_RPC=f"http://127.0.0.1:{proxy.server_port}"):
                yield submissions
        finally:
            proxy.shutdown()
