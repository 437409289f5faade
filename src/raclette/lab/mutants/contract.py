"""What a mutant is: the system under test with one known, published bug planted in it.

Planting replaces functions in this process while a `with` block lasts, so the code that runs otherwise knows nothing of
mutants. The hunt is the same with and without a mutant: what catches one must be what guards the real engine.
"""

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass

# A bug outside the protocols has one of these host roles as its `protocol`. It is hunted under each protocol whose
# module `lab.bugs` lists that role in `HOSTS`.
ON_ANY_CHAIN = "<any chain>"  # every replica makes the mistake alike, whatever the protocol is
ON_COMMITTEE = "<committee>"  # hunted with a fixed committee and immediate finality
ON_WORK = "<proof of work>"  # needs branches that are weighed by work
ON_STAKE = "<stake>"  # needs the validator registry


@dataclass(frozen=True)
class Mutant:
    """`id` is unique within a protocol ("P1"); `invariants` are the names of the checkers of which one must fire;
    `source` says where the bug was published; `plant()` makes it so until the context ends; `where` names what it
    replaces ("protocols.committee.Committee.__init__"). `test` names a unit test that fails with the bug, if
    no schedule shows it in the time of a hunt."""

    id: str
    protocol: str
    title: str
    source: str
    invariants: tuple[str, ...]
    plant: Callable[[], AbstractContextManager[None]]
    where: tuple[str, ...] = ()
    test: str = ""
