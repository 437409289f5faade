"""A proxy between a browser and the page's port, which can fail, lie or change its node."""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx


class Proxy(ThreadingHTTPServer):
    """A new origin for the page at `target`. `changes[method](result)` replaces a result; `lost` methods get no answer.

    `blocked` methods do not reach the node either. `sent` lists the transactions that the page has submitted,
    and `asked` all methods. `queries` lists the ledger's queries. Each entry of `busy` refuses one call of that method,
    or one path with that end. `headers` are added to the answers of calls. `failing` methods return an error.
    """

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), _Forward)
        self.url, self.client = f"http://127.0.0.1:{self.server_port}", httpx.Client(trust_env=False, timeout=60)
        self.reset(target)

    def reset(self, target):
        self.target, self.changes, self.lost, self.blocked, self.sent = target, {}, set(), set(), []
        self.asked, self.queries, self.busy, self.headers = [], [], [], {}
        self.failing = set()
        self.statuses = []  # of the next refusals; further ones have 503

    def handle_error(self, *_):
        """Ignore a browser that has left, and a node that has stopped."""


class _Forward(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.refuses(self.path):
            return
        answer = self.server.client.get(self.server.target + self.path, headers={"accept-encoding": "identity"})
        self.reply(answer.content, answer.headers)

    def do_POST(self):
        proxy, asked = self.server, json.loads(self.rfile.read(int(self.headers["content-length"])))
        if (method := asked["method"]) == "eth_sendRawTransaction":
            proxy.sent.append(asked["params"][0])
        proxy.asked.append(method)
        if method == "raclette_query":
            proxy.queries.append(asked["params"][0])
        if method not in proxy.blocked and not self.refuses(method):
            answer = proxy.client.post(proxy.target, json=asked).json()
            if method in proxy.failing:
                answer = {"error": {"code": -32000, "message": "try again"}}
            if method in proxy.changes and "result" in answer:
                answer["result"] = proxy.changes[method](answer["result"])
            if method not in proxy.lost:
                self.reply(json.dumps(answer).encode(), proxy.headers)

    def refuses(self, name):
        if entry := next(filter(name.endswith, self.server.busy), None):
            self.server.busy.remove(entry)
            status = self.server.statuses.pop(0) if self.server.statuses else 503
            self.reply(b"limit exceeded\n", {"content-type": "text/plain", "retry-after": "1"}, status)
        return bool(entry)

    def reply(self, body, headers, status=200):
        self.send_response_only(status)
        for header in headers.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)


@contextmanager
def proxy_to(target):
    with Proxy(target) as proxy, proxy.client:
        threading.Thread(target=proxy.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
