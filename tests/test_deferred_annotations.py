"""Tests that users' functions may have annotations that only a type checker can resolve."""

from typing import TYPE_CHECKING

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


def test_rule_is_accepted():
    assert check_rule(accepts) is None


def test_lemma_is_declared():
    assert lemma(FinalBlock)(accepts).holds is accepts
