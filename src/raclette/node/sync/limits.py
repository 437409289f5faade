"""Limits of block synchronisation, with units and reasons.

Sync catches up from peers that may be slow or lie, so these limits bound the time and memory that a peer can cost.

Headers come first. The one *main download* follows a peer that claims a better head; such peers take *turns*. A *fetch*
gets one block that the consensus *engine* needs, with its ancestors. A header passes through three stages:

1. *Held*, until its branch qualifies. "With certificates", that is, in protocols whose blocks need a quorum's
   signatures, these must prove it. In the others, such as proof of work, it must outweigh our branch.
2. *Queued*, while its body is requested from any peer that may have it.
3. *Imported* with its body, in the chain's order.

A branch too long to hold is cut into *spans* of `headers_max / 2` headers, and only the last hash of each is noted.
Once the branch qualifies, it is downloaded again and checked against those hashes.

A peer that *rests* (is backed off) gets no requests. The *gate* decodes and verifies incoming messages (*frames*).
"""

from dataclasses import dataclass

from raclette.engine.contract import DESCENDANTS_MAX
from raclette.node.sync.messages import BODIES_PER_REQUEST_MAX, HEADERS_PER_REQUEST_MAX
from raclette.primitives.units import KIBIBYTE, MEBIBYTE, MILLISECOND, MINUTE, SECOND, Nanoseconds


@dataclass(frozen=True, slots=True)
class SyncLimits:
    """Limits of sync. Delays and ages are in nanoseconds."""

    # How long a peer may be silent after a request for headers or bodies: a slow round trip, and a slow disk.
    deadline: Nanoseconds = 4 * SECOND
    # Deadlines are counted in ticks of this length, small enough that one more or less does not matter.
    tick: Nanoseconds = SECOND // 2
    # A late answer doubles the time that its peer gets for later requests, up to this multiple of `deadline`.
    patience_max: int = 8
    # After this many ticks, a request is *overtaken*: a faster peer, if there is one, is asked as well. Blocks are
    # imported in order, so one missing body holds up all later ones.
    overtake_ticks: int = 2
    # For this long after it has kept a request waiting for `overtake_ticks`, a peer is asked only if no faster one is
    # available. Despite the name, this is no back-off, and is unrelated to `slow` below.
    slow_rest: Nanoseconds = 2 * MINUTE
    # The most ticks that do not count against a deadline because the peer's frames are queued at our gate or its link
    # is busy. That lets a slow processor clear a few full queues. Without a limit, a peer could hold a request for ever
    # by flooding the gate or by sending slowly. It also bounds the wait for a body that is arriving outside sync.
    unheard_ticks: int = 60
    # If an answer with headers takes longer, our own work included, the number of headers per request to that peer
    # stops growing, and another peer may take over the main download.
    slow: Nanoseconds = 1 * SECOND
    # Back-off after a failure, doubling with each consecutive one up to the maximum.
    backoff_first: Nanoseconds = 1 * SECOND
    backoff_max: Nanoseconds = 2 * MINUTE
    # How long a peer rests after the engine has declined its block without finding it invalid. The engine is then
    # waiting, for the clock or for other blocks, and that takes longer than a round trip.
    untaken_rest: Nanoseconds = 500 * MILLISECOND
    # Headers and bodies in one request of ours; at most what peers accept.
    headers_per_request: int = HEADERS_PER_REQUEST_MAX
    bodies_per_request: int = BODIES_PER_REQUEST_MAX
    # A block can be proven by a descendant's certificate and the headers that link the two. This node puts at most this
    # many headers into such a proof.
    descendants_max: int = DESCENDANTS_MAX
    # Capacity of the queue, in headers of about 2 KiB each. A download pauses if its next answer might not fit, until
    # the queue is half empty. It may also hold this many, plus one answer's, and overfill the queue when they qualify.
    headers_max: int = 4_096
    # A download is given up once it has noted the hashes of more spans than this. That is 130 million headers, twenty
    # years of blocks every five seconds, and takes 100 bytes of memory per span.
    notes_max: int = 65_536
    # A peer's turn as the main download ends after this many headers of an unqualified branch, if another peer claims
    # a better head. Otherwise an endless branch of little weight could occupy sync.
    turn_headers: int = 16_384
    # If there is such another peer, any turn also ends after this time. A quick peer sends 10,000 headers within it.
    turn_time: Nanoseconds = 2 * SECOND
    # With certificates: the most answers in a row that prove no block. The peer then rests for `backoff_first` times
    # this number, after which its download continues.
    barren_max: int = 32
    # The most downloads that keep their held headers, some 4 MiB each, while they wait for their next turn. Beyond
    # that, one is dropped, or with certificates normally shrunk to its last header and the hashes of its spans.
    waiting_max: int = 8
    # The most bodies that are requested or received, but not imported yet: enough to keep four peers busy.
    bodies_ahead_max: int = 128
    # The most bytes of bodies that are received, but not imported yet.
    bytes_ahead_max: int = 64 * MEBIBYTE
    # Body requests under way with one peer: one travels while the next is prepared.
    requests_per_peer: int = 2
    # The most fetches, active or *deferred* (waiting to start), in total and per peer. A full table drops deferred
    # fetches of the peers that have most, non-validators first.
    fetches_max: int = 32
    fetches_per_peer: int = 8
    # The most active fetches: enough for two competing heads and an ancestor of each.
    fetches_at_once: int = 4
    # The node counts as far behind if the queue or one download has more headers than this. New fetches are then
    # deferred, since the main download brings their blocks. Also the most headers in a fetch's first request.
    fetch_gap: int = 32
    # After this long one deferred fetch starts anyway: a stalled main download must not withhold what a vote needs.
    fetch_pause: Nanoseconds = 1 * SECOND
    # Peers that one fetch asks for headers before it is given up.
    fetch_peers_max: int = 4
    # The most headers of one fetch. A longer gap is left to the main download, which first checks the branch's weight.
    fetch_headers_max: int = 1_024
    # Blocks remembered as invalid, and for how long: they are not checked repeatedly, and a mistake of ours is not
    # permanent.
    bad_max: int = 1_024
    bad_age: Nanoseconds = 1 * MINUTE
    # The most blocks imported before the node handles other events. That is 50 ms of work, so that even a slow
    # processor does not delay votes for too long.
    imports_at_once: int = 8
    # For `imports_at_once`, this many bytes of transactions (some seventy transfers) count as one more block.
    bytes_like_a_block: int = 8 * KIBIBYTE
    # Times that each peer that may have a body is asked for it, before the block and its descendants leave the queue.
    rounds_max: int = 3
    # The remaining fields have no effect. They are accepted so that older programs and replay files still load.
    orphans_max: int = 256
    orphan_bytes_max: int = 32 * MEBIBYTE
    orphans_per_peer: int = 32
    orphan_age: Nanoseconds = 10 * MINUTE
