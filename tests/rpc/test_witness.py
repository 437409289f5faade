"""Tests of the state wrapper from which traces take the values before a call."""

from raclette.chain.dict_state import DictState
from raclette.rpc.witness import Witness


def test_witness_keeps_the_original_of_a_key_that_is_written_and_then_read():
    witness = Witness(DictState({b"key": b"old"}))
    witness.set(b"key", b"new")
    assert witness.get(b"key") == b"new"
    assert witness.touched == {b"key": b"old"}
