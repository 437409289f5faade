"""Tests of the faucet: each request is paid once, also across crashes, and its limits prevent draining."""

import asyncio
from collections.abc import Coroutine
from pathlib import Path
from random import Random
from typing import Any

import pytest
from rpc_world import ACCOUNTS, BALANCE, BASE_FEE, CHAIN_ID, FakeBackend

from raclette.chain.genesis import Genesis, even_alloc
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.ledgers.coins.records import read_coins
from raclette.ledgers.coins.wallet import pay_from
from raclette.live.addresses import network_of
from raclette.live.config import NodeConfigFile
from raclette.live.faucet import grants as book
from raclette.live.faucet.faucet import Faucet
from raclette.live.faucet.grants import DAY, RETENTION, Grant, GrantBook
from raclette.live.faucet.keys import load_account_key, load_or_create_account_key
from raclette.live.faucet.limits import FaucetLimits
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keystore import SCRYPT_WORK_FAST
from raclette.primitives.units import ETHER, MINUTE
from raclette.store.memory import MemoryStore
from raclette.wallet.folder import new_keystore

PAYER = sample_key(0)
NEWCOMERS = [bytes([number]) * 20 for number in range(1, 30)]


class Town(FakeBackend):
    """A fake node with a settable clock."""

    def __init__(self, ledger: str = "bank") -> None:
        super().__init__(Genesis("pbft", ledger, CHAIN_ID, alloc=even_alloc(ACCOUNTS, BALANCE), base_fee=BASE_FEE))
        self.time = 1_700_000_000 * 10**9
        self.refuses = ""

    def now(self) -> int:
        return self.time

    async def submit(self, raw: bytes) -> bytes:
        if self.refuses:
            raise Refused(self.refuses, "as told")
        return await super().submit(raw)

    def opened(self, **limits: int) -> Faucet:
        """Return a new faucet on the same store, as after a restart."""
        self.faucet = Faucet(self, PAYER, GrantBook(self.store), FaucetLimits(**limits))
        return self.faucet

    def balance(self, address: bytes) -> int:
        self.mine()
        found: int = self.ledger.query("balance", [address], self.chain.state(self.head.hash))
        return found


def run[T](work: Coroutine[Any, Any, T]) -> T:
    return asyncio.run(work)


def refusal(faucet: Faucet, address: bytes, amount: int, **words: str) -> str:
    with pytest.raises(Refused) as refused:
        run(faucet.give(address, amount, **words))
    return refused.value.reason


@pytest.fixture(params=["bank", "coins"])
def town(request: pytest.FixtureRequest) -> Town:
    """A node with each ledger that has payments."""
    return Town(request.param)


def test_a_newcomer_is_paid_once_however_often_it_asks(town: Town) -> None:
    first = run(town.opened(network_max=BALANCE).give(NEWCOMERS[0], 25 * ETHER))
    assert not first["again"]
    assert town.balance(NEWCOMERS[0]) == 25 * ETHER
    for faucet in (town.faucet, town.opened(network_max=BALANCE)):
        assert faucet is not None
        assert run(faucet.give(NEWCOMERS[0], 25 * ETHER)) == first | {"again": True}
        assert refusal(faucet, NEWCOMERS[0], 26 * ETHER) == "faucet-repeated"
    assert town.balance(NEWCOMERS[0]) == 25 * ETHER
    assert not run(town.opened(network_max=BALANCE).give(NEWCOMERS[0], 5 * ETHER, request="for lunch"))["again"]
    assert town.balance(NEWCOMERS[0]) == 30 * ETHER


def test_a_faucet_whose_clock_was_a_year_ahead_gives_again_a_day_after() -> None:
    town = Town()
    town.time += 365 * DAY
    run(town.opened(day_max=ETHER).give(NEWCOMERS[0], ETHER))
    town.time -= 365 * DAY
    assert refusal(town.opened(day_max=ETHER), NEWCOMERS[1], ETHER) == "faucet-day-limit"
    town.time += DAY + 1
    assert not run(town.opened(day_max=ETHER).give(NEWCOMERS[1], ETHER))["again"]


def test_a_grant_whose_transaction_was_lost_in_a_crash_is_sent_when_it_is_asked_for_again(town: Town) -> None:
    for reason in ("node-failed", "node-stopping"):
        town.refuses = reason
        assert refusal(town.opened(), NEWCOMERS[0], ETHER) == reason
    town.refuses = ""
    assert run(town.opened().give(NEWCOMERS[0], ETHER))["again"]
    assert town.balance(NEWCOMERS[0]) == ETHER


def test_a_grant_that_a_block_brings_while_it_is_sent_again_is_not_paid_twice(
    town: Town, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The transaction was still in the other nodes' mempools when this node restarted."""
    town.refuses = "node-failed"
    assert refusal(town.opened(), NEWCOMERS[0], ETHER) == "node-failed"
    town.refuses = ""
    submit = town.submit

    async def submit_late(raw: bytes) -> bytes:
        await submit(raw)
        town.mine()
        return await submit(raw)

    monkeypatch.setattr(town, "submit", submit_late)
    assert run(town.opened().give(NEWCOMERS[0], ETHER))["again"]
    assert town.balance(NEWCOMERS[0]) == ETHER


def test_a_grant_whose_nonce_went_elsewhere_is_signed_anew() -> None:
    town = Town()
    town.refuses = "node-failed"
    assert refusal(town.opened(), NEWCOMERS[0], ETHER) == "node-failed"
    town.refuses = ""
    run(town.submit(sign_transfer(PAYER, chain_id=CHAIN_ID, nonce=0, to=NEWCOMERS[1], value=7, fee=10)))
    town.mine()
    assert run(town.opened().give(NEWCOMERS[0], ETHER))["again"]
    assert town.balance(NEWCOMERS[0]) == ETHER
    assert run(town.opened().give(NEWCOMERS[0], ETHER))["again"]
    assert town.balance(NEWCOMERS[0]) == ETHER


def test_a_grant_that_a_pruned_block_may_have_is_not_paid_twice(monkeypatch: pytest.MonkeyPatch) -> None:
    town = Town()
    run(town.opened().give(NEWCOMERS[0], ETHER))
    town.mine()
    town.time, town.first = town.mine().header.timestamp * 10**9, 2
    monkeypatch.setattr(town, "locate", lambda _: None)
    assert run(town.opened().give(NEWCOMERS[0], ETHER))["again"]
    assert town.balance(NEWCOMERS[0]) == ETHER


def test_a_grant_whose_coin_went_elsewhere_is_signed_anew() -> None:
    town = Town("coins")
    town.refuses = "node-failed"
    assert refusal(town.opened(), NEWCOMERS[0], ETHER) == "node-failed"
    town.refuses = ""
    state = town.chain.state(town.head.hash)
    run(town.submit(pay_from(PAYER, CHAIN_ID, read_coins(PAYER.address, state), NEWCOMERS[1], 7, 10)))
    town.mine()
    assert run(town.opened().give(NEWCOMERS[0], ETHER))["again"]
    assert town.balance(NEWCOMERS[0]) == ETHER


def test_faucet_keeps_a_grant_whose_rival_is_only_pending(town: Town) -> None:
    town.refuses = "node-failed"
    assert refusal(town.opened(), NEWCOMERS[0], ETHER) == "node-failed"
    (first,) = GrantBook(town.store).payments()
    town.refuses = "replacement-underpriced"
    assert refusal(town.opened(), NEWCOMERS[0], ETHER) == "replacement-underpriced"
    town.refuses = ""
    run(town.submit(first))  # it has won on another node
    town.mine()
    assert run(town.opened().give(NEWCOMERS[0], ETHER))["again"]
    assert town.balance(NEWCOMERS[0]) == ETHER


def test_faucet_pays_a_lost_grant_besides_an_equal_later_one(town: Town) -> None:
    town.refuses = "node-failed"
    assert refusal(town.opened(), NEWCOMERS[0], ETHER, request="lunch") == "node-failed"
    town.refuses = ""
    for request, total in (("dinner", 1), ("lunch", 2), ("dinner", 2), ("lunch", 2)):
        run(town.opened().give(NEWCOMERS[0], ETHER, request=request))
        assert town.balance(NEWCOMERS[0]) == total * ETHER


def test_what_the_ledger_refuses_is_not_counted() -> None:
    town = Town()
    town.refuses = "oversized"
    assert refusal(town.opened(), NEWCOMERS[0], ETHER) == "oversized"
    town.refuses = "insufficient-funds"
    assert refusal(town.opened(), NEWCOMERS[0], ETHER) == "faucet-empty"
    assert len(GrantBook(town.store)) == 0


def test_every_limit_holds_after_a_restart_and_passes_with_time() -> None:
    town = Town()
    limits = {"request_max": 10, "address_max": 15, "day_max": 40, "network_day_max": 3}
    assert refusal(town.opened(**limits), NEWCOMERS[0], 11) == "faucet-request-limit"
    for number, client in enumerate(("1.1.1.1", "1.1.1.1", "1.1.1.1", "::ffff:2.2.2.2")):
        run(town.opened(**limits).give(NEWCOMERS[number], 9, client=client))
    assert refusal(town.opened(**limits), NEWCOMERS[0], 9, request="more", client="3.3.3.3") == "faucet-address-limit"
    assert refusal(town.opened(**limits), NEWCOMERS[5], 1, client="1.1.1.1") == "faucet-client-limit"
    assert refusal(town.opened(**limits), NEWCOMERS[5], 5, client="3.3.3.3") == "faucet-day-limit"
    town.time += DAY + 1
    run(town.opened(**limits).give(NEWCOMERS[5], 5, client="1.1.1.1"))
    assert refusal(town.opened(**limits), NEWCOMERS[0], 9, request="more") == "faucet-address-limit"
    town.time += RETENTION + 1
    run(town.opened(**limits).give(NEWCOMERS[0], 9, request="more"))
    assert len(GrantBook(town.store)) == 1, "what is older than a month is forgotten"


def test_an_empty_faucet_says_so(town: Town) -> None:
    faucet = town.opened(request_max=10**30, address_max=10**30, day_max=10**30, network_max=10**30)
    assert refusal(faucet, NEWCOMERS[0], 100 * ETHER) == "faucet-empty"
    run(faucet.give(NEWCOMERS[0], 60 * ETHER))
    assert refusal(faucet, NEWCOMERS[1], 60 * ETHER) == "faucet-empty", "what is on its way is spent"
    assert refusal(faucet, NEWCOMERS[1], 0) == "faucet-amount"
    assert refusal(faucet, NEWCOMERS[1], 1, request="x" * 65) == "faucet-request"
    assert int(faucet.info()["balance"]) == 100 * ETHER


def test_faucet_refuses_a_name_registered_to_another_address() -> None:
    town = Town()
    faucet = town.opened()
    assert refusal(faucet, NEWCOMERS[0], 1, name="sample-1") == "name-taken"
    run(faucet.give(sample_key(1).address, 1, name="sample-1"))
    run(faucet.give(NEWCOMERS[0], 1, name="nobody-yet"))


def test_concurrent_requests_get_one_transaction_each(town: Town) -> None:
    """With the coins ledger each grant spends the change of the previous one, and a block takes only one."""

    async def story() -> list[dict[str, Any]]:
        faucet = town.opened(network_day_max=100)
        asked = [faucet.give(newcomer, 7) for newcomer in (*NEWCOMERS[:20], *NEWCOMERS[:20])]
        return await asyncio.gather(*asked)

    answers = run(story())
    assert len({answer["hash"] for answer in answers}) == 20
    assert sum(answer["again"] for answer in answers) == 20
    assert [town.balance(newcomer) for newcomer in NEWCOMERS[:21]] == [7] * 20 + [0]


def test_faucet_groups_clients_by_network() -> None:
    assert network_of("10.0.0.1") == network_of("::ffff:10.0.0.1") == network_of("10.0.0.0/24") == "10.0.0.0/24"
    assert network_of("2001:db8::1") == network_of("2001:db8::ffff:1") == "2001:db8::/64"
    assert network_of("2001:db8:0:1::1") != network_of("2001:db8::1")


def test_faucet_gives_one_network_a_part_of_the_day(town: Town) -> None:
    """The limit holds however many addresses the network has and however few requests it makes."""

    async def story() -> list[str]:
        faucet, refused = town.opened(network_day_max=100, request_max=50, network_max=100), []
        asked = [("192.0.2.1", 50), ("192.0.2.2", 50), ("192.0.2.3", 5), ("198.51.100.1", 50)]
        for newcomer, (client, amount) in zip(NEWCOMERS, asked, strict=False):
            try:
                await faucet.give(newcomer, amount, client=client)
                refused.append("")
            except Refused as refusal:
                refused.append(refusal.reason)
        return refused

    assert run(story()) == ["", "", "faucet-client-limit", ""]


def test_faucet_lets_a_network_exceed_its_default_share_up_to_half_of_the_day(town: Town) -> None:
    faucet = town.opened(network_day_max=100, request_max=10, day_max=160)
    for newcomer in NEWCOMERS[:8]:
        run(faucet.give(newcomer, 10, client="192.0.2.1"))
    assert refusal(faucet, NEWCOMERS[8], 10, client="192.0.2.2") == "faucet-client-limit"
    for newcomer in NEWCOMERS[8:13]:
        run(faucet.give(newcomer, 10, client="198.51.100.1"))
    assert refusal(faucet, NEWCOMERS[13], 10, client="198.51.100.1") == "faucet-client-limit"


def test_one_client_leaves_half_of_the_balance_after_six_days(town: Town) -> None:
    faucet, strangers = town.opened(), (number.to_bytes(20) for number in range(1_000, 2_000))
    for _ in range(6):
        with pytest.raises(Refused, match="may get only"):  # noqa: PT012
            for stranger in strangers:
                run(faucet.give(stranger, ETHER, client="192.0.2.1"))
                town.mine()
        run(faucet.give(next(strangers), 1, client="198.51.100.1"))
        town.mine()
        town.time += DAY + 1
    assert BALANCE // 2 < town.balance(PAYER.address) < BALANCE * 2 // 3


def test_faucet_book_forgets_the_smallest_grant_when_it_is_full(town: Town, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(book, "GRANTS_MAX", 3)

    async def story() -> None:
        faucet = town.opened(network_day_max=100)
        for newcomer, amount in zip(NEWCOMERS, (7, 1, 9, 1, 8), strict=False):
            await faucet.give(newcomer, amount)

    run(story())
    assert sorted(grant.amount for grant in GrantBook(town.store)._grants.values()) == [7, 8, 9]


def test_faucet_book_counts_as_if_it_looked_at_every_grant(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(book, "GRANTS_MAX", 20)
    grants, chance, now = GrantBook(MemoryStore()), Random(7), 400 * DAY
    for _ in range(300):
        now += chance.randrange(DAY // 4)
        request, network = bytes([chance.randrange(40)]), chance.choice("ab")
        if chance.random() < 0.1:
            grants.forget(request)
        else:
            grants.keep(request, Grant(now, NEWCOMERS[chance.randrange(3)], chance.randrange(1, 99), network, b""))
        grants.forget_before(now - 5 * DAY)
        kept = grants._grants.values()
        since = (now - DAY) // MINUTE * MINUTE
        day = [grant for grant in kept if grant.at >= since]
        assert all(grant.at >= now - 5 * DAY for grant in kept)
        assert grants.given_to(NEWCOMERS[0]) == sum(one.amount for one in kept if one.address == NEWCOMERS[0])
        assert grants.given_since(since) == sum(grant.amount for grant in day)
        assert grants.given_since(since, "a") == sum(grant.amount for grant in day if grant.network == "a")
        assert grants.count_since(since, "b") == sum(grant.network == "b" for grant in day)


def test_keys_are_read_from_private_files_only(tmp_path: Path) -> None:
    file = tmp_path / "faucet.key"
    made = load_or_create_account_key(file)
    assert load_or_create_account_key(file).address == made.address
    assert load_account_key(file).address == made.address
    file.chmod(0o644)
    with pytest.raises(ConfigError, match="lets others read it"):
        load_account_key(file)
    keystore, passphrase, junk = (tmp_path / name for name in ("keystore.json", "passphrase", "junk"))
    import json

    keystore.write_text(json.dumps(new_keystore(PAYER, "fondue", work=SCRYPT_WORK_FAST)))
    passphrase.write_text("fondue\n")
    junk.write_text("no key")
    for path in (keystore, passphrase, junk):
        path.chmod(0o600)
    assert load_account_key(keystore, passphrase).address == PAYER.address
    passphrase.write_bytes(b"\xef\xbb\xbf fondue \r\n")  # Notepad, and a space that slipped in
    assert load_account_key(keystore, passphrase).address == PAYER.address
    keystore.write_text(json.dumps(new_keystore(PAYER, " fondue ", work=SCRYPT_WORK_FAST)), encoding="utf-16")
    assert load_account_key(keystore, passphrase).address == PAYER.address
    with pytest.raises(ConfigError, match="wrong passphrase"):
        load_account_key(keystore, junk)
    with pytest.raises(ConfigError, match="passphrase_file to a file with its passphrase"):
        load_account_key(keystore)
    with pytest.raises(ConfigError, match="64 hex digits"):
        load_account_key(junk)
    with pytest.raises(ConfigError, match="No such file"):
        load_account_key(tmp_path / "none")


def test_key_file_that_fails_to_sync_is_not_kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Genesis would give money to an account whose key is lost with the next power cut."""

    def fail(fd: int) -> None:
        raise OSError(28, "No space left on device")

    with monkeypatch.context() as full:
        full.setattr("raclette.store.files.sync_file", fail)
        with pytest.raises(ConfigError, match="cannot be made: No space left"):
            load_or_create_account_key(tmp_path / "faucet.key")
    load_or_create_account_key(tmp_path / "faucet.key")


def test_faucet_section_parses_amounts_and_names_unknown_units() -> None:
    section = NodeConfigFile.model_validate({"faucet": {"request_max": "5 gwei", "day_max": "1"}}).faucet
    assert (section.limits().request_max, section.limits().day_max) == (5 * 10**9, ETHER)
    assert NodeConfigFile().faucet.limits() == FaucetLimits()
    with pytest.raises(ValueError, match="unknown unit 'florin'"):
        NodeConfigFile.model_validate({"faucet": {"request_max": "5 florin"}})


def test_a_ledger_without_accounts_has_no_faucet() -> None:
    town = Town()
    town.ledger.name = "poll"
    with pytest.raises(ConfigError, match="no accounts to fund; use one of: bank, coins"):
        town.opened()


def test_requests_that_look_equal_are_paid_once(town: Town) -> None:
    faucet = town.opened()
    for request in ("May\r", "May", " May"):
        run(faucet.give(NEWCOMERS[0], ETHER, request=request))
    assert town.balance(NEWCOMERS[0]) == ETHER
