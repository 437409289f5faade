"""Providers for web3.py that reach a chain in this process, without a socket."""

from typing import Any

import orjson
from web3.providers.async_base import AsyncJSONBaseProvider
from web3.providers.base import JSONBaseProvider

from raclette.testing.chain import Chain


class RacletteProvider(JSONBaseProvider):  # type: ignore[misc]
    """`Web3(RacletteProvider())`, with a chain of its own unless one is given."""

    def __init__(self, chain: Chain | None = None, **options: Any) -> None:
        super().__init__(**options)
        self.chain = chain or Chain()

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
