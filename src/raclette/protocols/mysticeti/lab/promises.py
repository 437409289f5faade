"""What a Mysticeti replica must still know after a crash: its last vertex and that vertex's parents (MYS-41).

The conformance tests (`exams.engine`) restart an engine from its stored records and then call `remembers`. A *vertex*
is a replica's proposal for one round, which refers to earlier ones. The rule is in spec/mysticeti.md.
"""

from raclette.engine.message import Message
from raclette.protocols.kit.lab import promises
from raclette.protocols.mysticeti.engine import MysticetiEngine
from raclette.protocols.mysticeti.messages import Vertex


def remembers(engine: MysticetiEngine, message: Message) -> bool:
    """Return whether a restarted engine is bound by the last message that it signed before the crash."""
    graph, parents = engine.graph, message.parents if isinstance(message, Vertex) else ()
    # Vertices of rounds up to `horizon` have been garbage-collected, and need not survive.
    has_parents = all(ref.digest in graph.vertices or ref.round <= graph.horizon for ref in parents)
    return has_parents and promises.remembers(engine, message)
