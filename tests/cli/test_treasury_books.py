"""Tests of `raclette treasury books` and of histories across recoveries, on drawn chains with one block a day."""

import csv
import time
from collections import Counter
from contextlib import contextmanager, suppress
from datetime import date, timedelta
from random import Random

import pytest
from further_seeds import further
from rpc_world import CHAIN_ID, FakeBackend, serve
from wallet.test_false_answers import falsify, having

from raclette.chain.genesis import Genesis
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.cli.periods import period_of
from raclette.engine.contract import Draft
from raclette.ledgers.bank.directory import DIRECTORY_ADDRESS
from raclette.ledgers.community.treasury.actions import RESERVE, encode_action
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import checksum_address
from raclette.primitives.units import ETHER
from raclette.rpc import books

DAY, FOUNDED, FOUNDED_AT = 86_400, date(2026, 1, 1), 1_767_225_600
ADMIN, WEEKS = sample_key(0), 5


class Town(FakeBackend):
    """A community whose block N is made at the first second of day N."""

    def __init__(self, seed):
        section = {"name": "Town", "currency": "Taler", "symbol": "T", "decimals": 2, "recoverySeconds": 1}
        permissions = {"admin": [checksum_address(ADMIN.address)], "send": "alloc", "issue": []}
        alloc = {checksum_address(one): {"balance": str(900 * ETHER)} for one in (RESERVE, ADMIN.address)}
        parameters = {"treasury": section, "permissions": permissions}
        super().__init__(
            Genesis("pbft", "community", CHAIN_ID, alloc=alloc, ledger_parameters=parameters, timestamp=FOUNDED_AT)
        )
        self.random, self.keys, self.tomorrow, self.unused = Random(seed), [ADMIN], [], map(sample_key, range(1, 999))

    def ask(self, *words):
        return self.ledger.query(words[0], words[1:], self.chain.state(self.head.hash))

    def draw(self):
        """Return a transaction as (key, receiver, value, data). Some need a second one on the next day."""
        members = [key for key in self.keys if self.ask("member", key.address)["status"] == "member"]
        one, other, amount = *self.random.choices(members, k=2), self.random.randrange(20) * ETHER // 4
        kind = self.random.choice(("pay", "pay", "name", "issue", "withdraw", "invite", "recover"))
        if kind in ("pay", "withdraw"):
            return (one, other.address, amount, b"") if kind == "pay" else (ADMIN, RESERVE, amount, b"")
        if kind == "name":
            return one, DIRECTORY_ADDRESS, 0, one.public_key + b"00%d" % self.keys.index(one)
        if kind == "issue":
            return ADMIN, RESERVE, 0, encode_action("issue", amount)
        self.keys.append(new := next(self.unused))
        if kind == "recover":
            self.tomorrow.append((new, RESERVE, 0, encode_action("claim", one.address, new.public_key)))
            return ADMIN, RESERVE, 0, encode_action("recover", one.address, new.address)
        self.tomorrow.append((ticket := next(self.unused), RESERVE, 0, encode_action("join", new.address)))
        return ADMIN, RESERVE, 0, encode_action("invite", amount, 2 * FOUNDED_AT, ticket.address)

    def pass_days(self, count):
        for _ in range(count):
            due, self.tomorrow, sent = self.tomorrow, [], Counter()
            for key, to, value, data in (*due, *(self.draw() for _ in range(5))):
                nonce = self.ask("nonce", key.address) + sent[key.address]
                raw = sign_transaction(key, chain_id=CHAIN_ID, nonce=nonce, to=to, value=value, data=data, gas=10**6)
                with suppress(Refused):
                    self._take(self.ledger.decode(raw))
                    sent[key.address] += 1
            block = self.chain.build(self.head, Draft(self.head.timestamp + DAY))
            self.chain.check(block)
            for executed in self.chain.adopt(block.hash).added:
                self.pool.included(executed.transactions, self.chain.state(block.hash))
            self.chain.finalize(block.hash, b"certificate")


@contextmanager
def served(shell, seed):
    with contextmanager(serve)(backend=Town(seed)) as world:
        shell.env["RACLETTE_RPC"] = world.url
        yield world.backend


def week(number):
    first = FOUNDED + timedelta(days=7 * number + 1)
    return f"--since={first}", f"--until={first + timedelta(days=6)}", "--zone=UTC"


def figures(found):
    return [
        {key: value for key, value in row.items() if "ame" not in key} for row in found["members"] + found["movements"]
    ]


def amounts(members, column):
    return {one["address"]: int(one[column]) for one in members if int(one[column])}


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 1, *further(*range(2, 30))])
def test_books_close_with_the_ledgers_balances_and_never_change(shell, seed, monkeypatch):
    monkeypatch.setattr(books, "PAGE", 7)
    with served(shell, seed) as town:
        reports, circulation = [], 900 * ETHER
        for number in range(WEEKS):
            town.pass_days(7)
            reports.append(found := shell("treasury", "books", *week(number), "--json").json)
            assert not found["closed"]
            assert sum(amounts(found["members"], "opening").values()) == circulation
            circulation = int(town.ask("treasury")["circulation"])
            assert sum(amounts(found["members"], "closing").values()) == circulation
            assert amounts(found["members"], "closing") == amounts(town.ask("members")["members"], "balance")
        town.pass_days(1)
        closing = [900 * ETHER]
        for number, earlier in enumerate(reports):
            found = shell("treasury", "books", *week(number), "--json").json
            assert (found["closed"], figures(found)) == (True, figures(earlier))
            assert [*amounts(found["members"], "opening").values()] == closing
            closing = [*amounts(found["members"], "closing").values()]
        kinds = {one["kind"] for found in reports for one in found["movements"]}
        assert kinds == {"payment", "issue", "withdrawal", "invitation", "recovery"}


@pytest.mark.slow
def test_history_and_names_continue_across_recoveries(shell):
    with served(shell, 0) as town:
        town.pass_days(7 * WEEKS)
        found = shell("treasury", "books", "--json").json
        named = [one["toName"] for one in found["movements"] if one["kind"] == "recovery" and one["toName"]]
        assert named
        for member in (one for one in found["members"] if one["name"] in named):
            own = (one for one in found["movements"] if member["name"] in (one["fromName"], one["toName"]))
            history = shell("wallet", "history", member["address"], "--json").json
            assert {one["transaction"] for one in history if int(one["amount"])} == {
                one["transaction"] for one in own if int(one["amount"])
            }
        history = shell("wallet", "history", checksum_address(ADMIN.address), *week(1), "--json").json
        assert set() < {one["block"] for one in history} <= set(range(8, 15))


@pytest.mark.slow
def test_pruned_node_refuses_only_the_periods_that_it_lacks(shell, tmp_path, monkeypatch):
    with served(shell, 0) as town:
        town.pass_days(14)
        monkeypatch.setattr(Town, "first", 7, raising=False)
        assert "pruned its blocks up to 2026-01-08" in shell("treasury", "books", *week(0)).err
        assert shell("treasury", "books", *week(1), f"--out={tmp_path}", "--decimal-comma").code == 0
        admin, *_ = csv.DictReader((tmp_path / "balances.csv").read_text("utf-8-sig").splitlines(), delimiter=";")
        balance = f"{town.ask('balance', ADMIN.address) / ETHER:.2f}".replace(".", ",")
        assert (admin["name"], admin["closing"], admin["time zone"]) == ("'000", balance, "UTC")


@pytest.mark.slow
def test_malformed_books_are_refused_and_write_no_file(shell, tmp_path, monkeypatch):
    def with_movements(**fields):
        return lambda page: page | {"movements": [one | fields for one in page["movements"]]}

    lies = with_movements(time="noon"), with_movements(amount="x"), having(members=None), lambda _: None
    with served(shell, 0) as town:
        town.pass_days(3)
        for lie in lies:
            with monkeypatch.context() as patch:
                falsify(patch, "raclette_books", lie)
                assert "it is malformed" in shell("treasury", "books", f"--out={tmp_path / 'books'}").err
            assert not (tmp_path / "books").exists()


def test_default_zone_is_the_machines_or_is_refused(monkeypatch):
    monkeypatch.setenv("TZ", "/absent/zoneinfo.default/Europe/Zurich")  # as on macOS
    assert str(period_of(2026, None, None, None).zone) == "Europe/Zurich"
    monkeypatch.setenv("TZ", "/absent/localtime")  # a copy, whose path has no name
    monkeypatch.setattr(time, "timezone", 0)
    monkeypatch.setattr(time, "altzone", 0)
    assert str(period_of(2026, None, None, None).zone) == "UTC"
    monkeypatch.setattr(time, "altzone", -3_600)
    with pytest.raises(ConfigError, match="--zone"):
        period_of(2026, None, None, None)


def test_period_has_the_days_of_its_zone():
    assert period_of(2026, None, None, "Europe/Zurich").seconds.start == FOUNDED_AT - 3_600
    assert len(period_of(None, "2026-03-29", "2026-03-29", "Europe/Zurich").seconds) == 23 * 3_600


@pytest.mark.parametrize(
    "options",
    [
        (26, None, None, None),
        (None, "1.2.2026", None, None),
        (None, "2026-02-01", "2026-01-31", None),
        (2026, None, None, "Mars"),
    ],
)
def test_period_refuses_doubtful_options(options):
    with pytest.raises(ConfigError):
        period_of(*options)
