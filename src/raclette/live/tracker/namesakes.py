"""The name that a peer gets if its own is taken, and the way back to the name that it wanted."""

from raclette.live.tracker.records import PeerRecord
from raclette.live.transport.limits import NAME_BYTES_MAX
from raclette.primitives.spelling import NAME_ID_DIGITS, name_key

# Accounts of namesakes in one answer of the tracker. Two make a name ambiguous.
NAMESAKES_MAX = 16


def with_id(name: str, node_id: bytes) -> str:
    """Return the name with the beginning of a node id: no other peer has it, and people still recognise it."""
    return stem_of(name) + _ending(node_id)


def stem_of(name: str) -> str:
    """Return the part of a name that `with_id` has room for."""
    return name.encode()[: NAME_BYTES_MAX - NAME_ID_DIGITS - 1].decode(errors="ignore").rstrip()


def wanted_by(record: PeerRecord) -> str | None:
    """Return the `name_key` of the stem from which a peer was renamed; None if it has the name that it wanted."""
    ending = _ending(record.node_id)
    return name_key(record.name.removesuffix(ending)) if record.name.endswith(ending) else None


def _ending(node_id: bytes) -> str:
    return f"-{node_id.hex()[:NAME_ID_DIGITS]}"
