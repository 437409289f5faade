"""Test helper: a development chain behind a real RPC server on loopback, as `raclette dev` starts it."""

import asyncio
from threading import Thread

import httpx
import uvloop

from raclette.dev.backend import DevBackend
from raclette.dev.chain import DevChain
from raclette.dev.clock import DevClock
from raclette.dev.rpc_table import Plan, keys_of, make_genesis, methods_of
from raclette.explorer import Explorer
from raclette.ledgers.evm.contracts import contract_called
from raclette.rpc.config import RpcConfig
from raclette.rpc.http.server import RpcServer

NOW = 1_800_000_000


class World:
    """A served development chain. `ask` makes an RPC call and returns the result or the error message."""

    def __init__(self, dev=None):
        self.seconds = NOW  # the fake system time
        self.told = []
        self.dev = dev or DevChain(make_genesis(Plan(timestamp=NOW)), clock=DevClock(lambda: self.seconds))
        self.backend = DevBackend(self.dev, self.told.append)
        self.accounts = ["0x" + key.address.hex() for key in keys_of(self.dev.genesis)]
        self._loop = uvloop.new_event_loop()
        self._thread = Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        self._server = RpcServer(self.backend, RpcConfig(port=0), methods_of(self.backend), Explorer())
        host, port = self._wait(self._server.start())
        self.url = f"http://{host}:{port}"
        self._client = httpx.Client(base_url=self.url, verify=False)

    def _wait(self, work):
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(20)

    def ask(self, method, *params):
        body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        answer = self._client.post("/", json=body, timeout=20).json()
        return answer["error"]["message"] if "error" in answer else answer["result"]

    def visit(self, place="", **headers):
        """A page of the explorer, as a browser gets it."""
        return self._client.get(f"/explorer{place}", headers=headers, timeout=20)

    def number(self, method, *params):
        return int(self.ask(method, *params), 16)

    def send(self, **fields):
        """Send a transaction and return its receipt or the error message."""
        answer = self.ask("eth_sendTransaction", {"from": self.accounts[0], **fields})
        return self.ask("eth_getTransactionReceipt", answer) if answer.startswith("0x") else answer

    def create(self, name, *arguments):
        """Deploy a contract bundled with Raclette and return its address and interface."""
        contract = contract_called(name)
        data = "0x" + contract.interface.creation(contract.code, *arguments).hex()
        return self.send(data=data)["contractAddress"], contract.interface

    def mine_every(self, seconds):
        """Mine at an interval, with finer resolution than `evm_setIntervalMining`."""
        self._loop.call_soon_threadsafe(self.backend.mine_every, seconds)

    def close(self):
        self._wait(self._server.stop())
        self._loop.call_soon_threadsafe(self.backend.close)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(20)
        self._client.close()
