"""`Chain`: the in-process EVM chain on which tests deploy and call contracts.

`Chain` checks a test's arguments and decodes the results. The work is done by its attribute `silent`, an
`InProcessChain`: the development chain of `raclette dev` without a server. An `Interface` is a contract's parsed ABI.

Tests can share a chain, because their changes are undone. `remember` makes a restore point (`Return`); the pytest
plugin restores the chain after each test, and `ExampleIsolation` after each *example*, one input that Hypothesis tries.
"""

import json
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property
from importlib import import_module
from os import PathLike
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple
from weakref import WeakSet

from raclette.chain.ledger import StateReader
from raclette.dev.chain import DevChain
from raclette.dev.rpc_table import Plan, keys_of
from raclette.dev.start import StartOptions
from raclette.ledgers.evm.abi import Interface, reason_of
from raclette.ledgers.evm.compiled import Compiled, load_contract, load_interface, parse_contracts
from raclette.ledgers.evm.contract import Log, Result
from raclette.primitives.errors import ConfigError, Misuse
from raclette.rpc.read_only_calls import words_of
from raclette.testing.account import Account
from raclette.testing.artifacts import artifact_of
from raclette.testing.contract import Contract, Event, Receipt, Reverted, encode_arguments
from raclette.testing.examples import ExampleIsolation
from raclette.testing.in_process_chain import InProcessChain, Mark, Outcome
from raclette.testing.values import account_changes, address_bytes, checked_int, from_abi, optional_checked_int, to_data

if TYPE_CHECKING:
    from web3 import AsyncWeb3, Web3


# Open chains, which the pytest plugin restores.
open_chains: WeakSet[Chain] = WeakSet()


class Chain:
    """An in-process chain for contracts. The first of its `accounts` is the default sender.

    Each transaction is mined at once in its own block, one second after the previous. Time passes only through blocks
    and by setting `time`.
    """

    def __init__(
        self,
        *,
        accounts: int = 10,
        ether: int = 10_000,
        hardfork: str | None = None,
        chain_id: int | None = None,
        timestamp: int | None = None,
        gas_limit: int | None = None,
        fork: str | None = None,
        block: int | str | None = None,
    ) -> None:
        """Fund `accounts` with `ether` each; fork the node at URL `fork` after `block`. Raises ConfigError."""
        plan = Plan(
            optional_checked_int("chain_id", chain_id),
            checked_int("accounts", accounts),
            checked_int("ether", ether),
            hardfork=hardfork,
            timestamp=optional_checked_int("timestamp", timestamp),
            gas_limit=optional_checked_int("gas_limit", gas_limit),
        )
        if not (isinstance(block, str) and block.strip()):  # a tag such as "finalized" passes unchanged
            block = optional_checked_int("block", block)
        self.silent = InProcessChain(StartOptions(plan, url=fork, block=block))
        # Address -> private key of each funded account.
        self.keys = {key.address: "0x" + key.secret.hex() for key in keys_of(self._dev.genesis)}
        self.accounts = [self.account(address) for address in self.keys]
        self._interfaces: dict[bytes, Interface] = {}  # by address, from `deploy` and `at`
        open_chains.add(self)
        # `silent` calls this hook before anything that can change the chain. Its first call in an example sets the
        # restore point.
        self.silent.before_use = ExampleIsolation(self.remember).before_use
        if (plugin := sys.modules.get("raclette.testing.plugin")) is not None:  # loaded only under pytest
            plugin.keep_chains()

    @property
    def _dev(self) -> DevChain:
        return self.silent.dev

    def unmanage(self) -> None:
        """Stop restoring the chain after tests and examples."""
        open_chains.discard(self)
        self.silent.before_use = lambda: None

    def close(self) -> None:
        """Close the chain. Idempotent."""
        self.unmanage()
        self.silent.close()

    def __enter__(self) -> Chain:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # Contracts

    def deploy(self, what: str | PathLike[str] | Mapping[str, Any], *values: Any, **sent: Any) -> Contract:
        """Deploy a contract with constructor arguments `values`. Raises Reverted; ConfigError if it is not found.

        `what` is a file of solc, Foundry or Hardhat (FILE:NAME if it has several), the name of a contract compiled here
        or bundled with Raclette, or an object with `abi` and `bytecode`. `sent` may have `sender`, `value` and `gas`.
        """
        compiled = _find_contract(what)
        data = compiled.code + encode_arguments(compiled.interface.constructor, values)
        created = self._transact(None, data, compiled.interface, **sent).result.created
        return self._known(created or b"", compiled.interface)  # `created` is the address; a failure has raised

    def at(self, address: object, what: str | PathLike[str] | Mapping[str, Any] | list[Any]) -> Contract:
        """Return a proxy of an existing contract. `what` is as for `deploy`, or a bare ABI."""
        abi = what.get("abi") if isinstance(what, Mapping) else what
        interface = Interface(abi) if isinstance(abi, list) else _find_contract(what, load_interface).interface
        return self._known(address_bytes(address), interface)

    def _known(self, address: bytes, interface: Interface) -> Contract:
        """Record the contract's ABI, for decoding its events and errors, and return its proxy."""
        self._interfaces[address] = interface
        return Contract(self, self.account(address), interface)

    def account(self, address: object) -> Account:
        """Return the account at any address."""
        return Account(self, address_bytes(address))

    # Transactions and calls

    def send(
        self,
        to: object,
        data: bytes = b"",
        *,
        sender: object = None,
        value: int = 0,
        gas: int | None = None,
        read: Callable[[bytes], Any] = lambda output: output,
    ) -> Receipt:
        """Send a transaction with raw data. Raises Reverted, and Refused if no block can contain it."""
        address = address_bytes(to)
        interface = self._interfaces.get(address)
        # `read` decodes the output for `Receipt.returned`.
        transaction_hash, block, result = self._transact(address, data, interface, sender=sender, value=value, gas=gas)
        events = [self._event(log) for log in result.logs]
        return Receipt(transaction_hash, block, result.gas_used, read(result.output), events)

    def _transact(
        self,
        to: bytes | None,
        data: bytes,
        interface: Interface | None,
        *,
        sender: object = None,
        value: int = 0,
        gas: int | None = None,
    ) -> Outcome:
        """Mine a transaction; `to` None creates a contract. Raises Reverted, decoded with `interface` first."""
        fields = self._fields(to, data, sender, value)
        outcome = self.silent.send(fields if gas is None else fields | {"gas": checked_int("gas", gas)})
        self._require(outcome.result, interface)
        return outcome

    def call(self, to: object, data: bytes = b"", *, sender: object = None, value: int = 0) -> bytes:
        """Return the output of a read-only call with raw data. Raises Reverted."""
        address = address_bytes(to)
        result = self.silent.call(self._fields(address, data, sender, value))
        self._require(result, self._interfaces.get(address))
        return result.output

    def _fields(self, to: bytes | None, data: bytes, sender: object, value: int) -> dict[str, Any]:
        who = address_bytes(self.accounts[0] if sender is None else sender)
        fields = {"from": who, "input": to_data("data", data), "value": checked_int("value", value)}
        return fields if to is None else fields | {"to": to}

    def _require(self, result: Result, interface: Interface | None) -> None:
        """Raise Reverted if the call failed. Custom errors are decoded with all known ABIs, the callee's first."""
        if result.error is None:
            return
        if result.error != "revert":  # such as out of gas: no data to decode, so use geth's message
            raise Reverted(words_of(result.error))
        known = [interface, *self._interfaces.values()] if interface else self._interfaces.values()
        reasons = (each.reason(result.output) for each in known)
        reason = next(filter(None, reasons), None) or reason_of(result.output)  # Solidity's built-in errors
        raise Reverted("execution reverted" if reason is None else reason, result.output)

    def _event(self, log: Log) -> Event:
        """Decode a log by the contract's ABI; without one, return raw topics and data."""
        interface = self._interfaces.get(log.address)
        decoded = None if interface is None else interface.event(log)
        contract = self.account(log.address)
        if decoded is None:
            return Event(contract, "", {"topics": log.topics, "data": log.data})
        parts = zip(decoded.entry.inputs, decoded.values, strict=True)
        values = {
            part.name or str(index): from_abi(part.type, value, self.account)
            for index, (part, value) in enumerate(parts)
        }
        return Event(contract, decoded.entry.name, values)

    # Blocks and time

    @property
    def height(self) -> int:
        """Number of the newest block."""
        return self._dev.head.number

    @property
    def time(self) -> int:
        """The head's timestamp in Unix seconds. Setting it mines a block with that time."""
        return self._dev.head.timestamp

    @time.setter
    def time(self, seconds: int) -> None:
        seconds = checked_int("time", seconds)
        if seconds <= self.time:
            raise Misuse(
                f"the chain's time is already {self.time}, and time does not go back; set a later time, "
                "or use `with chain.undoing()` to return to an earlier state"
            )
        self.silent.before_use()  # a restore point must be set before the clock changes
        self._dev.clock.fixed = seconds  # the next block's timestamp
        self.mine()

    def mine(self, blocks: int = 1) -> None:
        """Mine `blocks` blocks."""
        self.silent.run(self.silent.backend.mine_many(checked_int("blocks", blocks)))

    @contextmanager
    def undoing(self) -> Iterator[None]:
        """Restore everything at the end: blocks, accounts, time, and all that JSON-RPC can set."""
        restore = self.remember()
        try:
            yield
        finally:
            restore()

    def remember(self) -> Return:
        """Return a callable that restores the chain's current state."""
        return Return(self, self.silent.mark(), dict(self._interfaces))

    # Direct state access

    def look[T](self, read: Callable[[StateReader], T]) -> T:
        """Apply `read` to the head's state, including direct edits."""
        # On a fork, `complete` fetches missing remote state and repeats the call.
        return self.silent.complete(lambda: read(self._dev.state))

    def edit(self, account: object, **changes: Any) -> None:
        """Change an account as `DevChain.edit` does. Raises Misuse, and then changes nothing."""
        address, checked = address_bytes(account), account_changes(changes)
        self.silent.complete(lambda: self._dev.edit(address, **checked))

    # For other libraries

    def request(self, method: str, *values: Any) -> Any:
        """Call any RPC method of a development chain (`raclette docs rpc`). Raises RpcError."""
        return self.silent.request(method, values)

    @cached_property
    def web3(self) -> Web3:
        """A web3.py client of this chain."""
        provider = import_module("raclette.testing").RacletteProvider(self)  # explains how to install a missing web3
        from raclette.testing.provider import client_of

        web3 = client_of(provider)
        web3.eth.default_account = str(self.accounts[0])
        return web3

    @cached_property
    def async_web3(self) -> AsyncWeb3:
        """An asynchronous web3.py client of this chain."""
        provider = import_module("raclette.testing").AsyncRacletteProvider(self)
        from web3 import AsyncWeb3

        web3 = AsyncWeb3(provider)
        web3.eth.default_account = str(self.accounts[0])
        return web3


class Return(NamedTuple):
    """A callable restore point of a chain."""

    chain: Chain
    mark: Mark  # the saved state and mining settings
    interfaces: dict[bytes, Interface]  # the ABIs that were known then

    def __call__(self) -> None:
        """Restore the chain to this point. Raises Misuse if the chain was reset meanwhile."""
        if not self.chain.silent.is_closed:
            self.chain.silent.go_back(self.mark)
            self.chain._interfaces = self.interfaces


def _find_contract(
    what: str | PathLike[str] | Mapping[str, Any] | list[Any], read: Callable[[str], Compiled] = load_contract
) -> Compiled:
    """Resolve `what`, as in `Chain.deploy`; `read` loads a file or a bundled contract. Raises ConfigError."""
    if isinstance(what, Mapping):
        compiled = [one for one in parse_contracts(json.dumps(what), "the object") if one.code]
        if len(compiled) != 1:
            raise ConfigError(
                f"the object has {len(compiled)} contracts; pass exactly one, with its `abi` and `bytecode`"
            )
        return compiled[0]
    name = str(what)
    if not name.strip():
        raise ConfigError(f"the contract {name!r} is empty; accepted: a name, a file, or an object with its `abi`")
    # For a bare name, the project's own build output takes precedence over a bundled contract.
    if name.isidentifier() and not Path(name).is_file():
        name = str(artifact_of(name) or name)
    return read(name)
