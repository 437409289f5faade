"""Reasons for failed connections: their wording, and a record of the latest ones for logs and status.

A *reason* is a short code such as "wrong-chain", and its *detail* a text for the operator. The refusing side sends both
in its last frame, the *goodbye*. A mismatch's detail names "their" value and "ours", so the sender swaps the two
(`swap_sides`).
"""

import re
from collections import OrderedDict

from raclette.live.transport.contract import ChainIdentity, PeerAddress
from raclette.live.transport.limits import TRANSPORT_VERSION
from raclette.primitives.errors import PeerFault

# Reason -> the template of its detail, with their value first.
_TEMPLATES = {
    "wrong-version": "they speak {}, we {}",
    "wrong-chain": "they are on chain {}, we on {}",
    "wrong-genesis": "theirs is {}, ours {}",
}
_PATTERNS = {reason: re.compile(words.replace("{}", r"(\w+)")) for reason, words in _TEMPLATES.items()}
# Hex digits shown of a genesis hash: enough to identify the genesis file.
_HASH_DIGITS = 16

# Peers whose last refusal is remembered, in each direction; the oldest are forgotten first.
REMEMBERED_MAX = 4_096
# Addresses of one peer whose last refusal is remembered.
_ADDRESSES_MAX = 8

# (their value, our value)
type Difference = tuple[str, str]
# The dialled address, or None for inbound connections -> its last reason.
type _Reasons = dict[PeerAddress | None, str]


class RefusalMemory:
    """The last reason for a failed connection with each peer, outbound and inbound."""

    def __init__(self) -> None:
        self._dialled: OrderedDict[bytes, _Reasons] = OrderedDict()
        self._inbound: OrderedDict[bytes, _Reasons] = OrderedDict()

    def is_news(self, peer: bytes, reason: str, *, dialled: bool, address: PeerAddress | None = None) -> bool:
        """Record a reason, and return whether it differs from the last one, so that the caller logs no repetitions.

        `dialled` is true for an outbound connection, and `address` is then the dialled address.
        """
        memory = self._dialled if dialled else self._inbound
        reasons = memory[peer] = memory.pop(peer, {})  # reinsert the peer as the most recent
        before, reasons[address] = reasons.get(address), reason
        if len(reasons) > _ADDRESSES_MAX:
            del reasons[next(iter(reasons))]
        if len(memory) > REMEMBERED_MAX:
            memory.popitem(last=False)
        return before != reason

    def forget(self, peer: bytes) -> None:
        """Forget a peer that is linked or no longer wanted."""
        self._dialled.pop(peer, None)
        self._inbound.pop(peer, None)

    def why(self, peer: bytes) -> str:
        """Return the most informative reason why the peer is not connected, or "".

        In order of preference: an inbound connection's mismatch, the peer's refusal of our dial ("refused-..."), the
        failure at the first recorded address, and any other inbound reason.
        """
        inbound = self._inbound.get(peer, {}).get(None, "")
        if inbound.partition(":")[0] in _TEMPLATES:  # a recorded reason may have the form "code: detail"
            return inbound
        return min(
            self._dialled.get(peer, {}).values(), key=lambda why: not why.startswith("refused-"), default=inbound
        )


def check_compatible(version: int, theirs: ChainIdentity, ours: ChainIdentity) -> None:
    """Compare a peer's transport `version`, chain id and genesis hash with ours; raise PeerFault at a mismatch."""
    pairs = {
        "wrong-version": (str(version), str(TRANSPORT_VERSION)),
        "wrong-chain": (str(theirs.chain_id), str(ours.chain_id)),
        "wrong-genesis": (theirs.genesis_hash.hex(), ours.genesis_hash.hex()),
    }
    for reason, (their_value, our_value) in pairs.items():
        if their_value != our_value:
            raise PeerFault(reason, _TEMPLATES[reason].format(their_value[:_HASH_DIGITS], our_value[:_HASH_DIGITS]))


def swap_sides(reason: str, detail: str) -> str:
    """Return `detail` with "theirs" and "ours" swapped for the other side."""
    values = _difference(reason, detail)
    return detail if values is None else _TEMPLATES[reason].format(values[1], values[0])


def _difference(reason: str, detail: str) -> Difference | None:
    """Parse (theirs, ours) from `detail`, if it describes a mismatch."""
    match = _PATTERNS[reason].fullmatch(detail) if reason in _PATTERNS else None
    return None if match is None else (match[1], match[2])
