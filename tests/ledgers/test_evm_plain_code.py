"""Tests of the jump destination analysis of the pure-Python EVM."""

from types import SimpleNamespace

from raclette.ledgers.evm.contract import AccountRecord
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.plain.code import Code
from raclette.ledgers.evm.plain.world import World
from raclette.primitives.hashing import keccak256


def code_in_new_world(raw: bytes) -> Code:
    reader = SimpleNamespace(account=lambda _: AccountRecord(1, 0, keccak256(raw)), code=lambda _: raw)
    return World(Fork.PRAGUE, reader).code(bytes(20))


def test_plain_machines_share_jump_destinations_of_equal_code_only():
    first = code_in_new_world(bytes.fromhex("605b5b")).jumps
    assert first == {2}
    assert code_in_new_world(bytes.fromhex("605b5b")).jumps is first
    assert code_in_new_world(bytes.fromhex("5b605b")).jumps == {0}
