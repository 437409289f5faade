"""Ethereum's state tests: one transaction on a given state, with the expected state root and logs.

A *machine* is an EVM interpreter, created for one block, and a `Refusal` is its reason code for an invalid transaction.
`number` and `octets` parse the fixture's hex as an integer and as bytes.
"""

from collections.abc import Callable, Iterator
from functools import partial

from raclette.lab.ethereum.reading import (
    FORKS,
    Json,
    blob_base_fee,
    logs_hash,
    number,
    octets,
    state_of,
    transaction_of,
)
from raclette.lab.ethereum.stored_state import StoredState
from raclette.lab.ethereum.verdict import Case, difference, judge_refusal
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
    state.block_hash = lambda number: octets(previous) if previous else keccak256(str(number).encode())
    # The machine reads a copy of the state in a node's storage format, whose root is checked last.
    stored = StoredState(state)
    machine = make_machine(FORKS[fork], _environment(test, fork), stored.reader)
    result = _transact(test, FORKS[fork], expected["indexes"], machine.transact)
    changes = machine.changes() if isinstance(result, Result) else Changes({}, {})
    state.apply(changes)
    error = judge_refusal(None if isinstance(result, Result) else result, expected.get("expectException"))
    if error is None and state.root() != octets(expected["hash"]):
        error = f"another state: {difference(state, expected.get('state'))}"
    logs = result.logs if isinstance(result, Result) else ()
    if error is None and logs_hash(logs) != octets(expected["logs"]):
        error = f"other logs: {logs}"
    return error or stored.write_and_compare(changes, octets(expected["hash"]))


def _environment(test: Json, fork: str) -> Environment:
    env, config = test["env"], test.get("config", {})
    return Environment(
        number=number(env["currentNumber"]),
        timestamp=number(env["currentTimestamp"]),
        beneficiary=octets(env["currentCoinbase"]),
        gas_limit=number(env["currentGasLimit"]),
        base_fee=number(env.get("currentBaseFee")),
        random=number(env.get("currentRandom")).to_bytes(32),
        difficulty=number(env.get("currentDifficulty")),
        chain_id=number(config.get("chainid", "0x1")),
        blob_base_fee=blob_base_fee(number(env.get("currentExcessBlobGas")), fork, config.get("blobSchedule", {})),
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
    return transact(message_of(octets(fields["sender"]), transaction))
