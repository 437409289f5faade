"""Shortcuts past web3.py's default middleware and formatters, for requests on which they have little effect.

By default web3.py asks for the chain id twice per call, and for two blocks per transaction: more than half of a test
suite's requests. Each shortcut handles the ordinary case and leaves all others, with their errors, to web3.py.
This module uses private names of web3.py: import it only through `provider`, which works without it.
"""

import re
from collections.abc import Callable
from functools import lru_cache, partial
from typing import Any, NamedTuple

from web3 import Web3, middleware
from web3._utils.method_formatters import get_request_formatters
from web3.eth import Eth
from web3.main import get_default_modules
from web3.manager import RequestManager
from web3.method import Method
from web3.middleware.gas_price_strategy import validate_transaction_params

Request = Callable[[str, Any], Any]

_SEND, _ESTIMATE = "eth_sendTransaction", "eth_estimateGas"
# Methods whose first parameter is a transaction.
_TRANSACTION_METHODS = frozenset({_SEND, _ESTIMATE, "eth_call", "eth_createAccessList"})
_BLOCK_METHODS = frozenset({"eth_getBlockByHash", "eth_getBlockByNumber"})
_ADDRESS_FIELDS, _ADDRESS = ("from", "to"), re.compile(r"0x[0-9a-fA-F]{40}")
_BYTES = re.compile(r"0x(?:[0-9a-f]{2})*+")
_is_checksummed = lru_cache(1_024)(Web3.is_checksum_address)
# What web3.py adds to an estimate.
_GAS_BUFFER = 100_000


class _Layer(NamedTuple):
    """What a shortcut needs in order to stand in for one default middleware."""

    web3: Web3
    through: Request  # sends a request through this middleware
    past: Request  # skips this middleware, and calls the next one
    gas_limit: Callable[[], int]  # returns the newest block's gas limit


def _transaction_in(method: str, params: Any) -> dict[str, Any] | None:
    return params[0] if method in _TRANSACTION_METHODS and params and type(params[0]) is dict else None


def _validate(layer: _Layer, method: str, params: Any) -> Any:
    """Ask for the chain id only if the transaction names one. Blocks and non-dict transactions are still validated."""
    fields = _transaction_in(method, params)
    is_needed = (method in _TRANSACTION_METHODS | _BLOCK_METHODS) if fields is None else "chainId" in fields
    return (layer.through if is_needed else layer.past)(method, params)


def _resolve_names(layer: _Layer, method: str, params: Any) -> Any:
    """Skip the search for ENS names in a transaction between addresses."""
    fields = _transaction_in(method, params)
    is_needed = fields is None or not all(
        _ADDRESS.fullmatch(str(fields[key])) for key in fields.keys() & _ADDRESS_FIELDS
    )
    return (layer.through if is_needed else layer.past)(method, params)


def _fill_gas_price(layer: _Layer, method: str, params: Any) -> Any:
    """Ask for the newest block only if the transaction has a tip, to which its base fee may be added."""
    fields = _transaction_in(method, params)
    if method != _SEND or fields is None or "maxPriorityFeePerGas" in fields:
        return layer.through(method, params)
    # The empty dict stands for the newest block, which is not read without a tip.
    return layer.past(method, (validate_transaction_params(fields, {}, layer.web3.eth.generate_gas_price(fields)),))


def _fill_gas(layer: _Layer, method: str, params: Any) -> Any:
    """Take the gas limit from the chain instead of asking for the newest block."""
    fields = _transaction_in(method, params)
    if method != _SEND or fields is None or "gas" in fields:
        return layer.through(method, params)
    gas, limit = layer.web3.eth.estimate_gas(dict(fields)), layer.gas_limit()
    if gas > limit:
        return layer.through(method, params)  # web3.py raises its own error
    return layer.past(method, ({**fields, "gas": hex(min(limit, gas + _GAS_BUFFER))},))


_SHORTCUTS = {
    middleware.ValidationMiddleware: _validate,
    middleware.ENSNameToAddressMiddleware: _resolve_names,
    middleware.GasPriceStrategyMiddleware: _fill_gas_price,
    middleware.BufferedGasEstimateMiddleware: _fill_gas,
}
# Outermost first. Any other middleware may depend on the requests that the shortcuts omit.
DEFAULT_LAYERS = tuple(layer for layer, _ in RequestManager.get_default_middleware())


def with_shortcuts(web3: Web3, request: Request, gas_limit: Callable[[], int]) -> Request:
    """Wrap `request` in the default middleware, as web3.py's `combine_middleware` does."""
    for layer in reversed(DEFAULT_LAYERS):
        through, shortcut = layer(web3).wrap_make_request(request), _SHORTCUTS.get(layer)
        request = through if shortcut is None else partial(shortcut, _Layer(web3, through, request, gas_limit))
    return request


def _is_ordinary(name: str, value: Any) -> bool:
    """Return whether web3.py accepts the field, and changes it at most from an integer to hexadecimal."""
    if type(value) is int:
        return name in ("value", "gas") and value >= 0
    if type(value) is not str:
        return False
    return bool(_BYTES.fullmatch(value) if name == "data" else name in _ADDRESS_FIELDS and _is_checksummed(value))


def _format(method: str, params: Any) -> Any:
    """Format an ordinary transaction directly: web3.py computes each address's checksum three times."""
    fields, rest = _transaction_in(method, params), tuple(params[1:])
    if (
        fields is None
        or rest not in ((), ("latest",))
        or not all(map(_is_ordinary, fields, fields.values(), strict=True))
    ):
        return get_request_formatters(method)(params)
    return {name: hex(value) if type(value) is int else value for name, value in fields.items()}, *rest


def _method(name: str, munger: Callable[..., Any]) -> Any:
    """Return a web3.py method that uses our formatter. A munger turns Python arguments into RPC parameters."""
    return Method(name, mungers=[munger], request_formatters=lambda method: partial(_format, method))


class _Eth(Eth):  # type: ignore[misc]
    _call = _method("eth_call", Eth.call_munger)
    _estimate_gas = _method(_ESTIMATE, Eth.estimate_gas_munger)
    _send_transaction = _method(_SEND, Eth.send_transaction_munger)


def modules() -> dict[str, Any]:
    """Return web3.py's default modules, with the shortcut past the formatters."""
    return {**get_default_modules(), "eth": _Eth}
