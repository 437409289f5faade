"""What a senate node must still know after a crash (SENATE-30, SENATE-31).

The conformance tests (`exams.engine`) restart an engine from its stored records and then call `remembers`. The rules
are in spec/senate.md. `word` is the restored voting record: `wrote`, `proposed` and `prepared` are the block hashes of
the node's own candidate, proposal and PREPARE, and `is_over` says that it has sent TIMEOUT for `round`. A message needs
no record once the node has passed its height.
"""

from raclette.engine.message import Message
from raclette.protocols.senate.engine import SenateEngine
from raclette.protocols.senate.messages import Candidate, Commit, Prepare, Proposal, Timeout


def remembers(engine: SenateEngine, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    word, chain = engine.core.work.word, engine.core.chain
    if isinstance(message, Candidate):
        return word.height > message.header.number or word.wrote == message.header.hash
    if isinstance(message, Proposal):
        is_past = (word.height, word.round) > (message.header.number, message.round)
        return is_past or (word.round, word.proposed) == (message.round, message.header.hash)
    if not isinstance(message, Prepare | Commit | Timeout) or word.height > message.height:
        return True
    if isinstance(message, Timeout):
        return (word.round, word.is_over) >= (message.round, True) and word.lock == message.lock
    # A PREPARE or COMMIT needs its block and its round to have survived.
    if chain.block(message.block_hash) is None or word.round < message.round:
        return False
    if isinstance(message, Commit):
        return word.lock is not None and (word.lock.round, word.lock.block_hash) == (message.round, message.block_hash)
    return word.round > message.round or word.prepared == message.block_hash
