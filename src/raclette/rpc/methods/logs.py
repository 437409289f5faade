"""RPC methods for logs and polling filters.

In the handlers, `what` is the parsed log filter (block range, addresses and topics), and `name` is a filter's id.
"""

from typing import Any

from raclette.rpc.errors import server_error
from raclette.rpc.filters import BlockFilter, LogFilter, PendingFilter
from raclette.rpc.logs import SEARCH, Search, check_order, search
from raclette.rpc.parameter_types import HASH, TEXT
from raclette.rpc.table import Context, Finds, MethodTable, Parameter, Reads


async def get_logs(context: Context, what: Search) -> list[Any]:
    """Return matching logs, oldest first. The block range is limited."""
    return await search(context, what)


def new_filter(context: Context, what: Search) -> str:
    """Install a log filter. Filters expire after five minutes without a poll."""
    check_order(what)
    return context.filters.add(LogFilter(context.view, what), context.client)


def new_block_filter(context: Context) -> str:
    """Install a filter for new blocks."""
    return context.filters.add(BlockFilter(context.view), context.client)


def new_pending_filter(context: Context) -> str:
    """Install a filter for transactions that enter this node's mempool."""
    return context.filters.add(PendingFilter(), context.client)


async def filter_changes(context: Context, name: str) -> list[Any]:
    """Return logs or hashes since the last poll. Reorganised logs are repeated with `removed` true."""
    return await context.filters.get(name).changes(context)


async def filter_logs(context: Context, name: str) -> list[Any]:
    """Return all logs that match the filter, as `eth_getLogs` does."""
    installed = context.filters.get(name)
    if not isinstance(installed, LogFilter):
        raise server_error("filter not found")
    return await search(context, installed.what)


def uninstall_filter(context: Context, name: str) -> bool:
    """Remove a filter; return true if it existed."""
    return context.filters.remove(name)


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    some_id = "0x9ce59a13059e417087c02d3236a0b1cc"
    what, name = Parameter("search", SEARCH), Parameter("filter", TEXT, example=some_id)
    add = table.add
    add("eth_getLogs", Finds.LOGS, what, returns="array of logs", example=[])(get_logs)
    add("eth_newFilter", Reads.NODE, what, returns="filter id", example=some_id)(new_filter)
    add("eth_newBlockFilter", Reads.NODE, returns="filter id", example=some_id)(new_block_filter)
    add("eth_newPendingTransactionFilter", Reads.NODE, returns="filter id", example=some_id)(new_pending_filter)
    add("eth_getFilterChanges", Reads.NODE, name, returns="array", example=[HASH.example])(filter_changes)
    add("eth_getFilterLogs", Finds.FILTER_LOGS, name, returns="array of logs", example=[])(filter_logs)
    add("eth_uninstallFilter", Reads.NODE, name, returns="boolean", example=True)(uninstall_filter)
