"""Tests that admission and loading do not repeat a rule's runs, and that kept results change no answer."""

import gc
import weakref
from collections import Counter
from random import Random

import pytest

from raclette import Blockchain, Identity, Peer
from raclette.chain.block import Block
from raclette.ledgers.data import sign_entry
from raclette.library.background_loop import Background
from raclette.library.values import encode_value
from raclette.primitives.errors import FalseBody, Refused

pytestmark = pytest.mark.slow
CHEAP = {"initial_difficulty": 16}
ALICE = Identity(bytes(31) + b"a")
# A value is checked after the pending ones, and then appended to them.
ADMISSION_RUNS = 2


def counting_rule():
    runs = Counter()

    def counted(record, past):
        runs[record.value] += 1
        return True

    return counted, runs


def mined(rule, blocks=20):
    chain = Blockchain(valid=rule, parameters=CHEAP)
    for number in range(blocks):
        assert chain.add_data(2 * number)
        assert chain.add_data(2 * number + 1)
        while chain.mine_block():
            pass
    return chain


def test_admission_does_not_repeat_earlier_admissions():
    rule, runs = counting_rule()
    chain = Blockchain(valid=rule)
    assert chain.add_data("first")  # the engine also checks this one
    assert all(chain.add_data(number) for number in range(50))
    assert max(runs[number] for number in range(50)) == ADMISSION_RUNS


def test_peer_keeps_admissions_while_blocks_take_the_first_values():
    rule, runs = counting_rule()
    miner = Blockchain(valid=rule, identity=ALICE, parameters=CHEAP)
    with Peer("alice", chain=miner, identity=ALICE, active=False) as peer:
        assert all(peer.add_data(number) for number in range(30))
        for number in range(10):
            block = miner.mine_block(number)
            assert miner.add_block(block)
            assert peer.add_block(block)
            assert peer.add_data(30 + number)
    assert max(runs[number] for number in range(20, 40)) == ADMISSION_RUNS


def test_admission_sees_more_pending_values_than_a_block_holds():
    def at_most_1500(record, past):
        return len(past) < 1_500

    chain = Blockchain(valid=at_most_1500)
    assert all(chain.add_data(str(number)) for number in range(1_500))
    assert chain.add_data("one more") == -1


def test_interrupted_admission_loses_no_pending_value():
    failures = []

    def at_most_two(record, past):
        if failures:
            raise failures.pop()
        return len(past) < 2

    chain = Blockchain(valid=at_most_two)
    assert chain.add_data(1)
    assert chain.add_data(2)
    failures.append(KeyboardInterrupt)
    with pytest.raises(KeyboardInterrupt):
        chain.add_data(3)
    assert chain.add_data(3) == -1


def test_pending_state_does_not_keep_its_node_alive():
    chain = Blockchain()
    assert all(chain.add_data(number) for number in range(3))
    node = weakref.ref(chain._node)
    del chain
    gc.collect()
    assert node() is None


@pytest.mark.parametrize("seed", range(6))
def test_rule_sees_chain_and_valid_pending_values_after_any_history(seed):
    """The model has own and relayed values, removals, own and foreign blocks, and forks; it has no permissions."""
    random, pasts = Random(seed), {}

    def fits(value, earlier):
        return all(value % 7 != other % 7 for other in earlier[-2:])

    def rule(record, past):
        earlier = [one.value for one in past]
        pasts.setdefault(record.value, earlier)
        return fits(record.value, earlier)

    chain = Blockchain(valid=rule, identity=ALICE, parameters=CHEAP)
    node = chain._node
    for value in random.sample(range(1_000), 120):
        waiting = {int(one.detail.data): one.hash for one in node.mempool.candidates()}
        try:
            match random.choice(["add"] * 6 + ["relay", "drop", "mine", "first", "first", "foreign", "fork"]):
                case "add":
                    expected = [record.value for record in chain.get_data()]
                    for pending in waiting:
                        if fits(pending, expected):
                            expected.append(pending)
                    assert bool(chain.add_data(value)) == fits(value, expected)
                    assert pasts[value] == expected
                case "relay":
                    raw = sign_entry(ALICE.account, chain_id=chain.genesis.chain_id, data=encode_value(value))
                    node.mempool.add(node.decode(raw), node.chain.state(chain.head.hash), chain._clock(), relayed=True)
                case "drop" if waiting:
                    node.mempool.discard(random.choice(list(waiting.values())))
                case "mine":
                    chain.mine_block()
                case "first" if waiting:
                    assert chain.add_block(chain.mine_block(next(iter(waiting))))
                case "foreign":
                    assert chain.add_block(chain.mine_block(value))
                case "fork" if chain.head.number:
                    rival = chain.mine_block(value, chain.head.parent_hash)
                    assert chain.add_block(rival)
                    assert chain.add_block(chain.mine_block(next(iter(waiting), -value - 1), rival.hash))
        except Refused:
            continue  # the rule forbids the relayed or mined value


def test_loading_runs_the_rule_once_for_each_record_and_reopening_never(tmp_path):
    rule, runs = counting_rule()
    chain = mined(rule)
    for load, records in (
        (lambda: Blockchain.load_json(chain.to_json(), valid=rule), 40),
        (lambda: Peer("ann", chain=chain, folder=tmp_path).close(), 40),
        (lambda: Peer("ann", valid=rule, parameters=CHEAP, folder=tmp_path).close(), 0),
    ):
        runs.clear()
        load()
        assert runs == Counter(range(records))


def test_verified_block_does_not_vouch_for_another_body():
    source = mined(None, 2)
    chain, first = Blockchain(source.genesis), source.blocks[1]
    forged = Block(first.header, source.blocks[2].transactions)
    assert chain.verify_block(first)
    assert chain.add_block(forged) == -1
    with pytest.raises(FalseBody):
        chain._node.chain.check(forged)
    assert chain.add_block(first)


def test_peer_opens_stored_data_without_the_deadline_of_calls(tmp_path, monkeypatch):
    chain = mined(None)
    for source in (chain, None):
        with monkeypatch.context() as patch:
            patch.setattr(Background.run, "__defaults__", (0,))
            peer = Peer("ann", genesis=chain.genesis, chain=source, folder=tmp_path)
        with peer:
            assert peer.get_data() == chain.get_data()
