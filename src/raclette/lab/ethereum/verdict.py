"""Comparison of a machine's results with a fixture's expectations.

A *machine* is an EVM interpreter, and a *fixture* one of Ethereum's official JSON tests. A *refusal* is the machine's
reason code for an invalid transaction.
"""

from collections.abc import Callable
from typing import NamedTuple

from raclette.lab.ethereum.reading import Json, hex_to_bytes, hex_to_int
from raclette.lab.ethereum.state import MemoryState
from raclette.ledgers.evm.contract import Refusal
from raclette.ledgers.evm.machines import MachineFactory


class Case(NamedTuple):
    """A named test case; `run` returns an error text, or None if it passes. `fork` is empty if no EVM runs."""

    name: str
    run: Callable[[MachineFactory], str | None]
    fork: str = ""


# Exception names of older and of newer (upper-case) fixtures, and the reason codes that match them.
_REFUSALS = {
    "TR_NoFunds": {"insufficient-funds"},
    "TR_NoFundsX": {"insufficient-funds"},
    "TR_NoFundsOrGas": {"insufficient-funds", "intrinsic-gas"},
    "IntrinsicGas": {"intrinsic-gas"},
    "TR_TypeNotSupported": {"type-not-supported"},
    "SenderNotEOA": {"sender-has-code"},
    "TR_FeeCapLessThanBlocks": {"fee-below-base"},
    "TR_TipGtFeeCap": {"tip-above-cap"},
    "TR_InitCodeLimitExceeded": {"initcode-size"},
    "INSUFFICIENT_ACCOUNT_FUNDS": {"insufficient-funds"},
    "INTRINSIC_GAS_TOO_LOW": {"intrinsic-gas"},
    "GAS_LIMIT_EXCEEDS_MAXIMUM": {"gas-per-transaction"},
    "GASLIMIT_PRICE_PRODUCT_OVERFLOW": {"insufficient-funds"},
    "SENDER_NOT_EOA": {"sender-has-code"},
    "INSUFFICIENT_MAX_FEE_PER_GAS": {"fee-below-base", "intrinsic-gas"},  # some such transactions have both mistakes
    "INSUFFICIENT_MAX_FEE_PER_BLOB_GAS": {"blob-fee-below-base"},
    "PRIORITY_GREATER_THAN_MAX_FEE_PER_GAS": {"tip-above-cap"},
    "INITCODE_SIZE_EXCEEDED": {"initcode-size"},
    "TYPE_3_TX_INVALID_BLOB_VERSIONED_HASH": {"blob-version"},
    "TYPE_3_TX_BLOB_COUNT_EXCEEDED": {"too-many-blobs"},
    "TYPE_3_TX_ZERO_BLOBS": {"no-blobs"},
    "TYPE_NOT_SUPPORTED": {"type-not-supported"},
    "GAS_ALLOWANCE_EXCEEDED": {"gas-limit"},
    "NONCE_MISMATCH_TOO_LOW": {"nonce-too-low"},
    "NONCE_MISMATCH_TOO_HIGH": {"nonce-too-high"},
}


def refusal_mismatch(refusal: Refusal | None, expected: str | None) -> str | None:
    """Return an error text if the refusal, or its absence, does not match the expected exception."""
    if expected is None:
        return None if refusal is None else f"refused: {refusal}"
    if refusal is None:
        return f"not refused, but the fixture expects {expected}"
    # "|" separates alternatives. A name that is not in the table accepts any refusal.
    accepted = [_REFUSALS.get(name.removeprefix("TransactionException."), {refusal}) for name in expected.split("|")]
    return None if refusal in set().union(*accepted) else f"refused: {refusal}, but the fixture expects {expected}"


def difference(state: MemoryState, expected: Json | None) -> str:
    """Describe up to five differences from the expected accounts, for a state whose root is known to be wrong.

    Code is not compared, but is named as the cause if everything else is equal.
    """
    if expected is None:
        return "the fixture lists no accounts to compare with"
    wanted = {hex_to_bytes(address): account for address, account in expected.items()}
    differences = []
    for address in sorted(wanted.keys() | state.accounts.keys()):
        actual, expected_account = state.accounts.get(address), wanted.get(address)
        if actual is None or expected_account is None:
            differences.append(f"0x{address.hex()} {'is missing' if actual is None else 'should not exist'}")
            continue
        have = {"nonce": actual.nonce, "balance": actual.balance}
        have |= {hex(slot): value for slot, value in state.storage.get(address, {}).items()}
        want = {"nonce": hex_to_int(expected_account["nonce"]), "balance": hex_to_int(expected_account["balance"])}
        want |= {hex(hex_to_int(slot)): hex_to_int(value) for slot, value in expected_account["storage"].items()}
        for key in sorted(have.keys() | want.keys()):
            if have.get(key, 0) != want.get(key, 0):
                differences.append(f"0x{address.hex()} {key}: {have.get(key, 0):#x} instead of {want.get(key, 0):#x}")
    return "; ".join(differences[:5]) or "the code of an account differs"
