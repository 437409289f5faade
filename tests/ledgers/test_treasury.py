"""The rules of `spec/treasury.md`: each refusal with its reason, and the races within a block in both orders."""

from collections import Counter

import pytest

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext
from raclette.chain.transaction import sign_transaction
from raclette.ledgers import capabilities_of
from raclette.ledgers.bank.directory import DIRECTORY_ADDRESS
from raclette.ledgers.community import make_ledger
from raclette.ledgers.community.treasury.actions import RESERVE, encode_action
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, Change
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import AccountKey, checksum_address

KEYS = [AccountKey(bytes([number]) * 32) for number in range(1, 9)]
ADMIN, DEPUTY, TREASURER, OLD, NEW, RIVAL, TICKET, SPARE = KEYS
CENT = 10**16
SECTION = {"name": "Dorfladen", "currency": "Taler", "symbol": "T", "decimals": 2, "recoverySeconds": 10}
BOTH_ORDERS = pytest.mark.parametrize("order", [1, -1])


def text(key):
    return checksum_address(key.address)


PERMISSIONS = {"admin": [text(ADMIN), text(DEPUTY)], "send": "alloc", "issue": [text(TREASURER)]}
ALLOC = {
    checksum_address(RESERVE): {"balance": str(900 * CENT)},
    **{text(key): {"balance": str(50 * CENT)} for key in (TREASURER, OLD)},
}


def act(key, verb, *arguments):
    return key, {"to": RESERVE, "data": encode_action(verb, *(getattr(one, "address", one) for one in arguments))}


def pay(key, to, wei=5 * CENT, **more):
    return key, {"to": getattr(to, "address", to), "value": wei, **more}


def change(grants, name, subject, by=ADMIN):
    data = Change(grants, (name,), (getattr(subject, "address", subject),)).encode()
    return by, {"to": PERMISSIONS_ADDRESS, "data": data}


class Books:
    """A chain whose every block must validate, keep the supply, and leave the circulation with listed accounts."""

    def __init__(self, alloc=ALLOC, **parameters):
        self.ledger = make_ledger(7, parameters={"treasury": SECTION, "permissions": PERMISSIONS, **parameters})
        self.state = DictState(self.ledger.genesis(alloc))

    def ask(self, path, *arguments):
        return self.ledger.query(path, [getattr(one, "address", one) for one in arguments], self.state)

    def cents(self, key):
        return self.ask("balance", key) // CENT

    def sign(self, orders):
        used = Counter()
        for key, fields in orders:
            nonce = self.ask("nonce", key) + used[key.address]
            used[key.address] += 1
            yield self.ledger.decode(sign_transaction(key, chain_id=7, nonce=nonce, gas=400_000, **fields))

    def block(self, *orders, now=1):
        """Return for each order whether it succeeded, or the reason for which the block may not have it."""
        try:
            transactions = [*self.sign(orders)]
        except Refused as refusal:
            return [refusal.reason]
        context, copy = BlockContext(1, now, bytes(20), 0, 30_000_000), DictState(dict(self.state.entries))
        done = self.ledger.execute(context, transactions, self.state, strict=False)
        assert self.ledger.execute(context, done.included, copy, strict=True).receipts == done.receipts
        assert copy.entries == self.state.entries
        assert self.ledger.supply(copy.entries.items()) == int(self.ask("treasury")["ceiling"]) == 1_000 * CENT
        held = sum(int(one["balance"]) for one in self.ask("members")["members"])
        assert held == int(self.ask("treasury")["circulation"])
        results = {one.hash: receipt.succeeded for one, receipt in zip(done.included, done.receipts, strict=True)}
        results |= {one.hash: reason for one, reason in done.refused}
        return [results[one.hash] for one in transactions]


NAME = OLD, {"to": DIRECTORY_ADDRESS, "data": OLD.public_key + b"ann"}
INVITE, JOIN = act(ADMIN, "invite", 9 * CENT, 99, TICKET, SPARE), act(TICKET, "join", NEW)
WITHDRAW = act(DEPUTY, "invite", 0, 0, TICKET, SPARE)
RECOVER, CLAIM = act(ADMIN, "recover", OLD, NEW), act(NEW, "claim", OLD, NEW.public_key)
DEPOSE = change(False, "admin", ADMIN, by=DEPUTY)


@pytest.mark.parametrize(
    ("reason", "orders"),
    [
        ("too-many-decimals", [pay(OLD, ADMIN, CENT // 10)]),
        ("too-many-decimals", [act(ADMIN, "issue", CENT + 1)]),
        ("too-many-decimals", [act(ADMIN, "invite", 1, 99, TICKET)]),
        ("no-tips", [pay(OLD, ADMIN, max_fee=1, max_priority_fee=1)]),
        ("bad-action", [act(ADMIN, "issue", 0)]),
        ("bad-action", [pay(TREASURER, RESERVE, data=b"refuse")]),
        ("bad-action", [RECOVER, act(NEW, "claim", OLD, RIVAL.public_key)]),
        ("reserve-empty", [act(ADMIN, "issue", 900 * CENT), act(TREASURER, "issue", CENT)]),
        ("reserve-empty", [INVITE, act(ADMIN, "issue", 892 * CENT), JOIN]),
        ("not-permitted", [act(OLD, "issue", CENT)]),
        ("not-permitted", [pay(OLD, RESERVE)]),
        ("not-permitted", [change(False, "issue", TREASURER), act(TREASURER, "issue", CENT)]),
        ("not-permitted", [act(TREASURER, "invite", 0, 99, TICKET)]),
        ("not-permitted", [act(TREASURER, "recover", OLD, NEW)]),
        ("not-permitted", [RECOVER, act(TREASURER, "cancel", OLD)]),
        ("not-permitted", [INVITE, pay(TICKET, OLD, 0)]),
        ("not-a-member", [pay(OLD, NEW)]),
        ("not-a-member", [change(False, "send", OLD), pay(TREASURER, OLD)]),
        ("not-a-member", [act(ADMIN, "recover", PERMISSIONS_ADDRESS, NEW)]),
        ("not-new", [change(True, "send", DIRECTORY_ADDRESS)]),
        ("not-new", [INVITE, change(True, "send", TICKET)]),
        ("not-new", [INVITE, WITHDRAW, INVITE]),
        ("not-new", [INVITE, act(TICKET, "join", SPARE)]),
        ("not-new", [INVITE, change(False, "send", OLD), act(TICKET, "join", OLD)]),
        ("not-new", [RECOVER, INVITE, JOIN, CLAIM]),
        ("no-invitation", [INVITE, act(OLD, "join", RIVAL)]),
        ("invitation-used", [INVITE, JOIN, act(TICKET, "join", RIVAL)]),
        ("invitation-withdrawn", [INVITE, JOIN, WITHDRAW, act(SPARE, "join", RIVAL)]),
        ("invitation-withdrawn", [INVITE, DEPOSE, JOIN]),
        ("old-key-in-use", [RECOVER, pay(OLD, ADMIN), CLAIM]),
        ("no-recovery", [RECOVER, change(False, "send", OLD), act(OLD, "refuse"), CLAIM]),
        ("no-recovery", [RECOVER, act(DEPUTY, "cancel", OLD), CLAIM]),
        ("no-recovery", [RECOVER, act(ADMIN, "recover", OLD, RIVAL), CLAIM]),
        ("no-recovery", [act(RIVAL, "refuse")]),
        ("proposer-revoked", [RECOVER, DEPOSE, CLAIM]),
        ("has-a-role", [RECOVER, change(True, "issue", OLD), CLAIM]),
        ("account-moved", [RECOVER, CLAIM, pay(TREASURER, OLD)]),
        ("account-moved", [RECOVER, CLAIM, pay(OLD, ADMIN, 0)]),
        ("account-moved", [RECOVER, CLAIM, change(True, "send", OLD)]),
    ],
)
def test_treasury_refuses_the_last_order_with_its_reason(reason, orders):
    books = Books()
    results = [books.block(order, now=10 * place)[0] for place, order in enumerate(orders)]
    assert results == [True] * (len(orders) - 1) + [reason]


@pytest.mark.parametrize(
    ("reason", "first", "second", "right_time"),
    [
        ("invitation-expired", act(ADMIN, "invite", 0, 10, TICKET), JOIN, 9),
        ("too-early", act(ADMIN, "recover", OLD, NEW, 11), CLAIM, 11),
    ],
)
def test_untimely_action_is_refused_to_a_client_and_fails_in_a_block(reason, first, second, right_time):
    books = Books()
    books.block(first, now=0)
    (transaction,) = books.sign([second])
    books.ledger.check_submission(transaction, books.state, right_time)
    with pytest.raises(Refused) as refused:
        books.ledger.check_submission(transaction, books.state, 10)
    assert (refused.value.reason, books.block(second, now=10)) == (reason, [False])


def test_circulation_follows_issues_withdrawals_and_joins():
    books = Books()
    assert books.block(act(TREASURER, "issue", 30 * CENT), pay(TREASURER, RESERVE), INVITE) == [True] * 3
    assert books.block(JOIN, act(TICKET, "join", RIVAL)) == [True, False]
    assert int(books.ask("treasury")["circulation"]) == (100 + 30 - 5 + 9) * CENT
    assert [one and one["status"] for one in books.ask("invitations", TICKET, SPARE, OLD)] == ["used", "open", None]
    assert [books.ask("member", one)["status"] for one in (NEW, RIVAL, RESERVE)] == ["member", "new", "reserved"]


@BOTH_ORDERS
@pytest.mark.parametrize("name", ["issue", "send"])
def test_revocation_defeats_an_issue_in_its_block(order, name):
    books = Books()
    assert books.block(*[act(TREASURER, "issue", CENT), change(False, name, TREASURER)][::order])[::order] == [
        False,
        True,
    ]


@BOTH_ORDERS
@pytest.mark.parametrize(
    ("rival", "cents"),
    [(pay(TREASURER, OLD), 55), (pay(OLD, ADMIN), 0), (act(OLD, "refuse"), 0), (change(True, "admin", OLD), 0)],
)
def test_claim_has_one_outcome_in_a_race(order, rival, cents):
    books = Books()
    books.block(NAME, RECOVER)
    assert books.block(CLAIM, now=10) == [False]
    books.block(*[rival, CLAIM][::order], now=11)
    owner = NEW if cents else OLD
    assert books.cents(NEW) == cents
    assert books.ask("whois", "ann") == {
        "address": text(owner),
        "name": "ann",
        "public_key": f"0x{owner.public_key.hex()}",
    }


def test_owner_over_its_limit_can_refuse():
    books = Books(gasPerDay=1_000)
    books.block(NAME, RECOVER)
    assert books.block(pay(OLD, ADMIN)) == ["sender-limit"]
    assert books.block(act(OLD, "refuse")) == [True]
    assert books.ask("member", NEW)["recovery"] == {"open": False, "old": text(OLD), "name": "ann"}


def test_recovery_needs_the_founders_choice():
    section = {key: value for key, value in SECTION.items() if key != "recoverySeconds"}
    assert Books(treasury=section).block(RECOVER) == ["recovery-off"]


def test_list_of_members_is_read_in_pages():
    books = Books(ALLOC | {f"0xff{number:038x}": {"balance": "0"} for number in range(250)})
    pages = [books.ask("members", start)["members"] for start in (0, 100, 200, 2**70)]
    assert [len(page) for page in pages] == [100, 100, 54, 0]
    assert len({one["address"] for page in pages for one in page}) == 254


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"treasury": None}, "an object with"),
        ({"treasury": SECTION | {"decimals": 19}}, "decimals"),
        ({"treasury": SECTION | {"decimals": 0}}, "at most 0 decimals"),
        ({"treasury": SECTION | {"name": "a\x1b[2J"}}, "printable"),
        ({"treasury": SECTION | {"symbol": "000"}}, "part of an amount"),
        ({"treasury": SECTION | {"recoverySeconds": 0}}, "recoverySeconds"),
        ({"contracts": True}, "contracts"),
        ({"permissions": {"admin": [text(ADMIN)], "send": []}}, "send and issue"),
        ({"permissions": PERMISSIONS | {"issue": [checksum_address(RESERVE)]}}, "is reserved"),
        ({"alloc": {text(OLD): {"balance": "0"}}}, "needs the reserve"),
    ],
)
def test_treasury_refuses_a_wrong_genesis(changes, message):
    with pytest.raises(ConfigError, match=message):
        Books(**changes)


def test_other_chains_have_no_treasury():
    assert "treasury" in capabilities_of(Books().ledger)
    assert "treasury" not in capabilities_of(make_ledger(7))
    with pytest.raises(ConfigError, match="needs a ledger with a treasury"):
        make_ledger(7, parameters={"permissions": PERMISSIONS})
