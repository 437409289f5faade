"""Tests of annotations that only a type checker can resolve, in users' functions and in Raclette's public ones."""

from functools import cache, partial
from importlib import import_module
from inspect import isclass, isfunction, ismethod, signature
from typing import TYPE_CHECKING

import pytest
from released_names import names_in, public_modules

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext
from raclette.chain.presets import sample_key
from raclette.ledgers.kit import OwnLedger, sign_action
from raclette.library.values import check_rule
from raclette.protocols.kit import FinalBlock, lemma

if TYPE_CHECKING:
    from raclette.ledgers.kit import Book, OpenBook
    from raclette.library.values import Record
    from raclette.protocols.kit import History


class Notes(OwnLedger):
    name = "notes"

    def do_note(self, book: OpenBook, who: str, text: str) -> None:
        book["note"] = text

    def ask_note(self, book: Book) -> str:
        return book["note"]


def accepts(record: Record, history: History) -> bool:
    return True


def test_ledger_runs_its_actions_and_queries():
    ledger = Notes(7)
    state = DictState(ledger.genesis({}))
    context = BlockContext(number=1, timestamp=1, beneficiary=bytes(20), base_fee=0, gas_limit=30_000_000, reward=0)
    raw = sign_action(sample_key(0), chain_id=7, nonce=0, action=["note", "hello"])
    ledger.execute(context, [ledger.decode(raw)], state, strict=True)
    assert ledger.query("note", [], state) == "hello"


class Judge:
    def __call__(self, record: Record, history: History) -> bool:
        return True


@pytest.mark.parametrize("rule", [accepts, partial(accepts), Judge(), Judge().__call__])
def test_rule_is_accepted(rule):
    assert check_rule(rule) is None


def test_lemma_is_declared():
    assert lemma(FinalBlock)(accepts).holds is accepts


def test_lemma_with_a_wrapper_is_declared():
    assert lemma(FinalBlock)(cached := cache(accepts)).holds is cached


@pytest.mark.parametrize("name", public_modules())
def test_public_function_has_a_signature(name):
    """Users' tools call `inspect.signature` as it is, which evaluates annotations."""
    unresolved = {}
    for function in public_functions(import_module(name)):
        try:
            signature(function)
        except NameError as error:
            unresolved[f"{function.__module__}.{function.__qualname__}"] = error.name
    assert not unresolved, "begin these modules with `from __future__ import annotations`"


def public_functions(module):
    for name in names_in(module):
        owner, _, member = name.partition(".")
        value = getattr(module, owner)
        value = getattr(value, member or "__init__", None) if isclass(value) else value
        value = value.fget if isinstance(value, property) else value
        if isfunction(value) or ismethod(value):
            yield value
