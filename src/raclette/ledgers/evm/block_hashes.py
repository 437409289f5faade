"""The contract that keeps a chain's last 8,191 block hashes. Source of address and code: EIP-2935.

From Prague on, every block calls it with its parent's hash. On a chain without the contract, that call does nothing.

This module puts the contract into a genesis `alloc` (the initial accounts), and reproduces its storage write so that an
empty block needs no EVM interpreter.
"""

from collections.abc import Mapping
from typing import Any

from raclette.chain.ledger import BlockContext, StateReader, StateWriter
from raclette.chain.storage_keys import slot_key
from raclette.ledgers.bank.account import encode_integer
from raclette.ledgers.evm.contract import EMPTY_CODE_HASH
from raclette.ledgers.evm.fork_schedule import timetable_of
from raclette.ledgers.evm.forks import ASSUMED_FORK, Fork
from raclette.ledgers.evm.records import encode_account, read_account
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import parse_address

HISTORY = "0x0000F90827F1C53a10cb7A02335B175320002935"
HISTORY_ADDRESS = parse_address(HISTORY)
HISTORY_BLOCKS = 8_191
HISTORY_CODE = (
    "0x3373fffffffffffffffffffffffffffffffffffffffe14604657602036036042575f35600143038111604257611fff81430311604257"
    "611fff9006545f5260205ff35b5f5ffd5b5f35611fff60014303065500"
)
_CODE_HASH = keccak256(bytes.fromhex(HISTORY_CODE[2:]))


def history_alloc(parameters: Mapping[str, Any]) -> dict[str, Mapping[str, str]]:
    """Return the contract as a genesis `alloc`; empty if the chain never activates Prague. Raises ConfigError.

    `parameters` is `config.ledger` of the genesis file. Its entry `fork` names one fork or gives a schedule of forks.
    """
    newest_fork = timetable_of(parameters.get("fork", ASSUMED_FORK.name)).forks[0]
    return {HISTORY: {"code": HISTORY_CODE}} if newest_fork >= Fork.PRAGUE else {}


def without_history(accounts: Mapping[str, Any]) -> dict[str, Any]:
    """Drop the contract from an `alloc` copied from another chain, since it stores that chain's block hashes."""
    return {address: entry for address, entry in accounts.items() if not _is_history(address, entry)}


def _is_history(address: str, entry: Any) -> bool:
    has_address = address.lower().removeprefix("0x") == HISTORY_ADDRESS.hex()
    return has_address and isinstance(entry, Mapping) and entry.get("code") == HISTORY_CODE


def has_standard_history(state: StateReader) -> bool:
    """Return whether the contract's address has the code of EIP-2935."""
    return read_account(state, HISTORY_ADDRESS).code_hash == _CODE_HASH


def history_entry(number: int, block_hash: bytes) -> tuple[bytes, bytes]:
    """Return the state key and value with which the standard contract records a block."""
    return slot_key(HISTORY_ADDRESS, number % HISTORY_BLOCKS), encode_integer(int.from_bytes(block_hash))


def record_parent(context: BlockContext, state: StateWriter) -> bool:
    """Store the parent's hash as the block's system call would, and return whether that call is now dealt with.

    False means that nothing was written and the caller must run the call on an interpreter: the address has
    non-standard code, or the block is genesis or has a parent hash of zero.
    """
    account = read_account(state, HISTORY_ADDRESS)
    if account.code_hash == EMPTY_CODE_HASH:  # the chain lacks the contract, so the call would do nothing
        return True
    if account.code_hash != _CODE_HASH or context.number == 0 or not any(context.parent_hash):
        return False
    key, value = history_entry(context.number - 1, context.parent_hash)
    if state.get(key) != value:
        state.set(key, value)
        # An account's record says whether it has storage, and this may be the contract's first slot.
        state.set(HISTORY_ADDRESS, encode_account(account, has_storage=True))
    return True
