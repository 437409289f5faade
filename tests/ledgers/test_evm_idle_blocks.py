"""Tests that an empty block changes the state alike with and without an interpreter."""

from itertools import product

import pytest

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext
from raclette.chain.state import StateJournal
from raclette.ledgers.evm.block_hashes import HISTORY, HISTORY_BLOCKS, HISTORY_CODE
from raclette.ledgers.evm.ledger import Evm
from raclette.ledgers.evm.machines import machine_called

PARENT = b"\x07" * 32
STANDARD = {HISTORY: {"code": HISTORY_CODE}}
ALLOCS = (
    {},
    STANDARD,
    {HISTORY: {"balance": "5"}},
    {HISTORY: {"code": "0x4360015500"}},  # stores the block's number
    {HISTORY: {"code": HISTORY_CODE, "balance": "5", "nonce": 0, "storage": {"0x0": "0x" + PARENT.hex()}}},
    STANDARD | {"0x" + "ff" * 19 + "fe": {"code": "0x00", "nonce": 9, "balance": "1"}},  # the system's address
)


@pytest.mark.slow
@pytest.mark.parametrize("machine", ["plain", "native"])
@pytest.mark.parametrize("fork", ["cancun", "prague", "osaka", {"cancunTime": 0, "pragueTime": 2}])
def test_empty_block_writes_what_the_interpreter_writes(machine, fork):
    ledger = Evm(1, parameters={"fork": fork}, machine=machine_called(machine))
    parents = PARENT, bytes(32), bytes(31) + b"\x01", b"\x00" + PARENT[1:]
    for alloc, parent, reward, gas_limit in product(ALLOCS, parents, (0, 3), (21_000, 30_000_000)):
        state = StateJournal(DictState(ledger.genesis(alloc)))
        for number in (0, 1, 2, 3, HISTORY_BLOCKS, HISTORY_BLOCKS + 1):
            context = BlockContext(number, number, b"\x01" * 20, 7, gas_limit, reward, parent)
            short, state = StateJournal(state), StateJournal(state)
            expected = ledger.execute(context, iter(()), state, strict=True)  # an iterator takes the general path
            assert ledger.execute(context, [], short, strict=True) == expected
            assert list(short.changes().items()) == list(state.changes().items()), (alloc, context)


@pytest.mark.parametrize("alloc", [{}, STANDARD])
def test_usual_empty_block_needs_no_interpreter(alloc):
    ledger = Evm(1, machine=lambda *_: 1 / 0)
    state, context = StateJournal(DictState(ledger.genesis(alloc))), BlockContext(1, 1, bytes(20), 7, 10**6, 0, PARENT)
    ledger.execute(context, [], state, strict=True)
    with pytest.raises(ZeroDivisionError):
        ledger.execute(context, iter(()), state, strict=True)
