"""Providers for web3.py that reach a chain in this process, without a socket."""

from typing import Any

import orjson
from web3.providers.async_base import AsyncJSONBaseProvider
from web3.providers.base import JSONBaseProvider

from raclette.testing.chain import Chain
from raclette.testing.shortcuts import Request, with_shortcuts


class RacletteProvider(JSONBaseProvider):  # type: ignore[misc]
    """`Web3(RacletteProvider())`, with a chain of its own unless one is given."""

    def __init__(self, chain: Chain | None = None, **options: Any) -> None:
        super().__init__(**options)
        self.chain = chain or Chain()

    def request_func(self, w3: Any, middleware_onion: Any) -> Request:
        """Return `make_request` within the client's middleware."""
        layers = middleware_onion.as_tuple_of_middleware()
        if self._request_func_cache[0] != layers:
            request = with_shortcuts(layers, w3, self.make_request, lambda: self.chain.silent.dev.head.gas_limit)
            self._request_func_cache: tuple[Any, Request] = layers, request
        return self._request_func_cache[1]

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
