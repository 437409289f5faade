"""Limits of block synchronisation, with units and reasons.

Sync downloads headers first, then their bodies, and imports the blocks in order. The *main download* follows one peer
that claims a better head; a *fetch* gets one block that the consensus *engine* needs, with its ancestors. Headers are
held back until their branch outweighs ours or a *certificate* (a quorum's signatures) proves it. Of a branch too long
to hold, sync notes one hash per *span* of headers, and downloads it again once it qualifies.

A peer *rests* while it is backed off. The *gate* is the stage of the node that decodes and verifies incoming frames.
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
    # Largest multiple of `deadline` that is granted to a peer whose answers have come late.
    patience_max: int = 8
    # After this many ticks, a request is *overtaken*: a faster peer, if there is one, is asked as well. Blocks are
    # imported in order, so one missing body holds up all later ones.
    overtake_ticks: int = 2
    # For this long after it has kept a request waiting for `overtake_ticks`, a peer is asked only if no faster one is
    # available.
    slow_rest: Nanoseconds = 2 * MINUTE
    # The most ticks that do not count against a deadline because the peer's frames are queued at our gate or its link
    # is busy. That lets a slow processor clear a few full queues. Without a limit, a peer could hold a request for ever
    # by flooding the gate or by sending slowly.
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
    # Downloads pause at this many queued headers, of about 2 KiB each, whose blocks are not imported yet. Besides
    # those, a download may hold back another `headers_max` plus one answer's headers, and then queue them at once.
    headers_max: int = 4_096
    # Most spans, of `headers_max / 2` headers each, that are noted for one branch. That is 130 million headers, twenty
    # years of blocks every five seconds, and takes 100 bytes of memory per span.
    notes_max: int = 65_536
    # A peer's *turn* as the main download ends after this many headers that are still held back, if another peer claims
    # a better head. Otherwise an endless branch of little weight could occupy sync.
    turn_headers: int = 16_384
    # A turn also ends after this time, in case the headers come slowly. A quick peer sends 10,000 within it.
    turn_time: Nanoseconds = 2 * SECOND
    # With certificates: the most answers in a row that prove no block. The peer then rests for `backoff_first` times
    # this number, after which its download continues.
    barren_max: int = 32
    # The most downloads that keep their held headers, some 4 MiB each, while they wait for their next turn. With
    # certificates, further ones keep only their last header and the hashes of their spans.
    waiting_max: int = 8
    # The most bodies that are requested or received, but not imported yet: enough to keep four peers busy.
    bodies_ahead_max: int = 128
    # The same limit in bytes, for the received ones.
    bytes_ahead_max: int = 64 * MEBIBYTE
    # Body requests under way with one peer: one travels while the next is prepared.
    requests_per_peer: int = 2
    # The most fetches, active or *deferred* (waiting to start), in total and per peer. A full table drops deferred
    # fetches of the peers that have most, non-validators first.
    fetches_max: int = 32
    fetches_per_peer: int = 8
    # The most active fetches: enough for two competing heads and an ancestor of each.
    fetches_at_once: int = 4
    # Beyond this lag in blocks, fetches are deferred: the main download brings their blocks.
    fetch_gap: int = 32
    # After this long one deferred fetch starts anyway: a stalled main download must not withhold what a vote needs.
    fetch_pause: Nanoseconds = 1 * SECOND
    # Peers asked for a wanted block before it is given up.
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
    # For that limit, this many bytes of transactions (some seventy transfers) count as one more block.
    bytes_like_a_block: int = 8 * KIBIBYTE
    # Times that all peers are asked for a body before its block is given up.
    rounds_max: int = 3
    # The remaining fields have no effect. They are accepted so that older programs and replay files still load.
    orphans_max: int = 256
    orphan_bytes_max: int = 32 * MEBIBYTE
    orphans_per_peer: int = 32
    orphan_age: Nanoseconds = 10 * MINUTE
