"""Messages of Mysticeti, in which all replicas' proposals (*vertices*) form a graph that determines the blocks.

`@message` makes a class with an encoding from the fields; the number in `Annotated` is a maximum length. A `Note` is
unsigned. A `Word` is signed and has a `round`; a `BlockWord` also carries a `header` and its transactions.
MYS-n are rules of spec/mysticeti.md.
"""

from typing import Annotated

from raclette.protocols.kit import BlockWord, Hash, Note, Word, message

# Most references in a message. A vertex has one for each replica in the round before, and a few to late vertices.
PARENTS_MAX = 512


@message
class Ref(Note):
    """MYS-5: a reference to a vertex: its round, its author's number, and the digest that was signed."""

    round: int
    author: int
    digest: Hash


@message
class Vertex(BlockWord):
    """MYS-4: a replica's proposal for a round: unexecuted transactions and references to earlier vertices.

    The header holds only the transactions root, author and time. `due` requests a block without transactions.
    """

    parents: Annotated[tuple[Ref, ...], PARENTS_MAX]
    due: bool


@message
class Seal(Word):
    """MYS-6: the block that the sender got by executing the graph. A quorum of SEALs is its certificate."""

    once = False  # a replica may sign several in a round, since each of the round's leaders can yield a block
    number: int
    block_hash: Hash


@message
class Want(Note):
    """MYS-7: request for these vertices and their ancestors from round `since` on."""

    refs: Annotated[tuple[Ref, ...], PARENTS_MAX]
    since: int
