"""Frames between peers and tracker (`TrackerFrame` in wire.proto), decoded with bounds.

The *tracker* is the peer discovery server. It answers Join with the signed *records* (name and address) of *neighbours*
to dial, and List with one page of all present peers' records. See "Between peer and tracker" in spec/network.md.
"""

from google.protobuf.message import DecodeError as ProtobufError

from raclette.live import wire_pb2 as wire
from raclette.primitives.errors import DecodeError
from raclette.primitives.units import KIBIBYTE

# The largest frames have a page of 64 records or 256 neighbours' records, of at most 500 bytes each.
TRACKER_FRAME_BYTES_MAX = 256 * KIBIBYTE
# Records in one answer to List.
PAGE_RECORDS = 64
# Neighbours in one answer to Join.
NEIGHBOURS_MAX = 256
# Acknowledgements in one frame.
ACKS_MAX = 1_024


def parse(frame: bytes) -> wire.TrackerFrame:
    """Parse a frame with a known body. Raises DecodeError."""
    if len(frame) > TRACKER_FRAME_BYTES_MAX:
        raise DecodeError("tracker-frame-size", f"{len(frame)} bytes, at most {TRACKER_FRAME_BYTES_MAX}")
    parsed = wire.TrackerFrame()
    try:
        parsed.ParseFromString(frame)
    except ProtobufError as error:
        raise DecodeError("tracker-frame-encoding", str(error)) from error
    if parsed.WhichOneof("body") is None:
        raise DecodeError("tracker-frame-kind", "unknown kind of frame")
    return parsed


def encode(**body: object) -> bytes:
    """Encode a frame with one body: `encode(ack=wire.Ack(ids=[...]))`."""
    return wire.TrackerFrame(**body).SerializeToString()  # type: ignore[arg-type]
