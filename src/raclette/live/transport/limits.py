"""Resource limits of the transport, with units and reasons.

They keep a slow or hostile peer from exhausting a node's memory, time or connections (spec/network.md).

- A *link* is a TLS connection with a peer, and a *frame* one message on it. The first frame is the *hello*.
- An outgoing frame waits in one of the link's three *lanes*: queues for consensus, blocks and transactions, in that
  order of priority. From there it passes through the buffers of TLS, the event loop and the kernel.
- A *network* is an IPv4 /24 or IPv6 /64. Its peers share limits, since more addresses in it cost an attacker little.
- A *joining* machine has no chain yet. It downloads the genesis file from a node or from the *tracker* (the peer
  discovery server), and may then download a *snapshot* of the state from a node.
"""

from dataclasses import dataclass

from raclette.node.host import FRAME_BYTES_MAX
from raclette.primitives.units import KIBIBYTE, MEBIBYTE, MILLISECOND, SECOND

# Version of the transport's framing and hello. Raised on any change that an older peer would misread.
TRANSPORT_VERSION = 1

# Largest frame before the hello, which has about 200 bytes: an unknown peer gets no larger buffer.
HELLO_BYTES_MAX = 4 * KIBIBYTE

# A joining machine requests the genesis file and snapshots in parts of at most this size. At 0.5 Mbit/s a part takes
# about 4 s, which is within `handshake_timeout`; slower machines ask for smaller parts.
GENESIS_PART_BYTES_MAX = 256 * KIBIBYTE

# The rate at which one process serves all those downloads together. A genesis file of a million accounts takes half a
# minute.
GENESIS_BYTES_PER_SECOND = 4 * MEBIBYTE

# A smaller part counts as this many bytes against that rate, since it still costs a file access: 256 parts a second.
GENESIS_PART_COST_MIN = 16 * KIBIBYTE

# The most peer addresses sent to a joining machine: enough to find the others if some are offline.
GENESIS_PEERS_MAX = 64

# The most nodes that a joining machine asks for a snapshot, and the most that a tracker suggests for that.
SNAPSHOT_PEERS_MAX = 8

# The longest name of a peer: enough for a person or a machine, and short enough to print in a table.
NAME_BYTES_MAX = 64

# The longest host name in a peer's address, which is the longest that DNS allows.
HOST_BYTES_MAX = 253

# The bytes passed to TLS in one call, which make one TLS record. Small frames are joined up to this size. Large ones
# are cut, so that the sender notices whether the peer keeps reading. One turn of the event loop makes at most
# `WRITES_PER_TURN` such calls for a link, so that other links get their turn.
WRITE_BYTES = 16 * KIBIBYTE
WRITES_PER_TURN = 32

# The high-water mark for unsent bytes, which TLS and the kernel each get; the event loop has its own 64 KiB. With a
# higher mark, urgent frames would wait longer, since they cannot overtake bytes that have left the lanes.
SOCKET_BYTES_HIGH = 16 * KIBIBYTE

# An answer may be stuck behind a large transfer, so the node postpones its request timeouts while a link is *busy*. A
# transfer counts once a frame has been arriving, or the send buffer has been full, for `BUSY_AFTER`. From then on,
# bytes that move extend the busy period in proportion to their number, to at most `BUSY_SILENCE` from now.
BUSY_AFTER, BUSY_SILENCE = 50 * MILLISECOND, 4 * SECOND


@dataclass(frozen=True, slots=True)
class TransportLimits:
    """The limits of one transport, in nanoseconds and bytes. `live.config.LimitsSection` lets operators set some."""

    # The most links that others have opened to us. A further peer evicts one or is refused (`inbound_slots`).
    # Validators are admitted even beyond this limit and the next.
    inbound_max: int = 128
    # The most inbound links from one network (not one address): enough for a household or a test machine, but too few
    # to fill `inbound_max` alone.
    inbound_per_ip_max: int = 64
    # The most connections that still lack a valid hello. Beyond that, the network with the most loses its oldest.
    handshakes_max: int = 64
    # The time for the TLS handshake and the hellos together. Honest peers need tens of milliseconds.
    handshake_timeout: int = 5 * SECOND
    # Time between pings, and time without received data after which the link is closed as dead. Keep the timeout
    # several intervals long, since an idle link carries only pings and their answers.
    ping_interval: int = 5 * SECOND
    silence_timeout: int = 20 * SECOND
    # The most bytes and frames waiting in each lane of each peer: consensus, blocks, transactions. The lanes have room
    # for one whole view change (some MB of proofs), a few blocks, and about a second of transactions, respectively.
    # A frame that does not fit into its lane is dropped.
    lane_bytes_max: tuple[int, int, int] = (16 * MEBIBYTE, 32 * MEBIBYTE, 8 * MEBIBYTE)
    lane_frames_max: tuple[int, int, int] = (16_384, 4_096, 16_384)
    # Bytes queued for all peers together. Beyond it, the most backlogged link of the most backlogged network is cut.
    queued_bytes_max: int = 256 * MEBIBYTE
    # Rate limits for one peer, with a burst of one second's worth. Beyond them reading pauses, so nothing is lost.
    inbound_bytes_per_second: int = 64 * MEBIBYTE
    inbound_frames_per_second: int = 20_000
    # The rate limit for all peers of one network together, except validators. Decrypting a MiB takes milliseconds, even
    # if its frames turn out to be useless.
    network_bytes_per_second: int = 32 * MEBIBYTE
    # Largest frame after the hello.
    frame_bytes_max: int = FRAME_BYTES_MAX
    # The wait between failed dials of a peer doubles from `redial_first` to `redial_last`, and is shortened by up to
    # half at random to avoid lockstep. The goal is that peers of one tracker link within 30 s. The longest wait (15 s)
    # and a `handshake_timeout` at each of two addresses (10 s) stay below that.
    redial_first: int = SECOND // 4
    redial_last: int = 15 * SECOND
    # How long a stopping process lets queued frames leave. Also how long a closing link may take before it is aborted.
    farewell_timeout: int = 2 * SECOND
    # The most peers that the transport keeps dialling. A request to dial a further one is ignored.
    wanted_max: int = 1_024
    # The most peers that are banned at a time. A further ban replaces the one that ends first.
    bans_max: int = 4_096
