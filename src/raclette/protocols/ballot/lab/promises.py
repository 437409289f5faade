"""Test of what a `ballot` voter must still know after a crash: its vote, and the block that it voted for.

The rules are BAL-16 and BAL-38 of spec/ballot.md.
"""

from raclette.engine.message import Message
from raclette.protocols.ballot.engine import Ballot
from raclette.protocols.ballot.messages import Vote


def remembers(engine: Ballot, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    # Only votes bind, and only above `core.final`, the height of the last final block.
    if not isinstance(message, Vote) or message.height <= engine.core.final:
        return True
    # `_own_votes` has the votes restored from disk: height -> round -> block hash.
    has_voted = engine.voter._own_votes.get(message.height, {}).get(message.round) == message.block_hash
    return has_voted and engine.core.chain.block(message.block_hash) is not None
