"""Matching of a secret election's log entries with the signed transactions in blocks.

The state logs each successful action with its sender and the hash of its data, but not the transaction. To find that
transaction, callers compare the entry's `logged_key` with the `action_key` of each transaction in the entry's block.
"""

from typing import Any

from raclette.chain.transaction import decode_authored
from raclette.ledgers.poll.actions import POLL_ADDRESS
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import parse_address

# An action's sender, and the hash of its data.
ActionKey = tuple[bytes, bytes]


def action_key(raw: bytes, name: bytes, chain_id: int) -> ActionKey | None:
    """Return the key of the signed transaction `raw`; None if it cannot be an action of the election `name`."""
    # An action is a transaction to `POLL_ADDRESS` whose data contains the election's name. A search for both rules out
    # unrelated transactions without decoding them and recovering their senders.
    if POLL_ADDRESS not in raw or name not in raw:
        return None
    try:
        _, sender, detail = decode_authored(raw, chain_id)
    except DecodeError, Refused:  # a type of transaction that only ledgers with contracts have
        return None
    return (sender, keccak256(detail.data)) if detail.to == POLL_ADDRESS else None


def logged_key(event: dict[str, Any]) -> ActionKey:
    """Return the key of a log entry, given as JSON data from a query such as `secret_events`."""
    return parse_address(event["sender"]), bytes.fromhex(event["data_hash"][2:])
