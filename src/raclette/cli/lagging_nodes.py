"""A command's reaction to a node that lags: one that reads warns, and one that signs waits."""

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

# Seconds of a wait that pass without a message, and between two lines of progress without a terminal.
QUIET_S, LINE_S = 1.0, 10.0


async def check_horizon(client: RpcClient) -> None:
    """Ask a node for its horizon, once for each command. Raises as `horizons.caught_up` if the command signs.

    For a command that reads, the question precedes the client's first request: some work needs no node.
    """
    record = command_horizon()
    if client.url in record.asked:
        return
    if record.signs:
        horizon = await _wait(client)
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
            record.is_outdated = not horizon.note
            if horizon.note:
                record.doubted = horizon


async def _ask_and_warn(client: RpcClient, record: CommandHorizon) -> None:
    horizon = await horizons.horizon_of(client)
    record.asked.add(client.url)
    if horizon is not None and horizon.note:
        record.warned = horizon
        warn_of_lag(horizon)


async def _wait(client: RpcClient) -> Horizon | None:
    """Do `horizons.caught_up`, and show its progress."""
    next_line = QUIET_S
    with ExitStack() as stack:
        terminal_line = cache(lambda: stack.enter_context(waiting_line("")))

        def show(horizon: Horizon, waited: float) -> None:
            nonlocal next_line
            if waited < next_line:
                return
            place = f"block {horizon.head:,} of {horizon.highest:,}"
            text = f"the node is behind, at {place}; waiting up to {horizons.CATCH_UP_S:.0f} s for it before signing"
            if (replace := terminal_line()) is not None:
                replace(text)
            else:
                errors.print(text, markup=False, soft_wrap=True)
                next_line += LINE_S

        return await horizons.caught_up(client, show)
