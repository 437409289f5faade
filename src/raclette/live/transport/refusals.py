"""Reasons for refused links, worded from the reader's side.

A mismatch is described as "theirs" and "ours", so the two are swapped before a goodbye is sent. Older versions do not
swap them; the receiver restores the order by recognising its own value.
"""

import re
from collections import OrderedDict
from typing import TypeAlias

from raclette.live.transport.contract import ChainIdentity, PeerAddress
from raclette.live.transport.limits import TRANSPORT_VERSION
from raclette.primitives.errors import PeerFault

# reason -> text, their value first. Older versions parse these texts.
_WORDS = {
    "wrong-version": "they speak {}, we {}",
    "wrong-chain": "they are on chain {}, we on {}",
    "wrong-genesis": "theirs is {}, ours {}",
}
_PATTERNS = {reason: re.compile(words.replace("{}", r"(\w+)")) for reason, words in _WORDS.items()}
# Of a genesis hash: enough to find the file that it belongs to.
_HASH_DIGITS = 16

# Peers whose last refusal is remembered, on either way; the oldest are forgotten first.
REMEMBERED_MAX = 4_096
# Addresses of one peer whose last refusal is remembered.
_ADDRESSES_MAX = 8

Difference: TypeAlias = tuple[str, str]
# The dialled address, or None for inbound connections -> its last reason.
_Reasons: TypeAlias = dict[PeerAddress | None, str]


class RefusalMemory:
    """The last reason for a failed connection with each peer, outbound and inbound."""

    def __init__(self) -> None:
        self._dialled: OrderedDict[bytes, _Reasons] = OrderedDict()
        self._came: OrderedDict[bytes, _Reasons] = OrderedDict()

    def is_news(self, peer: bytes, reason: str, *, dialled: bool, address: PeerAddress | None = None) -> bool:
        """Record a reason; return False if it is unchanged, since a peer that is down is dialled for hours."""
        memory = self._dialled if dialled else self._came
        reasons = memory[peer] = memory.pop(peer, {})
        before, reasons[address] = reasons.get(address), reason
        if len(reasons) > _ADDRESSES_MAX:
            del reasons[next(iter(reasons))]
        if len(memory) > REMEMBERED_MAX:
            memory.popitem(last=False)
        return before != reason

    def forget(self, peer: bytes) -> None:
        """Forget a peer that is linked or no longer wanted."""
        self._dialled.pop(peer, None)
        self._came.pop(peer, None)

    def why(self, peer: bytes) -> str:
        """Return the most informative reason: a chain mismatch, else the peer's refusal, else the first address's."""
        came = self._came.get(peer, {}).get(None, "")
        if came.partition(":")[0] in _WORDS:
            return came
        return min(self._dialled.get(peer, {}).values(), key=lambda why: not why.startswith("refused-"), default=came)


def compare(version: int, theirs: ChainIdentity, ours: ChainIdentity) -> None:
    """Raise PeerFault for the first mismatch of version, chain id or genesis hash."""
    pairs = {
        "wrong-version": (str(version), str(TRANSPORT_VERSION)),
        "wrong-chain": (str(theirs.chain_id), str(ours.chain_id)),
        "wrong-genesis": (theirs.genesis_hash.hex(), ours.genesis_hash.hex()),
    }
    for reason, (their_value, our_value) in pairs.items():
        if their_value != our_value:
            raise PeerFault(reason, _WORDS[reason].format(their_value[:_HASH_DIGITS], our_value[:_HASH_DIGITS]))


def turned(reason: str, detail: str) -> str:
    """Return `detail` with "theirs" and "ours" swapped for the other side."""
    said = _difference(reason, detail)
    return detail if said is None else _WORDS[reason].format(said[1], said[0])


def read(reason: str, detail: str, ours: ChainIdentity) -> str:
    """Return a goodbye's `detail` from our side, whichever way round it was sent."""
    own = {
        "wrong-version": str(TRANSPORT_VERSION),
        "wrong-chain": str(ours.chain_id),
        "wrong-genesis": ours.genesis_hash.hex()[:_HASH_DIGITS],
    }
    said = _difference(reason, detail)
    return turned(reason, detail) if said is not None and said[0] == own[reason] else detail


def _difference(reason: str, detail: str) -> Difference | None:
    """Parse (theirs, ours) from `detail`, if it describes a mismatch."""
    found = _PATTERNS[reason].fullmatch(detail) if reason in _PATTERNS else None
    return None if found is None else (found[1], found[2])
