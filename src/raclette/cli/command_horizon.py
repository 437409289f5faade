"""Per-command record of whether the node's data is up to date, so that JSON and exported files can carry a warning.

A node's *horizon* is the range of blocks that it has. The node is *behind* if it knows of later blocks, and has a
*doubt* if it cannot tell whether later blocks exist, or cannot get them. `lagging_nodes` fills the record.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from raclette.node.horizon import Horizon


@dataclass
class CommandHorizon:
    """What the running command knows about its node's lag."""

    # Whether the command signs a transaction. It then waits for a node that is behind.
    signs: bool = False
    # The URLs of the nodes that have already been asked for their horizon.
    asked: set[str] = field(default_factory=set)
    # The horizon about which a warning has been printed.
    warned: Horizon | None = None
    # A horizon with a doubt. A signing command warns about it when it ends.
    doubted: Horizon | None = None
    # Whether the doubt no longer matters, because it has ended or a block contains the command's transaction. A command
    # that succeeds then omits the warning.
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
    """Add the key `horizon` to a JSON object, or to each object of a list, if the command has warned of a lag.

    `has_own_keys` means that the object's keys are user data, such as account names. Programs iterate over such keys,
    so the extra key is added only if the node is known to be behind, not for a mere doubt.
    """
    horizon = command_horizon().warned
    if horizon is None or (has_own_keys and not horizon.is_behind):
        return answer

    def marked(value: Any) -> Any:
        return {**value, "horizon": value.get("horizon", horizon.to_json())} if isinstance(value, Mapping) else value

    return [marked(value) for value in answer] if isinstance(answer, (list, tuple)) else marked(answer)
