"""Ethereum's state tests: one transaction on a given state, with the expected state root and logs.

A *machine* is an EVM interpreter, created for one block, and a `Refusal` is its reason code for an invalid transaction.
"""

from collections.abc import Callable, Iterator
from functools import partial

from raclette.lab.ethereum.reading import (
    FORKS,
    Json,
    blob_base_fee,
    hex_to_bytes,
    hex_to_int,
    logs_hash,
    state_of,
    transaction_of,
)
from raclette.lab.ethereum.stored_state import StoredState
from raclette.lab.ethereum.verdict import Case, difference, refusal_mismatch
from raclette.ledgers.evm.contract import Changes, Environment, Message, Refusal, Result
from raclette.ledgers.evm.envelope import message_of, types_of
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.machines import MachineFactory
from raclette.primitives.hashing import keccak256


def state_cases(name: str, test: Json) -> Iterator[Case]:
    """Yield one case per expected result."""
    for fork, results in test["post"].items():
        for index, expected in enumerate(results):
            yield Case(f"{name} {fork} {index}", partial(_run, test, fork, expected), fork)


def _run(test: Json, fork: str, expected: Json, make_machine: MachineFactory) -> str | None:
    """Execute one case; return its first mismatch with `expected`, or None."""
    state = state_of(test["pre"])
    previous = test["env"].get("previousHash")
    # State tests have no chain. Unless they give a hash, a block's hash is that of its number in decimal.
    state.block_hash = lambda height: hex_to_bytes(previous) if previous else keccak256(str(height).encode())
    # The machine reads a copy of the state in a node's storage format, whose root is checked last.
    stored = StoredState(state)
    machine = make_machine(FORKS[fork], _environment(test, fork), stored.reader)
    result = _transact(test, FORKS[fork], expected["indexes"], machine.transact)
    changes = machine.changes() if isinstance(result, Result) else Changes({}, {})
    state.apply(changes)
    error = refusal_mismatch(None if isinstance(result, Result) else result, expected.get("expectException"))
    if error is None and state.root() != hex_to_bytes(expected["hash"]):
        error = f"wrong state root: {difference(state, expected.get('state'))}"
    logs = result.logs if isinstance(result, Result) else ()
    if error is None and logs_hash(logs) != hex_to_bytes(expected["logs"]):
        error = f"wrong logs: {logs}"
    return error or stored.write_and_compare(changes, hex_to_bytes(expected["hash"]))


def _environment(test: Json, fork: str) -> Environment:
    env, config = test["env"], test.get("config", {})
    return Environment(
        number=hex_to_int(env["currentNumber"]),
        timestamp=hex_to_int(env["currentTimestamp"]),
        beneficiary=hex_to_bytes(env["currentCoinbase"]),
        gas_limit=hex_to_int(env["currentGasLimit"]),
        base_fee=hex_to_int(env.get("currentBaseFee")),
        random=hex_to_int(env.get("currentRandom")).to_bytes(32),
        difficulty=hex_to_int(env.get("currentDifficulty")),
        chain_id=hex_to_int(config.get("chainid", "0x1")),
        blob_base_fee=blob_base_fee(hex_to_int(env.get("currentExcessBlobGas")), fork, config.get("blobSchedule", {})),
    )


def _transact(
    test: Json, fork: Fork, indexes: Json, transact: Callable[[Message], Result | Refusal]
) -> Result | Refusal:
    """Execute the variant of the transaction that `indexes` selects from the fixture's lists of gas, data and value."""
    fields = test["transaction"]
    access_lists = fields.get("accessLists")
    transaction = transaction_of(
        fields,
        gas=fields["gasLimit"][indexes["gas"]],
        data=fields["data"][indexes["data"]],
        value=fields["value"][indexes["value"]],
        access_list=access_lists[indexes["data"]] if access_lists else None,
    )
    if transaction.type not in types_of(fork):
        return "type-not-supported"
    return transact(message_of(hex_to_bytes(fields["sender"]), transaction))
