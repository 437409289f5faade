"""Tests of what becomes of accepted values in forks and restarts, and of what their program is told."""

from collections import Counter
from unittest.mock import Mock

import pytest
from waiting import PATIENCE_S, eventually

from raclette import Answer, Blockchain, Identity, MemoryStore, Peer
from raclette.library import Status, lost_values
from raclette.library.lost_values import LostValues
from raclette.node.host import Connected, Fired
from raclette.node.peers import gossip_handler
from raclette.node.pool import transactions
from raclette.node.pool.relayed_transactions import WORTHLESS_MAX
from raclette.store.contract import Batch, Table

pytestmark = pytest.mark.slow
CHEAP = {"difficulty_rule": "fixed", "initial_difficulty": 16}


def in_stock(record, past):
    return sum(earlier.value for earlier in past) + record.value >= 0


def in_sequence(record, past):
    return record.value["step"] <= 0 or past.has("step", record.value["step"] - 1)


def values(chain):
    return [record.value for record in chain.get_data()]


def extend(chain, *new):
    """Mine a block for each value, and return the chain."""
    for value in new:
        assert chain.add_block(chain.mine_block(value))
    return chain


def show(source, target):
    assert all(target.add_block(block) for block in source.blocks[1:])


def mine_all(chain):
    while chain.mine_block():
        pass
    return values(chain)


@pytest.mark.parametrize("was_mined", [False, True])
def test_lost_value_stays_lost_across_restarts_until_it_is_repeated(was_mined, tmp_path, capsys):
    rival = extend(Blockchain(valid=in_stock, parameters=CHEAP), 10)
    with Peer("ann", chain=rival, folder=tmp_path, active=was_mined) as ann:
        answer = ann.add_data(-8, wait=was_mined)
        assert answer == 1
    with Peer("ann", chain=rival, folder=tmp_path, active=False) as ann:
        show(extend(rival, -4, -5), ann)
        assert ann.outcome(answer) == -1
    assert capsys.readouterr().err.count("The value -8 of ann was accepted, but has become invalid") == 1

    Peer("ann", chain=extend(rival, 20), folder=tmp_path).close()
    with Peer("ann", chain=rival, folder=tmp_path, wait=True) as ann:
        assert ann.add_data(1) == 1
        assert values(ann) == [10, -4, -5, 20, 1]
        assert ann.outcome(Answer(Status.ACCEPTED, "", answer.hash)) == -1
        assert not ann.wait(answer)
        assert ann.add_data(-8) == ann.outcome(answer) == 1


def test_outcome_of_a_repeated_value_is_that_of_the_stored_one():
    with Peer("ann", parameters=CHEAP, wait=True) as ann:
        assert ann.add_data("brie") == 1
        again = ann.add_data("brie")
        assert (again, ann.outcome(again), ann.wait(again)) == (-1, 1, True)


def test_expired_value_is_lost(monkeypatch):
    monkeypatch.setattr("raclette.node.pool.promised_transactions.AGE_MAX", -(10**18))
    monkeypatch.setattr("raclette.node.pool.transactions.SWEEP_INTERVAL", 10**7)
    with Peer("ann", active=False) as ann:
        assert ann.add_data("brie", wait=True, timeout=PATIENCE_S).reason.startswith("too-old")


@pytest.mark.parametrize("restarts", [False, True])
def test_values_return_from_a_fork_in_their_order_before_pending_ones(restarts):
    same = {"valid": in_sequence, "parameters": CHEAP, "identity": Identity(), "store": MemoryStore()}
    steps, others = [{"step": step} for step in range(8)], [{"step": -step} for step in range(1, 6)]
    chain = extend(Blockchain(**same), *steps[:4])
    assert all(chain.add_data(step) for step in steps[4:])
    show(extend(Blockchain(valid=in_sequence, parameters=CHEAP), *others), chain)
    assert mine_all(Blockchain(**same) if restarts else chain) == others + steps


def test_miner_takes_dependent_values_of_another_peer():
    same, steps = {"valid": in_sequence, "parameters": CHEAP}, [{"step": step} for step in range(60)]
    with Peer("miner", **same) as miner, Peer("ann", active=False, **same) as ann:
        assert all(ann.add_data(step) for step in steps)
        ann.connect(*miner.address, timeout=PATIENCE_S)
        assert miner.wait_until(lambda: values(miner) == steps, timeout=PATIENCE_S)


def test_dependent_values_cost_a_constant_number_of_runs_each():
    runs = Counter()

    def counted(record, past):
        runs[record.value["step"]] += 1
        return in_sequence(record, past)

    chain = Blockchain(valid=counted, parameters=CHEAP)
    assert all(chain.add_data({"step": step}) for step in range(300))
    assert len(mine_all(chain)) == 300
    assert max(runs[step] for step in range(1, 300)) == 3  # two at admission, and one for the block


def test_sweep_repeats_the_first_entries_and_too_few_for_a_penalty(monkeypatch):
    chain = Blockchain(parameters=CHEAP)
    node, now = chain._node, chain._clock()
    monkeypatch.setattr("raclette.library.blockchain.time", Mock(time_ns=lambda: now))
    hashes = [chain.add_data(number).hash for number in range(WORTHLESS_MAX)]
    node.handle(Connected(chain._clock(), Identity().node_id))
    send, announce = Mock(wraps=transactions.encode_transactions), Mock(wraps=gossip_handler.encode_announcement)
    monkeypatch.setattr(transactions, "encode_transactions", send)
    monkeypatch.setattr(gossip_handler, "encode_announcement", announce)
    node.handle(Fired(chain._clock() + transactions.SWEEP_INTERVAL, "transactions/sweep"))
    sent = [node.decode(raw).hash for call in send.call_args_list for raw in call.args[0]]
    announced = [item for call in announce.call_args_list for item in call.args[2]]
    assert sent == announced == hashes[: len(sent)]
    assert 0 < len(sent) + len(announced) < WORTHLESS_MAX


def test_side_block_is_not_mined_again_after_a_restart():
    store = MemoryStore()
    chain = extend(Blockchain(parameters=CHEAP, store=store), 1, 2)
    assert chain.add_block(chain.mine_block("beside", chain.blocks[0].hash))
    assert mine_all(Blockchain(parameters=CHEAP, store=store)) == [1, 2]


def test_lost_values_of_format_1_open_in_order_and_stay_bounded(monkeypatch):
    monkeypatch.setattr(lost_values, "COUNT_MAX", 2)
    store, batch = MemoryStore(), Batch()
    batch.put(Table.OUTBOX, b"lost/1/" + b"b" * 32, b"\0\0\0\0\0\0\0\x07rule: first")
    batch.put(Table.OUTBOX, b"lost/1/" + b"a" * 32, b"\0\0\0\0\0\0\1\0rule: gruy\xc3\xa8re")
    store.write(batch)
    LostValues(store).add(b"0" * 32, "too-old")
    assert list(LostValues(store).reasons.items()) == [(b"a" * 32, "rule: gruyère"), (b"0" * 32, "too-old")]


def test_restored_value_is_not_lost_before_the_peers_pending_ones_arrive(tmp_path, monkeypatch):
    """A peer's head comes before its pending entries, behind which it holds the value."""
    monkeypatch.setattr("raclette.library.fates.CONTEST_MAX", int(PATIENCE_S * 10**9))
    chain = extend(Blockchain(valid=in_stock, parameters=CHEAP), 10)
    with Peer("depot", chain=chain, active=False) as depot:
        with Peer("till", chain=chain, active=False, folder=tmp_path) as till:
            assert depot.add_data(20)
            sale = till.add_data(-8)
            till.connect(*depot.address, timeout=PATIENCE_S)
            for peer in (till, depot):
                eventually(lambda peer=peer: len(peer._live.node.mempool) == 2, "both values")
            show(extend(chain, -5), depot)
            assert till.wait_until(lambda: till.head == depot.head, timeout=PATIENCE_S)
            till.close(timeout=0)
        with Peer("till", chain=chain, active=False, folder=tmp_path) as till:
            till.connect(*depot.address, timeout=PATIENCE_S)
            eventually(lambda: len(till._live.node.mempool), "the depot's pending value")
            assert not till.wait_until(lambda: till.outcome(sale) == -1, timeout=0)
            till.close(timeout=0)
        depot.close(timeout=0)


def test_value_is_not_lost_to_a_missed_block_before_the_peers_pending_ones_arrive(tmp_path, monkeypatch):
    monkeypatch.setattr("raclette.library.fates.CONTEST_MAX", int(PATIENCE_S * 10**9))
    chain = extend(Blockchain(valid=in_stock, parameters=CHEAP), 10)
    with Peer("depot", chain=chain, active=False) as depot:
        with Peer("till", chain=chain, active=False, folder=tmp_path) as till:
            assert depot.add_data(20)
            sale = till.add_data(-8)
            till.connect(*depot.address, timeout=PATIENCE_S)
            eventually(lambda: len(depot._live.node.mempool) == 2, "both values")
            till.close(timeout=0)
        show(extend(chain, -5), depot)
        with Peer("till", valid=in_stock, parameters=CHEAP, active=False, folder=tmp_path) as till:
            till.connect(*depot.address, timeout=PATIENCE_S)
            eventually(lambda: till.head == depot.head and len(till._live.node.mempool), "the block and the refill")
            assert not till.wait_until(lambda: till.outcome(sale) == -1, timeout=0)
            till.close(timeout=0)
        depot.close(timeout=0)
