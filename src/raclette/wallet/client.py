"""JSON-RPC client for commands, the demo and benchmarks: keep-alive HTTP with batches, and newHeads.

An HTTP request goes from `call` or `batch` through `_post` (what a retry means for transactions) and `_exchange` (the
retry loop) to httpx. A call can fail in three ways:
- RpcError: the node has answered with an error.
- Unreachable: there is no usable answer. With `may_have_arrived`, the node may still have acted on the request.
- FalseAnswer: `verify` finds that the result contradicts the request, such as a transaction with another hash.

Wallets and tests use web3.py; this client exists because a load generator must cost less than what it measures.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from functools import cache
from itertools import batched
from typing import TYPE_CHECKING, Any

import orjson

from raclette.primitives.errors import OVERLOADED
from raclette.primitives.slow_links import time_to_carry
from raclette.primitives.spelling import bare
from raclette.primitives.units import SECOND
from raclette.wallet.rpc_errors import RpcError, Unreachable
from raclette.wallet.rpc_retries import SEND, accept, mark_undecided, may_repeat, refused_copies
from raclette.wallet.verification import verify

# httpx and websockets are imported lazily: many commands import this module, and few connect.
if TYPE_CHECKING:
    import ssl

    import httpx
    from websockets.asyncio.client import ClientConnection

# A node that is silent for longer is dead or frozen.
TIMEOUT_S = 30.0
# Seconds after which an idle connection is not reused. Many servers and proxies close theirs after 5 seconds.
IDLE_S = 4.0
# Maximum attempts for a request whose connection breaks before the answer arrives.
TRIES = 3
CONNECTIONS_MAX = 100
OVERLOAD_PAUSES_S = (0.1, 0.2, 0.4, 0.8, *[1.0] * 28)


# Where a node listens for clients if nothing else is configured.
_PORT = 8545


def as_url(text: str) -> str:
    """Normalise an address, possibly quoted or without scheme or port, to an HTTP URL."""
    address = bare(bare(text).strip("\"'"))  # `bare` strips white space and invisible characters
    scheme, separator, rest = address.partition("://")
    if not separator:
        return f"http://{address}" if re.search(r":\d+/?$", address) else f"http://{address}:{_PORT}"
    return {"ws": "http", "wss": "https"}.get(scheme.lower(), scheme) + separator + rest


# Characters shown of an answer that is not JSON.
REFUSAL_SHOWN_MAX = 120


@cache
def _trust() -> ssl.SSLContext:
    """Return the TLS context. Cached: loading takes 50 ms, and a network has a client per node."""
    import httpx

    return httpx.create_ssl_context()


class RpcClient:
    """One node's RPC. Use as an async context manager, or call `close`. `timeout` replaces TIMEOUT_S for HTTP."""

    def __init__(self, url: str, *, timeout: float | None = None) -> None:
        self.url = as_url(url)
        self.has_answered = False  # True from the first JSON-RPC answer over HTTP, even an error
        # A hook that is awaited once. It may use this client, and the first request raises the hook's errors.
        self.before_first_request: Callable[[], Awaitable[None]] | None = None
        # `_next` counts the calls, and supplies their JSON-RPC ids.
        self._next, self._timeout = 0, timeout or TIMEOUT_S
        self._http = self._new_http_client()

    def _new_http_client(self) -> httpx.AsyncClient:
        import httpx

        from raclette.live.proxies import http_client

        limits = httpx.Limits(max_connections=CONNECTIONS_MAX, max_keepalive_connections=20, keepalive_expiry=IDLE_S)
        headers = {"content-type": "application/json"}
        trust = False if self.url.lower().startswith("http:") else _trust()  # plain HTTP needs no certificates
        return http_client(self.url, timeout=self._timeout, limits=limits, headers=headers, verify=trust)

    async def __aenter__(self) -> RpcClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Release the connections."""
        await self._http.aclose()

    async def call(self, method: str, *parameters: Any) -> Any:
        """Call a method and return its result. Raises RpcError, Unreachable.

        A transaction that an overloaded node refuses is sent again, for about half a minute.
        """
        for pause_s in OVERLOAD_PAUSES_S if method == SEND else ():
            try:
                return await self._call_once(method, parameters)
            except RpcError as error:
                if str(error) != OVERLOADED:  # the refusal of a resent copy has another text
                    raise
            await asyncio.sleep(pause_s)
        return await self._call_once(method, parameters)

    async def _call_once(self, method: str, parameters: Sequence[Any]) -> Any:
        self._next += 1
        answer = await self._post({"jsonrpc": "2.0", "id": self._next, "method": method, "params": parameters})
        return _result(answer, method, parameters)

    async def batch(self, calls: Sequence[tuple[str, Sequence[Any]]]) -> list[Any]:
        """Return the results in call order, with an RpcError for each failed call. Raises Unreachable."""
        requests = [
            {"jsonrpc": "2.0", "id": index, "method": method, "params": list(parameters)}
            for index, (method, parameters) in enumerate(calls)
        ]
        answers = await self._post(requests)
        if isinstance(answers, dict):  # the node has rejected the batch as a whole
            raise _error(answers)
        by_id = {answer["id"]: answer for answer in answers}
        return [_error(by_id[i]) if "error" in by_id[i] else _result(by_id[i], *call) for i, call in enumerate(calls)]

    async def call_each(self, method: str, parameters: Sequence[Sequence[Any]], batch_size: int = 100) -> list[Any]:
        """Call a method once for each list of parameters, in batches. A call that fails there is repeated alone.

        The default size is a tenth of what a node accepts by default. Raises RpcError, Unreachable.
        """
        results = []
        for part in batched(parameters, batch_size, strict=False):
            try:
                answers = await self.batch([(method, one) for one in part])
            except RpcError as error:  # the node accepts no batch of this size
                answers = [error] * len(part)
            for one, answer in zip(part, answers, strict=True):
                results.append(await self.call(method, *one) if isinstance(answer, RpcError) else answer)
        return results

    async def _post(self, body: Any) -> Any:
        """Send a request or a batch, with retries if they are safe, and return the parsed response."""
        if (prepare := self.before_first_request) is not None:
            self.before_first_request = None  # cleared first, since the hook may send requests
            await prepare()
        requests = body if isinstance(body, list) else [body]
        # `may_repeat` excludes methods that would act twice, such as the faucet's. Signed transactions may be resent.
        answer, tries = await self._exchange(body, TRIES if may_repeat(requests) else 1)
        if not (isinstance(answer, list) or (isinstance(answer, dict) and ("result" in answer or "error" in answer))):
            message = f"no JSON-RPC answer from {self.url}: something else listens there"
            raise Unreachable(message, may_have_arrived=True)
        self.has_answered = True
        # A retry may have submitted a transaction twice, and the node refuses the second copy. Edit `answer` in place:
        # the refusal becomes a success if the node has the transaction, and an unknown outcome otherwise.
        if tries > 1:
            refused = refused_copies(requests, answer if isinstance(answer, list) else [answer])
            for transaction_hash, location in refused.items():  # `location` is the refusal's place in `answer`
                if await self._confirms(transaction_hash):
                    accept(transaction_hash, location)
                else:
                    mark_undecided(transaction_hash, location)
        return answer

    async def _confirms(self, transaction_hash: str) -> bool:
        """Return whether the node says that it has a transaction.

        A failed lookup returns False, since the caller would mistake its error for a refusal of the transaction.
        """
        try:
            return await self.call("eth_getTransactionByHash", transaction_hash) is not None
        except RpcError, Unreachable:
            return False

    async def _exchange(self, body: Any, tries_max: int) -> tuple[Any, int]:
        """Return the parsed response and the number of attempts. Raises Unreachable."""
        import httpx

        broken_connection_errors = (httpx.ReadError, httpx.WriteError, httpx.RemoteProtocolError)
        not_sent_errors = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout, httpx.UnsupportedProtocol)
        content = orjson.dumps(body)
        tries, was_sent = 0, False  # `was_sent`: some attempt may have reached the node
        while True:
            tries += 1
            try:
                response = await self._send(content)
                return orjson.loads(response.content), tries
            except (*not_sent_errors, httpx.InvalidURL) as error:
                cause = str(error) or type(error).__name__
            except httpx.HTTPError as error:
                was_sent, cause = True, str(error) or type(error).__name__
                if isinstance(error, broken_connection_errors) and tries < tries_max:  # a timeout is not retried
                    continue
            except orjson.JSONDecodeError:
                line = response.content.decode(errors="replace").partition("\n")[0]
                was_sent, cause = True, f"HTTP {response.status_code}: {line[:REFUSAL_SHOWN_MAX]}"
            message = f"no JSON-RPC answer from {self.url} ({cause}); is a node running there?"
            if self.url == f"http://127.0.0.1:{_PORT}" and not was_sent:
                message += " Name another with --rpc URL; `raclette up` starts a new network on this machine"
            raise Unreachable(message, may_have_arrived=was_sent)

    async def _send(self, content: bytes) -> httpx.Response:
        return await self._http.post(self.url, content=content, timeout=self._timeouts_for(content))

    def _timeouts_for(self, content: bytes) -> httpx.Timeout:
        """Return timeouts that include the time for a slow upload, since httpx does not report its progress."""
        import httpx

        return httpx.Timeout(
            self._timeout + time_to_carry(len(content)) / SECOND, connect=self._timeout, pool=self._timeout
        )

    @asynccontextmanager
    async def socket(self) -> AsyncIterator[RpcSocket]:
        """Open a WebSocket to the same address, for subscriptions and many small calls."""
        from websockets.asyncio.client import connect
        from websockets.exceptions import InvalidHandshake, InvalidProxy

        from raclette.live.proxies import may_use_proxy

        url = self.url.replace("http", "ws", 1)
        try:
            async with connect(
                url,
                max_size=None,
                open_timeout=TIMEOUT_S,
                compression=None,
                proxy=True if may_use_proxy(self.url) else None,  # True: the system's proxy; None: direct
            ) as connection:
                socket = RpcSocket(connection)
                reader = asyncio.create_task(socket.read())
                try:
                    yield socket
                finally:
                    reader.cancel()
                    with suppress(asyncio.CancelledError):
                        await reader
        except (OSError, InvalidHandshake, InvalidProxy, ImportError) as error:  # a SOCKS proxy needs an extra package
            raise Unreachable(f"no WebSocket answer from {url}: {error}") from error


class RpcSocket:
    """Calls and notifications over one WebSocket. Made by `RpcClient.socket`."""

    def __init__(self, connection: ClientConnection) -> None:
        self._connection = connection
        self._next = 0  # the last JSON-RPC id used
        self._waiting: dict[int, asyncio.Future[dict[str, Any]]] = {}  # unanswered calls by id; `read` resolves them
        # The notifications of all subscriptions, which are taken to be block headers. None ends the stream.
        self._heads: asyncio.Queue[dict[str, Any] | None] = asyncio.Queue()

    async def call(self, method: str, *parameters: Any) -> Any:
        """Call a method and return its result. Raises RpcError, Unreachable."""
        from websockets.exceptions import ConnectionClosed

        self._next += 1
        future = self._waiting[self._next] = asyncio.get_running_loop().create_future()
        request = {"jsonrpc": "2.0", "id": self._next, "method": method, "params": parameters}
        try:
            await self._connection.send(orjson.dumps(request), text=True)
        except ConnectionClosed as error:
            # The reader may have failed the future meanwhile. asyncio logs an exception that nobody retrieves.
            if not future.cancel():
                future.exception()
            raise Unreachable(f"the WebSocket was closed: {error}") from error
        return _result(await future, method, parameters)

    async def heads(self) -> AsyncGenerator[dict[str, Any]]:
        """Subscribe to new heads and yield them until the connection ends."""
        await self.call("eth_subscribe", "newHeads")
        async for head in self.subscribed_heads():
            yield head

    async def subscribed_heads(self) -> AsyncGenerator[dict[str, Any]]:
        """Yield the queued and future heads, for a caller that has sent `eth_subscribe` itself."""
        while (head := await self._heads.get()) is not None:
            yield head

    async def read(self) -> None:
        """Dispatch responses and notifications until the connection ends; then fail the unanswered calls."""
        from websockets.exceptions import ConnectionClosed

        try:
            async for text in self._connection:
                message = orjson.loads(text)
                if message.get("method") == "eth_subscription":
                    self._heads.put_nowait(message["params"]["result"])
                elif (future := self._waiting.pop(message.get("id"), None)) is not None and not future.done():
                    future.set_result(message)
        except ConnectionClosed:
            pass
        self._heads.put_nowait(None)
        for future in self._waiting.values():
            if future.done():
                continue  # its caller was cancelled
            future.set_exception(Unreachable("the WebSocket was closed"))


def _result(answer: dict[str, Any], method: str, parameters: Sequence[Any]) -> Any:
    if "error" in answer:
        raise _error(answer)
    verify(method, parameters, answer["result"])
    return answer["result"]


def _error(answer: dict[str, Any]) -> RpcError:
    return RpcError(answer["error"]["code"], answer["error"]["message"], answer["error"].get("data"))


async def wait_until_ready(client: RpcClient, *, seconds: float, check: Callable[[], None] = lambda: None) -> None:
    """Return when the node answers. Raises Unreachable after `seconds`, and what `check` raises between two tries."""
    deadline = asyncio.get_running_loop().time() + seconds
    while True:
        try:
            await client.call("web3_clientVersion")
            return
        except Unreachable:
            check()
            if asyncio.get_running_loop().time() > deadline:
                raise
            await asyncio.sleep(0.1)


__all__ = ["RpcClient", "RpcError", "RpcSocket", "Unreachable", "as_url", "wait_until_ready"]
