"""What a HotStuff-2 replica must still know after a crash: its messages, and the lock of its vote (HS-12).

The conformance tests (`exams.engine`) restart an engine from its stored records and then call `remembers`. The rule is
in spec/hotstuff.md.
"""

from raclette.engine.message import Message
from raclette.protocols.hotstuff.engine import HotStuffEngine
from raclette.protocols.hotstuff.messages import Vote
from raclette.protocols.kit.lab import promises


def remembers(engine: HotStuffEngine, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    # `certificates` is keyed by view, and `below` is the view of the certificate that the voted proposal extends.
    is_locked = not isinstance(message, Vote) or max(engine.certificates, default=0) >= message.below
    return is_locked and promises.remembers(engine, message)
