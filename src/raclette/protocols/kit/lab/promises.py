"""What a replica of a kit protocol must still know after a crash."""

from raclette.engine.message import Message
from raclette.protocols.kit import Replica, Word


def remembers(engine: Replica, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    if not isinstance(message, Word) or not message.once:
        return True
    last = engine.said(type(message))
    return last is not None and (last.round > message.round or last.claim == message.claim)
