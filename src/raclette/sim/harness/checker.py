"""Base class of the invariants that watch a consensus engine's events and effects, and their exception.

An invariant runs in two kinds of simulation: in a *world of engines* (`harness.world`), which has no ledger, gossip or
sync, and on *whole nodes* (`sim.checkers.engine_invariants`). An *instance* is one running engine, a `Replica`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING, ClassVar

from raclette.chain.block import Block
from raclette.engine.effects import Effect
from raclette.engine.events import Event
from raclette.engine.message import Message
from raclette.primitives.signing import Claim

if TYPE_CHECKING:
    from raclette.sim.harness.replica import Replica

_omitted: ContextVar[frozenset[str]] = ContextVar("omitted", default=frozenset())


@contextmanager
def omitting(names: Iterable[str]) -> Iterator[None]:
    """Make `Violation.report` ignore the named invariants, and no others, inside the `with` block."""
    token = _omitted.set(frozenset(names))
    try:
        yield
    finally:
        _omitted.reset(token)


def is_omitted(name: str) -> bool:
    """Return whether the current run leaves out this invariant."""
    return name in _omitted.get()


class Violation(AssertionError):
    """Failure of the invariant `checker`. `node` is the replica's number, -1 for the whole world.

    `witnesses` are the signatures that show it, if the checker knows them.
    """

    def __init__(self, checker: str, detail: str, node: int = -1, witnesses: tuple[Claim, ...] = ()) -> None:
        super().__init__(f"{checker}: {detail}")
        self.checker = checker
        self.detail = detail
        self.node = node
        self.witnesses = witnesses

    def report(self) -> None:
        """Raise this violation, unless the run leaves its invariant out."""
        if not is_omitted(self.checker):
            raise self


class Checker:
    """Invariant around an engine; its hooks raise Violation.

    A whole node calls only the hooks that a subclass overrides, and does so before it carries out the event's effects.
    """

    # True if all whole nodes of a run must share one checker object, as the replicas of an engine world do.
    shared: ClassVar[bool] = False
    # True on whole nodes, which call `sample`. Elsewhere `after` must do that work itself.
    sampled = False

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Check an event of any instance, Byzantine ones included, and its effects."""

    def booted(self, replica: Replica, records: Mapping[bytes, bytes]) -> None:
        """Note the records from which an instance's engine was created. Only worlds of engines call this."""

    def interrupted(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        """Check an event that a crash cuts short, in place of `after`. Only worlds of engines call this."""

    def said(self, replica: Replica, message: Message) -> None:
        """Check a message that an honest instance sends, before any loss."""

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        """Check a block that an honest instance finalised."""

    def sample(self, replica: Replica) -> None:
        """Check the state of an honest whole node between events: once a virtual second, and at the end."""
