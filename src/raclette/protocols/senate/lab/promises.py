"""What a senate node must still know after a crash (SENATE-30, SENATE-31).

The conformance tests (`exams.engine`) restart an engine from its stored records and then call `remembers`. The rules
are in spec/senate.md. `record` is the restored voting record: `wrote`, `proposed` and `prepared` are the block hashes
of the node's own candidate, proposal and PREPARE, and `is_over` says that it has sent TIMEOUT for `round`. A message
needs no record once the node has passed its height.
"""

from raclette.engine.message import Message
from raclette.protocols.senate.engine import SenateEngine
from raclette.protocols.senate.messages import Candidate, Commit, Prepare, Proposal, Timeout


def remembers(engine: SenateEngine, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    record, chain = engine.core.work.record, engine.core.chain
    if isinstance(message, Candidate):
        return record.height > message.header.number or record.wrote == message.header.hash
    if isinstance(message, Proposal):
        is_past = (record.height, record.round) > (message.header.number, message.round)
        return is_past or (record.round, record.proposed) == (message.round, message.header.hash)
    if not isinstance(message, Prepare | Commit | Timeout) or record.height > message.height:
        return True
    if isinstance(message, Timeout):
        return (record.round, record.is_over) >= (message.round, True) and record.lock == message.lock
    # A PREPARE or COMMIT needs its block and its round to have survived.
    if chain.block(message.block_hash) is None or record.round < message.round:
        return False
    if isinstance(message, Commit):
        return record.lock is not None and (record.lock.round, record.lock.block_hash) == (
            message.round,
            message.block_hash,
        )
    return record.round > message.round or record.prepared == message.block_hash
