"""Benchmark of the native EVM, the plain EVM and py-evm: CPU time on the same blocks and state.

Only contract execution is timed, not the decoding and validation of transactions or the state root.

These three interpreters are the *machines*. Raclette's *native* one is compiled, and its *plain* one runs as Python.
`contract_called` returns a bundled contract, whose `interface.call` encodes calldata and executes nothing.
"""

import time
from collections.abc import Callable, Sequence
from importlib.util import find_spec
from typing import Any, NamedTuple

from raclette.lab.ethereum.state import MemoryState
from raclette.ledgers.evm.contract import Environment, Message, Result
from raclette.ledgers.evm.contracts import contract_called
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.machines import MACHINES, machine_called
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.hashing import keccak256

_FORK = Fork.PRAGUE  # the newest that py-evm knows
_GAS_PRICE = 10**9
_BLOCK = Environment(number=1, timestamp=13, beneficiary=b"\xc0" * 20, gas_limit=2**62, base_fee=_GAS_PRICE)
# Target speed-up of the native machine over py-evm.
GOALS = {"token_transfers": 60, "swaps": 100, "hash_chain": 200, "sieve": 200, "ray_tracer": 200}
# Compute-heavy contracts: name, function, and arguments that scale the run time with the block size.
_PROGRAMS: dict[str, tuple[str, str, Callable[[int], list[int]]]] = {
    "hash_chain": ("HashChain", "run", lambda size: [4 * size]),
    "sieve": ("Sieve", "run", lambda size: [6 * size]),
    "ray_tracer": ("RayTracer", "paint", lambda size: [size // 10 + 1, 1]),
}
# Of a workload with many transactions, the slow machines execute only one in this many.
_SLOW_DIVISOR = 10

# Returns a function that executes the messages on the initial state and returns the gas used by each.
type Prepare = Callable[[Sequence[Message]], Callable[[], list[int]]]


class Throughput(NamedTuple):
    """Transactions and gas per CPU second."""

    transactions: float
    gas: float


def _addresses(count: int) -> list[bytes]:
    """Return the first `count` addresses of a fixed sequence."""
    return [keccak256(number.to_bytes(8))[12:] for number in range(count)]


class BenchmarkState:
    """The benchmark's state: funded accounts, two tokens, an exchange and the compute-heavy contracts."""

    def __init__(self, accounts: Sequence[bytes]) -> None:
        self.state = MemoryState()
        self._owner = accounts[0]
        for account in accounts:
            self.state.put(account, balance=10**24)
        self.token, second_token = self._create("Token", "Milk", "MLK"), self._create("Token", "Cheese", "CHS")
        self.exchange = self._create("Exchange", self.token, second_token)
        # Addresses of the compute-heavy contracts, by name.
        self.program_addresses = {contract: self._create(contract) for contract, _, _ in _PROGRAMS.values()}
        token_abi, exchange_abi = contract_called("Token").interface, contract_called("Exchange").interface
        for token in (self.token, second_token):
            self._send(self._owner, token, token_abi.call("mint", self._owner, 10**30))
            self._send(self._owner, token, token_abi.call("approve", self.exchange, 10**30))
        # The exchange has `deposit(shares, most of token 1, most of token 2)` and `swap(token, amount, least output)`.
        self._send(self._owner, self.exchange, exchange_abi.call("deposit", 10**24, 10**24, 10**24))
        for account in accounts[1:]:
            self._send(self._owner, self.token, token_abi.call("transfer", account, 10**20))
            self._send(account, self.token, token_abi.call("approve", self.exchange, 10**20))

    def message(
        self, sender: bytes, to: bytes | None, data: bytes = b"", value: int = 0, gas: int = 5_000_000
    ) -> Message:
        """Return the sender's next transaction."""
        nonce = self.state.accounts[sender].nonce
        return Message(sender, nonce, to, value, data, gas, max_fee=_GAS_PRICE, max_priority_fee=_GAS_PRICE)

    def _create(self, name: str, *arguments: Any) -> bytes:
        contract = contract_called(name)
        return self._send(self._owner, None, contract.interface.creation(contract.code, *arguments)).created or b""

    def _send(self, sender: bytes, to: bytes | None, data: bytes) -> Result:
        machine = machine_called("native")(_FORK, _BLOCK, self.state)
        result = _require_success(machine.transact(self.message(sender, to, data)))
        self.state.apply(machine.changes())
        return result


def _blocks(bench: BenchmarkState, accounts: Sequence[bytes]) -> dict[str, list[Message]]:
    """Return one block for each workload.

    It has a transaction from each account but the tokens' owner, or one heavy call that scales with their number.
    """
    token_abi, exchange_abi = contract_called("Token").interface, contract_called("Exchange").interface
    # Recipients are new accounts, whose creation is half of a transfer's work.
    pairs = list(zip(accounts[1:], _addresses(2 * len(accounts))[len(accounts) :], strict=False))
    blocks = {
        "transfers": [bench.message(sender, recipient, value=1, gas=21_000) for sender, recipient in pairs],
        "token_transfers": [
            bench.message(sender, bench.token, token_abi.call("transfer", to, 1)) for sender, to in pairs
        ],
        "swaps": [
            bench.message(sender, bench.exchange, exchange_abi.call("swap", bench.token, 10**15, 1))
            for sender, _ in pairs
        ],
    }
    for name, (contract, function, arguments) in _PROGRAMS.items():
        data = contract_called(contract).interface.call(function, *arguments(len(pairs)))
        blocks[name] = [bench.message(accounts[0], bench.program_addresses[contract], data, gas=2**40)]
    return blocks


def _require_success(result: Result | str) -> Result:
    """Return the result of a successful transaction. Raises InvariantBroken if it failed or was rejected (a text)."""
    if isinstance(result, str) or not result.succeeded:
        raise InvariantBroken(f"a transaction of the benchmark fails: {result}")
    return result


def _prepare(name: str, state: MemoryState) -> Prepare:
    """Return the `Prepare` function of a built-in machine."""

    def prepare(messages: Sequence[Message]) -> Callable[[], list[int]]:
        factory = machine_called(name)
        machine = factory(_FORK, _BLOCK, state)
        # `flaw` is the stateless validation that a node does when it decodes a transaction. The native machine caches
        # that work, which keeps it out of the timed part.
        for message in messages:
            factory.flaw(message, _FORK)

        def run() -> list[int]:
            results = [_require_success(machine.transact(message)) for message in messages]
            machine.changes()  # collecting the state changes is part of the cost
            return [result.gas_used for result in results]

        return run

    return prepare


def measure_workloads(size: int, seconds: float) -> dict[str, dict[str, Throughput]]:
    """Measure each machine on each workload, with `size` transactions per block; includes py-evm if installed.

    The best of several runs counts, since other processes can only slow a run down.
    """
    accounts = _addresses(size + 1)
    bench = BenchmarkState(accounts)
    machines = {name: _prepare(name, bench.state) for name in MACHINES}
    if find_spec("eth") is not None:
        from raclette.lab.ethereum.py_evm import PyEvm

        machines["py-evm"] = PyEvm(bench.state).prepare
    blocks = _blocks(bench, accounts)
    return {name: _time_machines(messages, machines, seconds / len(blocks)) for name, messages in blocks.items()}


def _time_machines(messages: Sequence[Message], machines: dict[str, Prepare], seconds: float) -> dict[str, Throughput]:
    """Run the machines in turns, at least twice. Raises InvariantBroken if their gas use differs."""
    best = dict.fromkeys(machines, Throughput(0, 0))
    expected: list[int] = []
    turns, end = 0, time.monotonic() + seconds
    while turns < 2 or time.monotonic() < end:
        for name, prepare in machines.items():
            batch = messages if name == "native" else messages[: len(messages) // _SLOW_DIVISOR + 1]
            run = prepare(batch)
            start = time.process_time()
            gas = run()
            cpu_seconds = time.process_time() - start
            expected = expected or gas  # the native machine runs first
            if gas != expected[: len(gas)]:
                raise InvariantBroken(f"{name} and the native machine use different amounts of gas")
            best[name] = max(best[name], Throughput(len(batch) / cpu_seconds, sum(gas) / cpu_seconds))
        turns += 1
    return best
