"""A proxy between a browser and the page's port, which can fail, lie or change its node."""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
from waiting import PATIENCE_S


class Proxy(ThreadingHTTPServer):
    """A new origin for the page at `target`. `changes[method](result)` replaces a result; `lost` methods get no answer.

    `blocked` methods do not reach the node either. `sent` lists the transactions that the page has submitted,
    and `asked` all methods. `queries` lists the ledger's queries. Each entry of `busy` refuses one call of that method,
    or one path with that end. `headers` are added to the answers of calls and to refusals.
    `failing` methods return `error`.
    """

    request_queue_size = 128  # a browser opens more connections at once than the default holds

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), _Forward)
        self.url, self.client = f"http://127.0.0.1:{self.server_port}", httpx.Client(trust_env=False, timeout=60)
        self.reset(target)

    def reset(self, target):
        self.target, self.changes, self.lost, self.blocked, self.sent = target, {}, set(), set(), []
        self.asked, self.queries, self.busy, self.headers = [], [], [], {}
        self.failing, self.error = set(), {"code": -32000, "message": "try again"}
        self.requests = []  # the methods of each request
        self.max_batch = 1000
        self.statuses = []  # of the next refusals; further ones have 503

    def hold(self, method):
        """Delay a method's answers until the returned event is set."""
        released = threading.Event()

        def delayed(result):
            released.wait(PATIENCE_S)
            return result

        self.changes[method] = delayed
        return released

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
        calls = asked if isinstance(asked, list) else [asked]
        methods = [call["method"] for call in calls]
        proxy.requests.append(methods)
        proxy.asked += methods
        proxy.sent += [call["params"][0] for call in calls if call["method"] == "eth_sendRawTransaction"]
        proxy.queries += [call["params"][0] for call in calls if call["method"] == "raclette_query"]
        if proxy.blocked.intersection(methods) or any(map(self.refuses, methods)):
            return
        if len(calls) > proxy.max_batch:
            answer = {"id": None, "error": {"code": -32600, "message": "batch too large"}}
        else:
            answer = proxy.client.post(proxy.target, json=asked).json()
            answer = (
                list(map(self.altered, methods, answer, strict=True))
                if calls is asked
                else self.altered(methods[0], answer)
            )
        if not proxy.lost.intersection(methods):
            self.reply(json.dumps(answer).encode(), proxy.headers)

    def altered(self, method, answer):
        if method in self.server.failing:
            return {"id": answer["id"], "error": self.server.error}
        if method in self.server.changes and "result" in answer:
            return answer | {"result": self.server.changes[method](answer["result"])}
        return answer

    def refuses(self, name):
        if entry := next(filter(name.endswith, self.server.busy), None):
            self.server.busy.remove(entry)
            status = self.server.statuses.pop(0) if self.server.statuses else 503
            self.reply(
                b"limit exceeded\n", {"content-type": "text/plain", "retry-after": "1"} | self.server.headers, status
            )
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
