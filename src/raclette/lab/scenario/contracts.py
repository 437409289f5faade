"""The contracts and calls in a scenario's `[workload]`, for the Ethereum ledger `evm`.

A scenario names contracts, functions and arguments in text, but the simulator needs bytes. `make_plan` resolves the
names and ABI-encodes the arguments before the run, so that a mistake is reported with its scenario key (`path`).
For example, the arguments `["sample-3", "5 ether"]` of `transfer(address,uint256)` become the address of sample account
3 and 5 * 10**18. *Sample accounts* are the numbered, funded accounts of a simulation.

`Contract` and `Call` are the TOML tables; their base `Section` is a strict, frozen pydantic model. Their docstrings and
descriptions are written for the users' reference of scenario keys, to which "see below" refers.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any, ClassVar, Literal

from pydantic import BeforeValidator, Field

from raclette.chain.presets import SAMPLE_ACCOUNTS, sample_key, sample_name
from raclette.chain.transaction import enough_gas
from raclette.lab.scenario.section import ScenarioError, Section, Tuple
from raclette.ledgers.evm import planned_calls
from raclette.ledgers.evm.abi import Interface
from raclette.ledgers.evm.compiled import Compiled, load_contract
from raclette.ledgers.evm.contracts import NAMES, contract_called
from raclette.ledgers.evm.market import CONTRACTS
from raclette.primitives.amounts import parse_amount
from raclette.primitives.errors import ConfigError, DecodeError, Misuse
from raclette.primitives.keys import parse_address
from raclette.primitives.spelling import accepted_are, parse_hex, parse_number, quoted


def _read_amount(value: Any) -> Any:
    """Convert a TOML integer or text to wei; text without a unit is in wei. Raises ValueError."""
    try:
        amount = parse_amount(value, unit="wei") if isinstance(value, str) else value
    except ConfigError:
        amount = -1  # rejected below
    if isinstance(amount, int) and not isinstance(amount, bool) and amount >= 0:
        return amount
    raise ValueError(f"{quoted(value)}; accepted is a number of wei, or text as '1.5 ether'")


Arguments = Annotated[tuple[Any, ...], Tuple]  # `Tuple` converts TOML's lists
type Deployed = Mapping[str, tuple[bytes, Interface]]
"""Address and ABI of each contract, by name."""


class Contract(Section):
    """Ledger `evm`: named contracts deployed in genesis.

    `vault = "Vault"` is short for one without arguments. The tokens `RAC` and `FON` and `Exchange` always exist.
    """

    # The key that is set if the file has a string in place of this table.
    choice: ClassVar[str] = "code"
    code: str = Field(
        description=f"A bundled contract ({', '.join(f'`{name}`' for name in NAMES)}), or a file that "
        "solc, Foundry or Hardhat wrote, relative to the scenario file; `FILE:NAME` where it has several."
    )
    arguments: Arguments = Field(default=(), description="Constructor arguments; see below.")


class Call(Section):
    """Ledger `evm`: contract calls that replace the random transactions.

    They are sent once in order, or repeated up to `workload.count`. An address may be the name of a contract or sample
    account (`sample-3`); a number may be text with a unit (`"5 ether"`).
    """

    contract: str = Field(description="Name of the contract.")
    function: str = Field(description="Name of the function, or its signature if several have the name.")
    arguments: Arguments = Field(default=(), description="Function arguments.")
    value: Annotated[int, BeforeValidator(_read_amount)] = Field(default=0, description="Amount sent, in wei.")
    accounts: Annotated[tuple[int, ...], Tuple] = Field(
        default=(0,), min_length=1, description="Numbers of the sample accounts that send it, in rotation."
    )
    outcome: Literal["succeeds", "reverts", "any"] = Field(
        default="succeeds", description="Expected result, verified by the checker `outcomes`."
    )


@dataclass(frozen=True)
class Plan:
    """Creation data of the genesis contracts, and one call per transaction."""

    creations: tuple[bytes, ...]  # each is init code followed by the constructor's arguments
    calls: tuple[planned_calls.Call, ...]


def make_plan(
    contracts: Mapping[str, Contract], calls: Sequence[Call], count: int | None, accounts: int, folder: Path
) -> Plan:
    """Plan `count` calls, or each call once if it is None. Raises ScenarioError.

    `accounts` is the number of sample accounts, and `folder` the base of relative file names.
    """
    if not contracts and not calls:
        return Plan((), ())
    # Start with the tokens and the exchange that always exist. A scenario's contract of the same name hides one.
    deployed: dict[str, tuple[bytes, Interface]] = {
        name: (address, contract_called(bundled).interface) for name, (address, bundled) in CONTRACTS.items()
    }
    creations = []
    for name, contract in contracts.items():
        path = f"workload.contracts.{name}"
        compiled = _load_compiled(contract.code, folder, path)
        creations.append(_creation_data(compiled, contract.arguments, deployed, f"{path}.arguments"))
        # A genesis contract's address follows from its index, so later constructors can refer to it.
        deployed[name] = planned_calls.deployed_address(len(creations) - 1), compiled.interface
    try:
        planned_calls.deploy_to_alloc(creations)  # runs the constructors, only to see whether one fails
    except ConfigError as error:
        raise ScenarioError("workload.contracts", str(error)) from None
    calls_by_sender = [
        _encode_call(call, deployed, accounts, f"workload.calls[{index}]") for index, call in enumerate(calls)
    ]
    # Cycle through the calls, each time with their next senders. A turn is (cycle, index of the call). If A has the
    # accounts (0, 1) and B has (2,), five turns give A from 0, B from 2, A from 1, B from 2, A from 0.
    turns = [divmod(turn, len(calls)) for turn in range(len(calls) if count is None else count)] if calls else []
    return Plan(
        tuple(creations), tuple(calls_by_sender[index][cycle % len(calls_by_sender[index])] for cycle, index in turns)
    )


def _load_compiled(code: str, folder: Path, path: str) -> Compiled:
    try:
        return load_contract(code, folder)
    except (ConfigError, Misuse, OSError) as error:
        raise ScenarioError(path, str(error)) from None


def _creation_data(compiled: Compiled, arguments: Sequence[Any], deployed: Deployed, path: str) -> bytes:
    abi_types = [part.type for part in compiled.interface.constructor.inputs]
    values = _convert_arguments(abi_types, arguments, deployed, path)
    try:
        return compiled.interface.creation(compiled.code, *values)
    except Misuse as error:
        raise ScenarioError(path, str(error)) from None


def _encode_call(call: Call, deployed: Deployed, accounts: int, path: str) -> list[planned_calls.Call]:
    """Encode the call once for each of its accounts."""
    if call.contract not in deployed:
        message = f"there is no contract {quoted(call.contract)}; {accepted_are(call.contract, deployed)}"
        raise ScenarioError(f"{path}.contract", message)
    address, interface = deployed[call.contract]
    for index, account in enumerate(call.accounts):
        if not 0 <= account < accounts:
            raise ScenarioError(f"{path}.accounts[{index}]", f"{account}; accepted are 0 to {accounts - 1}")
    try:
        function = interface.function(call.function)
    except Misuse as error:
        raise ScenarioError(f"{path}.function", str(error)) from None
    values = _convert_arguments([part.type for part in function.inputs], call.arguments, deployed, f"{path}.arguments")
    try:
        data = interface.call(function.signature, *values)
    except Misuse as error:
        raise ScenarioError(f"{path}.arguments", str(error)) from None
    # Every call has the same gas limit. `enough_gas` is what the transaction costs before any code runs.
    if (gas := enough_gas(data)) > planned_calls.GAS_PER_CALL:
        message = f"{len(data):,} bytes of data cost {gas:,} gas, and a call has {planned_calls.GAS_PER_CALL:,}"
        raise ScenarioError(f"{path}.arguments", f"{message}; shorten them, or spread them over several calls")
    name = f"{call.contract}.{function.name}"
    return [planned_calls.Call(account, address, data, call.value, call.outcome, name) for account in call.accounts]


def _convert_arguments(abi_types: Sequence[str], arguments: Sequence[Any], deployed: Deployed, path: str) -> list[Any]:
    """Convert arguments to their ABI types; keep surplus ones, so that the encoder reports the wrong count."""
    pairs = enumerate(zip(abi_types, arguments, strict=False))
    converted = [_convert_argument(kind, value, deployed, f"{path}[{index}]") for index, (kind, value) in pairs]
    return [*converted, *arguments[len(converted) :]]


def _convert_argument(abi_type: str, argument: Any, deployed: Deployed, path: str) -> Any:
    """Convert text to the address, bytes or integer that the ABI type needs, also within arrays."""
    if abi_type.endswith("]") and isinstance(argument, tuple):
        item_type = abi_type[: abi_type.rindex("[")]
        return [_convert_argument(item_type, item, deployed, f"{path}[{index}]") for index, item in enumerate(argument)]
    if not isinstance(argument, str) or abi_type == "string":
        return argument  # the encoder checks its type
    try:
        if abi_type == "address":
            return _resolve_address(argument, deployed)
        if abi_type.startswith("bytes"):
            return parse_hex(argument)
        # Text for any other type is read as a plain integer, or else as an amount such as "1.5 ether".
        number = parse_number(argument)
        return number if isinstance(number, int) else parse_amount(argument, unit="wei")
    except (ConfigError, DecodeError, ValueError) as error:
        raise ScenarioError(path, str(error)) from None


def _resolve_address(text: str, deployed: Deployed) -> bytes:
    """Resolve a contract's name, a sample account such as "sample-3", or a literal address."""
    if text in deployed:
        address, _interface = deployed[text]
        return address
    number = text.removeprefix(sample_name(0)[:-1])  # the prefix is "sample-"
    if number != text and number.isdecimal() and int(number) < SAMPLE_ACCOUNTS:
        return sample_key(int(number)).address
    return parse_address(text)
