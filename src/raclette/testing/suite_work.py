"""The workload of the benchmark `raclette lab bench suite`: typical contract tests, written with web3.py.

    python -m raclette.testing.suite_work http://127.0.0.1:8545    # or: raclette, raclette-tester, py-evm

The same tests run on different chains to compare their speed. The contracts are deployed once; each test begins with a
snapshot and reverts to it at its end. The last line of output is JSON: the result of `Suite.run`, and the CPU seconds
of this whole process. These include the chain's work only if the chain runs in this process.
"""

import json
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from importlib.util import find_spec
from typing import Any

from eth_account import Account
from web3 import EthereumTesterProvider, Web3
from web3.exceptions import ContractLogicError

from raclette.dev.accounts import PHRASE
from raclette.ledgers.evm.contracts import contract_called
from raclette.primitives.units import ETHER

Case = Callable[[], None]

# Each holder's starting balance of each token, and the owner's shares of the exchange's pool. ETHER is 10**18 units.
INITIAL_TOKENS, SHARES = 1_000 * ETHER, 100 * ETHER
# Token amounts that the tests move, all within a holder's balance.
AMOUNTS = (0, 1, 10**9, ETHER, 17 * ETHER, 100 * ETHER)
HOUR_S = 3_600


def connect(name: str) -> Web3:
    """Return a web3.py client for a URL, or for a new chain in this process.

    "raclette" is Raclette's chain with its own provider, and "raclette-tester" the same as a backend of eth-tester.
    Any other name gives eth-tester with py-evm. PHRASE is the mnemonic of the funded test accounts.
    """
    if name.startswith("http"):
        return Web3(Web3.HTTPProvider(name))
    if name == "raclette":
        from raclette.testing import Chain

        return Chain().web3
    from eth_tester import EthereumTester, PyEVMBackend

    if name == "raclette-tester":
        from raclette.testing import RacletteBackend

        return Web3(EthereumTesterProvider(EthereumTester(RacletteBackend.from_mnemonic(PHRASE))))
    return Web3(EthereumTesterProvider(EthereumTester(PyEVMBackend.from_mnemonic(PHRASE))))


class Suite:
    """The tests and their contracts, whose Solidity sources are in `ledgers/evm/contracts`.

    - `cheese` and `bread` are ERC-20 tokens. The owner, Alice and Bob hold both; Carol starts with none.
    - `vault` keeps deposits of the chain's native coin, and starts empty. Withdrawing without a deposit reverts.
    - `exchange` is a constant-product market of the two tokens. It may spend those of the owner and Alice.

    A `token` is a web3.py contract. A `function` is a contract function with its arguments bound, not yet sent.
    """

    def __init__(self, web3: Web3) -> None:
        self.web3 = web3
        self.owner, self.alice, self.bob, self.carol, *_ = web3.eth.accounts
        self.cheese, self.bread = self.deploy("Token", "Cheese", "CHS"), self.deploy("Token", "Bread", "BRD")
        self.vault = self.deploy("Vault")
        self.exchange = self.deploy("Exchange", self.cheese.address, self.bread.address)
        for token in (self.cheese, self.bread):
            for holder in (self.owner, self.alice, self.bob):
                self.send(token.functions.mint(holder, INITIAL_TOKENS), self.owner)
            self.send(token.functions.approve(self.exchange.address, INITIAL_TOKENS), self.owner)
            self.send(token.functions.approve(self.exchange.address, INITIAL_TOKENS), self.alice)
        # The arguments are the pool shares to get, and the most cheese and bread to pay for them. The first depositor
        # pays both in full, so the pool starts with 100 cheese and 200 bread.
        self.send(self.exchange.functions.deposit(SHARES, SHARES, 2 * SHARES), self.owner)

    def deploy(self, name: str, *values: Any) -> Any:
        """Deploy the bundled contract `name` as the owner, with the constructor arguments `values`; return it."""
        compiled = contract_called(name)
        abi = json.loads(_artifact(name))["abi"]
        factory = self.web3.eth.contract(abi=abi, bytecode=compiled.code)
        receipt = self.web3.eth.wait_for_transaction_receipt(
            factory.constructor(*values).transact({"from": self.owner})
        )
        return self.web3.eth.contract(receipt["contractAddress"], abi=abi)

    def send(self, function: Any, sender: str, **fields: Any) -> Any:
        """Send a transaction, with extra `fields` such as `value`; assert that it succeeds, and return its receipt."""
        receipt = self.web3.eth.wait_for_transaction_receipt(function.transact({"from": sender, **fields}))
        assert receipt["status"] == 1
        return receipt

    def refused(self, function: Any, sender: str) -> None:
        """Assert that the call reverts. It is only simulated, with `eth_call`."""
        try:
            function.call({"from": sender})
        except _revert_errors():
            return
        raise AssertionError("the contract has taken it")

    # Tests

    def cases(self) -> Iterator[Case]:
        """Yield 240 tests, alike in number and kind to those of a project with tokens."""
        for amount in AMOUNTS:
            for token in (self.cheese, self.bread):
                yield partial(self.transfer, token, amount)
                yield partial(self.transfer_for_another, token, amount)
                yield partial(self.refuse_transfer, token, INITIAL_TOKENS + 1 + amount)
                yield partial(self.refuse_mint, token, amount)
                yield partial(self.estimate_and_send, token, amount)
                yield partial(self.swap, token, amount + 1)  # + 1: never a swap of nothing
                yield partial(self.refuse_swap, token, amount + 1)
                yield partial(self.read_balances, token)
        for size in range(1, 13):  # coins in `save` and `pay`, hours in `travel`
            for holder in (self.alice, self.bob, self.carol):
                yield partial(self.save, holder, size)
                yield partial(self.pay, holder, size)
                yield partial(self.refused, self.vault.functions.withdraw(), holder)
                yield partial(self.travel, size * HOUR_S)

    def transfer(self, token: Any, amount: int) -> None:
        """Test a token transfer and its event."""
        receipt = self.send(token.functions.transfer(self.carol, amount), self.alice)
        (event,) = token.events.Transfer().process_receipt(receipt)
        assert (event["args"]["to"], event["args"]["value"]) == (self.carol, amount)
        assert token.functions.balanceOf(self.carol).call() == amount

    def transfer_for_another(self, token: Any, amount: int) -> None:
        """Test that a spender can transfer exactly its allowance."""
        self.send(token.functions.approve(self.bob, amount), self.alice)
        self.send(token.functions.transferFrom(self.alice, self.carol, amount), self.bob)
        assert token.functions.allowance(self.alice, self.bob).call() == 0
        self.refused(token.functions.transferFrom(self.alice, self.carol, 1), self.bob)

    def refuse_transfer(self, token: Any, amount: int) -> None:
        """Test that a transfer above the balance reverts."""
        self.refused(token.functions.transfer(self.carol, amount), self.alice)
        assert token.functions.balanceOf(self.alice).call() == INITIAL_TOKENS

    def refuse_mint(self, token: Any, amount: int) -> None:
        """Test that only the owner can mint."""
        self.refused(token.functions.mint(self.alice, amount), self.alice)

    def estimate_and_send(self, token: Any, amount: int) -> None:
        """Test that the estimated gas suffices."""
        transfer = token.functions.transfer(self.carol, amount)
        gas = transfer.estimate_gas({"from": self.alice})
        assert self.send(transfer, self.alice, gas=gas)["gasUsed"] <= gas

    def swap(self, token: Any, amount: int) -> None:
        """Test a swap that demands the quoted output as its minimum."""
        quoted = self.exchange.functions.quote(token.address, amount).call()
        self.send(self.exchange.functions.swap(token.address, amount, quoted), self.alice)
        assert token.functions.balanceOf(self.alice).call() == INITIAL_TOKENS - amount

    def refuse_swap(self, token: Any, amount: int) -> None:
        """Test that a swap reverts if its minimum output, here more than the whole pool holds, cannot be met."""
        self.refused(self.exchange.functions.swap(token.address, amount, 3 * SHARES), self.alice)

    def read_balances(self, token: Any) -> None:
        """Test that the balances add up to the supply, with read-only calls."""
        held = [token.functions.balanceOf(who).call() for who in (self.owner, self.alice, self.bob, self.carol)]
        rest = token.functions.balanceOf(self.exchange.address).call()
        assert sum(held) + rest == token.functions.totalSupply().call()

    def save(self, holder: str, coins: int) -> None:
        """Test a deposit and its withdrawal."""
        self.send(self.vault.functions.deposit(), holder, value=coins * ETHER)
        assert self.vault.functions.balanceOf(holder).call() == coins * ETHER
        self.send(self.vault.functions.withdraw(), holder)
        assert self.web3.eth.get_balance(self.vault.address) == 0

    def pay(self, receiver: str, coins: int) -> None:
        """Test a coin transfer."""
        before = self.web3.eth.get_balance(receiver)
        sent = self.web3.eth.send_transaction({"from": self.owner, "to": receiver, "value": coins * ETHER})
        assert self.web3.eth.wait_for_transaction_receipt(sent)["status"] == 1
        assert self.web3.eth.get_balance(receiver) == before + coins * ETHER

    def travel(self, seconds: int) -> None:
        """Test advancing the chain's time."""
        before = self.web3.eth.get_block("latest")["timestamp"]
        tester = getattr(self.web3.provider, "ethereum_tester", None)  # eth-tester has its own API for the clock
        if tester is None:
            self.request("evm_increaseTime", seconds)
            self.request("evm_mine")
        else:
            tester.time_travel(before + seconds)
            tester.mine_block()
        assert self.web3.eth.get_block("latest")["timestamp"] >= before + seconds

    def request(self, method: str, *values: Any) -> Any:
        """Send a raw JSON-RPC request; assert that it succeeds, and return its result."""
        answer: Any = self.web3.provider.make_request(method, list(values))
        assert "error" not in answer, answer
        return answer.get("result")

    def run(self) -> dict[str, Any]:
        """Run all tests; return how many passed, and what the first failure said."""
        passed, count, failure = 0, 0, ""
        for case in self.cases():
            count += 1
            snapshot = self.request("evm_snapshot")
            try:
                case()
                passed += 1
            except Exception as error:  # as a test runner does
                failure = failure or f"{type(error).__name__}: {error}"[:300]
            self.request("evm_revert", snapshot)
        return {"tests": count, "passed": passed, "failure": failure}


def _artifact(name: str) -> str:
    """Return the compiler's JSON output for a bundled contract, which has its ABI."""
    from importlib.resources import files

    return (files("raclette.ledgers.evm.contracts") / f"{name}.json").read_text("utf-8")


def _revert_errors() -> tuple[type[Exception], ...]:
    """Return the exceptions that web3.py and eth-tester raise for a revert."""
    if find_spec("eth_tester") is None:
        return (ContractLogicError,)
    from eth_tester.exceptions import TransactionFailed

    return (ContractLogicError, TransactionFailed)


def main(name: str) -> None:
    """Run the tests on a chain; print the result."""
    Account.enable_unaudited_hdwallet_features()
    result = Suite(connect(name)).run()
    print(json.dumps({**result, "cpu_s": time.process_time()}))


if __name__ == "__main__":
    main(sys.argv[1])
