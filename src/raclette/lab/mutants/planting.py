"""Installation and removal of bugs by monkey-patching.

A mutant is a few `Swap`s, each replacing a function or method. Caches are cleared on entry and exit, so that results
computed with the bug are never used without it, or the reverse.

The bugs test whether randomised fault testing finds them. A *checker* watches one invariant during a run; `SAFETY`,
`PROGRESS` and `RULES` group checkers' names for use as a mutant's `invariants`.
"""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from types import ModuleType
from typing import Any, NamedTuple

from raclette.lab.mutants.contract import Mutant
from raclette.ledgers.poll.secret.claims import VERDICTS
from raclette.node.consensus.self_checks import SelfChecks
from raclette.protocols.nakamoto import medians, rules

# Functions that clear those caches of the code under test that outlive a node and that a planted bug can affect.
MEMOS: tuple[Callable[[], None], ...] = (medians._medians.clear, rules.rules_of.cache_clear, VERDICTS.clear)

# The checkers that fire when two honest replicas disagree, or do something that leads to disagreement.
SAFETY = (
    "agreement",
    "finality-kept",
    "certificates",
    "view-base",
    "view-quorum",
    "new-views",
    "broken-chain",
    "equivocation",
    "evidence",
    "accountability",
    "no-false-accusation",
    "no-honest-ban",
    "true-signatures",
    "validity",
    "one-verdict",
)
# The checkers that fire when honest replicas make no progress, or need unbounded time or memory for it.
PROGRESS = ("liveness", "pace", "progress", "bounded-views", "left-behind", "livelock", "memory")
# Checkers of a ledger's own rules, which fire before the supply audit.
RULES = ("ledger-form", "ledger-admission", "ledger-execution", "ledger-state", "ledger-pool")


class Swap(NamedTuple):
    """Replacement of the attribute `name` of `owner` (a class or module) by `value`."""

    owner: type | ModuleType
    name: str
    value: Any

    @property
    def where(self) -> str:
        """Dotted path of the replaced name."""
        owner = self.owner
        path = owner.__name__ if isinstance(owner, ModuleType) else f"{owner.__module__}.{owner.__qualname__}"
        return f"{path.removeprefix('raclette.')}.{self.name}"


@contextmanager
def swapped(*swaps: Swap, memos: tuple[Callable[[], None], ...] = MEMOS) -> Iterator[None]:
    """Apply the swaps inside the context, calling `memos` on entry and exit.

    Raises AttributeError, with nothing changed, if an owner does not itself define the replaced name.
    """
    originals = [
        vars(swap.owner)[swap.name] if swap.name in vars(swap.owner) else _raise_missing(swap) for swap in swaps
    ]
    _call_all(memos)
    try:
        for swap in swaps:
            setattr(swap.owner, swap.name, swap.value)
        yield
    finally:
        for swap, original in zip(swaps, originals, strict=True):
            setattr(swap.owner, swap.name, original)
        _call_all(memos)


def do_nothing(*_: object) -> None:
    """Replace a method that checks or acts."""


def without_self_checks() -> AbstractContextManager[None]:
    """Turn off the node's checks of its engine's output, so that a planted bug shows its consequences."""
    return swapped(*(Swap(SelfChecks, name, lambda checks, effects: None) for name in ("check", "check_flushed")))


def _call_all(actions: tuple[Callable[[], None], ...]) -> None:
    for action in actions:
        action()


def _raise_missing(swap: Swap) -> Any:
    raise AttributeError(f"{swap.where} does not exist: cannot plant the bug")


def mutant(
    id: str,
    protocol: str,
    title: str,
    *,
    source: str,
    invariants: tuple[str, ...],
    swaps: tuple[Swap, ...],
    memos: tuple[Callable[[], None], ...] = (),
    test: str = "",
    no_effect: str = "",
) -> Mutant:
    """Build a mutant from swaps. `memos` clear the bug's own caches; `Mutant` explains the other arguments."""
    where = tuple(swap.where for swap in swaps)
    plant = partial(swapped, *swaps, memos=(*MEMOS, *memos))
    return Mutant(id, protocol, title, source, invariants, plant, where, test, no_effect=no_effect)


def with_quorum(committee: Any, quorum: int, action: Callable[[], Any]) -> Any:
    """Return the result of `action` with the committee's quorum temporarily replaced."""
    original, committee.quorum = committee.quorum, quorum
    try:
        return action()
    finally:
        committee.quorum = original
