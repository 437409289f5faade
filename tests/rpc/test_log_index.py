"""Tests of the index of log subscriptions: lookup by address and topic, and limits per client."""

import pytest

from raclette.chain.receipt import Log, bloom_of
from raclette.rpc.errors import RpcError
from raclette.rpc.log_index import LogIndex
from raclette.rpc.logs import CHOICES_KEPT_MAX, CLIENTS_MIN, LogCriteria

A, B = b"a" * 20, b"b" * 20
X, Y = b"x" * 32, b"y" * 32
WANTED = {
    "all": LogCriteria(),
    "a": LogCriteria(frozenset((A,))),
    "a or b, x": LogCriteria(frozenset((A, B)), (frozenset((X,)),)),
    "second y": LogCriteria(topics=(frozenset(), frozenset((Y,)))),
    "two topics": LogCriteria(topics=(frozenset(), frozenset())),
}


@pytest.mark.parametrize("log", [Log(A, (X, Y), b""), Log(A, (Y,), b""), Log(B, (X,), b""), Log(B, (), b"")])
def test_log_index_finds_what_each_subscription_wants(log):
    index = LogIndex()
    for name, wanted in WANTED.items():
        index.add(name, "", wanted)
    assert sorted(index.find(log)) == sorted(name for name, wanted in WANTED.items() if wanted.has(log))
    for name in WANTED:
        index.remove(name)
        assert name not in index.find(log)
    assert not index
    assert not any(index._places)


def test_log_index_reads_no_block_without_wanted_logs():
    index = LogIndex()
    index.add("a", "", WANTED["a"])
    assert not index.may_be_in(bloom_of([Log(B, (), b"")]))
    assert index.may_be_in(bloom_of([Log(A, (), b"")]))


@pytest.mark.slow
def test_log_index_bounds_what_a_client_names():
    index, most = LogIndex(), CHOICES_KEPT_MAX // CLIENTS_MIN
    many = LogCriteria(frozenset(number.to_bytes(20) for number in range(most)))
    index.add("one", "a", many)
    with pytest.raises(RpcError, match=f"{most} addresses and topics for a client"):
        index.add("two", "a", WANTED["a"])
    index.add("two", "b", WANTED["a"])
