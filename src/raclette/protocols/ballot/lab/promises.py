"""What a ballot voter must still know after a crash: its vote and the candidate (BAL-16, BAL-38)."""

from raclette.engine.message import Message
from raclette.protocols.ballot.engine import Ballot
from raclette.protocols.ballot.messages import Vote


def remembers(engine: Ballot, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    if not isinstance(message, Vote) or message.height <= engine.core.final:
        return True
    has_voted = engine.voter._own.get(message.height, {}).get(message.round) == message.block_hash
    return has_voted and engine.core.chain.block(message.block_hash) is not None
