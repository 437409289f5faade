"""Providers for web3.py that reach a chain in this process, without a socket.

Requests go to `Chain.silent`, the chain's in-process JSON-RPC handler. The optional module `shortcuts` speeds them up
by skipping those parts of web3.py's middleware and request formatters that an ordinary request does not need.
"""

from contextlib import suppress
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import Any

import orjson
import web3
from web3.providers.async_base import AsyncJSONBaseProvider
from web3.providers.base import JSONBaseProvider

from raclette.testing.chain import Chain

# `shortcuts` copies internal logic of these releases of web3.py. Compare it with a new release before allowing that.
_KNOWN_RELEASES = "8.0."


@cache
def _shortcuts() -> ModuleType | None:
    """Return the module `shortcuts`, or None if it does not fit the installed web3.py."""
    if web3.__version__.startswith(_KNOWN_RELEASES):
        with suppress(ImportError, AttributeError):
            return import_module("raclette.testing.shortcuts")
    return None


def client_of(provider: RacletteProvider) -> web3.Web3:
    """Return `Web3(provider)`, with the shortcut past the formatters if possible."""
    shortcuts = _shortcuts()
    return web3.Web3(provider, modules=None if shortcuts is None else shortcuts.modules())


class RacletteProvider(JSONBaseProvider):  # type: ignore[misc]
    """`Web3(RacletteProvider())`, with a chain of its own unless one is given."""

    def __init__(self, chain: Chain | None = None, **options: Any) -> None:
        super().__init__(**options)
        self.chain = chain or Chain()
        self._fast_request: Any = None

    def request_func(self, w3: Any, middleware_onion: Any) -> Any:
        """Return `make_request` within the client's middleware."""
        shortcuts = _shortcuts() if type(self) is RacletteProvider else None  # a subclass may change responses
        if shortcuts is None or middleware_onion.as_tuple_of_middleware() != shortcuts.DEFAULT_LAYERS:
            return super().request_func(w3, middleware_onion)
        if self._fast_request is None:
            self._fast_request = shortcuts.with_shortcuts(w3, self.make_request, self._gas_limit)
        return self._fast_request

    def _gas_limit(self) -> int:
        return self.chain.silent.dev.head.gas_limit

    def make_request(self, method: str, params: Any) -> Any:
        return orjson.loads(self.chain.silent.answer(self.encode_rpc_request(method, params)))

    def make_batch_request(self, requests: list[tuple[str, Any]]) -> Any:
        return orjson.loads(self.chain.silent.answer(self.encode_batch_rpc_request(requests)))


class AsyncRacletteProvider(AsyncJSONBaseProvider):  # type: ignore[misc]
    """Provider for `AsyncWeb3(AsyncRacletteProvider())`. Requests complete without suspending."""

    def __init__(self, chain: Chain | None = None, **options: Any) -> None:
        super().__init__(**options)
        self.chain = chain or Chain()

    async def make_request(self, method: str, params: Any) -> Any:
        return orjson.loads(self.chain.silent.answer(self.encode_rpc_request(method, params)))

    async def make_batch_request(self, requests: list[tuple[str, Any]]) -> Any:
        return orjson.loads(self.chain.silent.answer(self.encode_batch_rpc_request(requests)))
