"""DNS look-ups of peers' host names for outbound connections (dials), each in a daemon thread of its own.

The event loop's `getaddrinfo` runs only two look-ups at once under uvloop, cannot cancel one, and waits for all of them
when the loop closes. Names that hang would then delay every other name, and the node's stop.
"""

import asyncio
import socket
from concurrent.futures import Future
from contextlib import suppress
from ipaddress import ip_address
from threading import Thread

# The most look-ups that are running or have an uncollected result. Peers may report any number of names.
LOOKUPS_MAX = 256
# Seconds between polls for a look-up's result: they double from the first value to the last.
POLL_FIRST, POLL_LAST = 0.002, 0.25
# Flags with which `getnameinfo` only formats an IP address, with its interface if needed, and asks no name server.
NUMERIC = socket.NI_NUMERICHOST | socket.NI_NUMERICSERV


class Unresolved(Exception):
    """A name without an address. The text says why, for the node's status."""


class NameLookups:
    """At most one look-up for each name. An answer that comes too late for its dial serves the next one."""

    def __init__(self) -> None:
        self._lookups: dict[str, Future[list[str]]] = {}

    async def resolve(self, host: str, seconds: float) -> list[str]:
        """Return the host's IP addresses. Raises Unresolved, at the latest after `seconds`."""
        with suppress(ValueError):
            ip_address(host)
            return [host]
        lookup, now = self._lookups.get(host) or self._begin(host), asyncio.get_running_loop().time
        deadline, pause = now() + seconds, POLL_FIRST
        while not lookup.done():  # poll, because a thread that outlives the loop must not call into it
            if now() >= deadline:
                raise Unresolved(f"the name servers do not answer for {host}")
            await asyncio.sleep(pause)
            pause = min(2 * pause, POLL_LAST)
        if self._lookups.get(host) is lookup:
            del self._lookups[host]
        return lookup.result()

    def _begin(self, host: str) -> Future[list[str]]:
        if len(self._lookups) >= LOOKUPS_MAX:
            self._lookups = {name: lookup for name, lookup in self._lookups.items() if not lookup.done()}
        if len(self._lookups) >= LOOKUPS_MAX:
            raise Unresolved(f"cannot look up {host}: too many other DNS look-ups are still unanswered")
        lookup: Future[list[str]] = Future()
        try:
            Thread(target=_look_up, args=(host, lookup), name="look-up", daemon=True).start()
        except RuntimeError:
            raise Unresolved(f"no thread can be started to look up {host}") from None
        self._lookups[host] = lookup
        return lookup


def _look_up(host: str, lookup: Future[list[str]]) -> None:
    try:
        results = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
        lookup.set_result(list(dict.fromkeys(socket.getnameinfo(address, NUMERIC)[0] for *_, address in results)))
    except (OSError, ValueError) as error:
        is_temporary = isinstance(error, socket.gaierror) and error.errno == socket.EAI_AGAIN
        prefix = "the name servers do not answer for" if is_temporary else "no such host:"
        lookup.set_exception(Unresolved(f"{prefix} {host}"))
