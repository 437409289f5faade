"""The TLS transport of a `Peer`, which adds an offline mode and explanations of refused connections.

A peer without a configured host starts on loopback. It moves to a public interface when it joins a *tracker* (the peer
discovery server) that other machines can reach. `hello` is the handshake message of a link's other end.
"""

import asyncio
from collections import Counter

from raclette.live.logs import Logger
from raclette.live.peer_addresses import LOOPBACK, is_loopback, listen_host_of_member
from raclette.live.sockets import EVERYWHERE
from raclette.live.transport.contract import Role
from raclette.live.transport.link import Link
from raclette.live.transport.tls import context_for, node_id_of
from raclette.live.transport.tls_transport import NOT_PERMITTED, TlsTransport
from raclette.primitives.errors import ConfigError, PeerFault

_log = Logger("peer")

CONNECT_SECONDS = 10.0
# Interval at which a caller of `connect` checks whether the link is up.
POLL_SECONDS = 0.01
# Refusals that trying again does not change.
_PERMANENT_REFUSALS = {
    "refused-wrong-chain": "it belongs to a chain with another id",
    "refused-wrong-genesis": "it belongs to another chain: other parameters, or another rule",
}


class PeerTransport(TlsTransport):
    """A transport that refuses every link while it `is_offline`."""

    is_offline = False
    # True if the program has set no host, so that the tracker's address decides where the peer listens.
    follows_tracker = False
    _rebind_task: asyncio.Task[None] | None = None
    # The id of the last tracker that this peer has dialled.
    dialled_tracker = b""

    def renew_address(self, tracker: bytes) -> tuple[str, int]:
        """Listen on all interfaces if other machines can reach the tracker; return the address to announce."""
        link = self.live_link(tracker)
        # `finds_address` is true once the peer listens on all interfaces and advertises no fixed address.
        if self.follows_tracker and not self.finds_address and link is not None and link.hello is not None:
            dialled = "" if link.dialled is None else link.dialled.host
            # The hello of a tracker that listens on all interfaces has no host.
            host = listen_host_of_member(link.remote_host, link.hello.host or EVERYWHERE, dialled)
            if not is_loopback(host):
                self._listen = host, self.port
                self._rebind_task = asyncio.create_task(self._listen_at(host))
        return super().renew_address(tracker)

    async def _listen_at(self, host: str) -> None:
        """Move the listening socket to `host`, on the same port; return to loopback if that fails."""
        await self._listener.release()
        if self._stopping:
            return
        try:
            self._listener.open(host, self.port)
        except ConfigError as error:
            _log.warning("listens-on-loopback", why=f"{error}; give the peer another port")
            self._listener.open(LOOPBACK, self.port)

    def admit(self, link: Link) -> bool:
        if self.is_offline:
            raise PeerFault("banned")
        if link.dialled is not None and link.hello is not None and link.hello.role is Role.TRACKER:
            self.dialled_tracker = link.node_id
        return super().admit(link)

    def permanent_refusal(self, before: Counter[str], peer: bytes = b"") -> str:
        """Describe a new refusal that retrying cannot cure, or return "".

        `before` is an earlier copy of `counters.refusals`. Such a refusal is a mismatch of chains on any link, or a
        missing permission to connect to `peer`.
        """
        new, refused = self.counters.refusals - before, f"refused-{NOT_PERMITTED}"
        # The counters do not say who refused; `obstacles` has the last refusal of each unlinked peer.
        if refused in new and (why := self.obstacles().get(peer, "")).startswith(refused):
            return why
        return next((f"{reason}: {_PERMANENT_REFUSALS[reason]}" for reason in new if reason in _PERMANENT_REFUSALS), "")


async def identify(seed: bytes, host: str, port: int) -> bytes:
    """Return the authenticated node id at the address. `seed` is our private key. Raises OSError, PeerFault."""
    context = context_for(seed, server=False)
    _, writer = await asyncio.open_connection(host, port, ssl=context, server_hostname="raclette")
    try:
        return node_id_of(writer.get_extra_info("ssl_object").getpeercert(binary_form=True))
    finally:
        writer.close()
