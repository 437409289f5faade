"""Benchmark of the requests that development chains answer per CPU second.

`raclette lab bench rpc` calls `measure`, which compares `raclette dev` with Anvil, Foundry's development chain. Both
run as subprocesses (`Server`) and get the same calls, signed in advance (`CallBuilder`). They take turns in small
portions, so that other load on the machine affects them equally.

A *call* is one JSON-RPC request object (a dict, typed `Any`), and a *body* is the list of calls in one HTTP request.
All rates count calls. Each HTTP request is written in one piece to a persistent connection, as the Ethereum clients
ethers, viem and Foundry do.
"""

import json
import socket
import subprocess
import time
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from http.client import HTTPResponse
from types import TracebackType
from typing import Any

import psutil

from raclette.chain.transaction import sign_transaction
from raclette.deploy.ports import free_port
from raclette.dev.accounts import PHRASE, derive_keys
from raclette.dev.plan import CHAIN_ID
from raclette.ledgers.evm.addresses import created_address
from raclette.ledgers.evm.contracts import contract_called
from raclette.ledgers.evm.ledger import best_machine
from raclette.primitives.errors import RacletteError
from raclette.primitives.units import ETHER
from raclette.system.interpreters import python_command

# The test accounts that both chains fund from the mnemonic PHRASE, and the calls in a batch (as in ethers).
ACCOUNTS, BATCH = 10, 100
# Kind of call (a method of `CallBuilder`) -> multiplier of `count`. Reads are so fast that timing them takes more.
KINDS = {"transfer": 1, "token_transfer": 1, "token_balance": 5}
# The calls of each kind are sent in this many portions, after a warm-up with this fraction of their number.
PORTIONS, WARM_UP_FRACTION = 5, 1 / 4
START_TIMEOUT_S, ANSWER_TIMEOUT_S, POLL_INTERVAL_S = 60.0, 60.0, 0.01
# Systems count CPU time in hundredths of a second, so a shorter measurement is rounded up to this.
CPU_RESOLUTION_S = 0.01
# Every transaction's fee cap in wei per gas: twice the chains' initial base fee.
FEE = 2 * 10**9
GAS_CREATION, GAS_TOKEN = 2_000_000, 100_000  # gas limits for deploying the token and for calling it
_SEND = "eth_sendRawTransaction"


class ServerFailed(RacletteError):
    """A server did not start or refused a request."""


def measure(count: int, anvil: str | None) -> dict[str, dict[str, float]]:
    """Return the figures of `_compare` by workload, such as "transfers_in_batches". Raises ServerFailed.

    `count` is the calls per workload, before the multiplier in `KINDS`. `anvil` is Anvil's executable, or None to
    measure only Raclette.
    """
    best_machine()  # compile the EVM now, so that the server loads it from the cache
    results = {}
    with ExitStack() as stack:
        servers = [stack.enter_context(Server("raclette", python_command("-m", "raclette", "dev")))]
        if anvil is not None:
            servers.append(stack.enter_context(Server("anvil", [anvil])))
        for kind, factor in KINDS.items():
            results[f"{kind}s"] = _compare(servers, kind, count * factor, batch_size=1)
            results[f"{kind}s_in_batches"] = _compare(servers, kind, count * factor, BATCH)
    return results


def _compare(servers: Sequence[Server], kind: str, count: int, batch_size: int) -> dict[str, float]:
    """Measure `count` calls of one kind on all servers, each on a fresh chain.

    Return calls per CPU second of the server ("per_cpu_s") and per wall-clock second ("per_s"). Both include mining and
    the polls that wait for it. A "ratio" above 1 means that Raclette needs less CPU time than Anvil.
    """
    builder = CallBuilder()
    setup = [[call] for call in builder.setup_calls()]
    warm_up, *portions = (
        _bodies([getattr(builder, kind)(index) for index in range(size)], batch_size)
        for size in (int(count * WARM_UP_FRACTION), *_portion_sizes(count))
    )
    for server in servers:
        server.reset(setup)
        server.send_all(warm_up)
    cpu_before, wall_s = [server.cpu_seconds() for server in servers], [0.0] * len(servers)
    for bodies in portions:
        for position, server in enumerate(servers):
            wall_s[position] += server.send_all(bodies)
    figures: dict[str, float] = {}
    for position, server in enumerate(servers):
        # The first server is Raclette, whose keys have no prefix.
        prefix = f"{server.name}_" if position else ""
        spent = max(server.cpu_seconds() - cpu_before[position], CPU_RESOLUTION_S)
        figures |= {f"{prefix}per_cpu_s": count / spent, f"{prefix}per_s": count / wall_s[position]}
    if len(servers) > 1:
        figures["ratio"] = figures["per_cpu_s"] / figures["anvil_per_cpu_s"]
    return figures


def _bodies(calls: list[Any], batch_size: int) -> list[list[Any]]:
    return [calls[at : at + batch_size] for at in range(0, len(calls), batch_size)]


def _portion_sizes(count: int) -> list[int]:
    """Split `count` into `PORTIONS` nearly equal parts."""
    return [count * (part + 1) // PORTIONS - count * part // PORTIONS for part in range(PORTIONS)]


class CallBuilder:
    """Builder of calls for a fresh chain. Each transaction takes its sender's next nonce, so send them all in order."""

    def __init__(self) -> None:
        self._keys = derive_keys(PHRASE, ACCOUNTS)
        self._addresses = [key.address for key in self._keys]
        self._nonces = [0] * ACCOUNTS
        self._contract = created_address(self._addresses[0], nonce=0)  # where `setup_calls` will deploy the token
        self._token = contract_called("Token")  # the code and ABI of the bundled sample token

    def setup_calls(self) -> list[Any]:
        """Return calls that deploy a token and mint some to every account."""
        creation = self._token.interface.creation(self._token.code, "Cheese", "CHS")  # its name and symbol
        mints = [self._token.interface.call("mint", address, ETHER) for address in self._addresses]
        deployment = self._transaction_call(0, None, data=creation, gas=GAS_CREATION)
        return [deployment, *(self._transaction_call(0, self._contract, data=mint, gas=GAS_TOKEN) for mint in mints)]

    def transfer(self, index: int) -> Any:
        """Return a transfer from each account in turn to the next one."""
        return self._transaction_call(index % ACCOUNTS, self._addresses[(index + 1) % ACCOUNTS], value=1)

    def token_transfer(self, index: int) -> Any:
        """Return a token transfer from each account in turn to the next one."""
        data = self._token.interface.call("transfer", self._addresses[(index + 1) % ACCOUNTS], 1)
        return self._transaction_call(index % ACCOUNTS, self._contract, data=data, gas=GAS_TOKEN)

    def token_balance(self, index: int) -> Any:
        """Return a query for an account's token balance."""
        data = self._token.interface.call("balanceOf", self._addresses[index % ACCOUNTS])
        return _call("eth_call", {"to": "0x" + self._contract.hex(), "data": "0x" + data.hex()}, "latest")

    def _transaction_call(self, sender: int, to: bytes | None, **fields: Any) -> Any:
        """Sign the next transaction of account number `sender`. With `to` None, it creates a contract."""
        nonce = self._nonces[sender]
        self._nonces[sender] += 1
        raw = sign_transaction(self._keys[sender], chain_id=CHAIN_ID, nonce=nonce, to=to, max_fee=FEE, **fields)
        return _call(_SEND, "0x" + raw.hex())


class Server:
    """A development chain's process on a free port, and one connection to it. Both exist only inside `with`."""

    def __init__(self, name: str, command: Sequence[str]) -> None:
        self.name, self._command = name, command
        self._sent = 0  # transactions since the last reset

    def __enter__(self) -> Server:
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        words = [*self._command, "--port", str(port)]
        self._process = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self._socket = self._connect(port)
        main = psutil.Process(self._process.pid)
        # npm's anvil is a small program that starts the real one, so children are timed and stopped too.
        self._processes = [main, *main.children(recursive=True)]
        return self

    def _connect(self, port: int) -> socket.socket:
        deadline = time.monotonic() + START_TIMEOUT_S
        while self._process.poll() is None and time.monotonic() < deadline:
            with suppress(OSError):
                return socket.create_connection(("127.0.0.1", port), ANSWER_TIMEOUT_S)
            time.sleep(POLL_INTERVAL_S)
        self._process.kill()
        self._process.wait()
        raise ServerFailed(f"{self.name} did not start: {' '.join(self._command)}")

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        self._socket.close()
        for process in reversed(self._processes):
            with suppress(psutil.NoSuchProcess):
                process.terminate()
        self._process.wait()

    def reset(self, bodies: Sequence[list[Any]]) -> None:
        """Reset the chain to genesis and send `bodies`. Raclette answers Anvil's method for that too."""
        self._query([_call("anvil_reset")])
        self._sent = 0
        self.send_all(bodies)

    def send_all(self, bodies: Sequence[list[Any]]) -> float:
        """Send these in sequence and wait until all are mined; return the seconds taken. Raises ServerFailed."""
        requests = [_request(calls) for calls in bodies]
        start = time.perf_counter()
        for request in requests:
            self._exchange(request)
        self._sent += sum(call["method"] == _SEND for calls in bodies for call in calls)
        self._wait_for_blocks()
        return time.perf_counter() - start

    def _wait_for_blocks(self) -> None:
        """Wait until the accounts' nonces add up to the number of transactions sent."""
        counts = [_call("eth_getTransactionCount", address, "latest") for address in _ADDRESSES]
        deadline = time.monotonic() + ANSWER_TIMEOUT_S
        while sum(int(answer["result"], 16) for answer in self._query(counts)) < self._sent:
            if time.monotonic() > deadline:
                raise ServerFailed(f"{self.name} has not mined all transactions")
            time.sleep(POLL_INTERVAL_S)
            self._query([_call("evm_mine")])  # Anvil may leave one transaction of a batch unmined

    def _query(self, calls: list[Any]) -> Any:
        return json.loads(self._exchange(_request(calls)))

    def _exchange(self, request: bytes) -> bytes:
        self._socket.sendall(request)
        response = HTTPResponse(self._socket)
        response.begin()
        answer = response.read()
        if b'"error"' in answer:  # finds a failed call without parsing JSON in the timed loop
            raise ServerFailed(f"{self.name} answers {answer[:200]!r}")
        return answer

    def cpu_seconds(self) -> float:
        """Return the user and system time so far."""
        return sum(sum(process.cpu_times()[:2]) for process in self._processes)  # the first two: user, system


_ADDRESSES = ["0x" + key.address.hex() for key in derive_keys(PHRASE, ACCOUNTS)]


def _call(method: str, *params: Any) -> Any:
    return {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}


def _request(calls: list[Any]) -> bytes:
    """Encode an HTTP request: a batch, unless there is only one call."""
    body = json.dumps(calls if len(calls) > 1 else calls[0]).encode()
    head = "POST / HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: "
    return f"{head}{len(body)}\r\n\r\n".encode() + body
