"""Sizes of a node's sync state, which must be empty once it has caught up.

Like `sim.checkers.memory`, it reads private attributes so that the node needs no instrumentation.
"""

from collections.abc import Container

from raclette.node.node import Node
from raclette.node.sync.queue import State


def leftover_sync_state(node: Node, liars: Container[bytes] = ()) -> dict[str, int]:
    """Return the non-zero sizes by name, ignoring answers that the `liars` (ids of Byzantine peers) still owe."""
    sync = node.sync._sync
    queue = sync._queue  # blocks whose headers are checked, and that are not imported yet
    sizes = {name: size for name, size in sync.stats().items() if name != "peers"}
    sizes |= {
        "peers followed": int(sync._downloads.main is not None),  # the download of a peer's best chain
        "queue.children": len(queue._children),
        "queue.ahead": queue._window_count,  # blocks whose body is requested or has arrived
        "queue.asked": queue._asked_count,  # blocks whose body is requested
        "queue.bytes": queue._bytes,
        "queue.decided": queue.decided,  # blocks that are proven to be final
        "ready": len(sync._paused_parents),  # blocks whose children wait for the next batch of imports
        "importing": len(node.sync.importing),
        "assemblies": len(node.bodies._assemblies),  # compact blocks that lack transactions
        "judging": len(node.consensus_gossip.judging),  # gossiped blocks that the engine is validating
        "requests of peers": sum(abs(peer_state.requests) for peer_state in sync._peers.values()),
        "blocks that the engine requests": node.engine.status().get("fetching", 0),
        "owed": sum(peer_state.owed for peer, peer_state in sync._peers.items() if peer not in liars),
    }
    return {name: size for name, size in sizes.items() if size}


def awaits_body(node: Node, block_hash: bytes) -> bool:
    """Return whether the node's sync would read a body of this block now."""
    wanted = node.sync._sync._queue.get(block_hash)
    return wanted is not None and wanted.state in (State.WAITING, State.ASKED)
