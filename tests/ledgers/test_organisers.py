"""Tests of the permission `organise` on every ledger with elections."""

from collections import Counter
from functools import partial

import pytest

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext
from raclette.chain.transaction import sign_transaction
from raclette.exams.ledgers import ALICE, BOB, CAROL, CHAIN, MINER, alloc_of
from raclette.ledgers import make_ledger
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, Change, format_subject
from raclette.ledgers.poll import Election, Open, sign_action
from raclette.primitives.errors import ConfigError, InvalidBlock

ADMINS = {"admin": [format_subject(ALICE.address)]}


class Club:
    """A ledger that Alice administers. Alice and Bob are in `alloc`."""

    def __init__(self, name, parameters, **permissions):
        self.ledger = make_ledger(name, {"keepFailed": True, "permissions": ADMINS | permissions, **parameters}, CHAIN)
        self.state = DictState(self.ledger.genesis(alloc_of({ALICE: 1_000, BOB: 1_000})))
        self.height, self.sent = 0, Counter()

    def nonce(self, key):
        self.sent[key.address] += 1
        return self.sent[key.address] - 1

    def change(self, grants, name, whom, by=ALICE):
        data = Change(grants, (name,), (whom.address,)).encode()
        return sign_transaction(by, chain_id=CHAIN, nonce=self.nonce(by), to=PERMISSIONS_ADDRESS, data=data, gas=99_000)

    def opening(self, key):
        election = Election(b"e%d" % self.sent.total(), b"Who?", (b"x", b"y"), 0, 50, 0, key.address)
        return sign_action(key, chain_id=CHAIN, nonce=self.nonce(key), action=Open(election, ()))

    def block(self, *raws):
        self.height += 1
        context = BlockContext(self.height, 100, MINER, 0, 30_000_000)
        result = self.ledger.execute(context, map(self.ledger.decode, raws), self.state, strict=True)
        return [receipt.succeeded for receipt in result.receipts]

    def organisers(self):
        """Return the keys whose election opens."""
        return [key for key in (ALICE, BOB, CAROL) if self.block(self.opening(key)) == [True]]


@pytest.fixture(
    params=[("poll", {}), ("community", {}), pytest.param(("community", {"contracts": True}), marks=pytest.mark.slow)],
    ids=["poll", "community", "contracts"],
)
def found(request):
    return partial(Club, *request.param)


def test_genesis_names_the_first_organisers(found):
    assert found(organise="alloc").organisers() == [ALICE, BOB]
    assert found(organise=[format_subject(CAROL.address)]).organisers() == [ALICE, CAROL]


def test_change_applies_from_the_next_block(found):
    club = found(organise="alloc")
    changes = club.change(True, "organise", CAROL), club.change(False, "organise", BOB)
    assert club.block(*changes, club.opening(CAROL), club.opening(BOB)) == [True, True, False, True]
    assert club.organisers() == [ALICE, CAROL]


def test_administrator_organises_while_it_is_one(found):
    club = found(organise=[])
    club.block(club.change(True, "admin", CAROL))
    assert club.organisers() == [ALICE, CAROL]
    assert club.block(club.change(False, "admin", ALICE, by=CAROL), club.change(True, "organise", BOB)) == [True, False]
    assert club.organisers() == [CAROL]


def test_chain_without_the_permission_keeps_the_organisers_of_genesis(found):
    club = found(send="alloc")
    club.block(club.change(True, "admin", CAROL))
    assert club.organisers() == [ALICE, BOB]
    with pytest.raises(InvalidBlock, match="bad-permission-change"):
        club.block(club.change(True, "organise", CAROL))


@pytest.mark.parametrize(
    ("ledger", "more", "said"),
    [
        ("bank", {}, "needs a ledger with elections"),
        ("poll", {"organisers": []}, "both name the organisers"),
        ("community", {"organisers": []}, "both name the organisers"),
    ],
)
def test_genesis_is_refused_if_the_permission_cannot_decide(ledger, more, said):
    with pytest.raises(ConfigError, match=said):
        make_ledger(ledger, {"permissions": ADMINS | {"organise": []}, **more}, CHAIN)
