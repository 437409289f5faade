"""The treasury's actions: lines of text in the data of a transaction to the reserve (TRE-8)."""

import re

from raclette.chain.transaction import EthereumTransaction
from raclette.primitives.errors import Refused
from raclette.primitives.spelling import quoted

# An address without a known private key. It holds the money that is not in circulation.
RESERVE = bytes(13) + b"reserve"
TICKETS_MAX = 200

# A verb and its arguments: amounts in wei, times in seconds since 1970, addresses and public keys.
Action = tuple[str, *tuple[int | bytes, ...]]

_ADDRESS, _KEY = " 0x[0-9a-f]{40}", " 0x[0-9a-f]{66}"
_AMOUNT, _TIME = " (0|[1-9][0-9]{0,57})", " (0|[1-9][0-9]{0,10})"
_FORMS = {
    "issue AMOUNT": f"issue(?! 0){_AMOUNT}",
    "invite AMOUNT UNTIL TICKET...": f"invite{_AMOUNT}{_TIME}({_ADDRESS}){{1,{TICKETS_MAX}}}",
    "join ADDRESS": f"join{_ADDRESS}",
    "recover OLD NEW [NOT_BEFORE]": f"recover{_ADDRESS}{_ADDRESS}({_TIME})?",
    "refuse": "refuse",
    "cancel OLD": f"cancel{_ADDRESS}",
    "claim OLD PUBLIC_KEY": f"claim{_ADDRESS}{_KEY}",
}
_LINE = re.compile("|".join(_FORMS.values()).encode())


def encode_action(verb: str, *arguments: int | bytes) -> bytes:
    """Return the data of an action's transaction."""
    words = ("0x" + one.hex() if isinstance(one, bytes) else str(one) for one in arguments)
    return " ".join((verb, *words)).encode()


def parse_action(data: bytes) -> Action:
    """Parse the output of `encode_action`. Raises Refused."""
    if not _LINE.fullmatch(data):
        raise Refused("bad-action", f"the reserve cannot read {quoted(data)}; accepted: {', '.join(_FORMS)}")
    verb, *words = data.decode().split(" ")
    return verb, *(bytes.fromhex(word[2:]) if word.startswith("0x") else int(word) for word in words)


def action_of(detail: EthereumTransaction) -> Action | None:
    """Return a transaction's action; None unless it has data for the reserve. Raises Refused."""
    return parse_action(detail.data) if detail.to == RESERVE and detail.data else None
