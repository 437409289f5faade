"""Substitute names for peers whose name is already taken at the tracker (the peer discovery server).

Such a peer, a *namesake*, registers as "<stem>-<first hex digits of its node id>". The *stem* is the name that it
wanted, shortened if necessary. A look-up of that name returns the namesakes too, so that the caller can see that the
name is ambiguous. Names are compared by `name_key`, which folds case and normalises Unicode.
"""

from raclette.live.tracker.records import PeerRecord
from raclette.live.transport.limits import NAME_BYTES_MAX
from raclette.primitives.spelling import NAME_ID_DIGITS, name_key

# The most namesakes in one answer of the tracker.
NAMESAKES_MAX = 16


def with_id(name: str, node_id: bytes) -> str:
    """Return the substitute for a taken `name`: its stem, a hyphen and the beginning of `node_id`."""
    return stem_of(name) + _id_suffix(node_id)


def stem_of(name: str) -> str:
    """Return the name, truncated so that the suffix of `with_id` fits within `NAME_BYTES_MAX`."""
    # The suffix has NAME_ID_DIGITS digits and a hyphen. Decoding drops a character that the cut has split.
    return name.encode()[: NAME_BYTES_MAX - NAME_ID_DIGITS - 1].decode(errors="ignore").rstrip()


def wanted_by(record: PeerRecord) -> str | None:
    """Return the `name_key` of the stem from which a peer was renamed; None if it has the name that it wanted."""
    suffix = _id_suffix(record.node_id)
    return name_key(record.name.removesuffix(suffix)) if record.name.endswith(suffix) else None


def _id_suffix(node_id: bytes) -> str:
    return f"-{node_id.hex()[:NAME_ID_DIGITS]}"
