"""Limits of block synchronisation, with units and reasons.

Sync catches up from peers that may be slow or lie, so these limits bound the time and memory that a peer can cost.

Headers come first. The one *main download* follows a peer that claims a better head; such peers take *turns*. Its
headers have three stages:

1. *Held* by its download, until its branch *qualifies*. Under proof of work, the branch must outweigh ours. In
   protocols with *certificates* (a quorum's signatures), the header or a descendant must come with a certificate.
2. *Queued*, while the body is requested from any peer that may have it.
3. *Imported* with its body, in the chain's order.

A branch too long to hold is *folded*: of each *span* of `headers_max / 2` headers, only the last hash is noted. Once
the branch qualifies, it is downloaded again and checked against those hashes.

A *fetch* gets one block that the *engine* (the consensus protocol) needs, with its ancestors. It uses one peer, and
neither the queue nor these stages (`fetches`).

With the defaults, an unanswered request of the main download has this timeline:

- After 1 s (`overtake_ticks`), a faster peer, if there is one, is asked instead. A late answer is still used.
- Otherwise the request expires after 4 s (`deadline`), and its peer *rests*: gets no new work (`backoff_first`).
- Both clocks stop for up to 30 s (`unheard_ticks`) while the answer may be on its way: the peer's link is busy, or its
  messages wait for this node to verify them. A busy link delays expiry further, up to `requests.MOVING_TIME_MAX`.
- Neither clock counts the peer's *round trip*, the time of its quickest useful answer.
- For bodies, the faster peer must have room and would have answered twice by now. Then a busy link is no excuse.
"""

from dataclasses import dataclass

from raclette.engine.contract import DESCENDANTS_MAX
from raclette.node.sync.messages import BODIES_PER_REQUEST_MAX, HEADERS_PER_REQUEST_MAX
from raclette.primitives.units import KIBIBYTE, MEBIBYTE, MILLISECOND, MINUTE, SECOND, Nanoseconds


@dataclass(frozen=True, slots=True)
class SyncLimits:
    """Limits of sync. Delays and ages are in nanoseconds."""

    # The time for an answer with headers or bodies. It allows for a slow round trip and a slow disk. It is also the
    # shortest *patience*, for which a block is left to one source (`patience.Patience`).
    deadline: Nanoseconds = 4 * SECOND
    # The period of the one timer that ages all requests, and the unit of the fields named `*_ticks`.
    tick: Nanoseconds = SECOND // 2
    # A late answer doubles the time that its peer gets for later requests, up to this multiple of `deadline`.
    patience_max: int = 8
    # Ticks until a faster peer is asked. Few, since one missing body holds up the import of all later blocks.
    overtake_ticks: int = 2
    # A peer that has kept a request waiting for `overtake_ticks` is the last choice for this long, or until it
    # answers quickly. Despite the name, the peer does not rest.
    slow_rest: Nanoseconds = 2 * MINUTE
    # The most ticks for which a request's clocks stop, see the timeline above, and the longest patience. If too low, an
    # overloaded node blames honest peers.
    unheard_ticks: int = 60
    # An answer is slow if it takes this much longer than its peer's round trip. Requests for headers to that peer then
    # stop growing towards `headers_per_request`, and another peer may take over the main download. No request is taken
    # from a busy link sooner.
    slow: Nanoseconds = 1 * SECOND
    # A peer's rest after a failure, such as an expired request. Each further failure in a row doubles the rest.
    backoff_first: Nanoseconds = 1 * SECOND
    # The longest such rest. Also how long we ignore the claimed head of a peer that has failed to deliver it.
    backoff_max: Nanoseconds = 2 * MINUTE
    # How long a peer rests after the engine has declined its block without finding it invalid. The engine is then
    # waiting, for the clock or for other blocks, and that takes longer than a round trip.
    untaken_rest: Nanoseconds = 500 * MILLISECOND
    # Headers and bodies in one request of ours; at most what peers accept.
    headers_per_request: int = HEADERS_PER_REQUEST_MAX
    bodies_per_request: int = BODIES_PER_REQUEST_MAX
    # Read by engines, not by sync. A block's certificate may consist of a descendant's signatures and the headers that
    # link the two. A block that would need more headers than this gets no certificate of its own.
    descendants_max: int = DESCENDANTS_MAX
    # Bounds headers in memory (about 2 KiB each) in two places. (1) The queue: a download stops requesting if its held
    # headers and next answer might not fit, until the queue is half empty. (2) Each download: it folds its branch once
    # an answer leaves it holding this many. Headers that qualify are queued even if that overfills the queue.
    headers_max: int = 4_096
    # A download is given up once it has noted the hashes of more spans than this. That is 130 million headers, twenty
    # years of blocks every five seconds, and takes 100 bytes of memory per span.
    notes_max: int = 65_536
    # A peer's turn as the main download ends after this many headers of an unqualified branch, if another peer claims
    # a better head. Otherwise an endless branch of little weight could occupy sync.
    turn_headers: int = 16_384
    # If another peer claims a better head, a turn also ends after this time, whether or not the branch has qualified.
    turn_time: Nanoseconds = 2 * SECOND
    # Only with certificates: the most *barren* answers in a row, which neither queue a header nor bring a missing
    # certificate. An honest peer sends them if the next certificate is far ahead, but a liar can invent them at no
    # cost. At the limit, the peer's main download waits one `backoff_first` per barren answer (32 s), then resumes.
    barren_max: int = 32
    # The most downloads that keep their held headers, some 4 MiB each, between turns. Beyond that, the one with the
    # lightest branch is dropped. With certificates it is only folded, lest invented headers displace honest ones. A
    # download that is already getting its folded branch again is chosen last, and is dropped in either case.
    waiting_max: int = 8
    # The most bodies that are requested at a time: enough to keep four peers busy. See also `window_max`.
    bodies_ahead_max: int = 128
    # The most bytes of bodies that are received, but not imported yet.
    bytes_ahead_max: int = 64 * MEBIBYTE
    # Body requests under way with one peer: one travels while the next is prepared.
    requests_per_peer: int = 2
    # The most wanted blocks on the list of one peer that has named them.
    fetches_per_peer: int = 8
    # The distance in blocks that counts as far behind. (1) While the queue has more headers, named blocks are left to
    # the main download, unless that takes too long. (2) A fetch requests this many headers at once.
    # (3) While more decided blocks are queued, votes further above our head are useless (`Sync.ceiling`).
    fetch_gap: int = 32
    # Peers that are asked for a named block before it is given up, until the engine asks for it again.
    fetch_peers_max: int = 4
    # The most headers that a fetch takes without importing a certified block. A longer run is left to the main
    # download, which first checks the branch's weight or proof.
    fetch_headers_max: int = 1_024
    # Blocks remembered as invalid, and for how long: they are not checked repeatedly, and a mistake of ours is not
    # permanent.
    bad_max: int = 1_024
    bad_age: Nanoseconds = 1 * MINUTE
    # The most blocks imported before the node handles other events. That is about 50 ms of work, so that even a slow
    # processor does not delay votes for too long.
    imports_at_once: int = 8
    # For `imports_at_once`, this many bytes of transactions (some seventy transfers) count as one more block.
    bytes_like_a_block: int = 8 * KIBIBYTE
    # Times that each peer that may have a body is asked for it, before the block and its descendants leave the queue.
    rounds_max: int = 3

    @property
    def window_max(self) -> int:
        """The most bodies that are requested or received, but not imported yet.

        Any peer can hold up the import for a second before it is overtaken. The others must have work meanwhile.
        """
        return 8 * self.bodies_ahead_max

    def import_work(self, body_bytes: int) -> int:
        """Estimate the cost of importing a block, in the unit of `imports_at_once`."""
        return 1 + body_bytes // self.bytes_like_a_block
