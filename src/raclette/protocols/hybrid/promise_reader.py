"""The promises of a committee member, for the node's self-checks: each day's inner engine's, and its log entries."""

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
        if key.startswith(day.RECORD):
            promises = inner.in_record(key[day.PREFIX_BYTES :], value)
            return promises and (InnerPromises(key[: day.PREFIX_BYTES], promises),)
        if key.startswith(log.RECORD):
            header = chain.header(key[len(log.RECORD) :]) or Header.decode(first_strings(value, 1)[0])
            return (_ordered(header),)
        if key.startswith(log.RECORD_SIGNED):
            return (_signed(key[len(log.RECORD_SIGNED) :]),)
        return ()

    def in_message(message: Message) -> Sequence[Promise]:
        if isinstance(message, (Daily, DailyBlock)) and message.inner is not None:
            promises = inner.in_message(message.inner)
            return promises and (InnerPromises(day.prefix_of(message.day, message.election), promises),)
        if isinstance(message, Signed):
            header, signed = chain.header(message.entry.block_hash), _signed(message.entry.block_hash)
            return (signed,) if header is None else (_ordered(header), signed)
        return ()

    return PromiseReader(in_record, in_message)


def _ordered(header: Header) -> VotePromise:
    """Return the promise of a log block in the day that its marks name.

    The slot includes the parent, since a peer's proof may replace a signed one (HYB-28).
    """
    return VotePromise("entry", (header.number, header.nonce, header.mix_hash, header.parent_hash), header.hash)


def _signed(block_hash: bytes) -> VotePromise:
    return VotePromise("signature", (block_hash,), b"")
