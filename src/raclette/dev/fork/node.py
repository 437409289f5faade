"""JSON-RPC client for the remote node of `raclette dev --fork`, with batching, back-off and validation of responses.

The development chain fetches state on demand, often from a public provider with unknown limits on rate and batch size.
The client adapts to them in three layers: `ask_all` batches and retries, `_exchange` interprets one HTTP response, and
`_post` handles connections and timeouts.

The *answer* to a call is its JSON result or an `ErrorResponse`, which is returned so that the other calls of a batch
still count. Callers then validate it, as in `client.quantity(await client.ask("eth_chainId"))`.

The URL may contain a key or password, so messages show only `name`: scheme, host and port.
"""

import asyncio
import logging
import re
from collections.abc import Callable, Mapping, Sequence
from email.utils import parsedate_to_datetime
from time import time
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import urlsplit

import orjson

from raclette.live.proxies import http_client
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.text import STEERING
from raclette.primitives.units import MEBIBYTE
from raclette.rpc.errors import EXECUTION_REVERTED

if TYPE_CHECKING:  # only forked chains need httpx
    import httpx

type Call = tuple[str, Sequence[Any]]  # method and parameters

# Seconds: connect timeout, response timeout, and delay until the user is told that the node is slow.
CONNECT_S, ANSWER_S, SLOW_S = 10.0, 45.0, 5.0
# Attempts at a busy node, with exponential back-off from PAUSE_S. A requested pause above PAUSE_MAX_S is an error.
TRIES_MAX = 6
PAUSE_S, PAUSE_MAX_S = 0.5, 60.0
# Calls per batch at first: about as many as public nodes accept. Each rejected batch lowers the limit for good.
CALLS_MAX = 100
ANSWER_BYTES_MAX = 64 * MEBIBYTE
# Characters of a remote message that are shown.
WORDS_MAX = 200
_INVALID_URL = "invalid fork URL; expected an RPC address such as http://127.0.0.1:8545"
_QUANTITY = re.compile("0x[0-9a-fA-F]{1,64}")
_DATA = re.compile("0x([0-9a-fA-F]{2})*+")
# How nodes say that they no longer have an old state.
_STATE_PRUNED = re.compile(
    "missing trie node|archive|prun|no state available|historical state|old (data|state)|state .*(not |un)available|"
    "header not found|no longer kept|distance to target",
    re.IGNORECASE,
)
# A node is *busy* if a later retry may succeed. Providers say so by HTTP status, error code or mere wording.
_BUSY_HTTP_STATUSES = (429, 502, 503, 504)
_BUSY_RPC_CODES = (-32005, 429)
_BUSY_WORDS = ("rate limit", "too many requests", "request limit", "throttl", "per second")
# Nodes also use the code -32005 for a query that is too large or too slow. A retry would not help there.
_QUERY_TOO_LARGE = re.compile("result|range|response|time ?out|timed out|longer than|execution|blocks", re.IGNORECASE)


class ForkError(Refused):
    """A failure of the remote node. The arguments are a reason code and a one-line message for the user."""


class ErrorResponse(NamedTuple):
    """A JSON-RPC error of the remote node. `code` is 0 if it gave no integer; `message` is not sanitised."""

    code: int
    message: str
    data: Any = None

    @property
    def is_revert(self) -> bool:
        """Whether a contract has reverted. The contract words the reason, so that says nothing about the node."""
        return self.code == EXECUTION_REVERTED or "revert" in self.message.lower()

    @property
    def is_state_pruned(self) -> bool:
        """Whether the message reports pruned state, and the code is not that of a revert."""
        return self.code != EXECUTION_REVERTED and _STATE_PRUNED.search(self.message) is not None


class _Reply(NamedTuple):
    """The outcome of one HTTP request.

    `answers` has the results in call order. It is empty if the node is busy, and None if the node rejected the batch.
    `pause` is the Retry-After header in seconds.
    """

    answers: Sequence[Any] | None
    pause: float | None = None


def sanitise(text: Any) -> str:
    """Return untrusted text as one short line without control characters."""
    return STEERING.sub(" ", str(text))[:WORDS_MAX]


def redact_url(url: str) -> str:
    """Return the URL's scheme, host and port, which are safe to show. Raises ConfigError if it is invalid."""
    try:
        parts = urlsplit(url)
        host, port = parts.hostname, parts.port
    except ValueError:
        host, port = None, None
    if not host or parts.scheme not in ("http", "https"):
        raise ConfigError(_INVALID_URL)
    return f"{parts.scheme}://{f'[{host}]' if ':' in host else host}{'' if port is None else f':{port}'}"


class ForkClient:
    """A client of the forked node. `close` releases its connections; later calls reconnect."""

    def __init__(self, url: str, warn: Callable[[str], None] = lambda line: None) -> None:
        """Validate the URL; `warn` gets the reasons for delays. Raises ConfigError."""
        self.url = url if "://" in url else f"http://{url}"
        self.name = redact_url(self.url)
        self._warn = warn
        self._batch_size = CALLS_MAX
        self._http: httpx.AsyncClient | None = None
        logging.getLogger("httpx").setLevel(logging.WARNING)  # at INFO it logs whole URLs

    async def close(self) -> None:
        """Release the connections."""
        http, self._http = self._http, None
        if http is not None:
            await http.aclose()

    # Validation of results

    def unwrap(self, answer: Any) -> Any:
        """Return the result. Raises ForkError if it is `ErrorResponse`."""
        if not isinstance(answer, ErrorResponse):
            return answer
        if answer.is_state_pruned:
            advice = "fork from an archive node, or choose a newer block with --fork-block"
            raise ForkError("fork-state-gone", f"{self.name} no longer has the state of that block: {advice}")
        raise ForkError("fork-refused", f"{self.name} refused the request: {sanitise(answer.message)}")

    def field(self, answer: Any, name: str) -> Any:
        """Return a field of a block; None if the result lacks it. Raises ForkError for an error or a null block."""
        block = self.unwrap(answer)
        if block is None:
            raise ForkError("fork-no-block", f"{self.name} has no such block")
        return block.get(name) if isinstance(block, dict) else None

    def quantity(self, answer: Any) -> int:
        """Parse a quantity of at most 256 bits. Raises ForkError."""
        text = self.unwrap(answer)
        if not isinstance(text, str) or not _QUANTITY.fullmatch(text):
            raise self._invalid_result(text)
        return int(text, 16)

    def data(self, answer: Any, size: int | None = None) -> bytes:
        """Parse hex data, of `size` bytes if given. Raises ForkError."""
        text = self.unwrap(answer)
        data = bytes.fromhex(text[2:]) if isinstance(text, str) and _DATA.fullmatch(text) else None
        if data is None or size not in (None, len(data)):
            raise self._invalid_result(text)
        return data

    def _invalid_result(self, answer: Any) -> ForkError:
        return ForkError("fork-nonsense", f"{self.name} sent an invalid result: {sanitise(answer)}")

    # Requests

    async def ask(self, method: str, *parameters: Any) -> Any:
        """Return one call's result or `ErrorResponse`. Raises ForkError."""
        return (await self.ask_all([(method, parameters)]))[0]

    async def ask_all(self, calls: Sequence[Call]) -> list[Any]:
        """Return each call's result or `ErrorResponse`, in order. Raises ForkError.

        The calls go out in batches. A rejected batch is retried at a quarter of its size, and rate-limited calls are
        retried after a pause. Only attempts without any progress count towards `TRIES_MAX`.
        """
        results: dict[int, Any] = {}  # by index in `calls`
        tries = 0  # consecutive requests that completed no call
        while len(results) < len(calls):
            batch = [index for index in range(len(calls)) if index not in results][: self._batch_size]
            reply = await self._exchange([calls[index] for index in batch])
            if reply.answers is None:  # never for a single call, so the shrinking ends
                self._batch_size = max(1, len(batch) // 4)
                continue
            answers = dict(zip(batch, reply.answers, strict=False))  # empty if the node is busy
            completed = {index: answer for index, answer in answers.items() if not _is_busy(answer)}
            results |= completed
            tries = 0 if completed else tries + 1
            if len(completed) < len(batch):
                await self._pause(reply.pause, tries)
        return [results[index] for index in range(len(calls))]

    async def _pause(self, retry_after_s: float | None, tries: int) -> None:
        """Sleep before a retry. Raises ForkError after too many `tries`, or if the pause would be too long."""
        # Wait at least for our own back-off: some nodes ask for an immediate retry, but are then still busy.
        pause_s = max(retry_after_s or 0, PAUSE_S * 2 ** max(0, tries - 1))
        if tries >= TRIES_MAX:
            raise ForkError("fork-busy", f"{self.name} still rate-limits requests after {tries} tries")
        if pause_s > PAUSE_MAX_S:
            raise ForkError("fork-busy", f"{self.name} rate-limits requests: retry in {pause_s:.0f} s")
        if pause_s >= 1:
            self._warn(f"{self.name} rate-limits requests: waiting for {pause_s:g} s")
        await asyncio.sleep(pause_s)

    async def _exchange(self, calls: Sequence[Call]) -> _Reply:
        """Send one request. Raises ForkError for errors that a retry cannot fix."""
        requests = [
            {"jsonrpc": "2.0", "id": index, "method": method, "params": parameters}
            for index, (method, parameters) in enumerate(calls)
        ]
        is_batch = len(calls) > 1
        status, headers, body = await self._post(orjson.dumps(requests if is_batch else requests[0]))
        if status in _BUSY_HTTP_STATUSES:
            return _Reply((), _retry_after_s(headers))
        # For a batch, these statuses may refer only to its size, so it is first retried in smaller parts.
        if status in (401, 403) and not is_batch:
            raise ForkError("fork-refused", f"{self.name} denies access (HTTP {status}): check the API key in the URL")
        try:
            answer = orjson.loads(body)
        except orjson.JSONDecodeError:
            answer = None
        is_single_response = isinstance(answer, dict) and answer.keys() & {"result", "error"}
        if is_single_response and _is_busy(_result(answer)):  # one error may stand for a whole batch
            return _Reply((), _retry_after_s(headers))
        if is_batch:
            return _Reply(_in_order(answer, len(calls)), _retry_after_s(headers))
        if not is_single_response:
            what = f"HTTP {status}" if status >= 300 else "with text that is not JSON-RPC"
            excerpt = sanitise(body[:WORDS_MAX].decode(errors="replace"))
            raise ForkError("fork-refused", f"{self.name} answers {what}: {excerpt}")
        return _Reply([_result(answer)])

    async def _post(self, content: bytes) -> tuple[int, Mapping[str, str], bytes]:
        """Return HTTP status, headers and body. Raises ForkError, or ConfigError for an invalid URL."""
        import httpx

        if self._http is None:
            # Plain HTTP needs no certificates, and False spares loading them.
            tls_context = False if self.url.lower().startswith("http:") else httpx.create_ssl_context()
            headers = {"content-type": "application/json"}
            timeout = httpx.Timeout(ANSWER_S, connect=CONNECT_S)
            self._http = http_client(self.url, headers=headers, timeout=timeout, verify=tls_context)
        slow_warning = asyncio.get_running_loop().call_later(SLOW_S, self._warn, f"{self.name} is slow: waiting for it")
        try:
            async with asyncio.timeout(ANSWER_S):  # limits the total, whereas httpx limits each read
                try:
                    return await self._send(self._http, content)
                except httpx.ReadError, httpx.WriteError, httpx.RemoteProtocolError:
                    # Retry once: the node may only have closed a connection that had been idle.
                    return await self._send(self._http, content)
        except TimeoutError, httpx.TimeoutException:
            raise ForkError("fork-slow", f"{self.name} does not answer: {ANSWER_S:g} s have passed") from None
        except httpx.InvalidURL:
            raise ConfigError(_INVALID_URL) from None
        except httpx.HTTPError as error:
            why = sanitise(str(error).replace(self.url, self.name)) or type(error).__name__
            raise ForkError("fork-unreachable", f"{self.name} cannot be reached: {why}") from None
        finally:
            slow_warning.cancel()

    async def _send(self, http: httpx.AsyncClient, content: bytes) -> tuple[int, Mapping[str, str], bytes]:
        async with http.stream("POST", self.url, content=content) as response:
            body = bytearray()
            async for chunk in response.aiter_bytes():
                body += chunk
                if len(body) > ANSWER_BYTES_MAX:
                    raise ForkError("fork-refused", f"{self.name} answers more than {ANSWER_BYTES_MAX} bytes")
            return response.status_code, response.headers, bytes(body)


def _is_busy(answer: Any) -> bool:
    if not isinstance(answer, ErrorResponse) or answer.is_revert:
        return False
    message = answer.message.lower()
    is_limit = answer.code in _BUSY_RPC_CODES and _QUERY_TOO_LARGE.search(message) is None
    return is_limit or any(each in message for each in _BUSY_WORDS)


def _retry_after_s(headers: Mapping[str, str]) -> float | None:
    """Return the seconds of Retry-After, which is a number or a date."""
    value = headers.get("retry-after", "").strip()
    if value.isdecimal():
        return float(value[:9])  # nine digits already exceed any acceptable pause
    try:
        return max(0.0, parsedate_to_datetime(value).timestamp() - time())
    except ValueError, OverflowError:
        return None


def _in_order(answers: Any, count: int) -> list[Any] | None:
    """Return a batch's answers in call order. None, which counts as a rejection, if any call lacks a response."""
    if not isinstance(answers, list):
        return None
    by_id = {answer["id"]: answer for answer in answers if isinstance(answer, dict) and type(answer.get("id")) is int}
    if not by_id.keys() >= set(range(count)):
        return None
    return [_result(by_id[index]) for index in range(count)]


def _result(answer: Mapping[str, Any]) -> Any:
    """Convert a JSON-RPC response object to its result or an `ErrorResponse`."""
    error = answer.get("error")
    if error is None:
        return answer.get("result")
    if not isinstance(error, dict):
        return ErrorResponse(0, str(error))
    code = error.get("code")
    return ErrorResponse(code if isinstance(code, int) else 0, str(error.get("message")), error.get("data"))
