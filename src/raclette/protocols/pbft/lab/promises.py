"""What a PBFT replica must still know after a crash (PBFT-14, PBFT-21, PBFT-41, PBFT-42).

The conformance tests (`exams.engine`) restart an engine from its stored records and then call `remembers`. The rules
are in spec/pbft.md.
"""

from raclette.engine.message import Message
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.messages import Commit, NewView, Prepare, PrePrepare, ViewChange


def remembers(engine: PbftEngine, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    core, vote = engine.core, message.vote if isinstance(message, PrePrepare) else message
    if isinstance(vote, ViewChange):
        return core.view >= vote.view
    if isinstance(vote, NewView):
        # The replica has entered that view (`active`), or has moved on to a later one.
        return (core.view, core.active) >= (vote.view, True)
    # A COMMIT needs a stored prepared certificate of at least its (view, height).
    if isinstance(vote, Commit) and (core.prepared is None or core.prepared.rank < (vote.view, vote.height)):
        return False
    if isinstance(vote, Prepare | Commit):
        # Unless the height is final, both the vote and its block must have survived.
        has_voted = core.voted.get(vote.height) == vote.block_hash and core.chain.block(vote.block_hash) is not None
        return core.view == vote.view and (has_voted or vote.height <= core.final.number)
    return True
