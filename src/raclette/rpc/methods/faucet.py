"""`raclette_faucet`: initial funds for new accounts, paid by the node's operator."""

from typing import Any

from raclette.primitives.errors import Refused
from raclette.rpc.errors import refusal
from raclette.rpc.parameter_types import ADDRESS, QUANTITY, TEXT
from raclette.rpc.table import Context, MethodTable, Parameter, Reads


async def fund(context: Context, address: bytes, amount: int, name: str, request: str) -> dict[str, Any]:
    """Pay from the operator's faucet, limited per request, address and month, day, and requests per client and day.

    A `name` must be free in the directory or belong to the address. A repeat (same address and `request`) returns the
    first transaction with `again` true. Error `reason`s: `no-faucet`, `faucet-request-limit`, `faucet-address-limit`,
    `faucet-client-limit`, `faucet-day-limit`, `faucet-empty`, `faucet-repeated`, `name-taken`.
    """
    try:
        return await context.backend.fund(address, amount, name=name, request=request, client=context.client)
    except Refused as refused:
        raise refusal(refused) from None


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    table.add(
        "raclette_faucet",
        Reads.NODE,
        Parameter("address", ADDRESS),
        Parameter("amount", QUANTITY, about="In wei.", example="0x15af1d78b58c40000"),
        Parameter("name", TEXT, "", about="The name that the account will register.", example="alice"),
        Parameter("request", TEXT, "", about="Idempotency key.", example="first"),
        returns="object",
        example={"hash": "0x" + "ab" * 32, "amount": "0x15af1d78b58c40000", "again": False},
    )(fund)
