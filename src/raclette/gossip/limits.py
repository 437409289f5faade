"""Timing and memory limits of gossip, which implements Plumtree (`machine.py`).

A node pushes items (transactions or blocks) to its *eager* peers, and only announces their ids (IHAVE) to its *lazy*
peers. An item that was announced but has not arrived is *missing*. A GRAFT requests it and makes the link eager; a
PRUNE reports duplicates and makes the link lazy. A *frame* is one message on a link.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from raclette.gossip.events import Topic
from raclette.primitives.units import MILLISECOND, MINUTE, SECOND


@dataclass(frozen=True, slots=True)
class TopicLimits:
    """The settings of one topic. Delays and ages are in nanoseconds."""

    # After a send, further items wait this long and leave in one frame. The first after a pause leaves at once, so an
    # idle network adds no latency. 0 sends each item at once.
    batch_delay: int = 0
    # Most items in one frame of payloads.
    batch_items: int = 1_000
    # Delay of announcements to lazy peers: the eager copy normally arrives first, so no graft is needed.
    ihave_delay: int = 100 * MILLISECOND
    # How long the node waits for an announced item before it sends a GRAFT. An eager path that is this much slower than
    # the lazy one is worth replacing.
    missing_delay: int = 300 * MILLISECOND
    # How long the node waits for the answer to a GRAFT before it asks other announcers. This covers a slow round trip.
    graft_delay: int = 1 * SECOND
    # How many times `graft_delay` may restart for one item because an asked peer's link is busy with a transfer.
    graft_extensions: int = 10
    # The most ids that are remembered in order to detect duplicates. Each takes about 130 bytes of memory.
    seen_max: int = 200_000
    # Seen ids are forgotten at about this age, when no honest peer is still forwarding the item.
    seen_age: int = 10 * MINUTE
    # A peer is pruned once its *waste* reaches this value. Each duplicate that it sends adds one, each new item
    # subtracts one (down to 0), and a PRUNE resets the count. Plumtree uses 1, which suits a single source. With many
    # sources, a higher value spares the links that are useful for some of them. Measured with 50 nodes of 8 links and
    # 100 items a round, the value 1 caused 900 grafts and the value 16 fewer than 10, while a node got about 1.5 copies
    # of each item with both.
    waste_max: int = 1
    # Maximum number of duplicate ids in a PRUNE. Its receiver looks up which peers sent it these items, and stops
    # pushing those peers' items over this link.
    prune_ids: int = 64
    # Whether a PRUNE also applies to the items that this node publishes itself. It is off for transactions: a duplicate
    # only shows that the direct link was slow for a moment, and after a PRUNE the peer could have to GRAFT the next
    # one.
    prunes_own: bool = True


@dataclass(frozen=True, slots=True)
class GossipLimits:
    """Bounds on the memory that untrusted peers can make a node use."""

    topics: Mapping[Topic, TopicLimits] = field(
        default_factory=lambda: {
            Topic.TRANSACTIONS: TopicLimits(batch_delay=5 * MILLISECOND, waste_max=32, prunes_own=False),
            Topic.BLOCKS: TopicLimits(batch_items=1, seen_max=20_000, waste_max=16),
        }
    )
    # The most ids in one control message, which makes 128 KB. Further ids in a received message are ignored.
    control_ids_max: int = 4_000
    # Announcements of missing items that are tracked per topic, over all peers: about 25 MB. A full table evicts from
    # the peers with the most entries, so each of n peers can always use an n-th of it, up to its quota.
    missing_max: int = 64_000
    # One peer's quota of tracked announcements. It starts at the maximum, and shrinks by one for each requested item
    # that the peer does not send, down to the minimum.
    missing_peer_max: int = 8_000
    missing_peer_min: int = 256
    # Nanoseconds in which `missing_peer_max` such failures are forgiven. Honest peers fail too, when a block has
    # removed an announced transaction from their mempool.
    missing_recovery: int = 1 * MINUTE
