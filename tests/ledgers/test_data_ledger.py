"""Tests of the data ledger: a list of signed entries, validated by a rule that all peers share."""

import errno
from typing import Any

import pytest

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext
from raclette.chain.presets import sample_key
from raclette.lab.mutants import find_mutant
from raclette.ledgers import user_code
from raclette.ledgers.data import DATA_BYTES_MAX, Data, Entry, Past, Rule, sign_entry
from raclette.ledgers.data.lab.exam import once_each
from raclette.primitives import rlp
from raclette.primitives.errors import (
    ConfigError,
    InvalidBlock,
    MachineRefuses,
    Misuse,
    Refused,
    StoreDamaged,
    StoreRefused,
    Unjudged,
)
from raclette.primitives.keys import CURVE_ORDER, checksum_address

CHAIN = 7
ALICE, BOB, CAROL = (sample_key(index) for index in range(3))
CONTEXT = BlockContext(number=1, timestamp=1, beneficiary=CAROL.address, base_fee=0, gas_limit=30_000_000, reward=50)


def signed(key: Any, data: bytes) -> bytes:
    return sign_entry(key, chain_id=CHAIN, data=data)


def make(rule: Rule | None = once_each) -> Data:
    return Data(CHAIN, parameters={"rule": "once-each"} if rule else {}, rule=rule)


def run(ledger: Data, *raws: bytes) -> DictState:
    state = DictState(ledger.genesis({}))
    ledger.execute(CONTEXT, [ledger.decode(raw) for raw in raws], state, strict=True)
    return state


def test_past_is_a_sequence_and_filters_by_author() -> None:
    ledger = make(None)
    state = run(
        ledger, *(signed(key, data) for key, data in ((ALICE, b"1"), (BOB, b"2"), (ALICE, b"3"), (ALICE, b"4")))
    )
    past = Past(state)
    assert [entry.data for entry in past] == [b"1", b"2", b"3", b"4"]
    assert (past[1].author, past[-1].data, [entry.data for entry in past[1:3]]) == (BOB.address, b"4", [b"2", b"3"])
    assert [entry.data for entry in past.by(ALICE.address)] == [b"4", b"3", b"1"]
    assert list(past.by(CAROL.address)) == []
    assert Entry(BOB.address, b"2") in past
    assert Entry(BOB.address, b"3") not in past
    with pytest.raises(IndexError):
        past[4]
    assert ledger.query("count", [], state) == 4
    assert [one["data"] for one in ledger.query("entries", [2, 9], state)] == ["0x33", "0x34"]
    assert [one["data"] for one in ledger.query("by", [checksum_address(BOB.address)], state)] == ["0x32"]
    with pytest.raises(Misuse, match="no query 'by' with 2"):
        ledger.query("by", [ALICE.address, 1], state)
    with pytest.raises(Misuse, match="an address is 20 bytes"):
        ledger.query("by", [5], state)


def test_a_second_copy_and_what_the_rule_forbids_are_refused_everywhere() -> None:
    ledger = make()
    state = run(ledger, signed(ALICE, b"yes"))
    for raw, reason in (
        (signed(ALICE, b"yes"), "duplicate"),
        (signed(ALICE, b"no"), "rule"),
        (signed(BOB, b"lie"), "rule"),
    ):
        with pytest.raises(Refused) as refused:
            ledger.admit(ledger.decode(raw), state)
        assert refused.value.reason == reason
        with pytest.raises(InvalidBlock, match=reason):
            ledger.execute(CONTEXT, [ledger.decode(raw)], state, strict=True)


def test_rule_that_raises_refuses_the_entry() -> None:
    def broken(entry: Entry, past: Past) -> bool:
        return len(past) / 0 > 1

    ledger = make(broken)
    with pytest.raises(Refused, match="does not allow"):
        ledger.admit(ledger.decode(signed(ALICE, b"x")), DictState({}))


def walks(entry: Entry, past: Past) -> bool:
    """A rule that calls itself as often as the entry says."""
    return sink(int(entry.data))


def sink(levels: int) -> bool:
    return levels == 0 or sink(levels - 1)


def call_from(depth: int, function: Any) -> Any:
    return function() if depth == 0 else call_from(depth - 1, function)


def test_data_ledger_decides_on_deep_recursion_alike_at_any_stack_depth() -> None:
    ledger = make(walks)

    def verdict(levels: int, *, strict: bool) -> str:
        sent = [ledger.decode(signed(ALICE, str(levels).encode()))]
        try:
            refused = ledger.execute(CONTEXT, sent, DictState({}), strict=strict).refused
        except InvalidBlock as wrong:
            return wrong.reason
        return refused[0][1] if refused else "valid"

    for levels, strict, expected in (
        (700, False, "valid"),
        (900, False, "rule"),
        (1_800, True, "valid"),
        (2_100, True, "rule"),
    ):
        for depth in (0, 300):
            assert call_from(depth, lambda: verdict(levels, strict=strict)) == expected  # noqa: B023
    with pytest.raises(Refused, match="does not allow"):
        ledger.admit(ledger.decode(signed(ALICE, b"100000")), DictState({}))


@pytest.mark.slow
def test_data_ledger_refuses_entry_for_which_rule_needs_too_much_memory() -> None:
    ledger = make(lambda entry, past: len("x" * int(entry.data)) > 0)
    with pytest.raises(Refused, match="does not allow"):
        ledger.admit(ledger.decode(signed(ALICE, str(10**16).encode())), DictState({}))


def test_data_ledger_refuses_entries_nested_beyond_max_depth() -> None:
    ledger = Data(CHAIN, parameters={"rule": "any", "maxDepth": 3}, rule=lambda entry, past: True)
    for data, fits in ((b"[[[]]]", True), (b'["[[[[", [[]], [[]], []]', True), (b'[[{"a": []}]]', False)):
        sent = ledger.decode(signed(ALICE, data))
        if fits:
            ledger.admit(sent, DictState({}))
            continue
        with pytest.raises(Refused) as refused:
            ledger.admit(sent, DictState({}))
        assert refused.value.reason == "too-deep"
        with pytest.raises(InvalidBlock, match="too-deep"):
            ledger.execute(CONTEXT, [sent], DictState({}), strict=True)


@pytest.mark.parametrize("trouble", [StoreDamaged, StoreRefused])
def test_store_error_in_a_rule_propagates(trouble: type[Exception]) -> None:
    """Other nodes can read the state and accept the entry, so refusing it would fork this node off."""

    def reads(entry: Entry, past: Past) -> bool:
        raise trouble("table state")

    ledger = make(reads)
    with pytest.raises(trouble):
        ledger.execute(CONTEXT, [ledger.decode(signed(ALICE, b"x"))], DictState({}), strict=True)


def test_data_ledger_reports_a_process_without_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    def reads(entry: Entry, past: Past) -> bool:
        raise MemoryError

    monkeypatch.setattr(user_code, "SPARE_BYTES", 2**60)
    ledger = make(reads)
    with pytest.raises(Unjudged, match="memory"):
        ledger.execute(CONTEXT, [ledger.decode(signed(ALICE, b"x"))], DictState({}), strict=True)


def test_data_ledger_reports_a_process_without_file_descriptors() -> None:
    def imports(entry: Entry, past: Past) -> bool:
        raise OSError(errno.EMFILE, "Too many open files")

    with pytest.raises(MachineRefuses):
        run(make(imports), signed(ALICE, b"x"))


def test_authors_and_chains_cannot_be_exchanged() -> None:
    ledger = make(None)
    assert ledger.decode(signed(ALICE, b"x")).sender == ALICE.address
    assert Data(CHAIN + 1).decode(signed(ALICE, b"x")).sender != ALICE.address
    data, signature = (rlp.as_bytes(item) for item in rlp.decode_list(signed(ALICE, b"x"), 2))
    high = signature[:32] + (CURVE_ORDER - int.from_bytes(signature[32:64])).to_bytes(32) + bytes((1 - signature[64],))
    for raw in (
        rlp.encode([data, high]),
        rlp.encode([data, signature[:64] + b"\x02"]),
        rlp.encode([data, signature[:64]]),
    ):
        with pytest.raises(Refused):
            ledger.decode(raw)
    with pytest.raises(Refused, match="at most"):
        ledger.decode(signed(ALICE, bytes(DATA_BYTES_MAX + 1)))
    assert ledger.decode(signed(ALICE, bytes(DATA_BYTES_MAX))).gas > 0


@pytest.mark.parametrize(
    ("parameters", "rule", "says"),
    [
        ({"rule": "x"}, None, "only the program that has this rule"),
        ({}, once_each, "genesis must name the rule"),
        ({"rule": 5}, once_each, "accepted: the name of a rule"),
        ({"ruel": "x"}, None, r"config\.ledger\.ruel is unknown; accepted: rule, maxDepth"),
    ],
)
def test_genesis_and_program_have_to_mean_the_same_rule(parameters: Any, rule: Any, says: str) -> None:
    with pytest.raises(ConfigError, match=says):
        Data(CHAIN, parameters=parameters, rule=rule)


@pytest.mark.parametrize(
    ("alloc", "says"),
    [
        ({"0x" + "11" * 20: {"balance": -1}}, "balance"),
        ({"0x" + "11" * 20: {"code": "0x"}}, "accepted: balance, node, name"),
        ({"0x" + "11" * 20: 5}, "accepted: an object"),
        ({"0x11": {}}, "alloc.0x11"),
    ],
)
def test_a_bad_alloc_is_named(alloc: Any, says: str) -> None:
    with pytest.raises(ConfigError, match=says):
        Data(CHAIN).genesis(alloc)


def test_planted_bug_r6_of_pbft_fails_its_unit_test() -> None:
    with find_mutant("pbft", "R6").plant(), pytest.raises(MemoryError):
        test_data_ledger_refuses_entry_for_which_rule_needs_too_much_memory()
