"""What the running command has learnt of its node's horizon. Its JSON and its exported files carry that."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from raclette.node.horizon import Horizon


@dataclass
class CommandHorizon:
    """Whether the command `signs`, the nodes that it has `asked`, and the horizon that it has `warned` of.

    `doubted` is a horizon with a doubt, of which a signing command warns at its end. A command that succeeds omits
    that warning if the doubt `is_outdated`: it has ended, or a block has the command's transaction.
    """

    signs: bool = False
    asked: set[str] = field(default_factory=set)
    warned: Horizon | None = None
    doubted: Horizon | None = None
    is_outdated: bool = False


# Tasks get a copy of the context, and share the record.
_current: ContextVar[CommandHorizon] = ContextVar("command's horizon")


@contextmanager
def own_horizon() -> Iterator[None]:
    """Give a command its own record, also inside the console."""
    outer = _current.set(CommandHorizon())
    try:
        yield
    finally:
        _current.reset(outer)


def command_horizon() -> CommandHorizon:
    """Return the running command's record; outside a command, a new one."""
    return _current.get(None) or CommandHorizon()


def lag_notes() -> list[str]:
    """Return the note that the command's files must carry, if there is one."""
    return [] if (horizon := command_horizon().warned) is None else [horizon.note]


def with_horizon(answer: Any, *, has_own_keys: bool = False) -> Any:
    """Add `horizon` to an object, or to each object of a list, if the command has warned of it.

    If users choose the keys (`has_own_keys`), programs iterate over them. Only an answer that is known to be old is
    then changed.
    """
    horizon = command_horizon().warned
    if horizon is None or (has_own_keys and not horizon.is_behind):
        return answer

    def marked(value: Any) -> Any:
        return {**value, "horizon": value.get("horizon", horizon.to_json())} if isinstance(value, Mapping) else value

    return [marked(value) for value in answer] if isinstance(answer, (list, tuple)) else marked(answer)
