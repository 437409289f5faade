"""Adapter for py-evm, the reference of `raclette lab bench evm` and `make evm-fuzz AGAINST=py-evm`.

py-evm is the Ethereum Foundation's EVM in Python. It is a development requirement (`pip install py-evm`).
"""

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from eth.chains.base import MiningChain
from eth.db.atomic import AtomicDB
from eth.exceptions import Revert
from eth.vm.execution_context import ExecutionContext
from eth.vm.forks import PragueVM
from eth.vm.spoof import SpoofTransaction
from eth_utils.exceptions import ValidationError

from raclette.lab.ethereum.state import MemoryState
from raclette.ledgers.evm.contract import Environment, Log, Message
from raclette.ledgers.evm.schedule import GAS_ACCESS_ADDRESS, GAS_ACCESS_SLOT, HASHES_KEPT


class PyEvmResult(NamedTuple):
    """The parts of a transaction's result that py-evm reports."""

    succeeded: bool
    gas_used: int
    output: bytes
    logs: tuple[Log, ...]


class PyEvm:
    """Block executor with Prague rules, the newest that py-evm supports. Signatures are not checked.

    The benchmark uses `prepare`. The fuzzer calls `begin` for each block, then `transact` and `account`.
    """

    def __init__(self, state: MemoryState) -> None:
        accounts = {
            address: {
                "balance": record.balance,
                "nonce": record.nonce,
                "code": state.code(record.code_hash),
                "storage": state.storage.get(address, {}),
            }
            for address, record in state.accounts.items()
        }
        chain = MiningChain.configure("Bench", vm_configuration=((0, PragueVM),), chain_id=1)
        genesis_header = {"difficulty": 0, "gas_limit": 30_000_000, "timestamp": 1}
        self._chain = chain.from_genesis(AtomicDB(), genesis_header, accounts)
        self._machine = self._chain.get_vm()

    def prepare(self, messages: Sequence[Message]) -> Callable[[], list[int]]:
        """Return a function that executes these messages in a new block and returns the gas used by each."""
        machine = self._chain.get_vm()
        price = machine.get_header().base_fee_per_gas
        transactions = [
            _transaction(machine, message._replace(max_fee=price, max_priority_fee=price)) for message in messages
        ]

        def run() -> list[int]:
            used = []
            for transaction in transactions:
                machine.state.lock_changes()  # py-evm's boundary between two transactions
                computation = machine.state.apply_transaction(transaction)
                computation.raise_if_error()
                gas = transaction.gas - computation.get_gas_remaining()
                used.append(gas - min(computation.get_gas_refund(), gas // 5))  # EIP-3529 caps the refund at a fifth
            return used

        return run

    def begin(self, environment: Environment) -> None:
        """Start the next block on the current state. Block N's hash is N."""
        number = environment.number
        self._machine.state.execution_context = ExecutionContext(
            coinbase=environment.beneficiary,
            timestamp=environment.timestamp,
            block_number=number,
            difficulty=environment.difficulty,
            mix_hash=environment.random,
            gas_limit=environment.gas_limit,
            # Newest first.
            prev_hashes=[before.to_bytes(32) for before in range(number - 1, max(number - HASHES_KEPT, 0) - 1, -1)],
            chain_id=environment.chain_id,
            base_fee_per_gas=environment.base_fee,
            excess_blob_gas=0,
        )

    def transact(self, message: Message) -> PyEvmResult | None:
        """Execute a transaction; return None if it is invalid."""
        state = self._machine.state
        state.lock_changes()
        transaction = _transaction(self._machine, message)
        try:
            computation = state.apply_transaction(transaction)
        except ValidationError:
            return None
        gas = message.gas - computation.get_gas_remaining()
        gas -= min(computation.get_gas_refund(), gas // 5)  # EIP-3529
        output = b"" if computation.is_error and not isinstance(computation.error, Revert) else computation.output
        logs = tuple(
            Log(address, tuple(topic.to_bytes(32) for topic in topics), data)
            for address, topics, data in computation.get_log_entries()
        )
        # `data_floor_gas` is the extra gas charged to reach the minimum price of calldata (EIP-7623).
        return PyEvmResult(computation.is_success, gas + computation.data_floor_gas, output, logs)

    def account(self, address: bytes, slots: Sequence[int]) -> tuple[int, int, bytes, list[int]]:
        """Return an account's nonce, balance, code and these storage slots."""
        state = self._machine.state
        storage = [state.get_storage(address, slot) for slot in slots]
        return state.get_nonce(address), state.get_balance(address), state.get_code(address), storage


def _transaction(machine: Any, message: Message) -> SpoofTransaction:
    """Build a legacy transaction with the message's sender, fees and access list spoofed."""
    legacy = machine.create_unsigned_transaction(
        nonce=message.nonce,
        gas_price=message.max_fee,
        gas=message.gas,
        to=message.to or b"",
        value=message.value,
        data=message.data,
    )
    access_list_gas = sum(GAS_ACCESS_ADDRESS + GAS_ACCESS_SLOT * len(slots) for _, slots in message.access_list)
    return SpoofTransaction(
        legacy,
        from_=message.sender,
        max_fee_per_gas=message.max_fee,
        max_priority_fee_per_gas=message.max_priority_fee,
        access_list=[(address, [int.from_bytes(slot) for slot in slots]) for address, slots in message.access_list],
        intrinsic_gas=legacy.intrinsic_gas + access_list_gas,
    )
