"""Extraction of a hybrid committee member's promises from its persisted records and outgoing messages.

A *promise* is a statement that binds its signer, such as a vote: `VotePromise(kind, slot, value)` allows one value per
slot. The node's self-checks (spec/self-checks.md) ensure that promises are persisted before they are sent, and never
conflict. A member makes two sorts:

- those of the *inner* BFT engine, which are scoped by the key prefix of their *day* (the term of one committee);
- its signatures on the blocks that the committee has ordered, the *entries* of the *log*.
"""

from collections.abc import Sequence

from raclette.chain.header import Header
from raclette.engine.contract import ChainView
from raclette.engine.message import Message
from raclette.engine.promises import InnerPromises, Promise, PromiseReader, VotePromise, first_strings
from raclette.protocols.hybrid import day, log
from raclette.protocols.hybrid.messages import Daily, DailyBlock, Signed


def member_reader(inner: PromiseReader, chain: ChainView) -> PromiseReader:
    """Return the reader of a node whose committees run the protocol that `inner` reads."""

    def in_record(key: bytes, value: bytes) -> Sequence[Promise]:
        # The three prefixes mark an inner engine's record, an ordered block, and the note that this node signed a
        # block.
        if key.startswith(day.RECORD):
            promises = inner.in_record(key[day.PREFIX_BYTES :], value)
            return promises and (InnerPromises(key[: day.PREFIX_BYTES], promises),)
        if key.startswith(log.RECORD):
            # The key ends with the block's hash, and the value is the encoded block, whose first item is the header.
            header = chain.header(key[len(log.RECORD) :]) or Header.decode(first_strings(value, 1)[0])
            return (_entry_promise(header),)
        if key.startswith(log.RECORD_SIGNED):
            return (_signature_promise(key[len(log.RECORD_SIGNED) :]),)
        return ()

    def in_message(message: Message) -> Sequence[Promise]:
        # These two wrap a message of the inner engine. `Signed` is a member's signature on an entry.
        if isinstance(message, (Daily, DailyBlock)) and message.inner is not None:
            promises = inner.in_message(message.inner)
            return promises and (InnerPromises(day.record_prefix_for(message.day, message.election), promises),)
        if isinstance(message, Signed):
            header, signed = chain.header(message.entry.block_hash), _signature_promise(message.entry.block_hash)
            return (signed,) if header is None else (_entry_promise(header), signed)
        return ()

    return PromiseReader(in_record, in_message)


def _entry_promise(header: Header) -> VotePromise:
    """Return the promise to sign no other block in this position. Nonce and `mix_hash` name day and election.

    The slot includes the parent, since a block that a peer proves may replace a signed one (HYB-28 in spec/hybrid.md).
    """
    return VotePromise("entry", (header.number, header.nonce, header.mix_hash, header.parent_hash), header.hash)


def _signature_promise(block_hash: bytes) -> VotePromise:
    """Return a promise that cannot conflict: it only requires the note of this signature to be persisted."""
    return VotePromise("signature", (block_hash,), b"")  # Each block has its own slot, and the value is constant.
