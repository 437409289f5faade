"""Handles a node that is behind the chain: a command that reads prints a warning, and a command that signs waits.

`connection` calls this for each connection. A node's *horizon* is the range of blocks that it has. Its `doubt` says why
the node cannot tell whether it is up to date, and its `note` is the warning for users, empty if all is well. What a
command has learnt is stored in its `CommandHorizon`.
"""

from contextlib import ExitStack, suppress
from functools import cache, partial

from raclette.cli.command_horizon import CommandHorizon, command_horizon
from raclette.cli.output import errors
from raclette.cli.progress_bars import waiting_line
from raclette.cli.signing_commands import warn_of_lag
from raclette.node.horizon import Horizon
from raclette.wallet import horizons
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import Unreachable

# Progress is first shown after QUIET_S seconds. Without a terminal, a new line follows every LINE_S seconds.
QUIET_S, LINE_S = 1.0, 10.0


async def check_horizon(client: RpcClient) -> None:
    """Ask a node for its horizon, once for each command. Raises as `horizons.caught_up` if the command signs.

    For a command that reads, the check is deferred until the client's first request, since some work needs no node.
    """
    record = command_horizon()
    if client.url in record.asked:
        return
    if record.signs:
        horizon = await _wait_until_caught_up(client)
        record.asked.add(client.url)
        record.doubted = horizon if horizon is not None and horizon.doubt else None
    else:
        client.before_first_request = partial(_ask_and_warn, client, record)


async def update_doubt(client: RpcClient) -> None:
    """Ask the node of a signing command again: a doubt can begin or end while the command waits."""
    record = command_horizon()
    if not record.signs or client.url not in record.asked:
        return
    with suppress(Unreachable):
        if (horizon := await horizons.horizon_of(client)) is not None:
            record.is_outdated = not horizon.note  # the earlier doubt no longer applies
            if horizon.note:
                record.doubted = horizon


async def _ask_and_warn(client: RpcClient, record: CommandHorizon) -> None:
    horizon = await horizons.horizon_of(client)
    record.asked.add(client.url)
    if horizon is not None and horizon.note:
        record.warned = horizon
        warn_of_lag(horizon)


async def _wait_until_caught_up(client: RpcClient) -> Horizon | None:
    """Wait until the node has caught up, showing the progress, and return its horizon."""
    next_line = QUIET_S
    with ExitStack() as stack:
        # Opens the status line on first use. It returns the function that sets its text, or None without a terminal.
        terminal_line = cache(lambda: stack.enter_context(waiting_line("")))

        def show(horizon: Horizon, waited_s: float) -> None:
            nonlocal next_line
            if waited_s < next_line:
                return
            position = f"block {horizon.head:,} of {horizon.highest:,}"
            text = f"the node is behind, at {position}; waiting up to {horizons.CATCH_UP_S:.0f} s for it before signing"
            if (set_text := terminal_line()) is not None:
                set_text(text)
            else:
                errors.print(text, markup=False, soft_wrap=True)
                next_line += LINE_S

        return await horizons.caught_up(client, show)
