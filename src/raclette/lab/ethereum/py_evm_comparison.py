"""Comparison of the native EVM with the independent py-evm on generated blocks.

The *native* EVM is Raclette's compiled interpreter. A test case from `programs.py` has an initial state
(`start()`) and blocks of transactions.
"""

from collections import Counter
from typing import Any

from raclette.lab.ethereum.programs import RandomCase
from raclette.lab.ethereum.py_evm import PyEvm, PyEvmResult
from raclette.lab.ethereum.state import MemoryState
from raclette.ledgers.evm.admission import floor_gas, intrinsic_gas
from raclette.ledgers.evm.contract import Changes, Message
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.machines import machine_called


def restrict_to_py_evm(case: RandomCase) -> RandomCase:
    """Restrict a test case to what py-evm supports: Prague rules, paid gas, no authorisations and no blobs."""
    nonces: Counter[bytes] = Counter()
    blocks = []
    for block in case.blocks:
        transactions = []
        for transaction in block:
            # A `free` message pays no gas and uses no nonce. Authorisations use nonces too, so all are renumbered.
            message = transaction.message._replace(free=False, authorizations=None, blobs=None, max_blob_fee=0)
            # py-evm assumes that the gas limit covers the intrinsic gas.
            gas = max(message.gas, intrinsic_gas(message, Fork.PRAGUE), floor_gas(message, Fork.PRAGUE))
            transactions.append(transaction._replace(message=message._replace(gas=gas, nonce=nonces[message.sender])))
            nonces[message.sender] += 1
        blocks.append(tuple(transactions))
    # py-evm always burns the base fee.
    environment = case.environment._replace(burns=True, gas_limit=30_000_000)
    return case._replace(fork=Fork.PRAGUE, environment=environment, blocks=tuple(blocks))


def difference_from_py_evm(case: RandomCase) -> tuple[Any, Any] | None:
    """Return the first differing outputs as (py-evm, native), or None."""
    case = restrict_to_py_evm(case)
    state = case.start()
    py_evm = PyEvm(state)
    make_machine = machine_called("native")
    for number, block in enumerate(case.blocks, case.environment.number):
        environment = case.environment._replace(number=number)
        py_evm.begin(environment)
        executor = make_machine(case.fork, environment, state)
        for transaction in block:
            expected, actual = py_evm.transact(transaction.message), _native_result(executor, transaction.message)
            if expected != actual:
                return expected, actual
        changes = executor.changes()
        state.apply(changes)
        if mismatch := _account_mismatch(py_evm, state, changes):
            return mismatch
    return None


def _native_result(executor: Any, message: Message) -> PyEvmResult | None:
    """Execute a transaction and return its result in py-evm's form; None if it is invalid (a reason code)."""
    result = executor.transact(message)
    if isinstance(result, str):
        return None
    return PyEvmResult(result.succeeded, result.gas_used, result.output, result.logs)


def _account_mismatch(py_evm: PyEvm, state: MemoryState, changes: Changes) -> tuple[Any, Any] | None:
    """Return both versions of the first changed account on which the machines disagree, or None."""
    for address, change in changes.accounts.items():
        slots = [*change.storage]
        record = state.account(address)
        # (nonce, balance, code, slot values), as py-evm reports an account that does not exist.
        ours = (0, 0, b"", [0] * len(slots))
        if record:
            storage = [state.slot(address, slot) for slot in slots]
            ours = (record.nonce, record.balance, state.code(record.code_hash), storage)
        theirs = py_evm.account(address, slots)
        if theirs != ours:
            return (address, *theirs), (address, *ours)
    return None
