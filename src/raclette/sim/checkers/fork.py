"""Types for the search for a fork's culprits, shared by the checker `accountability` and the protocols' forensics."""

from collections.abc import Callable
from dataclasses import dataclass

from raclette.chain.validator_registry import Member
from raclette.primitives.signing import Claim

# One interpretation of a piece of evidence: signatures (claims) of one author that convict it if all are valid.
type Reading = tuple[Claim, ...]


@dataclass(frozen=True)
class Fork:
    """The lowest `height` at which honest nodes finalised different blocks.

    `members` returns the validators and their stakes after the common parent. `honest` has the ids of the nodes that
    follow the protocol and never lose their disk.
    """

    height: int
    members: Callable[[], tuple[Member, ...]]
    honest: frozenset[bytes]
