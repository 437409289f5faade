"""Decoding of token transfers from logs: ERC-20, ERC-721 and ERC-1155.

The transfers also feed the explorer's address index (`chain.address_index`), whose entries are called *mentions*.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

from raclette.chain.address_index import HAS_HAD, HOLDER, TOKEN, WAS_HAD_BY, Mention
from raclette.chain.header import ZERO_ADDRESS
from raclette.chain.receipt import Log
from raclette.ledgers.evm.abi import decode
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import keccak256

# A log's first topic is the hash of its event's signature. The last two events are those of ERC-1155.
_TRANSFER = keccak256(b"Transfer(address,address,uint256)")
_SINGLE = keccak256(b"TransferSingle(address,address,address,uint256,uint256)")
_BATCH = keccak256(b"TransferBatch(address,address,address,uint256[],uint256[])")


class Transfer(NamedTuple):
    """A token transfer; `standard` is 20, 721 or 1155, and `parts` are (id, amount), with id None for ERC-20.

    The zero address is the sender of a mint and the receiver of a burn.
    """

    standard: int
    sender: bytes
    receiver: bytes
    parts: tuple[tuple[int | None, int], ...]


def decode_token_transfer(log: Log) -> Transfer | None:
    """Decode a log as a token transfer, or return None. Any contract can emit such a log, so it may be malformed."""
    topics, data = log.topics, log.data
    if len(topics) < 3 or topics[0] not in (_TRANSFER, _SINGLE, _BATCH):
        return None
    # ERC-20 and ERC-721 share this event. Only ERC-721 has a fourth topic, the token id.
    if topics[0] == _TRANSFER:
        if len(topics) == 4:
            return _transfer(721, topics[1], topics[2], ((int.from_bytes(topics[3]), 1),))
        return _transfer(20, topics[1], topics[2], ((None, int.from_bytes(data)),)) if len(data) == 32 else None
    # ERC-1155 has the topics (event, operator, sender, receiver). Its data is an id and an amount, or a list of each.
    if len(topics) != 4:
        return None
    # Read the data as a batch of one transfer. A real batch replaces this below.
    ids_and_amounts: Any = (int.from_bytes(data[:32]),), (int.from_bytes(data[32:]),)
    if topics[0] == _BATCH:
        try:
            ids_and_amounts = decode(["uint256[]", "uint256[]"], data)
        except DecodeError:
            return None
    elif len(data) != 64:
        return None
    return _transfer(1155, topics[2], topics[3], tuple(zip(*ids_and_amounts, strict=False)))


def _transfer(standard: int, sender: bytes, receiver: bytes, parts: tuple[tuple[int | None, int], ...]) -> Transfer:
    """Build a transfer from 32-byte topics, whose last 20 bytes are the addresses."""
    return Transfer(standard, sender[12:], receiver[12:], parts)


def token_mentions(log: Log, number: int) -> Iterator[Mention]:
    """Yield index entries for a transfer's token, sender and receiver. `number` is the log's index in its receipt.

    TOKEN and HOLDER point from the token and from both parties to this log. HAS_HAD lists the tokens that an account
    has ever received, and WAS_HAD_BY the accounts that have ever received a token.
    """
    transfer = decode_token_transfer(log)
    if transfer is None:
        return
    token, (_, sender, receiver, parts) = log.address, transfer
    yield Mention(TOKEN, token, number)
    if sender != ZERO_ADDRESS:
        yield Mention(HOLDER, sender, number)
    if receiver != ZERO_ADDRESS:
        yield Mention(HOLDER, receiver, number)
        for token_id, _ in parts:
            # ERC-1155 keeps a separate balance for each token id, so the id is part of the entry's key.
            id_suffix = token_id.to_bytes(32) if transfer.standard == 1155 and token_id is not None else b""
            yield Mention(HAS_HAD, receiver + token + id_suffix)
            yield Mention(WAS_HAD_BY, token + receiver + id_suffix)
