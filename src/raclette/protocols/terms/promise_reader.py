"""The promises of a validator whose set changes, for the node's self-checks: those of each term's instance.

A *promise* is what a stored record or signed message binds a node to, such as a vote. The node compares the two, so
that no vote leaves without its record. Each *term* (period of one validator set) runs its own *instance* of the
protocol, so promises are scoped by that term's key prefix: `RECORDS`, then the *label* that identifies the term.
"""

from collections.abc import Sequence

from raclette.engine.message import Message
from raclette.engine.promises import InnerPromises, Promise, PromiseReader
from raclette.protocols.terms.history import LABEL
from raclette.protocols.terms.instance import RECORDS
from raclette.protocols.terms.messages import Enveloped

_PREFIX_BYTES = len(RECORDS) + LABEL.size


def term_reader(inner: PromiseReader) -> PromiseReader:
    """Wrap the protocol's reader so that it reads all terms. Term 0 has no key prefix and no message envelope."""

    def in_record(key: bytes, value: bytes) -> Sequence[Promise]:
        if key.startswith(RECORDS):
            promises = inner.in_record(key[_PREFIX_BYTES:], value)
            # `InnerPromises` tags the promises with a scope. Promises of different scopes never conflict.
            return promises and (InnerPromises(key[:_PREFIX_BYTES], promises),)
        return inner.in_record(key, value)

    def in_message(message: Message) -> Sequence[Promise]:
        if isinstance(message, Enveloped):
            promises = inner.in_message(message.inner)
            return promises and (InnerPromises(RECORDS + message.term.label, promises),)
        return inner.in_message(message)

    return PromiseReader(in_record, in_message)
