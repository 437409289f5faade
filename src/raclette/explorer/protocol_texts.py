"""Texts that the explorer takes from the declaration of the chain's protocol."""

from raclette.protocols import Declaration, declaration_of

# The chain of `raclette dev` has no consensus protocol.
DEV = Declaration(
    description="one process makes every block",
    explanation="One process makes every block, without consensus. This chain is for developing and testing programs.",
)


def declared_by(protocol: str) -> Declaration:
    """Return the declaration of the protocol that a node's consensus state names."""
    return DEV if protocol == "dev" else declaration_of(protocol)
