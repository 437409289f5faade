"""Read-only RPC clients, like explorers and indexers, as background load for the consensus benchmark.

Their threads discard responses unparsed, since they share the machine and process with the measurement.
"""

import http.client
import json
from collections.abc import Sequence
from contextlib import suppress
from http import HTTPStatus
from threading import Event, Thread
from types import TracebackType
from typing import Any
from urllib.parse import urlsplit

# Default number of concurrent readers.
READERS = 4
# What each of them asks for, again and again, in one batch.
CALLS: tuple[tuple[str, list[Any]], ...] = (
    ("eth_getBlockByNumber", ["latest", True]),
    ("eth_getBlockReceipts", ["latest"]),
    ("eth_feeHistory", ["0x14", "latest", [10, 50, 90]]),
    ("txpool_content", []),
    ("raclette_status", []),
)
TIMEOUT_S = 30.0
CHUNK_BYTES = 1 << 20


class Readers:
    """Context manager that runs `count` reader threads, assigned round-robin to the nodes at `urls`."""

    def __init__(self, urls: Sequence[str], count: int) -> None:
        self._stopping = Event()
        self._counts = [0] * count
        self._threads = [
            Thread(target=self._read, args=(urls[index % len(urls)], index), name=f"reader-{index}", daemon=True)
            for index in range(count)
        ]

    def __enter__(self) -> Readers:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join(TIMEOUT_S)

    @property
    def answered(self) -> int:
        """Calls answered so far."""
        return sum(self._counts)

    def _read(self, url: str, index: int) -> None:
        body = json.dumps(
            [
                {"jsonrpc": "2.0", "id": i, "method": method, "params": params}
                for i, (method, params) in enumerate(CALLS)
            ]
        )
        connection = http.client.HTTPConnection(urlsplit(url).netloc, timeout=TIMEOUT_S)
        while not self._stopping.is_set():
            with suppress(OSError, http.client.HTTPException):
                connection.request("POST", "/", body, {"content-type": "application/json"})
                response = connection.getresponse()
                while response.read(CHUNK_BYTES):
                    pass
                if response.status == HTTPStatus.OK:  # else it was rejected
                    self._counts[index] += len(CALLS)
                continue
            connection.close()  # it opens again by itself
            self._stopping.wait(0.1)
        connection.close()
