"""What a replica must still know after a crash, in any protocol built on the base classes of `protocols.kit`.

The conformance tests (`exams.engine`) restart an engine from its stored records and then call `remembers`.
"""

from raclette.engine.message import Message
from raclette.protocols.kit import Replica, Word


def remembers(engine: Replica, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    # Only a signed message (`Word`) of a kind that may be signed just `once` in a round binds its author.
    if not isinstance(message, Word) or not message.once:
        return True
    last = engine.said(type(message))  # the last own word of this kind; its `claim` is its signature
    return last is not None and (last.round > message.round or last.claim == message.claim)
