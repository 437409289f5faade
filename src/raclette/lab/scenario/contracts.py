"""The `[workload]` tables of the `evm` ledger: genesis contracts and calls."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any, ClassVar, Literal, TypeAlias

from pydantic import BeforeValidator, Field

from raclette.chain.presets import SAMPLE_ACCOUNTS, sample_key, sample_name
from raclette.chain.transaction import enough_gas
from raclette.lab.scenario.section import ScenarioError, Section, Tuple
from raclette.ledgers.evm import planned_calls
from raclette.ledgers.evm.abi import Interface
from raclette.ledgers.evm.compiled import Compiled, compiled_in
from raclette.ledgers.evm.contracts import NAMES, contract_called
from raclette.ledgers.evm.market import CONTRACTS
from raclette.primitives.amounts import parse_amount
from raclette.primitives.errors import ConfigError, DecodeError, Misuse
from raclette.primitives.keys import parse_address
from raclette.primitives.spelling import accepted_are, parse_hex, parse_number, quoted


def _read_amount(value: Any) -> Any:
    try:
        amount = parse_amount(value, unit="wei") if isinstance(value, str) else value
    except ConfigError:
        amount = -1
    if isinstance(amount, int) and not isinstance(amount, bool) and amount >= 0:
        return amount
    raise ValueError(f"{quoted(value)}; accepted is a number of wei, or text as '1.5 ether'")


Arguments: TypeAlias = Annotated[tuple[Any, ...], Tuple]
Known: TypeAlias = Mapping[str, tuple[bytes, Interface]]
"""Address and ABI of each contract, by name."""


class Contract(Section):
    """Ledger `evm`: named contracts deployed in genesis.

    `vault = "Vault"` is short for one without arguments. The tokens `RAC` and `FON` and `Exchange` always exist.
    """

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

    creations: tuple[bytes, ...]
    calls: tuple[planned_calls.Call, ...]


def make_plan(
    contracts: Mapping[str, Contract], calls: Sequence[Call], count: int | None, accounts: int, folder: Path
) -> Plan:
    """Plan `count` calls, or each call once if it is None. Raises ScenarioError."""
    if not contracts and not calls:
        return Plan((), ())
    known: dict[str, tuple[bytes, Interface]] = {
        name: (address, contract_called(kind).interface) for name, (address, kind) in CONTRACTS.items()
    }
    creations = []
    for name, contract in contracts.items():
        path = f"workload.contracts.{name}"
        compiled = _compiled(contract.code, folder, path)
        creations.append(_created(compiled, contract.arguments, known, f"{path}.arguments"))
        known[name] = planned_calls.built_address(len(creations) - 1), compiled.interface
    try:
        planned_calls.built(creations)
    except ConfigError as error:
        raise ScenarioError("workload.contracts", str(error)) from None
    asked = [_asked(call, known, accounts, f"workload.calls[{place}]") for place, call in enumerate(calls)]
    turns = [divmod(turn, len(calls)) for turn in range(len(calls) if count is None else count)] if calls else []
    return Plan(tuple(creations), tuple(asked[place][turn % len(asked[place])] for turn, place in turns))


def _compiled(code: str, folder: Path, path: str) -> Compiled:
    try:
        return compiled_in(code, folder)
    except (ConfigError, Misuse, OSError) as error:
        raise ScenarioError(path, str(error)) from None


def _created(compiled: Compiled, arguments: Sequence[Any], known: Known, path: str) -> bytes:
    kinds = [part.type for part in compiled.interface.constructor.inputs]
    values = _values(kinds, arguments, known, path)
    try:
        return compiled.interface.creation(compiled.code, *values)
    except Misuse as error:
        raise ScenarioError(path, str(error)) from None


def _asked(call: Call, known: Known, accounts: int, path: str) -> list[planned_calls.Call]:
    """Encode the call once for each of its accounts."""
    if call.contract not in known:
        said = f"there is no contract {quoted(call.contract)}; {accepted_are(call.contract, known)}"
        raise ScenarioError(f"{path}.contract", said)
    address, interface = known[call.contract]
    for place, account in enumerate(call.accounts):
        if not 0 <= account < accounts:
            raise ScenarioError(f"{path}.accounts[{place}]", f"{account}; accepted are 0 to {accounts - 1}")
    try:
        function = interface.function(call.function)
    except Misuse as error:
        raise ScenarioError(f"{path}.function", str(error)) from None
    values = _values([part.type for part in function.inputs], call.arguments, known, f"{path}.arguments")
    try:
        data = interface.call(function.signature, *values)
    except Misuse as error:
        raise ScenarioError(f"{path}.arguments", str(error)) from None
    if (gas := enough_gas(data)) > planned_calls.GAS_PER_CALL:
        said = f"{len(data):,} bytes of data cost {gas:,} gas, and a call has {planned_calls.GAS_PER_CALL:,}"
        raise ScenarioError(f"{path}.arguments", f"{said}; shorten them, or spread them over several calls")
    name = f"{call.contract}.{function.name}"
    return [planned_calls.Call(account, address, data, call.value, call.outcome, name) for account in call.accounts]


def _values(kinds: Sequence[str], given: Sequence[Any], known: Known, path: str) -> list[Any]:
    """Convert arguments to their ABI types; keep surplus ones, which the encoder rejects."""
    pairs = enumerate(zip(kinds, given, strict=False))
    read = [_value(kind, value, known, f"{path}[{place}]") for place, (kind, value) in pairs]
    return [*read, *given[len(read) :]]


def _value(kind: str, given: Any, known: Known, path: str) -> Any:
    if kind.endswith("]") and isinstance(given, tuple):
        inner = kind[: kind.rindex("[")]
        return [_value(inner, item, known, f"{path}[{place}]") for place, item in enumerate(given)]
    if not isinstance(given, str) or kind == "string":
        return given
    try:
        if kind == "address":
            return _address(given, known)
        if kind.startswith("bytes"):
            return parse_hex(given)
        number = parse_number(given)
        return number if isinstance(number, int) else parse_amount(given, unit="wei")
    except (ConfigError, DecodeError, ValueError) as error:
        raise ScenarioError(path, str(error)) from None


def _address(given: str, known: Known) -> bytes:
    if given in known:
        return known[given][0]
    number = given.removeprefix(sample_name(0)[:-1])
    if number != given and number.isdecimal() and int(number) < SAMPLE_ACCOUNTS:
        return sample_key(int(number)).address
    return parse_address(given)
