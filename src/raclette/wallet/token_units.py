"""Formats token amounts with the symbol and decimals that their contract reports.

Any contract can claim any symbol, so the text always includes the contract's address.
"""

from typing import Any, NamedTuple

from raclette.ledgers.evm.abi import decode
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import keccak256
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import RpcError

# Maximum characters shown of a symbol, and maximum decimals: 10**77 is the largest power of ten in a uint256.
SYMBOL_MAX, DECIMALS_MAX = 16, 77
# Gas limit of each call.
GAS = 100_000


class TokenUnit(NamedTuple):
    """A token's unit: 12345 with two decimals is 123.45 `symbol`."""

    symbol: str
    decimals: int


async def unit_of(client: RpcClient, token: str) -> TokenUnit | None:
    """Ask a contract for its unit at the head; return None if it states none, or the node does not call it."""

    async def call_getter(signature: bytes, abi_type: str) -> Any:
        fields = {"to": token, "data": "0x" + keccak256(signature)[:4].hex(), "gas": hex(GAS)}
        return decode([abi_type], bytes.fromhex((await client.call("eth_call", fields, "latest"))[2:]))[0]

    try:
        symbol, decimals = await call_getter(b"symbol()", "string"), await call_getter(b"decimals()", "uint8")
    except RpcError, DecodeError:
        return None
    shown = "".join(letter for letter in symbol if letter.isprintable() and letter != '"')
    return TokenUnit(shown[:SYMBOL_MAX], decimals) if decimals <= DECIMALS_MAX else None


def show_tokens(amount: int, token: str, token_id: str | None, unit: TokenUnit | None) -> str:
    """Format an amount of a token's smallest units, followed by the token's address."""
    if token_id is not None:
        return f"{amount} of #{token_id} of {token}"
    if unit is None:
        return f"{amount} units of {token}"
    whole, rest = divmod(amount, 10**unit.decimals)
    figure = f"{whole}.{rest:0{unit.decimals}d}".rstrip("0") if rest else str(whole)
    return f'{figure} "{unit.symbol}" {token}'
