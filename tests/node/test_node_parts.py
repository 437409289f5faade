"""Tests of small node components: the flush barrier, promised transactions, and the decode cache."""

import pytest

from raclette.chain.ledger import Transaction
from raclette.node import wire
from raclette.node.decode_cache import GENERATION, DecodeMemo
from raclette.node.host import Flush, Lane, Transmit
from raclette.node.outbound import Outbound
from raclette.node.pool.promised_transactions import AGE_MAX, FIRST_WAIT, PREFIX, WAIT_MAX, PromisedTransactions
from raclette.primitives.errors import Refused, StoreDamaged
from raclette.primitives.hashing import keccak256
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore

PEER = b"p" * 32


def transaction(number: int) -> Transaction:
    raw = b"transaction %d" % number
    return Transaction(raw, keccak256(raw), b"s" * 20, number, 0, 21_000)


def test_flush_precedes_the_next_frame_and_happens_once() -> None:
    out = Outbound()
    out.transmit((PEER,), Lane.CONSENSUS, b"1", "before")
    out.promise()
    out.promise()
    out.set_timer("part", "name", -5)
    out.transmit((), Lane.CONSENSUS, b"2", "to nobody")
    out.transmit((PEER,), Lane.BLOCKS, b"3", "after")
    out.transmit((PEER,), Lane.BLOCKS, b"4", "later")
    kinds = [effect.kind if isinstance(effect, Transmit) else type(effect).__name__ for effect in out.take()]
    assert kinds == ["before", "SetTimer", "Flush", "after", "later"]
    out.transmit((PEER,), Lane.BLOCKS, b"5", "next turn")
    assert not any(isinstance(effect, Flush) for effect in out.take())


def test_pending_flush_survives_a_turn_without_frames() -> None:
    out = Outbound()
    out.promise()
    assert out.take() == ()
    out.transmit((PEER,), Lane.BLOCKS, b"1", "frame")
    assert isinstance(out.take()[0], Flush)


def test_time_never_runs_backwards_inside_the_node() -> None:
    out = Outbound()
    out.begin(100)
    out.begin(50)
    assert out.now == 100


def test_promises_survive_a_restart_in_the_order_in_which_they_were_made() -> None:
    store = MemoryStore()
    promises = PromisedTransactions(store)
    for number, now in ((5, 30), (1, 10), (3, 20)):  # the ageing clock goes back while a node has no link
        promises.keep(transaction(number), now)
    promises.settle([transaction(1).hash, transaction(9).hash])
    again = PromisedTransactions(store)
    assert again.recover(1_000) == [transaction(5).raw, transaction(3).raw]
    assert len(again) == 2


def test_a_promise_is_due_again_after_twice_as_long_and_lapses_in_the_end() -> None:
    promises = PromisedTransactions(MemoryStore())
    item = transaction(1)
    promises.keep(item, 0)
    assert promises.due(FIRST_WAIT - 1) == []
    assert promises.due(FIRST_WAIT) == [item.hash]
    assert promises.due(2 * FIRST_WAIT) == []
    assert promises.due(3 * FIRST_WAIT) == [item.hash]
    assert promises.due(AGE_MAX + 1) == []
    assert len(promises) == 0


def test_promise_retry_interval_is_capped() -> None:
    promises = PromisedTransactions(MemoryStore())
    promises.keep(transaction(1), 0)
    for now in range(0, AGE_MAX // 2, FIRST_WAIT):
        promises.due(now)
    assert any(promises.due(now + wait) for wait in range(0, WAIT_MAX + 1, FIRST_WAIT))


def test_a_damaged_promise_stops_the_node() -> None:
    store = MemoryStore()
    batch = Batch()
    batch.put(Table.OUTBOX, PREFIX + keccak256(b"one"), bytes(8) + b"another")
    store.write(batch)
    with pytest.raises(StoreDamaged, match="outbox"):
        PromisedTransactions(store).recover(0)


@pytest.mark.slow
def test_a_transaction_is_decoded_once_while_it_is_remembered() -> None:
    calls: list[bytes] = []

    def decode(raw: bytes) -> Transaction:
        calls.append(raw)
        if raw == b"bad":
            raise Refused("bad", "bad")
        return Transaction(raw, keccak256(raw), b"s" * 20, 0, 0, 0)

    memo = DecodeMemo(decode)
    assert memo(b"one") is memo(b"one")
    for number in range(GENERATION):
        memo(b"filler %d" % number)
    memo(b"one")
    assert calls.count(b"one") == 1, "what is used again moves to the young generation"
    for number in range(2 * GENERATION):
        memo(b"more %d" % number)
        assert number or memo.known(b"one")
    assert memo.known(b"one") is None, "who only looks keeps nothing"
    memo(b"one")
    assert calls.count(b"one") == 2, "memory is bounded"
    for _ in range(2):
        with pytest.raises(Refused):
            memo(b"bad")


def test_large_transactions_are_forgotten_sooner(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raclette.node.decode_cache.GENERATION_BYTES", 10_000)
    memo = DecodeMemo(lambda raw: Transaction(raw, keccak256(raw), b"s" * 20, 0, 0, 0))
    large = [bytes((number,)) * 1_000 for number in range(50)]
    for raw in large:
        memo(raw)
    assert 10 <= sum(memo.known(raw) is not None for raw in large) <= 20


def test_vote_frames_by_prefix_equal_those_of_protobuf() -> None:
    for size in range(1, 300):
        payload = bytes(byte % 256 for byte in range(size))
        frame = wire.encode_engine(payload, None, public=False)
        assert frame == wire.Frame(engine={"payload": payload}).SerializeToString()
        assert wire.short_payload(frame) == (payload if 64 <= size < 256 else b"")
        others = [wire.encode_engine(payload, None, public=True), wire.encode_engine(payload, b"", public=False)]
        assert not any(map(wire.short_payload, [*others, frame[:-1], frame + b"\0"]))
