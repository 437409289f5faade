"""Definition of a mutant: the system under test with one known bug planted in it.

Planting replaces functions in this process inside a `with` block, so production code has no hooks for mutants. The hunt
runs the same checks with and without a mutant.

The *hunt* is Raclette's randomised fault testing: each seed gives one *schedule* of faults, and named *checkers* watch
the invariants during its run.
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
    """A known bug, which the context manager `plant()` installs.

    `id` is unique within a protocol ("P1"). One of the checkers in `invariants` must fire. `source` is where the bug
    was published; `where` names the replaced code. `test` names a unit test that fails with the bug, if no schedule
    shows it within the time of a hunt. `ledger` names the ledger whose seeds a hunt needs, if ordinary ones lack it.
    `no_effect` says why no run can show the bug, such as another mechanism that does the same work.
    """

    id: str
    protocol: str
    title: str
    source: str
    invariants: tuple[str, ...]
    plant: Callable[[], AbstractContextManager[None]]
    where: tuple[str, ...] = ()
    test: str = ""
    ledger: str = ""
    no_effect: str = ""

    @property
    def is_hunted(self) -> bool:
        """Whether a hunt must catch the bug."""
        return not (self.test or self.no_effect)
