"""Tests that a block built only as a trial consumes no pending work."""

from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.sim.engines.chain import BlockRegistry, Work, WorkChain


def test_work_chain_keeps_grains_waiting_until_their_block_is_checked():
    genesis = Header(parent_hash=bytes(32), number=0, timestamp=0)
    register = BlockRegistry(genesis, Work(blocks=2, items=16))
    chain, waiting = WorkChain(register, 1), list(register.waiting())
    block = chain.build(genesis, Draft(1, transactions=(waiting[-1],)))
    assert list(register.waiting()) == waiting
    chain.check(block)
    assert list(register.waiting()) == waiting[:-1]


def test_work_chain_takes_a_grain_once_although_two_proposers_name_it():
    genesis = Header(parent_hash=bytes(32), number=0, timestamp=0)
    register = BlockRegistry(genesis, Work(blocks=2, items=16))
    grain = next(register.waiting())
    assert WorkChain(register, 1).build(genesis, Draft(1, transactions=(grain, grain))).transactions == (grain,)
