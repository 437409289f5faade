"""Resource limits of the transport, with units and reasons.

A *link* is a TLS connection with a peer, and a *frame* one message on it. The first frame is the *hello*, in which the
peer describes itself. A *lane* is one of a link's three send queues. A new machine first downloads the chain's genesis
file, from a node or from the *tracker* (the peer discovery server). See spec/network.md.
"""

from dataclasses import dataclass

from raclette.node.host import FRAME_BYTES_MAX
from raclette.primitives.units import KIBIBYTE, MEBIBYTE, MILLISECOND, SECOND

# Version of the transport's framing and hello. Raised on any change that an older peer would misread.
TRANSPORT_VERSION = 1

# Largest frame before the hello, which has about 200 bytes: an unknown peer gets no larger buffer.
HELLO_BYTES_MAX = 4 * KIBIBYTE

# The genesis file and snapshots are sent in parts of at most this size. Such a part leaves within `handshake_timeout`
# over a link of 0.5 Mbit/s; slower peers ask for smaller ones.
GENESIS_PART_BYTES_MAX = 256 * KIBIBYTE

# The rate limit of all those downloads together. A genesis file of a million accounts takes half a minute.
GENESIS_BYTES_PER_SECOND = 4 * MEBIBYTE

# Each part is charged as at least this many bytes, since it costs a file access. That allows 256 answers a second.
GENESIS_PART_COST_MIN = 16 * KIBIBYTE

# Peers named to a peer without a genesis file: enough to find the others if some are offline.
GENESIS_PEERS_MAX = 64

# Nodes that a joining peer asks for a snapshot, and that a tracker names to it.
SNAPSHOT_PEERS_MAX = 8

# The longest name of a peer: enough for a person or a machine, and short enough to print in a table.
NAME_BYTES_MAX = 64

# DNS allows 253.
HOST_BYTES_MAX = 253

# The bytes passed to TLS in one call, which make one TLS record. Small frames are joined up to this size. Large ones
# are cut, so that the sender notices whether the peer keeps reading. One turn of the event loop makes at most
# `WRITES_PER_TURN` such calls for a link.
WRITE_BYTES = 16 * KIBIBYTE
WRITES_PER_TURN = 32

# The limit of unsent bytes in the TLS layer, and again in the kernel. It is low because an urgent frame cannot overtake
# bytes that have left the lanes. The event loop buffers 64 KiB more.
SOCKET_BYTES_HIGH = 16 * KIBIBYTE

# A link counts as busy with a transfer once a frame has been arriving, or the send buffer has been full, for
# `BUSY_AFTER`. A received byte keeps it busy for at most `BUSY_SILENCE`. The node's request timeouts wait for busy
# links.
BUSY_AFTER, BUSY_SILENCE = 50 * MILLISECOND, 4 * SECOND


@dataclass(frozen=True, slots=True)
class TransportLimits:
    """Limits that an operator may want to change. Times in nanoseconds, sizes in bytes."""

    # Links that others opened to us. Each may hold up to the lanes' bytes of memory.
    inbound_max: int = 128
    # Of those, from one network (IPv4 /24, IPv6 /64): enough for a household or a test machine, too few to fill
    # `inbound_max` alone.
    inbound_per_ip_max: int = 64
    # Connections without a valid hello. Beyond it, the oldest of the network with the most is closed.
    handshakes_max: int = 64
    # The time for the TLS handshake and the hellos together. Honest peers need tens of milliseconds.
    handshake_timeout: int = 5 * SECOND
    # Time between pings, and time without received data after which the link counts as dead.
    ping_interval: int = 5 * SECOND
    silence_timeout: int = 20 * SECOND
    # The most bytes and frames waiting in each lane of each peer: consensus, blocks, transactions. The lanes have room
    # for one whole view change (some MB of proofs), a few blocks, and about a second of transactions, respectively.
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
    # The wait between dials doubles from `redial_first` to `redial_last`, and is shortened by up to half at random to
    # avoid lockstep. Peers of one tracker must link within 30 s, which allows for the longest wait and for the timeouts
    # of two addresses.
    redial_first: int = SECOND // 4
    redial_last: int = 15 * SECOND
    # How long a stopping process lets queued frames leave.
    farewell_timeout: int = 2 * SECOND
    # The most peers that the transport keeps dialling, and the most bans that it remembers.
    wanted_max: int = 1_024
    bans_max: int = 4_096
