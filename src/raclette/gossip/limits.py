"""Timing and memory limits of gossip, which implements Plumtree (`machine.py`).

Plumtree saves bandwidth: a node pushes *items* (transactions or blocks) in full only to its *eager* peers, and
announces just their ids to its *lazy* peers. All peers start eager. With a sender A and a receiver B:

1. B gets too many duplicates from A (`waste_max`) and sends a PRUNE that names some. A looks up their *origins*, the
   peers from which A got them, and treats B as lazy for further items from those origins.
2. A announces such an item in an IHAVE, within `ihave_delay`. If B has not seen the item, B tracks it as *missing*.
3. If no copy arrives within `missing_delay`, B requests the item with a GRAFT, which makes B eager again.
4. If A does not deliver within `graft_delay`, B counts a *failure* against A and asks other announcers.

`tree.py` applies the limits on sending, and `missing.py` those of steps 3 and 4. All times are in nanoseconds.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from raclette.gossip.events import Topic
from raclette.primitives.units import MILLISECOND, MINUTE, SECOND


@dataclass(frozen=True, slots=True)
class TopicLimits:
    """The settings of one topic, that is, one kind of item. `GossipLimits.topics` overrides some of these defaults."""

    # The least time between two batches of pushed items. More saves messages but adds latency, though only under load:
    # the first item after a pause leaves at once. 0 sends each item at once.
    batch_delay: int = 0
    # The same while the links are congested. An item would wait in their queues anyway, and a frame of its own costs
    # about as many bytes as a payment.
    busy_batch_delay: int = 0
    # The most items in one message. A larger batch is split.
    batch_items: int = 1_000
    # How long announcements are collected before they are sent. Meanwhile another peer's push normally arrives.
    ihave_delay: int = 100 * MILLISECOND
    # The wait in step 3. If too short, items that are on their way are fetched twice; if too long, repair is slow.
    missing_delay: int = 300 * MILLISECOND
    # The wait in step 4. It must cover a slow round trip, but a peer that withholds an item delays it by this much.
    graft_delay: int = 1 * SECOND
    # How often that wait may restart for one item because an asked peer's link is busy, perhaps with the answer.
    graft_extensions: int = 10
    # The most ids that are remembered in order to detect duplicates (130 bytes each), and roughly for how long. An id
    # lasts until at least half of either limit is reached. If peers forward an item after that, it counts as new again.
    seen_max: int = 200_000
    seen_age: int = 10 * MINUTE
    # The node sends a peer a PRUNE once that peer's *waste* reaches this value. Each duplicate adds one, each new item
    # subtracts one (down to 0), and the PRUNE resets the count. The paper's value, 1, suits a single publisher. With
    # many, it prunes links that are soon needed again, so both topics set more. In a measurement with 50 nodes, 1
    # caused 900 grafts and 16 fewer than 10, while a node got about 1.5 copies of each item either way.
    waste_max: int = 1
    # A PRUNE names at most this many duplicates, the latest ones. With too few, it misses some of their origins.
    prune_ids: int = 64
    # Whether a received PRUNE can also stop the pushing of items that this node publishes itself. If such an item
    # arrived first by a detour, the direct link may only have been slow for a moment. Transactions therefore set False,
    # so that the next one does not have to wait for a GRAFT.
    prunes_own: bool = True


@dataclass(frozen=True, slots=True)
class GossipLimits:
    """Each topic's settings, and bounds on the memory that untrusted peers can fill, which apply per topic."""

    topics: Mapping[Topic, TopicLimits] = field(
        default_factory=lambda: {
            Topic.TRANSACTIONS: TopicLimits(
                batch_delay=5 * MILLISECOND, busy_batch_delay=50 * MILLISECOND, waste_max=32, prunes_own=False
            ),
            Topic.BLOCKS: TopicLimits(batch_items=1, seen_max=20_000, waste_max=16),
        }
    )
    # The most ids in one IHAVE, GRAFT or PRUNE: 128 KB at 32 bytes each. A receiver ignores any further ids.
    control_ids_max: int = 4_000
    # The size of the table of announcements, which has one entry per missing item and announcer: about 25 MB. When it
    # is full, the peers with the most entries lose some, so that no peer can crowd out the others.
    missing_max: int = 64_000
    # One peer may have `missing_peer_max` entries minus its count of failures, but at least `missing_peer_min`. Its
    # further announcements are ignored.
    missing_peer_max: int = 8_000
    missing_peer_min: int = 256
    # A peer's count of failures falls steadily, by `missing_peer_max` in this time, and by one for each new item that
    # it delivers. Honest peers fail too, when a block has removed an announced transaction from their mempool.
    missing_recovery: int = 1 * MINUTE
