"""Parsers of state and block overrides; they raise ValueError. Source: execution-apis, eth_call; geth's override."""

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

_ACCOUNT_READERS: dict[str, tuple[str, Callable[[Any], Any]]] = {
    "movePrecompileToAddress": ("moved_to", read_address),
    "nonce": ("nonce", lambda value: read_quantity(value, UINT64_MAX)),
    "balance": ("balance", read_quantity),
    "code": ("code", read_data),
    "state": ("storage", lambda value: _read_slots(value)),
    "stateDiff": ("storage", lambda value: _read_slots(value)),
}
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
    found: dict[str, Any] = {}
    for name, item in value.items():
        if item is None:
            continue
        if name not in known:
            raise ValueError(f"{name[:80]}: cannot be overridden here; accepted: {', '.join(readers)}")
        own, read = readers[name]
        try:
            found[own] = read(item)
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None
    return found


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
        found = _read_fields(fields, _ACCOUNT_READERS)
        storage = read_object(fields, ("state", "stateDiff"))
        is_whole = storage.get("state") is not None
        if is_whole and storage.get("stateDiff") is not None:
            raise ValueError(f"account {address} has both 'state' and 'stateDiff'")
        accounts[read_address(address)] = AccountOverride(**found, is_whole=is_whole)
    return accounts


def read_block_fields(value: Any) -> dict[str, Any]:
    """Parse block overrides into fields of a `SimulatedContext`."""
    return _read_fields(value, _BLOCK_READERS)


def rearranged(fork: Fork, accounts: Mapping[bytes, AccountOverride]) -> Mapping[bytes, bytes] | None:
    """Return `SimulatedContext.precompiles` after overrides and moves; None if unchanged. Raises RpcError."""
    from raclette.ledgers.evm.precompiles import precompiles_of  # chains without contracts do not load them

    known = precompiles_of(fork)
    if not any(address in known or account.moved_to for address, account in accounts.items()):
        return None
    found = {address: address for address in known}
    taken: set[bytes] = set()
    for address, account in accounts.items():
        who, target = f"account {checksum_address(address)}", account.moved_to
        if address in taken:
            raise server_error(f"{who} has already been overridden by a precompile")
        whose = found.pop(address, None)
        if target is None:
            continue
        if whose is None:
            raise server_error(f"{who} is not a precompile")
        if target in accounts:
            raise server_error(f"account {checksum_address(target)} is already overridden")
        found[target] = whose
        taken.add(target)
    return found


ACCOUNTS = Kind(
    "accounts",
    "State overrides by address: `balance`, `nonce`, `code`, and `stateDiff` (slots that differ) or "
    "`state` (all slots); for precompiles also `movePrecompileToAddress`.",
    read_accounts,
    {},
)
BLOCK_FIELDS = Kind(
    "block fields",
    "Block overrides: `number`, `time`, `gasLimit`, `feeRecipient`, `prevRandao`, `baseFeePerGas`, `blobBaseFee`.",
    read_block_fields,
    {},
)
