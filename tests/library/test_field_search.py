"""Tests of `past.has`: it agrees with a scan, its work does not grow, and no verdict depends on its index."""

from collections import Counter
from contextlib import suppress
from dataclasses import replace
from random import Random

import pytest

from raclette import Blockchain, Identity, MemoryStore
from raclette.chain.dict_state import DictState
from raclette.chain.limits import ChainLimits
from raclette.chain.state import FlatState, StateJournal, StateLayer
from raclette.ledgers.data import DATA_BYTES_MAX, Entry, Past, sign_entry
from raclette.ledgers.data.records import ENTRY_PREFIX, append, data_in
from raclette.ledgers.steps import Steps
from raclette.ledgers.user_code import GuardedState, call_user_code
from raclette.library import field_search
from raclette.library.library_node import open_library_node
from raclette.library.values import History, encode_value
from raclette.primitives.errors import Misuse, Refused, StoreDamaged
from raclette.store.contract import Batch, Table

CHEAP = {"initial_difficulty": 16}
ALICE = Identity(bytes(31) + b"a")
SIMILAR = [
    *(1, 1.0, True, "1", 0, -0.0, False, None, "", "None", 1.5, -1, -2, 2**53, 2**53 + 1, 2.0**53, 1e300),
    *("\u00e9", "e\u0301", [], {}, [1], [True], ["1"], [[1]], [1, 2], [2, 1], {"a": 1}, {"a": 1.0}, {"b": 1}),
]


def scan(values, field, wanted):
    return any(isinstance(value, dict) and field in value and value[field] == wanted for value in values)


def add(state, value):
    append(state, Entry(bytes(20), encode_value(value)))


def stored(values):
    """Return a state whose base holds these values."""
    journal, store, batch = StateJournal(DictState({})), MemoryStore(), Batch()
    for value in values:
        add(journal, value)
    batch.put_all(Table.STATE, journal.changes().items())
    store.write(batch)
    return StateLayer(FlatState(store))


def counted(function, state):
    """Run a function of the past like a rule; return its result and steps."""
    steps = Steps(10_000)
    return call_user_code(function, History(Past(GuardedState(state))), steps=steps), steps.used


@pytest.fixture
def _few_layers(monkeypatch):
    """Let short chains move their base, fork below it, and drop the states of side blocks."""
    limits = ChainLimits(layers_kept=4, flush_blocks=2, side_layers_max=3)
    monkeypatch.setattr(
        "raclette.library.blockchain.open_library_node",
        lambda config, *rest: open_library_node(replace(config, limits=limits), *rest),
    )


def test_has_compares_like_python_with_and_without_an_index():
    for value in SIMILAR:
        plain = DictState({})
        add(plain, {"id": value})
        for state in (plain, stored([{"id": value}])):
            past = History(Past(state))
            assert [past.has("id", other) for other in SIMILAR] == [value == other for other in SIMILAR]
            assert not past.has("other", value)


def test_has_takes_what_add_data_takes():
    past = History(Past(stored(["id", ["id"], {"at": (1, 2), "inner": {"id": 1}}])))
    assert past.has("at", (1, 2))
    assert not past.has("id", 1)
    for field, value in ((0, "id"), ("id", b"1"), ("id", {1}), ("id", float("nan"))):
        with pytest.raises(Misuse):
            past.has(field, value)


def test_has_ignores_a_balance_whose_address_has_the_prefix_of_entries():
    for state in (DictState({}), StateJournal(stored([]))):
        state.set(ENTRY_PREFIX + bytes(19), b"\x01")
        assert not History(Past(state)).has("id", 1)


def test_index_reads_data_of_every_length():
    state = DictState({})
    for index, size in enumerate([*range(300), DATA_BYTES_MAX]):
        append(state, Entry(bytes(20), b"1" * size))
        assert data_in(state.get(ENTRY_PREFIX + index.to_bytes(8))) == b"1" * size


def test_has_follows_a_journal_that_reverts():
    journal = StateJournal(stored([]))
    past = History(Past(journal))
    for value in "ab":
        add(journal, {"id": value})
        assert [other for other in "ab" if past.has("id", other)] == [value]
        journal.revert(0)


def test_has_finds_records_that_the_base_has_lost_to_another_branch():
    source, layer = stored([{"id": 0}, {"id": 1}]), stored([{"id": 2}, {"id": 3}])
    for key, expected in zip(source.keys(ENTRY_PREFIX), ([0, 3], [0, 1]), strict=True):
        layer.preserve_base_values({key: source.get(key)}, {})
        for state in (layer, layer.child(1, {})):
            assert [value for value in range(4) if History(Past(state)).has("id", value)] == expected


def test_has_costs_the_same_steps_with_a_cold_or_warm_index_of_any_size():
    def lookup(past):
        found = past.has("id", 0)
        return not found

    for count in (0, 1, 500):
        state = stored({"id": number} for number in range(count))
        assert counted(lookup, state) == counted(lookup, state) == (count == 0, 22)


@pytest.mark.parametrize("failure", [StoreDamaged, MemoryError, KeyboardInterrupt])
def test_failed_indexing_gives_no_verdict_and_leaves_no_partial_index(failure, monkeypatch):
    def unique(record, past):
        with suppress(Exception):
            return "unchecked" in record.value or not past.has("id", record.value["id"])

    def fail(record):
        raise failure("failed")

    chain = Blockchain(valid=unique, parameters=CHEAP)
    assert chain.add_block(chain.mine_block({"id": 1, "unchecked": True}))
    with monkeypatch.context() as patch:
        patch.setattr(field_search, "data_in", fail)
        with pytest.raises(failure):
            chain.mine_block({"id": 2})
    assert not chain.add_data({"id": 1})
    assert chain.add_data({"id": 2})


@pytest.mark.slow
@pytest.mark.usefixtures("_few_layers")
@pytest.mark.parametrize("per_block", [1, 100])
def test_has_does_not_reread_earlier_records(per_block, monkeypatch):
    def unique(record, past):
        return not past.has("id", record.value["id"])

    reads = Counter()
    monkeypatch.setattr(field_search, "data_in", lambda record: reads.update([record]) or data_in(record))
    chain = Blockchain(valid=unique, parameters=CHEAP)
    for number in range(1, 201):
        assert chain.add_data({"id": number})
        while number % per_block == 0 and chain.mine_block():
            pass
    assert 0 < max(reads.values()) < 10  # once in each part of a state that the record passes through


@pytest.mark.slow
@pytest.mark.usefixtures("_few_layers")
@pytest.mark.parametrize("seed", range(8))
def test_has_agrees_with_a_scan_after_any_history(seed):
    """The model has pending, relayed and dropped values, forks, restarts and imports; no permissions or pruning."""
    random, made, answers = Random(seed), [], Counter()

    def rule(record, past):
        if record.value["asks"]:  # so that indexes also begin late
            values = [earlier.value for earlier in past]
            serials = {*made[-8:], *made[record.value["serial"] % 5 :: 5]}
            for field, wanted in [("id", record.value["id"]), *(("serial", serial) for serial in serials)]:
                answers[past.has(field, wanted), scan(values, field, wanted)] += 1
        return record.value["serial"] % 13 != 12

    def new_value():
        made.append(len(made))
        return {"serial": made[-1], "id": random.choice(SIMILAR), "asks": random.random() < 0.6}

    def extend(parent, blocks):
        for _ in range(blocks):
            block = chain.mine_block(new_value(), parent)
            assert chain.add_block(block)
            parent = block.hash
        tips.append(parent)

    store, tips = MemoryStore(), []
    chain = Blockchain(valid=rule, parameters=CHEAP, store=store)
    actions = ["add", "add", "mine", "foreign", "fork", "side"] * 6 + ["relay", "drop", "restart"] * 3 + ["import"]
    for action in random.sample(actions, len(actions)):
        node = chain._node
        with suppress(Refused):
            match action:
                case "add":
                    for _ in range(random.randint(1, 4)):
                        chain.add_data(new_value())
                case "relay":
                    raw = sign_entry(ALICE.account, chain_id=chain.genesis.chain_id, data=encode_value(new_value()))
                    node.mempool.add(node.decode(raw), node.chain.state(chain.head.hash), chain._clock(), relayed=True)
                case "drop" if waiting := list(node.mempool.candidates()):
                    node.mempool.discard(random.choice(waiting).hash)
                case "mine":
                    chain.mine_block()
                case "foreign":
                    extend(chain.head.hash, 2)
                case "fork":
                    depth = random.randint(0, min(9, chain.head.number))
                    extend(chain.blocks[-1 - depth].hash, random.choice([1, depth + 1]))
                case "side" if tips:
                    extend(random.choice(tips), 2)
                case "restart":
                    chain = Blockchain(chain.genesis, valid=rule, identity=chain.identity, store=store)
                case "import":
                    store, tips = MemoryStore(), []
                    chain = Blockchain.load_json(chain.to_json(), valid=rule, store=store)
    assert set(answers) == {(True, True), (False, False)}
