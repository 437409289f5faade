"""The decorator `signs`, which keeps a command that signs transactions from acting on a node's stale data.

It only sets flags in the command's record (`command_horizon`). `lagging_nodes` does the waiting, and is a separate
module so that --help need not import it. A node's *horizon* is the range of blocks that it has, and a *doubt* is its
report that it cannot tell whether it is up to date.
"""

from collections.abc import Callable
from functools import wraps

from raclette.cli.command_horizon import command_horizon
from raclette.cli.output import errors, readable
from raclette.node.horizon import Horizon


def signs[**P, R](command: Callable[P, R]) -> Callable[P, R]:
    """Make a command wait until its node has caught up before it reads anything, even an account's name.

    The node's doubt is printed at the end, unless the command succeeds and the doubt `is_outdated`: it has ended, or a
    block contains the transaction.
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
