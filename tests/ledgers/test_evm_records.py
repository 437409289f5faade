"""Tests that EVM accounts and storage slots are stored in Ethereum's RLP encoding."""

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from raclette.chain.dict_state import DictState
from raclette.chain.header import EMPTY_ROOT
from raclette.chain.storage_keys import slot_key
from raclette.ledgers.evm.contract import AccountChange, AccountRecord, Changes
from raclette.ledgers.evm.records import read_account, read_slot, write_changes
from raclette.primitives import rlp
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.rlp import int_to_bytes

OWNER = bytes(19) + b"o"
WORDS = st.one_of(st.integers(1, 300), st.integers(1, 2**256 - 1))


@given(WORDS, st.integers(0, 2**64 - 1), st.binary(min_size=32, max_size=32))
@example(0x7F, 0, bytes(32))
@example(0x80, 0x80, bytes(32))
@settings(max_examples=60)
def test_accounts_and_slots_are_written_as_rlp_and_read_again(word: int, nonce: int, code_hash: bytes) -> None:
    state, account = DictState({}), AccountRecord(nonce, word, code_hash)
    write_changes(Changes({OWNER: AccountChange(account, {})}, {}), state)
    assert state.get(OWNER) == rlp.encode([int_to_bytes(nonce), int_to_bytes(word), EMPTY_ROOT, code_hash])
    write_changes(Changes({OWNER: AccountChange(account, {5: word})}, {}), state)
    assert state.get(slot_key(OWNER, 5)) == rlp.encode(int_to_bytes(word))
    assert (read_account(state, OWNER), read_slot(state, OWNER, 5)) == (account, word)


@pytest.mark.parametrize("noise", [b"\x82\x01", b"\x01\x02", b"\xc1\x01"])
def test_a_damaged_word_is_never_read_as_a_number(noise: bytes) -> None:
    with pytest.raises(StoreDamaged):
        read_slot(DictState({slot_key(OWNER, 5): noise}), OWNER, 5)
