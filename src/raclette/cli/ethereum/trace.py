"""Command `raclette contract trace`: a transaction's calls or opcodes as text."""

from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli.accounts.transaction import EXAMPLE_HASH, Hash, read_hash
from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.ethereum.call_tree import TracePrinter, walk
from raclette.cli.output import Json, console, one_line_errors, print_json
from raclette.cli.shared_options import DEFAULT_RPC, Folder, Rpc
from raclette.ledgers.evm.compiled import load_contract, load_interface
from raclette.ledgers.evm.contracts import NAMES
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.rpc_errors import RpcError

_CALL_TRACER = {"tracer": "callTracer", "tracerConfig": {"withLog": True}}
_INDENT = "  "


@examples(
    f"raclette contract trace {EXAMPLE_HASH}",
    f"raclette contract trace {EXAMPLE_HASH} --abi out/Vault.sol/Vault.json",
    f"raclette contract trace {EXAMPLE_HASH} --steps --json",
)
@one_line_errors
def trace(
    transaction: Hash,
    steps: Annotated[
        bool, typer.Option("--steps", help="Show each opcode instead, with its gas and the stack.")
    ] = False,
    abi: Annotated[
        list[str] | None,
        typer.Option("--abi", help="A contract's compiled file, as for `raclette contract deploy`; repeatable."),
    ] = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Show a transaction's calls with their arguments, gas and failure reasons."""
    transaction_hash = read_hash(transaction)
    contracts = [load_interface(file) for file in abi or ()] + [load_contract(name) for name in NAMES]

    async def work(client: RpcClient) -> tuple[Any, dict[str, str]]:
        try:
            result = await client.call("debug_traceTransaction", transaction_hash, {} if steps else _CALL_TRACER)
        except RpcError as error:
            if await client.call("eth_getTransactionByHash", transaction_hash) is None:
                raise
            raise RpcError(error.code, f"{error}; see `raclette chain tx {transaction_hash}`") from None
        called = [] if steps or json else list(dict.fromkeys(call["to"] for _, call in walk(result) if "to" in call))
        codes = await client.batch([("eth_getCode", (address, "latest")) for address in called]) if called else []
        return result, dict(zip(called, map(str, codes), strict=True))

    result, codes = at_node(rpc, work)
    if json:
        print_json(result)
    elif steps:
        console.out("\n".join(_step_lines(result)), highlight=False)
    else:
        TracePrinter(contracts, codes, _account_names(wallet)).print_trace(result)


def _account_names(wallet: Path | None) -> dict[str, str]:
    return {f"0x{account.address.hex()}": account.name for account in Wallet(wallet).accounts()}


def _step_lines(result: dict[str, Any]) -> Iterator[str]:
    yield f"{'gas':>10} {'cost':>8}  {'at':>5} instruction, and the stack from its top"
    for step in result["structLogs"]:
        stack = " ".join(reversed(step["stack"]))
        indent = _INDENT * (step["depth"] - 1)
        yield f"{step['gas']:>10,} {step['gasCost']:>8,}  {step['pc']:>5} {indent}{step['op']:<14} {stack}".rstrip()
        if "error" in step:
            yield f"{'':>27}{indent}{step['error']}"
    yield f"{'failed' if result['failed'] else 'done'}, {result['gas']:,} gas"
