"""The declaration that a command signs. It is apart from `lagging_nodes`, which help need not import."""

from collections.abc import Callable
from functools import wraps
from typing import ParamSpec, TypeVar

from raclette.cli.command_horizon import command_horizon
from raclette.cli.output import errors, readable
from raclette.node.horizon import Horizon

P = ParamSpec("P")
R = TypeVar("R")


def signs(command: Callable[P, R]) -> Callable[P, R]:
    """Declare that a command signs: it then reads nothing from a node that is behind, not even a name.

    Unless it succeeds with a block, it prints its node's doubt.
    """

    @wraps(command)
    def signing(*args: P.args, **kwargs: P.kwargs) -> R:
        require_current_node()
        try:
            result = command(*args, **kwargs)
        except BaseException:
            warn_of_doubt()
            raise
        if not command_horizon().is_outdated:
            warn_of_doubt()
        return result

    return signing


def require_current_node() -> None:
    """Make the command's next connection wait until its node is not behind."""
    record = command_horizon()
    record.signs = True
    record.asked.clear()


def warn_of_doubt() -> None:
    """Print the doubt of a signing command's node, once. JSON that is printed afterwards carries the horizon."""
    record = command_horizon()
    if record.doubted is not None and (record.warned is None or record.warned.note != record.doubted.note):
        record.warned = record.doubted
        warn_of_lag(record.doubted)


def warn_of_lag(horizon: Horizon) -> None:
    """Print the horizon's note on standard error."""
    errors.print(f"warning: {readable(horizon.note)}", markup=False, soft_wrap=True)
