"""POST requests to a node on this machine, parsed by httptools.

Importing httpx takes a fifth of a short command's time. Loopback needs none of its proxies, TLS or compression.
"""

import asyncio
import re
import time

import httptools

_LOOPBACK = re.compile(r"http://(127\.0\.0\.1|localhost):([0-9]{1,5})/?")
_READ_BYTES = 256 * 1024


class ExchangeFailed(Exception):
    """A request without an answer. `is_broken`: the connection ended, perhaps before the request reached the node."""

    def __init__(self, cause: Exception, *, was_sent: bool, is_broken: bool = False) -> None:
        super().__init__(str(cause) or type(cause).__name__)
        self.was_sent, self.is_broken = was_sent, is_broken


def loopback_of(url: str) -> tuple[str, int] | None:
    """Return host and port of a plain URL on loopback; None for any other."""
    found = _LOOPBACK.fullmatch(url)
    return (found[1], int(found[2])) if found and int(found[2]) < 2**16 else None


class _Response:
    """One response, filled by the callbacks of its parser."""

    def __init__(self) -> None:
        self.parser = httptools.HttpResponseParser(self)
        self.parts: list[bytes] = []
        self.has_length = self.is_whole = self.keeps_alive = False

    def on_header(self, name: bytes, value: bytes) -> None:
        self.has_length |= name.lower() in (b"content-length", b"transfer-encoding")

    def on_body(self, part: bytes) -> None:
        self.parts.append(part)

    def on_message_complete(self) -> None:
        self.is_whole, self.keeps_alive = True, self.parser.should_keep_alive()


class LocalConnections:
    """A pool of up to `most` connections to one port. A connection is not reused after `idle_s` idle seconds."""

    def __init__(self, host: str, port: int, *, timeout: float, idle_s: float, most: int) -> None:
        self._address, self._timeout, self._idle_s = (host, port), timeout, idle_s
        self._request_head = f"POST / HTTP/1.1\r\nHost: {host}:{port}\r\nContent-Type: application/json\r\n".encode()
        # Each idle connection, with the monotonic time of its last use.
        self._idle: list[tuple[asyncio.StreamReader, asyncio.StreamWriter, float]] = []
        self._connection_slots = asyncio.Semaphore(most)

    async def close(self) -> None:
        """Close the idle connections."""
        while self._idle:
            _, writer, _ = self._idle.pop()
            writer.close()
        await asyncio.sleep(0)  # transports close their sockets in the loop's next turn

    async def post(self, content: bytes) -> tuple[int, bytes]:
        """Return status and body of the answer. Raises ExchangeFailed."""
        async with self._connection_slots:
            reader, writer = await self._connect()
            response = _Response()
            try:
                writer.write(b"%bContent-Length: %d\r\n\r\n%b" % (self._request_head, len(content), content))
                await self._read(reader, response)
            except (OSError, httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
                raise ExchangeFailed(error, was_sent=True, is_broken=not isinstance(error, TimeoutError)) from error
            finally:
                if response.keeps_alive:
                    self._idle.append((reader, writer, time.monotonic()))
                else:
                    writer.transport.abort()
            return response.parser.get_status_code(), b"".join(response.parts)

    async def _connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        while self._idle:
            reader, writer, since = self._idle.pop()
            if time.monotonic() - since < self._idle_s and not (reader.at_eof() or writer.is_closing()):
                return reader, writer
            writer.close()
        try:
            async with asyncio.timeout(self._timeout):
                return await asyncio.open_connection(*self._address)
        except OSError as error:
            raise ExchangeFailed(ConnectionError("All connection attempts failed"), was_sent=False) from error

    async def _read(self, reader: asyncio.StreamReader, response: _Response) -> None:
        while not response.is_whole:
            async with asyncio.timeout(self._timeout):
                data = await reader.read(_READ_BYTES)
            if data:
                response.parser.feed_data(data)
            elif response.parts and not response.has_length:
                return  # such a body ends with its connection
            else:
                raise ConnectionError("the connection ended before the answer")
