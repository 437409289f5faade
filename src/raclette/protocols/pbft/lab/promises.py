"""What a PBFT replica must still know after a crash (PBFT-14, PBFT-21, PBFT-41, PBFT-42)."""

from raclette.engine.message import Message
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.messages import Commit, NewView, Prepare, PrePrepare, ViewChange


def remembers(engine: PbftEngine, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    core, vote = engine.core, message.vote if isinstance(message, PrePrepare) else message
    if isinstance(vote, ViewChange):
        return core.view >= vote.view
    if isinstance(vote, NewView):
        return (core.view, core.active) >= (vote.view, True)
    if isinstance(vote, Commit) and (core.prepared is None or core.prepared.rank < (vote.view, vote.height)):
        return False
    if isinstance(vote, Prepare | Commit):
        has_voted = core.voted.get(vote.height) == vote.block_hash and core.chain.block(vote.block_hash) is not None
        return core.view == vote.view and (has_voted or vote.height <= core.final.number)
    return True
