"""Tests of contract storage across reorganisations and restarts: it equals that of a chain without the forks."""

import random
from dataclasses import replace

import pytest
from bank_world import ALICE, BOB, CAROL, MINER
from evm_world import assemble

from raclette.chain.block import Block
from raclette.chain.chain import Chain, ChainCallbacks, no_reward
from raclette.chain.genesis import Genesis, make_genesis_block
from raclette.chain.header import Header
from raclette.chain.limits import ChainLimits
from raclette.chain.storage_keys import slots_of
from raclette.chain.transaction import sign_transaction
from raclette.chain.trie.bulk import root_of_state
from raclette.engine.contract import Draft
from raclette.ledgers import ledger_of
from raclette.ledgers.evm.addresses import salted_address
from raclette.primitives.keys import checksum_address
from raclette.store.contract import Table
from raclette.store.memory import MemoryStore

TIGHT = ChainLimits(
    layers_kept=4, flush_blocks=3, flush_keys=20, bodies_kept=2, side_layers_max=3, built_max=2, trie_nodes_max=8
)
# Writes a slot when called, and self-destructs on any call data. By Shanghai's rules it can then be created again.
PHOENIX = assemble("CALLDATASIZE 14 JUMPI NUMBER 1 ADD TIMESTAMP 7 AND SSTORE STOP JUMPDEST CALLER SELFDESTRUCT")
INIT = assemble(f"0x{PHOENIX.hex()} 0 MSTORE {len(PHOENIX)} {32 - len(PHOENIX)} RETURN")
NEST = bytes(19) + b"\x9e"
NEST_CODE = assemble(f"0x{INIT.hex()} 0 MSTORE 7 {len(INIT)} {32 - len(INIT)} 0 CREATE2 STOP")
PLACE = salted_address(NEST, 7, INIT)
PEOPLE = (ALICE, BOB, CAROL)
GENESIS = Genesis(
    "pbft",
    "evm",
    chain_id=7,
    ledger_parameters={"fork": "shanghai"},
    alloc={checksum_address(key.address): {"balance": 10**18} for key in PEOPLE}
    | {"0x" + NEST.hex(): {"code": "0x" + NEST_CODE.hex()}},
)
LEDGER = ledger_of(GENESIS)


def open_chain(
    store: MemoryStore, waiting: list, limits: ChainLimits | None = None, genesis: Genesis = GENESIS
) -> Chain:
    block, state = make_genesis_block(genesis, LEDGER, root_of_state)
    return Chain.open(
        store,
        block,
        state,
        LEDGER,
        chain_id=7,
        callbacks=ChainCallbacks(
            no_reward, lambda skip: (transaction for transaction in waiting if transaction.hash not in skip)
        ),
        limits=limits,
    )


class Maker:
    """Makes blocks on any parent, in a chain of its own."""

    def __init__(self, seed: int) -> None:
        self.draw, self.waiting = random.Random(seed), []
        self.chain = open_chain(MemoryStore(), self.waiting)

    def block(self, parent: Header) -> Block:
        """Build a block whose transactions create, call or self-destruct the contract."""
        state = self.chain.state(parent.hash)
        self.waiting.clear()
        for key in self.draw.sample(PEOPLE, self.draw.randrange(1, 4)):
            to, data = self.draw.choice([(NEST, b""), (PLACE, b""), (PLACE, b""), (PLACE, b"!")])
            nonce = LEDGER.query("nonce", [key.address], state)
            raw = sign_transaction(key, chain_id=7, nonce=nonce, to=to, data=data, gas=300_000)
            self.waiting.append(LEDGER.decode(raw))
        draft = Draft(parent.timestamp + self.draw.randrange(1, 9), MINER, extra_data=self.draw.randbytes(4))
        block = self.chain.build(parent, draft)
        self.chain.check(block)
        return block


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_storage_is_that_of_a_chain_that_never_saw_the_other_branch(seed: int) -> None:
    maker, store = Maker(seed), MemoryStore()
    chain, blocks = open_chain(store, [], TIGHT), [maker.chain.genesis]
    deepest = gone = written = 0
    for _ in range(60):
        parent = maker.draw.choice(blocks[-6:])
        block = maker.block(parent)
        blocks.append(block.header)
        chain.check(block)
        if block.number >= chain.head.number or maker.draw.randrange(4) == 0:
            deepest = max(deepest, len(chain.adopt(block.hash).removed))
        state = chain.state(chain.head.hash)
        gone += not LEDGER.code(PLACE, state)
        written += bool(state.keys(slots_of(PLACE)))
        if maker.draw.randrange(10) == 0:
            chain = open_chain(store, [], TIGHT)
    assert deepest >= 2, "branches were left"
    assert gone > 5, "the contract was away now and then"
    assert written > 5, "and had written something at other times"
    assert list(chain.verify()) == []

    fresh_store = MemoryStore()
    fresh = open_chain(fresh_store, [])
    for number in range(1, chain.head.number + 1):
        found = chain.canonical(number)
        block = chain.block(found.hash)
        fresh.check(block)
        fresh.adopt(block.hash)
    chain.finalize(chain.head.hash)
    fresh.finalize(fresh.head.hash)
    chain.flush()
    fresh.flush()
    for table in (Table.STATE, Table.TRIE):
        kept = {key: value for key, value in store.scan(table) if key[:1] != b"\xeb"}  # codes stay for ever
        assert kept == {key: value for key, value in fresh_store.scan(table) if key[:1] != b"\xeb"}


def test_contracts_that_were_called_long_ago_are_not_kept_in_memory() -> None:
    places = [bytes(18) + bytes((1, number)) for number in range(12)]
    code = {"code": "0x" + assemble("NUMBER 0 SSTORE STOP").hex()}
    genesis = replace(GENESIS, alloc=dict(GENESIS.alloc) | {"0x" + place.hex(): code for place in places})
    waiting: list = []
    chain = open_chain(MemoryStore(), waiting, TIGHT, genesis)
    for nonce, place in enumerate(places):
        raw = sign_transaction(ALICE, chain_id=7, nonce=nonce, to=place, gas=100_000)
        waiting[:] = [LEDGER.decode(raw)]
        block = chain.build(chain.head, Draft(chain.head.timestamp + 1, MINER))
        chain.check(block)
        chain.adopt(block.hash)
        chain.finalize(block.hash)
    assert all(chain.state(chain.head.hash).keys(slots_of(place)) for place in places)
    assert len(chain._versions.trie(chain.head).storages) <= TIGHT.flush_blocks
    assert list(chain.verify()) == []
