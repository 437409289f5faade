"""RPC method handlers, one module per topic. Their docstrings are the text of docs/reference/rpc.md."""

from collections.abc import Collection

from raclette.rpc.groups import GROUPS, group_of
from raclette.rpc.methods import (
    blocks,
    calls,
    capabilities,
    explorers,
    faucet,
    fees,
    filling,
    logs,
    mining,
    names,
    node,
    otterscan,
    parity,
    pool,
    proofs,
    raclette,
    raw,
    removals,
    state,
    storage,
    subscriptions,
    terms,
    trace_search,
    traces,
    transactions,
    treasury,
)
from raclette.rpc.table import MethodTable


def method_table(groups: Collection[str] = GROUPS) -> MethodTable:
    """Return the table of a node's methods in these groups."""
    table = MethodTable()
    for module in (
        node,
        blocks,
        state,
        calls,
        transactions,
        filling,
        pool,
        fees,
        logs,
        subscriptions,
        traces,
        storage,
        parity,
        trace_search,
        otterscan,
        raw,
        capabilities,
        raclette,
        terms,
        proofs,
        explorers,
        removals,
        treasury,
        names,
        faucet,
        mining,
    ):
        module.register(table)
    if set(groups) != set(GROUPS):  # compiling the groups' patterns takes longer than the rest
        # The operator has disabled these methods by leaving out their groups.
        table.withheld = frozenset(name for name in table.methods if group_of(name) not in groups)
    for name in table.withheld:
        del table.methods[name]
    return table
