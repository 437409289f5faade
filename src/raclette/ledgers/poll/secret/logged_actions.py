"""The link between an election's logs and the signed transactions that they name."""

from typing import Any

from raclette.chain.transaction import decode_authored
from raclette.ledgers.poll.actions import POLL_ADDRESS
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import parse_address

# An action's sender, and the hash of its data.
ActionKey = tuple[bytes, bytes]


def action_key(raw: bytes, name: bytes, chain_id: int) -> ActionKey | None:
    """Return how the logs would name a transaction; None if it cannot be an action of the election `name`."""
    if POLL_ADDRESS not in raw or name not in raw:
        return None
    try:
        _, sender, detail = decode_authored(raw, chain_id)
    except (DecodeError, Refused):  # a type of transaction that only contracts have
        return None
    return (sender, keccak256(detail.data)) if detail.to == POLL_ADDRESS else None


def logged_key(event: dict[str, Any]) -> ActionKey:
    """Return the key of the action that an entry of a log's query names."""
    return parse_address(event["sender"]), bytes.fromhex(event["data_hash"][2:])
