"""Tests of deep-copying long chains of linked objects without exceeding the recursion limit."""

from copy import deepcopy
from itertools import pairwise

import pytest

from raclette.primitives.linked import Linked


class Part(Linked):
    __slots__ = ("above", "below", "notes")

    def __init__(self, below: Part | None) -> None:
        self.below = below
        self.above: tuple[Part, ...] = ()
        self.notes = [b"note"]
        if below is not None:
            below.above += (self,)


@pytest.mark.slow
def test_deepcopy_copies_a_chain_of_any_length_with_its_links() -> None:
    parts = [Part(None)]
    for _ in range(5_000):
        parts.append(Part(parts[-1]))
    copies, middle = deepcopy((parts, parts[2_500]))
    assert middle is copies[2_500]
    assert not {id(part) for part in parts} & {id(part) for part in copies}
    for below, above in pairwise(copies):
        assert above.below is below
        assert below.above == (above,)
    middle.notes.append(b"new")
    assert parts[2_500].notes == [b"note"]
