"""Sizes of a node's sync state, which must be empty once it has caught up.

Like `sim.checkers.memory`, it reads private attributes so that the node needs no instrumentation.
"""

from collections.abc import Container

from raclette.node.node import Node
from raclette.node.sync.queue import State


def left_over(node: Node, liars: Container[bytes] = ()) -> dict[str, int]:
    """Return the non-zero sizes by name, ignoring requests that the `liars` never answered."""
    sync, blocks = node.sync._sync, node.blocks
    queue = sync._queue
    sizes = {name: size for name, size in sync.stats().items() if name != "peers"}
    sizes |= {
        "peers followed": int(sync._downloads.main is not None),
        "queue.children": len(queue._children),
        "queue.ahead": queue._ahead,
        "queue.asked": queue._asked,
        "queue.bytes": queue._bytes,
        "queue.decided": queue.decided,
        "ready": len(sync._ready),
        "importing": len(node.sync.importing),
        "assemblies": len(blocks._assemblies),
        "judging": len(blocks.judging),
        "requests of peers": sum(abs(known.requests) for known in sync._peers.values()),
        "blocks that the engine requests": node.engine.status().get("fetching", 0),
        "owed": sum(known.owed for peer, known in sync._peers.items() if peer not in liars),
    }
    return {name: size for name, size in sizes.items() if size}


def awaits_body(node: Node, block_hash: bytes) -> bool:
    """Return whether the node's sync would read a body of this block now."""
    wanted = node.sync._sync._queue.get(block_hash)
    return wanted is not None and wanted.state in (State.WAITING, State.ASKED)
