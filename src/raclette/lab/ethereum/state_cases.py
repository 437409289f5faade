"""Ethereum's state tests: one transaction on a given state, with the expected state root and logs."""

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


def _run(test: Json, fork: str, expected: Json, make: MachineFactory) -> str | None:
    state = state_of(test["pre"])
    previous = test["env"].get("previousHash")
    state.block_hash = lambda number: octets(previous) if previous else keccak256(str(number).encode())
    stored = StoredState(state)
    machine = make(FORKS[fork], _environment(test, fork), stored.reader)
    result = _transact(test, FORKS[fork], expected["indexes"], machine.transact)
    changes = machine.changes() if isinstance(result, Result) else Changes({}, {})
    state.apply(changes)
    wrong = judge_refusal(None if isinstance(result, Result) else result, expected.get("expectException"))
    if wrong is None and state.root() != octets(expected["hash"]):
        wrong = f"another state: {difference(state, expected.get('state'))}"
    logs = result.logs if isinstance(result, Result) else ()
    if wrong is None and logs_hash(logs) != octets(expected["logs"]):
        wrong = f"other logs: {logs}"
    return wrong or stored.write_and_compare(changes, octets(expected["hash"]))


def _environment(test: Json, fork: str) -> Environment:
    head, config = test["env"], test.get("config", {})
    return Environment(
        number=number(head["currentNumber"]),
        timestamp=number(head["currentTimestamp"]),
        beneficiary=octets(head["currentCoinbase"]),
        gas_limit=number(head["currentGasLimit"]),
        base_fee=number(head.get("currentBaseFee")),
        random=number(head.get("currentRandom")).to_bytes(32),
        difficulty=number(head.get("currentDifficulty")),
        chain_id=number(config.get("chainid", "0x1")),
        blob_base_fee=blob_base_fee(number(head.get("currentExcessBlobGas")), fork, config.get("blobSchedule", {})),
    )


def _transact(
    test: Json, fork: Fork, chosen: Json, transact: Callable[[Message], Result | Refusal]
) -> Result | Refusal:
    fields = test["transaction"]
    lists = fields.get("accessLists")
    transaction = transaction_of(
        fields,
        gas=fields["gasLimit"][chosen["gas"]],
        data=fields["data"][chosen["data"]],
        value=fields["value"][chosen["value"]],
        access_list=lists[chosen["data"]] if lists else None,
    )
    if transaction.type not in types_of(fork):
        return "type-not-supported"
    return transact(message_of(octets(fields["sender"]), transaction))
