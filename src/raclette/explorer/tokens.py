"""Lookup of a token's name, symbol, decimals and supply, by calling its contract."""

from collections import OrderedDict
from typing import Any, NamedTuple

from raclette.explorer.known_contracts import printable
from raclette.ledgers.evm.abi import Interface
from raclette.ledgers.evm.contracts import contract_called
from raclette.primitives.errors import DecodeError
from raclette.rpc.errors import RpcError
from raclette.rpc.read_only_calls import prepare_call
from raclette.rpc.table import Context

# The standard token ABI: that of the bundled Token contract, which adds only the common `mint`.
STANDARD_TOKEN_ABI: Interface = contract_called("Token").interface
# Most answers cached, up to four for a contract.
KNOWN_MAX = 10_000
# Most characters shown of a symbol, and most decimals accepted (10**77 still fits in 256 bits).
SYMBOL_MAX, DECIMALS_MAX = 16, 77
# Gas limit of each call.
CALL_GAS_LIMIT = 100_000


class Token(NamedTuple):
    """A token's unit: 12345 with two decimals is 123.45 `symbol`."""

    symbol: str
    decimals: int


class TokenProfile(NamedTuple):
    """What a contract says about its token; empty or None where it does not answer. NFTs have no `decimals`."""

    name: str
    symbol: str
    decimals: int | None
    supply: int | None


class TokenCache:
    """Cache of the values that token contracts return.

    A value is valid for one head block only, since a proxy contract or another branch can return a different one.
    """

    def __init__(self) -> None:
        # (contract, function name) -> (hash of the head at the call, returned value or None)
        self._answers: OrderedDict[tuple[bytes, str], tuple[bytes, Any]] = OrderedDict()

    def cached(self, address: bytes) -> Token | None:
        """Return the last result of `of` without calling the contract."""
        _, symbol = self._answers.get((address, "symbol"), (b"", None))
        _, decimals = self._answers.get((address, "decimals"), (b"", None))
        return _unit(symbol, decimals)

    async def of(self, context: Context, address: bytes) -> Token | None:
        """Return a contract's token unit, or None if it is not a token."""
        symbol = await self._cached_call(context, address, "symbol")
        return None if symbol is None else _unit(symbol, await self._cached_call(context, address, "decimals"))

    async def profile(self, context: Context, address: bytes) -> TokenProfile:
        """Return a token's name, unit and current supply."""
        token = await self.of(context, address)
        name, symbol, supply = [
            await self._cached_call(context, address, one) for one in ("name", "symbol", "totalSupply")
        ]
        return TokenProfile(name or "", (symbol or "")[:SYMBOL_MAX], token.decimals if token else None, supply)

    async def _cached_call(self, context: Context, address: bytes, function: str) -> Any:
        head = context.view.head.hash
        cached_head, answer = self._answers.get((address, function), (b"", None))
        if cached_head != head:
            answer = await _call_getter(context, address, function)
            # Invisible characters can reverse the text direction and spoof another symbol.
            answer = printable(answer) if isinstance(answer, str) else answer
            self._answers[address, function] = head, answer
            if len(self._answers) > KNOWN_MAX:
                self._answers.popitem(last=False)
        return answer


def _unit(symbol: str | None, decimals: int | None) -> Token | None:
    if symbol is None or decimals is None or decimals > DECIMALS_MAX:
        return None
    return Token(symbol[:SYMBOL_MAX], decimals)


async def _call_getter(context: Context, address: bytes, function: str) -> Any:
    """Call a function without arguments at the head; return None if that fails."""
    fields = {"to": address, "input": STANDARD_TOKEN_ABI.call(function), "gas": CALL_GAS_LIMIT}
    try:
        call = await prepare_call(context, fields, context.view.head, accounts={}, block={})  # no overrides
        result = await call.ask()
        return STANDARD_TOKEN_ABI.answer(function, result.output) if result.succeeded else None
    except RpcError, DecodeError:
        return None
