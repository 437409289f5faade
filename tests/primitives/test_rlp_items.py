"""Tests of the strings that the RLP decoder reads inside a list without a nested call."""

from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError


def decoded(data: bytes) -> rlp.Item | str:
    try:
        return rlp.decode(data)
    except DecodeError as error:
        return error.reason


def test_rlp_reads_a_long_string_in_a_list_as_strictly_as_alone() -> None:
    items = [b"\xb8" + bytes((size,)) + b"a" * present for size in (0, 55, 56, 255) for present in (0, size - 1, size)]
    for item in (b"\xb8", *items):
        alone = decoded(item)
        assert decoded(rlp.wrap_list([item])) == (alone if isinstance(alone, str) else [alone])


def test_rlp_string_cannot_reach_beyond_its_list() -> None:
    inner = rlp.wrap_list([b"\xb8\x40" + b"a" * 63])
    assert decoded(rlp.wrap_list([inner, b"a"])) == "rlp-truncated"
