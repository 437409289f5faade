"""Parsers of state and block overrides; they raise ValueError. Source: execution-apis, eth_call; geth's override.

With overrides, a caller of `eth_call` and similar methods runs a call against changed accounts or block fields.
`ACCOUNTS` and `BLOCK_FIELDS` are the parameter types that those methods declare.
"""

from collections.abc import Callable, Mapping
from typing import Any

from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.overrides import AccountOverride
from raclette.primitives.keys import checksum_address
from raclette.rpc.errors import server_error
from raclette.rpc.parameter_types import (
    UINT64_MAX,
    Kind,
    read_address,
    read_data,
    read_field,
    read_hash,
    read_object,
    read_quantity,
)

# Most overridden accounts in one call.
ACCOUNTS_MAX = 1_000

# JSON key -> (field of `AccountOverride`, parser).
_ACCOUNT_READERS: dict[str, tuple[str, Callable[[Any], Any]]] = {
    "movePrecompileToAddress": ("moved_to", read_address),
    "nonce": ("nonce", lambda value: read_quantity(value, UINT64_MAX)),
    "balance": ("balance", read_quantity),
    "code": ("code", read_data),
    "state": ("storage", lambda value: _read_slots(value)),
    "stateDiff": ("storage", lambda value: _read_slots(value)),
}
# JSON key -> (field of `SimulatedContext`, parser).
_BLOCK_READERS: dict[str, tuple[str, Callable[[Any], Any]]] = {
    "number": ("number", lambda value: read_quantity(value, UINT64_MAX)),
    "time": ("timestamp", lambda value: read_quantity(value, UINT64_MAX)),
    "gasLimit": ("gas_limit", lambda value: read_quantity(value, UINT64_MAX)),
    "feeRecipient": ("beneficiary", read_address),
    "prevRandao": ("chosen", read_hash),
    "baseFeePerGas": ("base_fee", read_field),
    "blobBaseFee": ("blob_base_fee", read_field),
}


def _read_fields(value: Any, readers: Mapping[str, tuple[str, Callable[[Any], Any]]]) -> dict[str, Any]:
    """Parse fields into internal names. Unsupported overrides are rejected: ignoring them would mislead."""
    known = read_object(value, readers)
    parsed: dict[str, Any] = {}
    for name, item in value.items():
        if item is None:
            continue
        if name not in known:
            raise ValueError(f"{name[:80]}: cannot be overridden here; accepted: {', '.join(readers)}")
        field_name, read = readers[name]
        try:
            parsed[field_name] = read(item)
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None
    return parsed


def _read_slots(value: Any) -> dict[int, int]:
    if not isinstance(value, dict):
        raise ValueError("not an object")
    return {int.from_bytes(read_hash(slot)): int.from_bytes(read_hash(word)) for slot, word in value.items()}


def read_accounts(value: Any) -> dict[bytes, AccountOverride]:
    """Parse account overrides by address."""
    if not isinstance(value, dict):
        raise ValueError("not an object")
    if len(value) > ACCOUNTS_MAX:
        raise ValueError(f"{len(value)} accounts, at most {ACCOUNTS_MAX}")
    accounts = {}
    for address, fields in value.items():
        parsed = _read_fields(fields, _ACCOUNT_READERS)
        storage = read_object(fields, ("state", "stateDiff"))
        replaces_storage = storage.get("state") is not None
        if replaces_storage and storage.get("stateDiff") is not None:
            raise ValueError(f"account {address} has both 'state' and 'stateDiff'")
        accounts[read_address(address)] = AccountOverride(**parsed, is_whole=replaces_storage)
    return accounts


def read_block_fields(value: Any) -> dict[str, Any]:
    """Parse block overrides into fields of a `SimulatedContext`."""
    return _read_fields(value, _BLOCK_READERS)


def overridden_precompiles(fork: Fork, accounts: Mapping[bytes, AccountOverride]) -> Mapping[bytes, bytes] | None:
    """Return the precompiles after the overrides, as {address in the call: original address}; None if unchanged.

    Overriding a precompile's account removes the precompile, unless `moved_to` gives it a new address. Raises RpcError.
    """
    from raclette.ledgers.evm.precompiles import precompiles_of  # chains without contracts do not load them

    standard = precompiles_of(fork)
    if not any(address in standard or account.moved_to for address, account in accounts.items()):
        return None
    precompiles = {address: address for address in standard}
    move_targets: set[bytes] = set()
    for address, account in accounts.items():
        label, target = f"account {checksum_address(address)}", account.moved_to
        if address in move_targets:
            raise server_error(f"{label} has already been overridden by a precompile")
        original = precompiles.pop(address, None)
        if target is None:
            continue
        if original is None:
            raise server_error(f"{label} is not a precompile")
        if target in accounts:
            raise server_error(f"account {checksum_address(target)} is already overridden")
        precompiles[target] = original
        move_targets.add(target)
    return precompiles


ACCOUNTS = Kind(
    "accounts",
    "State overrides by address: `balance`, `nonce`, `code`, and `stateDiff` (slots that differ) or "
    "`state` (all slots); for precompiles also `movePrecompileToAddress`.",
    read_accounts,
    example={},
)
BLOCK_FIELDS = Kind(
    "block fields",
    "Block overrides: `number`, `time`, `gasLimit`, `feeRecipient`, `prevRandao`, `baseFeePerGas`, `blobBaseFee`.",
    read_block_fields,
    example={},
)
