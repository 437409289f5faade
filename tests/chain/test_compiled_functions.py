"""Tests that compiled hashing, transfer decoding and subtree updates match the library and plain Python."""

import pytest

from raclette.chain import transaction
from raclette.chain.compiled_functions import enable_compiled_functions
from raclette.chain.transaction import sign_transaction
from raclette.chain.trie import subtrees as subtrees
from raclette.chain.trie.persistent import Trie
from raclette.chain.trie.table import difference
from raclette.primitives import hashing
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey
from raclette.primitives.randomness import Random


@pytest.fixture
def quick(monkeypatch: pytest.MonkeyPatch) -> subtrees.SubtreeOperations:
    """Enable the compiled functions for one test."""
    for module, name in ((hashing, "_keccak256"), (subtrees, "work"), (transaction, "_read_transfer")):
        monkeypatch.setattr(module, name, getattr(module, name))
    assert enable_compiled_functions()
    return subtrees.work


def test_compiled_keccak_matches_the_library(quick) -> None:
    assert hashing._keccak256 is not hashing._by_library
    texts = [bytes((7 * place + size) % 256 for place in range(size)) for size in (*range(0, 300, 7), 4096, 100_001)]
    expected = [hashing._by_library(text) for text in texts]
    assert [keccak256(text) for text in texts] == expected
    assert keccak256(bytearray(texts[9])) == keccak256(memoryview(texts[9])) == expected[9]
    with pytest.raises(TypeError):
        keccak256("text")  # type: ignore[arg-type]


def signed(random: Random, size: int) -> bytes:
    """Sign a transfer with `size` bytes of data and random integer fields of varied widths."""
    return sign_transaction(
        AccountKey(random.bytes(32)),
        chain_id=1,
        nonce=random.below(2 ** random.choice((1, 7, 8, 64))) % 2**64,
        to=random.bytes(20),
        value=random.below(2 ** random.choice((1, 7, 80, 256))),
        data=random.bytes(size),
        max_fee=random.below(2 ** random.choice((1, 8, 70))),
        gas=random.choice((0, 21_000, 2**64 - 1)),
    )


def test_compiled_decoder_matches_python_on_valid_and_corrupt_transfers(quick, monkeypatch: pytest.MonkeyPatch) -> None:
    random = Random(1)
    raws = [signed(random, size) for size in (0, 0, 0, 1, 54, 55, 56, 140, 255, 256, 1_900, 3_000)]
    read = transaction._read_transfer
    assert [len(read(raw)) > 0 for raw in raws] == [True] * 11 + [False]
    for raw in raws[:7]:
        places = range(len(raw))
        raws += [raw[:place] + bytes((raw[place] ^ 1 << random.below(8),)) + raw[place + 1 :] for place in places]
        raws += [raw[:place] + random.bytes(random.below(2)) + raw[place + random.below(2) :] for place in places[::5]]

    def answer(raw: bytes) -> object:
        try:
            return transaction.decode_authored(raw, 1)
        except (DecodeError, Refused) as wrong:
            return type(wrong), wrong.reason, str(wrong)

    answers = list(map(answer, raws))
    monkeypatch.setattr(transaction, "_read_transfer", transaction._read_no_transfer)
    assert answers == list(map(answer, raws))


def drawn(random: Random, keys: list[bytes]) -> dict[bytes, bytes | None]:
    """Draw a block's changes: mostly updates (also to other lengths), some insertions and some deletions."""
    sizes = (1, 30, 70, 70, 71, 100)
    return {
        random.choice(keys): None if random.chance(1, 6) else random.bytes(random.choice(sizes))
        for _ in range(random.choice((1, 3, 150)))
    }


@pytest.mark.parametrize("keys", [5, 60, 600])
def test_compiled_subtree_updates_match_python(quick, monkeypatch: pytest.MonkeyPatch, keys: int) -> None:
    random = Random(keys)
    names = [keccak256(number.to_bytes(8)) for number in range(keys)]
    tries = {quick: Trie(), subtrees.SubtreeOperations(): Trie()}
    for _ in range(10):
        changes, written = drawn(random, names), []
        for work, trie in tries.items():
            monkeypatch.setattr(subtrees, "work", work)
            tries[work] = trie.update(changes)
            written.append((tries[work].root_hash, difference(trie, tries[work]), difference(Trie(), tries[work])))
        assert written[0] == written[1]
