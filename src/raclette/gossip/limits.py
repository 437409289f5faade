"""Timing and memory limits of gossip."""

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
    # How long an announced item may fail to arrive before we graft: an eager path longer than the lazy one by this much
    # is worth changing.
    missing_delay: int = 300 * MILLISECOND
    # How long a grafted item may take before other announcers are asked: a slow round trip.
    graft_delay: int = 1 * SECOND
    # How often that delay begins again for an item, because the link of a peer that was asked is busy with a transfer.
    graft_extensions: int = 10
    # Ids remembered as seen. Two sets of half this size; 32-byte ids cost about 130 bytes each.
    seen_max: int = 200_000
    # Ids older than this are forgotten (nothing honest is still under way then).
    seen_age: int = 10 * MINUTE
    # Duplicates minus new items that a peer may send before it is pruned. 1 is Plumtree's rule for one source; with
    # many sources a higher value prunes only links that are useless for all (50 nodes, 8 links each, 100 items a round:
    # 900 grafts with 1, fewer than 10 with 16; about 1.5 copies per node with both).
    waste_max: int = 1
    # Duplicates named in a PRUNE: a sample that shows the ways they came.
    prune_ids: int = 64
    # Whether peers may prune the items that this node publishes itself. A duplicate of a transaction only shows that
    # the direct link was slow for a moment, and without that link the peer would get the next one only by repair.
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
    # Ids in one announcement or graft; more are ignored. 128 KiB of ids.
    control_ids_max: int = 4_000
    # Open announcements of missing items, per topic, of all peers together: about 25 MB. A full table takes them from
    # the peers that have most, so each of n peers can always open an n-th of them, within its share.
    missing_max: int = 64_000
    # One peer's share. It shrinks by one for each item that the peer is asked for and does not send, to the minimum.
    missing_peer_max: int = 8_000
    missing_peer_min: int = 256
    # Time in which a whole share grows back: an honest peer also fails to send what a block has taken meanwhile.
    missing_recovery: int = 1 * MINUTE
