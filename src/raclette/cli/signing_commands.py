"""The declaration that a command signs. It is apart from `lagging_nodes`, which help need not import."""

from collections.abc import Callable
from functools import wraps
from typing import ParamSpec, TypeVar

from raclette.cli.command_horizon import command_horizon
from raclette.cli.output import errors, readable
from raclette.node.horizon import Horizon
from raclette.primitives.errors import RacletteError

P = ParamSpec("P")
R = TypeVar("R")


def signs(command: Callable[P, R]) -> Callable[P, R]:
    """Declare that a command signs: it then reads nothing from a node that is behind, not even a name."""

    @wraps(command)
    def signing(*args: P.args, **kwargs: P.kwargs) -> R:
        require_current_node()
        try:
            return command(*args, **kwargs)
        except RacletteError:
            if (doubted := command_horizon().doubted) is not None:
                warn_of_lag(doubted)
            raise

    return signing


def require_current_node() -> None:
    """Make the command's next connection wait until its node is not behind."""
    record = command_horizon()
    record.signs = True
    record.asked.clear()


def warn_of_lag(horizon: Horizon) -> None:
    """Print the horizon's note on standard error."""
    errors.print(f"warning: {readable(horizon.note)}", markup=False, soft_wrap=True)
