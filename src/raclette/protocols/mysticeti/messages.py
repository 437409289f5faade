"""Mysticeti message types."""

from typing import Annotated

from raclette.protocols.kit import BlockWord, Hash, Note, Word, message

# A vertex refers to one of each replica in the round before, and now and then to some that came late.
PARENTS_MAX = 512


@message
class Ref(Note):
    """MYS-5: a vertex: its round, its author's number, and the digest that was signed."""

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

    once = False
    number: int
    block_hash: Hash


@message
class Want(Note):
    """MYS-7: request for these vertices and their ancestors from round `since` on."""

    refs: Annotated[tuple[Ref, ...], PARENTS_MAX]
    since: int
