"""Comparison of the native EVM with the independent py-evm on generated blocks."""

from collections import Counter
from typing import Any

from raclette.lab.ethereum.programs import RandomCase
from raclette.lab.ethereum.py_evm import PyEvm, PyEvmResult
from raclette.lab.ethereum.state import MemoryState
from raclette.ledgers.evm.admission import floor_gas, intrinsic_gas
from raclette.ledgers.evm.contract import Changes, Message
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.machines import machine_called


def fair(plot: RandomCase) -> RandomCase:
    """Restrict a test case to what py-evm supports: Prague rules, paid gas, no authorisations and no blobs."""
    nonces: Counter[bytes] = Counter()
    blocks = []
    for block in plot.blocks:
        transactions = []
        for transaction in block:
            message = transaction.message._replace(free=False, authorizations=None, blobs=None, max_blob_fee=0)
            # py-evm assumes that the gas limit covers the intrinsic gas.
            gas = max(message.gas, intrinsic_gas(message, Fork.PRAGUE), floor_gas(message, Fork.PRAGUE))
            transactions.append(transaction._replace(message=message._replace(gas=gas, nonce=nonces[message.sender])))
            nonces[message.sender] += 1
        blocks.append(tuple(transactions))
    environment = plot.environment._replace(burns=True, gas_limit=30_000_000)
    return plot._replace(fork=Fork.PRAGUE, environment=environment, blocks=tuple(blocks))


def difference_from_py_evm(plot: RandomCase) -> tuple[Any, Any] | None:
    """Return the first differing outputs as (py-evm, native), or None."""
    plot = fair(plot)
    state = plot.start()
    witness = PyEvm(state)
    make = machine_called("native")
    for number, block in enumerate(plot.blocks, plot.environment.number):
        environment = plot.environment._replace(number=number)
        witness.begin(environment)
        executor = make(plot.fork, environment, state)
        for transaction in block:
            told, other = witness.transact(transaction.message), _told(executor, transaction.message)
            if told != other:
                return told, other
        changes = executor.changes()
        state.apply(changes)
        if wrong := _first_account(witness, state, changes):
            return wrong
    return None


def _told(executor: Any, message: Message) -> PyEvmResult | None:
    result = executor.transact(message)
    if isinstance(result, str):
        return None
    return PyEvmResult(result.succeeded, result.gas_used, result.output, result.logs)


def _first_account(witness: PyEvm, state: MemoryState, changes: Changes) -> tuple[Any, Any] | None:
    """Return both versions of the first changed account on which the machines disagree, or None."""
    for address, change in changes.accounts.items():
        slots = [*change.storage]
        record = state.account(address)
        ours = (0, 0, b"", [0] * len(slots))
        if record:
            storage = [state.slot(address, slot) for slot in slots]
            ours = (record.nonce, record.balance, state.code(record.code_hash), storage)
        theirs = witness.account(address, slots)
        if theirs != ours:
            return (address, *theirs), (address, *ours)
    return None
