"""Registration of test-only RPC methods under the prefixes of Anvil, Hardhat and Ganache."""

from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from inspect import isawaitable
from typing import Any

from raclette.rpc.table import MethodTable, Parameter, Reads


def register_prefixed(
    table: MethodTable,
    tools: str,
    name: str,
    handler: Callable[..., Any],
    *parameters: Parameter,
    returns: str = "null",
) -> None:
    """Register `TOOL_name` for each prefix in the space-separated `tools`, such as "anvil hardhat".

    If the handler returns None, the `anvil_` method answers null, and the others answer true.
    """
    for tool in tools.split():
        answer = handler if tool == "anvil" else _true_for_none(handler)
        table.add(f"{tool}_{name}", Reads.NODE, *parameters, returns=returns)(answer)


def add_aliases(table: MethodTable) -> None:
    """Alias all `anvil_*` methods as `hardhat_*` and `ganache_*`, which viem's test client uses in those modes."""
    for method in list(table.methods.values()):
        tool, _, name = method.name.partition("_")
        for other in ("hardhat", "ganache") if tool == "anvil" else ():
            alias = f"{other}_{name}"
            table.methods.setdefault(alias, replace(method, name=alias, handler=_true_for_none(method.handler)))


def _true_for_none(handler: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(handler)
    async def answer(*arguments: Any) -> Any:
        result = handler(*arguments)
        result = await result if isawaitable(result) else result
        return True if result is None else result

    return answer
