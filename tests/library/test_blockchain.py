"""Tests of the library class `Blockchain`: adding data, mining, verifying, saving, loading and rejecting bad input."""

import json
import math
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import datetime
from enum import StrEnum
from typing import Any
from uuid import UUID

import pytest

from raclette import Blockchain, Genesis, Identity, MemoryStore, Record, Status, even_alloc, sign_transfer
from raclette.chain.presets import sample_key
from raclette.ledgers.data import sign_entry
from raclette.library.genesis import make_genesis
from raclette.library.values import History
from raclette.primitives.errors import ConfigError, DecodeError, InvalidBlock, Misuse, Refused
from raclette.protocols.nakamoto.engine import Nakamoto
from raclette.store.contract import Batch, Table

ALICE = Identity(bytes(31) + b"a")
BOB = Identity(bytes(31) + b"b")


def one_each(record: Record, past: History) -> bool:
    """Allow one record per author, which must name a cheese."""
    return isinstance(record.value["cheese"], str) and next(past.by(record.author), None) is None


def make(identity: Identity = ALICE, **given: Any) -> Blockchain:
    options: dict[str, Any] = {"valid": one_each, "identity": identity, **given}
    return Blockchain(**options)


def grown(blocks: int = 3) -> Blockchain:
    """A chain without a rule, with one record in each block."""
    chain = Blockchain(identity=ALICE)
    for number in range(blocks):
        assert chain.add_data({"number": number})
        assert chain.mine_block() is not None
    return chain


def test_added_data_is_pending_until_mined() -> None:
    chain = make()
    assert chain.mine_block() is None, "nothing waits"
    answer = chain.add_data({"cheese": "gruyere"})
    assert answer.status is Status.ACCEPTED
    assert chain.get_data() == []
    block = chain.mine_block()
    assert block is not None
    assert (block.number, len(chain), chain.head) == (1, 2, block.header)
    assert chain.get_data() == chain.get_data(1) == [Record(ALICE.address, {"cheese": "gruyere"}, 1)]
    assert chain.get_data(0) == []
    assert chain.query("count") == 1
    assert chain.verify_chain()
    with pytest.raises(Misuse, match="no block 2; accepted: 0 to 1"):
        chain.get_data(2)


def test_rule_is_checked_against_pending_records_too() -> None:
    chain = make()
    assert chain.add_data({"cheese": "gruyere"})
    for value in ({"cheese": "vacherin"}, {"cheese": 5}, {"milk": 1}, ["cheese"], 7, None):
        answer = chain.add_data(value)
        assert (answer.status, bool(answer)) == (Status.INVALID, False)
        assert "rule" in answer.reason
    assert chain.add_data({"cheese": "gruyere"}).reason == "already-known"
    chain.mine_block()
    assert "duplicate" in chain.add_data({"cheese": "gruyere"}).reason
    assert len(chain.get_data()) == 1


def test_non_canonical_json_entry_is_invalid() -> None:
    chain = Blockchain(valid=one_each)
    spaced = sign_entry(ALICE.account, chain_id=chain.genesis.chain_id, data=b'{"cheese": "x"}')
    assert chain.submit(spaced).status is Status.INVALID
    assert chain.submit(b"garbage").status is Status.INVALID


class Milk(StrEnum):
    """An enum whose members are strings."""

    COW = "cow"


def test_value_round_trips_or_is_refused_with_its_path() -> None:
    chain = Blockchain()
    plain = {"": [None, True, -0.5, 1e300, 2**64 - 1, -(2**63), "Käse 🧀", {"a": {}}], "milk": Milk.COW}
    chain.add_data(plain)
    chain.add_data(("a tuple", ("is a list",)))
    chain.mine_block()
    assert [record.value for record in chain.get_data()] == [plain, ["a tuple", ["is a list"]]]
    loop: list[Any] = []
    loop.append(loop)
    for value, said in (
        ({"celsius": math.nan}, r"data\['celsius'\] is nan"),
        ([1, {"celsius": -math.inf}], r"data\[1\]\['celsius'\] is -inf"),
        (datetime(2026, 1, 1), "data is datetime"),
        ({"id": UUID(int=7)}, r"data\['id'\] is UUID"),
        (Record("0x", 1), "data is Record"),
        ({1, 2}, "data is {1, 2}"),
        ({"a": {1: 2}}, r"data\['a'\] has the key 1"),
        ({"a\ud800": 1}, "a key is 'a"),
        ([2**64], r"data\[0\] is 18446744073709551616"),
        (loop, "this is nested too deeply"),
    ):
        with pytest.raises(Misuse, match=f"data must be JSON: .*; {said}"):
            chain.add_data(value)


def test_blocks_go_from_one_chain_to_another() -> None:
    ours, theirs = make(ALICE), make(BOB)
    assert ours.add_data({"cheese": "gruyere"})
    first = ours.mine_block()
    assert first is not None
    assert theirs.verify_block(first)
    assert len(theirs) == 1, "verifying takes nothing in"
    assert theirs.add_block(first)
    assert theirs.add_block(first).reason == "already-known"
    assert theirs.add_data({"cheese": "vacherin"})
    second = theirs.mine_block()
    assert second is not None
    assert make(BOB).add_block(second).status is Status.RETRY, "its parent is unknown"
    assert ours.add_block(second)
    assert ours.get_data() == theirs.get_data()
    assert ours.head == theirs.head


def test_longer_branch_wins_and_dropped_records_become_pending() -> None:
    ours, theirs = (Blockchain(identity=who) for who in (ALICE, BOB))
    ours.add_data("lonely")
    ours.mine_block()
    for value in ("one", "two"):
        theirs.add_data(value)
        theirs.mine_block()
    for block in theirs.blocks[1:]:
        assert ours.add_block(block)
    assert [record.value for record in ours.get_data()] == ["one", "two"]
    assert ours.mine_block() is not None
    assert [record.value for record in ours.get_data()] == ["one", "two", "lonely"]


def test_a_peer_with_another_rule_of_the_same_name_makes_blocks_that_are_refused() -> None:
    """This is why the rule belongs to the program, not to the peer."""

    def anything(record: Record, past: History) -> bool:
        return True

    anything.__name__ = one_each.__name__
    cheat, honest = make(BOB, valid=anything), make(ALICE)
    assert cheat.genesis == honest.genesis
    cheat.add_data({"cheese": "gruyere"})
    fine = cheat.mine_block()
    cheat.add_data({"cheese": "and another"})
    bad = cheat.mine_block()
    assert fine is not None
    assert bad is not None
    assert honest.add_block(fine)
    for answer in (honest.verify_block(bad), honest.add_block(bad)):
        assert (answer.status, "rule" in answer.reason) == (Status.INVALID, True)
    assert honest.head == fine.header


def test_block_with_a_future_timestamp_gets_retry() -> None:
    chain, other = make(parameters={"future_limit_s": 15}), make(BOB, parameters={"future_limit_s": 15})
    other._now = chain._clock() + 10**9 * 3600
    other.add_data({"cheese": "x"})
    block = other.mine_block()
    assert block is not None
    assert chain.add_block(block).status is Status.RETRY
    assert chain.verify_block(block).status is Status.RETRY


def test_to_json_and_back() -> None:
    chain = grown()
    saved_by_notepad = chain.to_json().encode("utf-16")
    loaded = Blockchain.load_json(saved_by_notepad, identity=BOB)
    assert loaded.blocks == chain.blocks
    assert loaded.get_data() == chain.get_data()
    assert loaded.to_json() == chain.to_json()
    assert loaded.add_data("and on it goes")
    assert loaded.mine_block() is not None


Twist = Callable[[dict[str, Any]], object]


def _flip(entry: dict[str, Any] | list[str], key: Any, at: int) -> None:
    text = entry[key]
    entry[key] = text[:at] + format(int(text[at], 16) ^ 1, "x") + text[at + 1 :]


TWISTS: dict[str, Twist] = {
    "a nonce": lambda file: _flip(file["blocks"][0], "header", -4),
    "a parent": lambda file: _flip(file["blocks"][1], "header", 12),
    "a signature": lambda file: _flip(file["blocks"][1]["transactions"], 0, -9),
    "a text": lambda file: _flip(file["blocks"][1]["transactions"], 0, 8),
    "a transaction twice": lambda file: file["blocks"][1]["transactions"].append(file["blocks"][1]["transactions"][0]),
    "a transaction gone": lambda file: file["blocks"][1]["transactions"].clear(),
    "a block gone": lambda file: file["blocks"].pop(1),
    "the end gone": lambda file: file["blocks"].pop(),
    "turned round": lambda file: file["blocks"].reverse(),
    "another head": lambda file: _flip(file, "head", 3),
    "another genesis": lambda file: file["genesis"]["config"].update(chainId=3),
    "an easier genesis": lambda file: file["genesis"]["config"]["protocol"].update(
        initial_difficulty=1, minimum_difficulty=1
    ),
}


@pytest.mark.parametrize("twist", TWISTS.values(), ids=TWISTS.keys())
def test_load_json_rejects_a_tampered_chain(twist: Twist) -> None:
    file = json.loads(grown().to_json())
    twist(file)
    with pytest.raises((InvalidBlock, DecodeError)):
        Blockchain.load_json(json.dumps(file))


@pytest.mark.parametrize(
    "text",
    ["", "cheese", "[]", "{}", "5", '{"format": "x"}', '{"format": ["raclette/chain/1"]}', "[" * 100_000]
    + [
        grown(1).to_json().replace(old, new)
        for old, new in (('"blocks": [', '"blocks": [5, '), ('"header": "', '"header": "zz'))
    ]
    + [grown(1).to_json().replace('"transactions": [', '"transactions": [7, ')],
    ids=lambda text: text[:32],  # the blocks differ between pytest's workers, whose ids must agree
)
def test_load_json_raises_decode_error_on_malformed_input(text: str) -> None:
    with pytest.raises(DecodeError):
        Blockchain.load_json(text)


def test_a_document_of_another_rule_is_refused_by_name() -> None:
    def two_each(record: Record, past: History) -> bool:
        return True

    chain = make()
    with pytest.raises(ConfigError, match="rule of this genesis is 'one_each', the program's is 'two_each'"):
        Blockchain.load_json(chain.to_json(), valid=two_each)
    with pytest.raises(ConfigError, match="only the program that has this rule"):
        Blockchain.load_json(chain.to_json())
    with pytest.raises(ConfigError, match="a function with a name"):
        Blockchain(valid=lambda record, past: True)


def test_a_protocol_with_votes_needs_no_mining_and_its_certificates_travel() -> None:
    chain = make(protocol="pbft")
    assert chain.add_data({"cheese": "gruyere"})
    assert len(chain) == 2, "the only voter agrees with itself at once"
    assert chain.verify_chain()
    loaded = Blockchain.load_json(chain.to_json(), valid=one_each)
    assert loaded.get_data() == chain.get_data()
    block = chain.blocks[1]
    certificate = chain.view.certificate(block.hash)
    other = Blockchain(chain.genesis, valid=one_each)
    forged = certificate[:-1] + bytes((certificate[-1] ^ 1,))
    for wrong in (b"", forged):
        assert other.add_block(block, wrong).status is Status.INVALID
    assert other.add_block(block, certificate)


def test_other_ledgers_take_their_own_transactions() -> None:
    parameters = {"initial_difficulty": 1_000, "mine_empty": False, "difficulty_rule": "fixed", "reward": 0}
    genesis = Genesis("nakamoto", "bank", protocol_parameters=parameters, alloc=even_alloc(2, 10**18))
    chain = Blockchain(genesis)
    payer, receiver = sample_key(0), sample_key(1).address
    raws = [sign_transfer(payer, chain_id=genesis.chain_id, nonce=nonce, to=receiver, value=5) for nonce in range(2)]
    assert [chain.submit(raw).status for raw in raws] == [Status.ACCEPTED] * 2
    assert chain.submit(sign_transfer(payer, chain_id=genesis.chain_id, nonce=2, to=receiver, value=10**19)).reason
    assert chain.mine_block() is not None
    assert chain.query("balance", receiver) == 10**18 + 10
    for call in (lambda: chain.add_data(1), lambda: chain.get_data()):
        with pytest.raises(Misuse, match="keeps no data"):
            call()
    with pytest.raises(ConfigError, match="has rules of its own"):
        Blockchain(genesis, valid=one_each)


@pytest.mark.slow
def test_hundred_blocks_in_quick_succession_have_valid_timestamps() -> None:
    chain = grown(100)
    assert len(chain) == 101
    assert chain.verify_chain()


def test_damage_is_found() -> None:
    store = MemoryStore()
    chain = Blockchain(identity=ALICE, store=store)
    chain.add_data("x")
    block = chain.mine_block()
    assert block is not None
    assert chain.verify_chain()
    batch = Batch()
    batch.put(Table.BODIES, block.hash, b"\xc0")
    store.write(batch)
    answer = chain.verify_chain()
    assert (answer.status, "bodies" in answer.reason) == (Status.INVALID, True)


def test_the_rewards_of_a_long_chain_are_added_up_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """An explorer may ask for the total at any block while the node needs its time for voting."""
    asked = []

    def reward(engine: object, number: int) -> int:
        asked.append(number)
        return number

    view = Blockchain().view
    monkeypatch.setattr(Nakamoto, "reward", reward)
    assert [view.issued(number) for number in (5_000, 0, 999, 1_000, 4_999)] == [
        12_502_500,
        0,
        499_500,
        500_500,
        12_497_500,
    ]
    asked.clear()
    assert view.issued(3_001) - view.issued(3_000) == 3_001
    assert asked == [3_001]


def test_blocks_of_a_chain_have_the_names_that_programs_use() -> None:
    chain = make()
    parent = chain.get_last_hash()
    block = chain.mine_block({"cheese": "gruyere"}, parent)
    assert (chain.length, chain.get_length(), len(chain.chain)) == (1, 1, 1), "the block is sealed, not added"
    assert (block.index, block.data, block.prev_hash) == (1, {"cheese": "gruyere"}, parent)
    assert 0 <= block.nonce < 2**64
    assert chain.verify_block(block) == 1
    assert chain.add_block(block) == 1
    assert (chain.length, chain.get_last_hash()) == (2, block.hash)
    assert chain.chain == chain.blocks == [chain.blocks[0], block]
    assert chain.chain[0].data == ()
    assert hash(chain.chain[1]) == hash(block)
    with pytest.raises(Refused, match="does not allow it"):
        chain.mine_block({"cheese": "vacherin"})
    with pytest.raises(Misuse, match="there is no block 0000"):
        chain.mine_block({"cheese": "vacherin"}, bytes(32))


def test_a_block_of_several_values_has_them_all() -> None:
    chain = Blockchain()
    assert chain.add_data("one")
    assert chain.add_data(["two", "parts"])
    block = chain.mine_block()
    assert block is not None
    assert sorted(block.data, key=len) == [["two", "parts"], "one"]


def test_threads_mine_on_one_chain() -> None:
    """The nonce search blocks no other thread; among blocks on one parent, the first becomes the head."""
    chain = Blockchain()
    parent = chain.get_last_hash()
    with ThreadPoolExecutor(4) as pool:
        blocks = list(pool.map(lambda number: chain.mine_block(number, parent), range(4)))
        answers = list(pool.map(chain.add_block, blocks))
    assert [int(answer) for answer in answers] == [1] * 4
    assert chain.length == 2
    assert chain.chain[1] in blocks


@pytest.mark.slow
def test_difficulty_of_a_new_chain_follows_a_steady_load() -> None:
    chain = Blockchain()
    first = chain.difficulty
    for number in range(60):
        chain.add_block(chain.mine_block(number))
    assert first < chain.difficulty < 2 * first


def test_protocols_without_proof_of_work_seal_no_single_block() -> None:
    chain = Blockchain(protocol="pbft")
    assert chain.difficulty == 1
    with pytest.raises(Misuse, match="pbft blocks need more than a nonce"):
        chain.mine_block("x")


def test_blockchain_refuses_deeply_nested_data_and_goes_on() -> None:
    chain = make(ALICE)
    deep: list[Any] = []
    for _ in range(250):
        deep = [deep]
    assert chain.add_data(deep).reason.startswith("too-deep")
    assert chain.add_block(chain.mine_block()).reason.startswith("no-block")


@pytest.mark.parametrize("data", [b"", b"\xff{", b"NaN", b'{"a":1,"a":2}', b'"\\ud800"', b"[" * 300 + b"]" * 300])
def test_blockchain_without_rule_shows_entries_that_are_no_values_as_bytes(data: bytes) -> None:
    chain = grown(1)
    assert chain.submit(sign_entry(BOB.account, chain_id=chain.genesis.chain_id, data=data))
    chain.mine_block()
    assert [record.value for record in chain.get_data()] == [{"number": 0}, data]
    assert chain.blocks[-1].data == data


@pytest.mark.parametrize("protocol", ["nakamoto", "pbft", "simplex", "hotstuff"])
def test_blockchain_opens_store_of_a_version_without_max_depth(protocol: str) -> None:
    parameters = {"difficulty_rule": "fixed"} if protocol == "nakamoto" else {}
    made = make_genesis(one_each, protocol, parameters, [ALICE.node_id])
    earlier, store = replace(made, ledger_parameters={"rule": "one_each"}), MemoryStore()
    first = make(genesis=earlier, store=store)
    first.add_data({"cheese": "brie"})
    first.mine_block()
    chain = make(protocol=protocol, store=store)
    assert chain.genesis == earlier != make(protocol=protocol).genesis
    assert [record.value for record in chain.get_data()] == [{"cheese": "brie"}]


@pytest.mark.parametrize("chosen", [{}, {"alternate": True}])
def test_genesis_with_weights_is_that_of_earlier_releases(chosen: dict[str, bool]) -> None:
    made = make_genesis(None, "hotstuff", {"weights": [2, 1], **chosen}, [ALICE.node_id, BOB.node_id])
    assert made.protocol_parameters.keys() == {"validators", "weights", *chosen}
