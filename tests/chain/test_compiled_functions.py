"""Tests of compiled hashing and subtree updates. `lab/test_library_comparison.py` has digests and the decoder."""

from collections.abc import Callable
from unittest.mock import Mock

import pytest

from raclette.chain import transaction
from raclette.chain.compiled_functions import enable_compiled_functions
from raclette.chain.presets import sample_key
from raclette.chain.trie import subtrees as subtrees
from raclette.chain.trie.persistent import Trie
from raclette.chain.trie.table import difference
from raclette.ledgers.bank.bank import Bank
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.decode_cache import BATCH_SIZE, DecodeMemo
from raclette.primitives import hashing
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.randomness import Random


@pytest.fixture
def quick(monkeypatch: pytest.MonkeyPatch) -> subtrees.SubtreeOperations:
    """Enable the compiled functions for one test."""
    for module, name in ((hashing, "_keccak256"), (subtrees, "operations"), (transaction, "_read_transfer")):
        monkeypatch.setattr(module, name, getattr(module, name))
    assert enable_compiled_functions()
    return subtrees.operations


def test_compiled_keccak_takes_buffers_and_rejects_text(quick) -> None:
    assert hashing._keccak256 is not hashing._by_library
    assert keccak256(bytearray(b"text")) == keccak256(memoryview(b"text")) == hashing._by_library(b"text")
    with pytest.raises(TypeError):
        keccak256("text")  # type: ignore[arg-type]


def test_senders_recovered_ahead_give_the_same_results_with_one_recovery_each(quick, monkeypatch) -> None:
    bank, good = Bank(1), sample_transfers(BATCH_SIZE + 5, 0, 1, accounts=3)
    legacy = transaction.sign_transaction(sample_key(0), chain_id=1, nonce=0, to=bytes(20), kind=transaction.LEGACY)
    no_point = transaction.encode_transaction(bank.decode(good[0]).detail._replace(r=5))
    zero = transaction.encode_transaction(bank.decode(good[0]).detail._replace(s=0))
    raws = [*good, good[-1], legacy, no_point, zero, *sample_transfers(1, 0, 2), b"", good[0][:-1]]

    def outcome(decode: Callable[[bytes], object], raw: bytes) -> object:
        try:
            return decode(raw)
        except Refused as refusal:
            return refusal.reason, str(refusal)

    memo = DecodeMemo(bank.decode)
    assert [outcome(memo, raw) for raw in memo.ahead(raws)] == [outcome(bank.decode, raw) for raw in raws]
    memo, recover = DecodeMemo(bank.decode), Mock(wraps=transaction.recover_compact)
    monkeypatch.setattr(transaction, "recover_compact", recover)
    in_turn = memo.ahead(good + good)
    memo(next(in_turn))
    assert recover.call_count == BATCH_SIZE
    for raw in in_turn:
        memo(raw)
    assert recover.call_count == len(good)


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
            monkeypatch.setattr(subtrees, "operations", work)
            tries[work] = trie.update(changes)
            written.append((tries[work].root_hash, difference(trie, tries[work]), difference(Trie(), tries[work])))
        assert written[0] == written[1]
