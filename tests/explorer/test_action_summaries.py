"""Tests that each action of each ledger has its own summary, and only on a ledger that executes it."""

from typing import get_args

import pytest
from ledgers.sample_actions import ANN, BO, sample_actions
from test_pages import words

from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.explorer.transaction_summaries import Quoted, as_attempt, summarise, summarise_treasury
from raclette.ledgers import make_ledger
from raclette.ledgers.bank import directory
from raclette.ledgers.coins.script import lock_to
from raclette.ledgers.coins.transaction import Coin, Output, Request, RollChange, Spend
from raclette.ledgers.community.part import PartTransaction
from raclette.ledgers.community.treasury.actions import RESERVE
from raclette.ledgers.data.entry import SALT_BYTES, Entry

WITH_PERMISSIONS = {"permissions": {"admin": [f"0x{ANN.hex()}"], "send": []}}
SUMMARIES = {
    "open": "opened the election Raise?",
    "open timed": "opened the election Raise?",
    "enrol": "enrolled 1 voter for fee",
    "vote": "voted for _ in fee",
    "commit": "cast a sealed vote in fee",
    "reveal": "revealed a vote for _ in fee",
    "announce": "opened the secret election fee",
    "invite voters": "invited 1 voter to fee",
    "replace": "replaced unused links of fee",
    "restart": "restarted the key ceremony of fee",
    "close": "ended the voting in fee",
    "contribute": "took part in the key ceremony of fee",
    "cast": "cast an encrypted ballot in fee",
    "decrypt": "decrypted a share of the total of fee",
    "publish": "published the result of fee",
    "remove": "removed unused links of fee",
    "extend": "extended the voting in fee",
    "cancel election": "cancelled the election fee",
    "issue": "issued _",
    "invite": "created 1 invitation with _ of starting money",
    "join": "admitted _ by invitation",
    "recover": "proposed the recovery of _ by the key _",
    "refuse": "refused a recovery",
    "cancel": "cancelled the recovery of _",
    "claim": "took over _",
    "grant": "granted send to _",
    "revoke": "revoked send from _",
    "withdraw": "withdrew _ from circulation",
    "register": "registered the name ann",
    "write": "wrote cheese",
    "enter registry": "registered a validator",
    "leave registry": "deregistered a validator",
    "stamp": f"stamped a file with the SHA-256 {bytes(32).hex()}",
}


def sent(detail, kind=Transaction, **fields):
    return kind(b"", bytes(32), ANN, 0, 0, 0, (), detail, **fields)


def text_of(story):
    """Return a summary without its sender, and with _ for each account, amount and choice."""
    parts = (part.text if isinstance(part, Quoted) else part for part in story[1:])
    return "".join(part if isinstance(part, str) else "_" for part in parts).strip()


def test_each_action_of_an_account_has_its_own_summary():
    ledger, summaries = make_ledger("community", WITH_PERMISSIONS, 1), {}
    for label, (to, data) in sample_actions().items():
        detail = EthereumTransaction(2, 1, 0, 0, 0, 0, to, 0, data, (), 0, 0, 0)
        transaction = sent(detail, PartTransaction, inner=sent(detail))
        story = summarise_treasury(transaction) if to == RESERVE else summarise(transaction, ledger=ledger)
        summaries[label] = text_of(story)
        assert text_of(as_attempt(story, "tried to")).startswith("tried to ")
    assert summaries == SUMMARIES


def test_each_request_of_coins_has_its_own_summary():
    def story(request, receiver=ANN):
        coin = Coin(bytes(32), 0, Output(5, lock_to(ANN)))
        return summarise(sent(Spend((coin,), (), (Output(5, lock_to(receiver)),), 1, 0, request)))

    name = directory.Entry(bytes(33), "ann")
    requests = {"register": name, "enter registry": RollChange(bytes(32)), "leave registry": RollChange(None)}
    assert set(map(type, requests.values())) == set(get_args(Request))
    for label, request in requests.items():
        assert text_of(story(request)) == SUMMARIES[label]
    assert (text_of(story(None)), text_of(story(None, BO))) == ("moved own money", "paid _ _")
    assert text_of(as_attempt(story(name, BO), "tried to")) == "tried to register the name ann, paying _ _"


def test_entry_is_a_change_of_permissions_only_on_a_chain_that_has_them():
    address, change = sample_actions()["grant"]
    entry = sent(Entry(ANN, address + bytes(SALT_BYTES) + change))
    assert text_of(summarise(entry, ledger=make_ledger("data", WITH_PERMISSIONS, 1))) == SUMMARIES["grant"]
    assert text_of(summarise(entry, ledger=make_ledger("data", {}, 1))).startswith("wrote ")


@pytest.mark.slow
def test_page_names_no_action_that_the_ledger_lacks(world):
    for label in ("open", "vote", "grant", "issue", "stamp", "write"):
        to, data = sample_actions()[label]
        receipt = world.send(to=f"0x{to.hex()}", data=f"0x{data.hex()}")
        page = words(world.visit(f"/tx/{receipt['transactionHash']}"))
        assert " called " in page
        assert f" {SUMMARIES[label].split()[0]} " not in page
    assert "Permission" not in words(world.visit("/txs"))
