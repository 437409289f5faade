"""Status report of a live host, for RPC.

The host is the part of a node's process that does all I/O (`host.LiveHost`). A *link* is a connection with a peer.
"""

from typing import TYPE_CHECKING, Any

from raclette.live.peer_load import Load, PeerLoads
from raclette.live.server_copies import describe_backup
from raclette.live.transport.contract import LinkStatus
from raclette.node.view import NodeView
from raclette.primitives.units import SECOND
from raclette.version import UNIDENTIFIED

if TYPE_CHECKING:
    from raclette.live.host import LiveHost


def describe(host: LiveHost, view: NodeView | None = None) -> dict[str, Any]:
    """Return the host's identity, uptime, health, load, links and services, JSON-able.

    `view` is read-only access to the node's chain. The *faucet* is an account that funds new users, and the *tracker*
    is the directory server of peers.
    """
    data_dir, horizon = host.settings.data_dir, host.watch.horizon()
    return {
        "name": host.settings.name,
        "node_id": host.node.node_id.hex(),
        "started_at": host.started_at // SECOND,
        "uptime_s": (host.now() - host.started_at) // SECOND,
        **host.watch.info(),  # the health monitor's state and active problems
        "horizon": None if horizon is None else horizon.to_json(),  # the range of blocks that answers cover
        "loop_lag_ms": round(host.loop_lag_seconds * 1000, 1),
        "effects_waiting": len(host.effects),  # the node's actions that wait for an fsync
        "gate_backlog": host.scheduler.backlog_frames,  # received frames that await verification
        "syncs": host.effects.syncs,  # completed fsyncs
        "flushes": host.effects.flushes,  # requests for an fsync, of which several can share one
        "links": [describe_link(link, host.watch.peer_loads) for link in host.transport.links()],
        "faucet": host.faucet.info() if host.faucet is not None else None,
        "tracker": host.tracker_handler.info() if host.tracker_handler is not None else None,
        "indexed_to": host.index.reached if host.index is not None else None,  # the last block indexed by account
        "backup": describe_backup(data_dir, view) if data_dir is not None else None,
    }


def describe_link(link: LinkStatus, loads: PeerLoads) -> dict[str, Any]:
    """Return a link's status, JSON-able."""
    return {
        # `hello` is the peer's description of itself, of which only the node id is proven.
        "node_id": link.hello.node_id.hex(),
        "name": link.hello.name,
        "version": link.hello.software or UNIDENTIFIED,
        "rules": link.hello.rules,  # the latest version of the chain's rules that the peer can follow
        "role": link.hello.role.name.lower(),
        "address": link.address,
        "dialled": link.dialled,  # whether this side opened the connection
        "round_trip_us": link.round_trip // 1000,
        "queued_bytes": list(link.queued_bytes),  # for each send queue: consensus, blocks, transactions
        "dropped": link.dropped,  # frames discarded because a send queue was full
        "bytes_received": link.bytes_received,
        "bytes_sent": link.bytes_sent,
        "cpu_percent": round(100 * loads.shares.get(link.hello.node_id, Load()).total, 1),  # of one core, lately
    }
