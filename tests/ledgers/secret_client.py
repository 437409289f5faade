"""Test fixture: the client library on a `Hall`, through a real RPC server."""

import asyncio
from collections.abc import Awaitable, Callable
from io import BytesIO
from typing import Any

from secret_world import Hall

from raclette.rpc.config import RpcConfig
from raclette.rpc.http.server import RpcServer
from raclette.rpc.table import MethodTable
from raclette.wallet.client import RpcClient
from raclette.wallet.secret_elections.export import write_archive
from raclette.wallet.secret_elections.session import Session
from raclette.wallet.secret_elections.verification import Audit

Change = Callable[[str, tuple[Any, ...], Any], Any]


class Client(RpcClient):
    """A client whose node makes a final block of each transaction. `change` may alter the node's answers."""

    def __init__(self, url: str, hall: Hall, change: Change) -> None:
        super().__init__(url)
        self._hall, self.change = hall, change

    async def call(self, method: str, *parameters: Any) -> Any:
        answer = await super().call(method, *parameters)
        if method == "eth_sendRawTransaction":
            self._hall.mine(final=True)
        return self.change(method, parameters, answer)


def run[T](
    hall: Hall,
    work: Callable[[Session], Awaitable[T]],
    change: Change = lambda *call: call[-1],
    methods: MethodTable | None = None,
) -> T:
    """Run a coroutine with a session of the election "board"."""

    async def serve() -> T:
        server = RpcServer(hall, RpcConfig(port=0), methods)
        host, port = await server.start()
        try:
            async with Client(f"http://{host}:{port}", hall, change) as client:
                return await work(Session(client, "board", interval=0.001))
        finally:
            await server.stop()

    return asyncio.run(serve())


def archive_of(audit: Audit) -> bytes:
    file = BytesIO()
    write_archive(audit, file)
    return file.getvalue()
