"""What a Simplex replica must still know after a crash (SIM-14, SIM-41, SIM-42).

The conformance tests (`exams.engine`) restart an engine from its stored records and then call `remembers`. The rules
are in spec/simplex.md.
"""

from raclette.engine.message import Message
from raclette.protocols.simplex.engine import SimplexEngine
from raclette.protocols.simplex.messages import Proposal, Vote
from raclette.protocols.simplex.statements import Phase


def remembers(engine: SimplexEngine, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    core, vote = engine.core, message.vote if isinstance(message, Proposal) else message
    if not isinstance(vote, Vote) or vote.iteration <= core.final_iteration:
        return True
    record = core.promises  # the restored iteration, and the replica's own votes in it
    if vote.phase is Phase.FINALIZED:
        # After FINALIZE the replica must have left the iteration, and still hold the block's certificate.
        return record.iteration > vote.iteration and vote.iteration in core.notarized
    if record.iteration != vote.iteration:
        return record.iteration > vote.iteration
    if vote.phase is Phase.DUMMY:
        return record.dummied  # it knows that it timed out and voted for the dummy block
    return record.voted == vote.block_hash and core.chain.block(vote.block_hash) is not None
