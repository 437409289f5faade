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
    # Ticks after which another peer is asked as well, if there is one that answers faster: imports go in order, so one
    # body that is missing holds up all behind it.
    overtake_ticks: int = 2
    # How long a peer that was overtaken is asked only if no faster one can be.
    slow_rest: Nanoseconds = 2 * MINUTE
    # Most ticks ignored while the peer's frames are queued at our gate or its link is busy: a few full backlogs on a
    # slow processor. The limit keeps a flood or a trickle from holding off other peers for ever.
    unheard_ticks: int = 60
    # If headers take longer, our own work included, the batch stops growing and another peer may be asked.
    slow: Nanoseconds = 1 * SECOND
    # Back-off after a failure, doubling with each consecutive one up to the maximum.
    backoff_first: Nanoseconds = 1 * SECOND
    backoff_max: Nanoseconds = 2 * MINUTE
    # A peer whose block the engine did not take, without calling it invalid, is not asked again before this: what the
    # engine waits for (the time, another chain) takes longer than a round trip.
    untaken_rest: Nanoseconds = 500 * MILLISECOND
    # Headers and bodies in one request of ours; at most what peers accept.
    headers_per_request: int = HEADERS_PER_REQUEST_MAX
    bodies_per_request: int = BODIES_PER_REQUEST_MAX
    # Most headers that this node puts into an ancestor's certificate, to link it to a certified descendant.
    descendants_max: int = DESCENDANTS_MAX
    # Checked headers whose blocks are not imported yet, at which downloads pause. About 2 KiB each. A download may hold
    # back as many again, plus one answer, and then queue them at once.
    headers_max: int = 4_096
    # Most spans, of `headers_max / 2` headers each, that are noted for one branch. That is 130 million headers, twenty
    # years of blocks every five seconds, and takes 100 bytes of memory per span.
    notes_max: int = 65_536
    # Headers that a peer may show in a row while its branch weighs less than ours; then another one that claims more
    # has its turn. A light branch may have any length.
    turn_headers: int = 16_384
    # The same by time, for headers that come in small portions: an honest and quick peer sends 10,000 within it.
    turn_time: Nanoseconds = 2 * SECOND
    # With certificates: answers in a row that prove no block. The peer then rests `backoff_first` for each, and its run
    # of headers continues afterwards.
    barren_max: int = 32
    # Peers whose long branches are half weighed and wait for their next turn, at some 4 MiB each. With certificates,
    # further ones keep only their last header and the hashes of their spans.
    waiting_max: int = 8
    # Bodies asked for or waiting for their turn: enough to keep four peers busy.
    bodies_ahead_max: int = 128
    # ... and their bytes.
    bytes_ahead_max: int = 64 * MEBIBYTE
    # Body requests under way with one peer: one travels while the next is prepared.
    requests_per_peer: int = 2
    # Fetches for the engine, active or deferred; in total and per peer. A full table drops deferred
    # fetches of the peers that have most, non-validators first.
    fetches_max: int = 32
    fetches_per_peer: int = 8
    # Of those, under way at once: two heads and what each of them is built on.
    fetches_at_once: int = 4
    # Beyond this lag in blocks, fetches are deferred: the main download brings their blocks.
    fetch_gap: int = 32
    # After this long one deferred fetch starts anyway: a stalled main download must not withhold what a vote needs.
    fetch_pause: Nanoseconds = 1 * SECOND
    # Peers asked for a wanted block before it is given up.
    fetch_peers_max: int = 4
    # Headers followed for one wanted block: a longer gap is the main download's work, which weighs before it fetches.
    fetch_headers_max: int = 1_024
    # Blocks remembered as invalid, and for how long: they are not checked repeatedly, and a mistake of ours is not
    # permanent.
    bad_max: int = 1_024
    bad_age: Nanoseconds = 1 * MINUTE
    # Blocks imported before other events get a turn: 50 ms of work, and on a slow processor less than a vote can wait.
    imports_at_once: int = 8
    # So many bytes of transactions are as much work as one more block: some seventy transfers.
    bytes_like_a_block: int = 8 * KIBIBYTE
    # Times that all peers are asked for a body before its block is given up.
    rounds_max: int = 3
    # The remaining fields have no effect. They are accepted so that older programs and replay files still load.
    orphans_max: int = 256
    orphan_bytes_max: int = 32 * MEBIBYTE
    orphans_per_peer: int = 32
    orphan_age: Nanoseconds = 10 * MINUTE
