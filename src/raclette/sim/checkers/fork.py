"""Types for a fork of final blocks and for readings of evidence."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeAlias

from raclette.chain.validator_registry import Member
from raclette.primitives.signing import Claim

# One way to read a piece of evidence: claims of one author that convict it if all of them hold.
Reading: TypeAlias = tuple[Claim, ...]


@dataclass(frozen=True)
class Fork:
    """The lowest `height` at which honest nodes finalised different blocks.

    `members` reads the members and stakes after the common parent. `honest` has the ids of the nodes that follow the
    protocol and never lose their disk.
    """

    height: int
    members: Callable[[], tuple[Member, ...]]
    honest: frozenset[bytes]
