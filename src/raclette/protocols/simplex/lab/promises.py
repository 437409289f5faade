"""What a Simplex replica must still know after a crash (SIM-14, SIM-41, SIM-42)."""

from raclette.engine.message import Message
from raclette.protocols.simplex.engine import SimplexEngine
from raclette.protocols.simplex.messages import Proposal, Vote
from raclette.protocols.simplex.statements import Phase


def remembers(engine: SimplexEngine, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    core, vote = engine.core, message.vote if isinstance(message, Proposal) else message
    if not isinstance(vote, Vote) or vote.iteration <= core.final_iteration:
        return True
    said = core.promises
    if vote.phase is Phase.FINALIZED:
        return said.iteration > vote.iteration and vote.iteration in core.notarized
    if said.iteration != vote.iteration:
        return said.iteration > vote.iteration
    if vote.phase is Phase.DUMMY:
        return said.dummied
    return said.voted == vote.block_hash and core.chain.block(vote.block_hash) is not None
