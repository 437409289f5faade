"""Tests of the kit for custom ledgers: atomic actions, queries, and deterministic handling of errors and limits."""

import errno
import sys
from argparse import ArgumentParser
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from itertools import count
from typing import Any

import pytest

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.exams.ledger.suite import LedgerSamples, check_ledger
from raclette.ledgers.kit import ACTIONS, Book, OpenBook, OwnLedger, sign_action
from raclette.ledgers.steps import Steps
from raclette.ledgers.user_code import TooLarge, call_user_code
from raclette.primitives.errors import (
    ConfigError,
    InvariantBroken,
    MachineRefuses,
    Misuse,
    Refused,
    StoreRefused,
    UnknownQuery,
)

CHAIN = 7
ALICE, BOB = sample_key(0), sample_key(1)
CONTEXT = BlockContext(number=1, timestamp=1, beneficiary=bytes(20), base_fee=0, gas_limit=30_000_000, reward=5)


class Counter(OwnLedger):
    name = "counter"
    parameters = ("first",)

    def begin(self, book: OpenBook) -> None:
        book["sum"] = self.chosen.get("first", 0)

    def do_add(self, book: OpenBook, who: str, number: Any, note: str = "") -> None:
        book[note or who] = number
        book["sum"] += number

    def ask_sum(self, book: Book) -> Any:
        return book["sum"]

    def ask_note(self, book: Book, name: Any) -> Any:
        if name.lower() not in book:
            raise Refused("unknown", f"nobody has written {name}")
        return book[name.lower()]


def add(number: Any, nonce: int = 0, *more: Any) -> bytes:
    return sign_action(ALICE, chain_id=CHAIN, nonce=nonce, action=["add", number, *more])


def run(*raws: bytes) -> tuple[list[bool], DictState]:
    """Whether each succeeded, and the state."""
    ledger = Counter(CHAIN, parameters={"first": 10})
    state = DictState(ledger.genesis({}))
    done = ledger.execute(CONTEXT, [ledger.decode(raw) for raw in raws], state, strict=True)
    return [receipt.succeeded for receipt in done.receipts], state


def test_what_fails_half_way_leaves_nothing_but_a_used_nonce() -> None:
    done, state = run(add(5), add("x", 1), add(2**200, 2), add(1, 3))
    assert done == [True, False, True, True]
    ledger = Counter(CHAIN)
    assert ledger.query("sum", [], state) == 10 + 5 + 2**200 + 1
    assert ledger.query("nonce", ["0x" + ALICE.address.hex()], state) == 4


def test_a_key_as_long_as_an_address_is_no_account() -> None:
    done, state = run(add(5, 0, "n" * 19))
    assert done == [True]
    assert Counter(CHAIN).supply(state.entries.items()) == CONTEXT.reward
    assert "n" * 19 in Book(state).keys("nn")


def test_a_question_finds_all_keys_though_an_accounts_address_begins_as_they_do() -> None:
    _, state = run(add(5, 0, "cheese"))
    account = next(key for number in count(1) if (key := sample_key(number)).address[0] == 5).address
    Counter(CHAIN).execute(replace(CONTEXT, beneficiary=account), [], state, strict=True)
    assert Book(state).keys() == ["cheese", "sum"]


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b'["add"]', "add: missing a required argument: 'number'"),
        (b'["ad", 1]', "'ad' is unknown; did you mean \"add\"?"),
        (b'["add", 0.5]', "0.5 is not an integer"),
        (b'["add", NaN]', "NaN is not an integer"),
        (b'["add", ' + b"9" * 5_000 + b"]", "an integer of 5000 digits"),
        (b'["add", ' + b"[" * 5_000 + b"]", "more than 64 brackets"),
        (b'{"add": 1}', "an action must be a list"),
        (b"\xff", "invalid JSON"),
    ],
)
def test_what_could_differ_between_replicas_or_means_nothing_is_refused(data: bytes, said: str) -> None:
    with pytest.raises(Refused) as refused:
        Counter(CHAIN).decode(sign_transaction(ALICE, chain_id=CHAIN, nonce=0, to=ACTIONS, data=data))
    assert said in str(refused.value)


def test_invalid_query_or_parameter_error_lists_the_accepted_ones() -> None:
    _, state = run()
    with pytest.raises(Misuse, match="accepted are note, sum, balance, nonce, public_key, whois"):
        Counter(CHAIN).query("total", [], state)
    with pytest.raises(Misuse, match=r"^nobody has written brie$"):
        Counter(CHAIN).query("note", ["brie"], state)
    with pytest.raises(Misuse, match="'note': AttributeError: 'int' object has no attribute 'lower'"):
        Counter(CHAIN).query("note", [5], state)
    with pytest.raises(UnknownQuery, match="'secret_elections' is unknown"):
        Counter(CHAIN).query("secret_elections", [], state)
    with pytest.raises(ConfigError, match=r"config\.ledger\.last is unknown; accepted: first"):
        Counter(CHAIN, parameters={"last": 1})


@pytest.mark.slow
def test_the_exam_says_what_a_method_has_raised() -> None:
    samples = LedgerSamples({}, CONTEXT, [add("x"), add(1, 1)], [add(1, 9)], [b""])
    with pytest.raises(InvariantBroken, match="add: TypeError: unsupported operand"):
        check_ledger(lambda: Counter(CHAIN), samples)
    samples = LedgerSamples({}, CONTEXT, [add(2), add(1, 1)], [add(1, 9)], [b""])
    check_ledger(lambda: Counter(CHAIN), samples)


class Greedy(OwnLedger):
    name = "greedy"

    def do_print(self, book: OpenBook, who: str, count: int) -> None:
        book["tickets"] = ["free"] * count

    def do_series(self, book: OpenBook, who: str, count: int) -> None:
        book["last"] = self.sum_to(count)

    def do_square(self, book: OpenBook, who: str, power: int) -> None:
        book["square"] = 2**power

    def sum_to(self, count: int) -> int:
        return count + self.sum_to(count - 1) if count > 0 else 0


@pytest.mark.slow
@pytest.mark.parametrize("action", [["print", 10**15], ["series", 5_000]])
def test_own_ledger_refuses_action_that_needs_too_much_memory_or_stack(action: list[Any]) -> None:
    ledger = Greedy(CHAIN)
    sent = ledger.decode(sign_action(ALICE, chain_id=CHAIN, nonce=0, action=action))
    with pytest.raises(Refused, match="the action needs more") as refused:
        ledger.admit(sent, DictState({}))
    assert refused.value.reason == "raised"
    state = DictState({})
    assert ledger.execute(CONTEXT, [sent], state, strict=False).refused == [(sent, "raised")]
    assert ledger.query("nonce", [ALICE.address], state) == 0
    assert [one.succeeded for one in ledger.execute(CONTEXT, [sent], state, strict=True).receipts] == [False]
    assert ledger.query("nonce", [ALICE.address], state) == 1


class Faulty(OwnLedger):
    """A ledger whose actions and queries raise unusual exceptions."""

    name = "faulty"

    def do_meet(self, book: OpenBook, who: str, seconds: int) -> None:
        book["at"] = datetime.fromtimestamp(seconds, UTC).isoformat()  # OSError beyond the platform's clock

    def do_parse(self, book: OpenBook, who: str, option: str) -> None:
        ArgumentParser().parse_args([option])  # SystemExit

    def do_fail(self, book: OpenBook, who: str, text: str) -> None:
        class Unspoken(Exception):
            def __str__(self) -> str:
                raise ValueError(text)

        raise Unspoken

    def do_catch(self, book: OpenBook, who: str) -> None:
        with suppress(Exception):
            book.get("x")

    def ask_meeting(self, book: Book, seconds: int) -> str:
        return datetime.fromtimestamp(seconds, UTC).isoformat()

    def ask_parse(self, book: Book, option: str) -> None:
        ArgumentParser().parse_args([option])


@pytest.mark.parametrize("action", [["meet", 10**17], ["parse", "--x"], ["fail", "\ud800"]])
def test_own_ledger_refuses_action_whatever_it_raises(action: list[Any]) -> None:
    ledger, state = Faulty(CHAIN), DictState({})
    sent = ledger.decode(sign_action(ALICE, chain_id=CHAIN, nonce=0, action=action))
    futile = ledger.admit(sent, state).futile
    assert futile is not None
    assert futile[0] == "raised"
    assert [one.succeeded for one in ledger.execute(CONTEXT, [sent], state, strict=True).receipts] == [False]


def test_own_ledger_reports_question_whatever_it_raises() -> None:
    for path, argument in (("meeting", 10**17), ("parse", "--x")):
        with pytest.raises(Misuse, match=f"query '{path}'"):
            Faulty(CHAIN).query(path, [argument], DictState({}))


def test_own_ledger_reports_failure_of_the_store_that_an_action_has_caught() -> None:
    class Failing(DictState):
        def get(self, key: bytes) -> bytes | None:
            if key == b"\x05x":
                raise StoreRefused("too many open files")
            return super().get(key)

    ledger = Faulty(CHAIN)
    sent = ledger.decode(sign_action(ALICE, chain_id=CHAIN, nonce=0, action=["catch"]))
    with pytest.raises(StoreRefused):
        ledger.execute(CONTEXT, [sent], Failing({}), strict=True)


@pytest.mark.parametrize("code", [errno.EMFILE, errno.ENFILE])
def test_own_ledger_reports_a_process_without_file_descriptors(code: int, monkeypatch: pytest.MonkeyPatch) -> None:
    def imports(self: Counter, book: OpenBook, who: str, number: int) -> None:
        raise OSError(code, "Too many open files")

    monkeypatch.setattr(Counter, "do_add", imports)
    with pytest.raises(MachineRefuses):
        run(add(5))


def test_user_code_has_the_same_room_in_each_thread() -> None:
    switches = sys.getswitchinterval()

    def nest(levels: int) -> int:
        return levels and nest(levels - 1)

    def call(levels: int) -> bool:
        try:
            return call_user_code(nest, levels, steps=Steps(10**6, 501)) == 0
        except TooLarge:
            return False

    sys.setswitchinterval(1e-6)
    try:
        with ThreadPoolExecutor(4) as threads:
            assert list(threads.map(call, [100, 500, 501, 700] * 20)) == [True, True, False, False] * 20
    finally:
        sys.setswitchinterval(switches)


def test_own_ledger_bounds_integers_of_actions_and_records() -> None:
    class Bounded(Greedy):
        integer_max = 1_000

    for action in (["print", 1_001], ["print", [{"a": -1_001}]]):
        with pytest.raises(Refused, match="accepted: at most 1000"):
            Bounded(CHAIN).decode(sign_action(ALICE, chain_id=CHAIN, nonce=0, action=action))
    ledger, limit = Greedy(CHAIN), sys.get_int_max_str_digits()
    sent = [
        ledger.decode(sign_action(ALICE, chain_id=CHAIN, nonce=place, action=["square", power]))
        for place, power in enumerate((14_000, 15_000))
    ]
    sys.set_int_max_str_digits(0)  # as PYTHONINTMAXSTRDIGITS=0 does
    try:
        done = ledger.execute(CONTEXT, sent, DictState({}), strict=True)
    finally:
        sys.set_int_max_str_digits(limit)
    assert [one.succeeded for one in done.receipts] == [True, False]
