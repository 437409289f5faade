"""Contracts deployed in genesis and planned calls to them, for scenarios and lessons.

A scenario describes a simulated run. `deploy_to_alloc` turns its contracts into genesis accounts (`alloc`), and
`sign_calls` turns its calls into transactions. The senders are *sample accounts*, whose publicly known keys derive from
an index. A *creation* is a contract's creation code followed by its constructor arguments.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import no_hash
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.ledgers.evm.addresses import created_address
from raclette.ledgers.evm.contract import Environment, Message, Result
from raclette.ledgers.evm.forks import NEWEST
from raclette.ledgers.evm.ledger import GAS_LIMIT_MAX, best_machine
from raclette.ledgers.evm.records import StateView
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import checksum_address

# The creator of these contracts: an address without a known private key.
BUILDER = bytes(13) + b"builder"
# Gas limits that suffice for teaching examples. A transaction's limit must fit into the block's remaining gas, but only
# the gas that it uses is deducted from that.
GAS_PER_CALL = 2_000_000
GAS_PER_CREATION = 10_000_000


class Call(NamedTuple):
    """A call by the sample account with index `account`, which sends `value` wei.

    `outcome` is the expected result: "succeeds", "reverts" or "any". `name` labels the call.
    """

    account: int
    to: bytes
    data: bytes
    value: int = 0
    outcome: str = "succeeds"
    name: str = ""


def sign_calls(calls: Sequence[Call], chain_id: int, fee: int = 0) -> list[bytes]:
    """Sign the calls, with each account's nonces starting at 0. `fee` is the maximum price in wei per gas."""
    nonces: dict[int, int] = {}
    transactions = []
    for call in calls:
        nonce = nonces.get(call.account, 0)
        nonces[call.account] = nonce + 1
        transactions.append(
            sign_transaction(
                sample_key(call.account),
                chain_id=chain_id,
                nonce=nonce,
                to=call.to,
                value=call.value,
                data=call.data,
                gas=GAS_PER_CALL,
                max_fee=fee,
            )
        )
    return transactions


def deployed_address(index: int) -> bytes:
    """Return the address of the contract that `deploy_to_alloc` deploys from `creations[index]`."""
    return created_address(BUILDER, index)


class _EmptyState(StateView):
    """State for the interpreter to read, in which no account exists and every block hash is zero."""

    def __init__(self) -> None:
        super().__init__(DictState({}))
        self.block_hash = no_hash


def deploy_to_alloc(creations: Sequence[bytes]) -> dict[str, Any]:
    """Run the creations in order and return their contracts as `alloc`. Raises ConfigError if one fails."""
    if not creations:
        return {}
    # Create the fastest available EVM interpreter, for a dummy block under the newest hard fork.
    machine = best_machine()(
        NEWEST, Environment(number=0, timestamp=0, beneficiary=bytes(20), gas_limit=GAS_LIMIT_MAX), _EmptyState()
    )
    for nonce, data in enumerate(creations):
        # A `free` message pays no fee. For an invalid message, `transact` returns a reason code instead of a `Result`.
        result = machine.transact(Message(BUILDER, nonce, to=None, value=0, data=data, gas=GAS_PER_CREATION, free=True))
        if not isinstance(result, Result) or not result.succeeded:
            reason = result.error if isinstance(result, Result) else result
            raise ConfigError(f"contract {nonce} cannot be created: {reason}")
    changes = machine.changes()
    alloc = {}
    for address, change in changes.accounts.items():
        # Keep only the accounts that received code, including contracts that a constructor created.
        if change.account is not None and change.account.code_hash in changes.codes:
            alloc[checksum_address(address)] = {
                "balance": str(change.account.balance),
                "nonce": str(change.account.nonce),
                "code": "0x" + changes.codes[change.account.code_hash].hex(),
                "storage": _storage_json(change.storage),
            }
    return alloc


def _storage_json(slots: Mapping[int, int]) -> dict[str, str]:
    return {hex(slot): hex(value) for slot, value in sorted(slots.items()) if value}
