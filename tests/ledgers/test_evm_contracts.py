"""Tests of the bundled contracts: token, exchange, vaults and benchmarks."""

from pathlib import Path

import pytest
from evm_world import ALICE, BOB, ETHER

from raclette.ledgers.evm import contracts
from raclette.ledgers.evm.contracts import NAMES, contract_called
from raclette.ledgers.evm.forks import Fork
from raclette.primitives.errors import Misuse
from raclette.primitives.hashing import keccak256

FOLDER = Path(contracts.__file__).parent


def test_what_is_compiled_belongs_to_its_source():
    assert sorted(NAMES) == sorted(path.stem for path in FOLDER.glob("*.sol"))
    for name in NAMES:
        assert contract_called(name).source == (FOLDER / f"{name}.sol").read_text("utf-8"), "make contracts"


def test_unknown_contract_error_lists_the_bundled_ones():
    with pytest.raises(Misuse, match="no contract 'token'; accepted: Token, Exchange"):
        contract_called("token")


class Desk:
    """A helper that deploys and calls contracts as Alice or Bob."""

    def __init__(self, world):
        self.world = world
        world.state.put(BOB, balance=1_000 * ETHER)

    def create(self, name, *arguments):
        """Deploy a contract; return (interface, address), as `ask` takes it."""
        contract = contract_called(name)
        data = contract.interface.creation(contract.code, *arguments)
        result = self.world.send(None, data=data, gas=5_000_000)
        return contract.interface, result.created

    def ask(self, contract, function, *arguments, sender=ALICE, value=0):
        """Call a function; return (result, events), or the reason for the failure."""
        interface, address = contract
        nonce = self.world.state.accounts[sender].nonce
        data = interface.call(function, *arguments)
        result = self.world.send(address, sender=sender, nonce=nonce, data=data, value=value, gas=5_000_000)
        if not result.succeeded:
            return interface.reason(result.output) or result.error
        events = [str(event) for log in result.logs if (event := interface.event(log))]
        return interface.answer(function, result.output), events

    def token(self, name, **amounts):
        token = self.create("Token", name, name[:3].upper())
        for holder, amount in amounts.items():
            self.ask(token, "mint", {"alice": ALICE, "bob": BOB}[holder], amount)
        return token


@pytest.fixture
def desk(world):
    return Desk(world(Fork.LONDON))


def test_a_token_goes_where_its_holder_sends_it_or_lets_others_send_it(desk):
    token = desk.token("raclette", alice=100)
    described = [desk.ask(token, function)[0] for function in ("name", "symbol", "decimals", "owner", "totalSupply")]
    assert described == ["raclette", "RAC", 18, ALICE, 100]

    paid = desk.ask(token, "transfer", BOB, 60)
    assert paid == (True, [f"Transfer(0x{ALICE.hex()}, 0x{BOB.hex()}, 60)"])
    assert desk.ask(token, "transfer", BOB, 41) == "more than there is"

    assert desk.ask(token, "transferFrom", BOB, ALICE, 5) == "more than was allowed"
    desk.ask(token, "approve", ALICE, 20, sender=BOB)
    desk.ask(token, "transferFrom", BOB, ALICE, 5)
    left = [
        desk.ask(token, "allowance", BOB, ALICE)[0],
        *(desk.ask(token, "balanceOf", who)[0] for who in (ALICE, BOB)),
    ]
    assert left == [15, 45, 55]

    assert desk.ask(token, "mint", BOB, 1, sender=BOB) == "only the owner mints"


def test_exchange_prices_swaps_and_pays_its_fee_to_liquidity_providers(desk):
    milk, cheese = desk.token("milk", alice=10**9, bob=10**6), desk.token("cheese", alice=10**9)
    exchange = desk.create("Exchange", milk[1], cheese[1])
    for token, who in ((milk, ALICE), (cheese, ALICE), (milk, BOB), (cheese, BOB)):
        desk.ask(token, "approve", exchange[1], 2**256 - 1, sender=who)
    assert desk.ask(exchange, "quote", milk[1], 1) == "nothing to sell"
    desk.ask(exchange, "deposit", 2 * 10**7, 10**7, 4 * 10**7)

    # One piece of milk is worth four of cheese, less the fee, and less what so large a trade moves the price by.
    assert desk.ask(exchange, "swap", milk[1], 10**6, 4 * 10**6, sender=BOB) == "the price has moved"
    received, _ = desk.ask(exchange, "swap", milk[1], 10**6, 36 * 10**5, sender=BOB)
    assert received == 4 * 10**7 * 997 // (10_000 + 997)
    back, _ = desk.ask(exchange, "swap", cheese[1], received, 0, sender=BOB)
    assert 993_000 < back < 995_000
    assert desk.ask(exchange, "quote", BOB, 1) == "not sold here"

    # What Bob lost by trading is Alice's, who has all shares. He buys some, and gets out what he gave, rounded down.
    assert desk.ask(exchange, "deposit", 2 * 10**4, 10**4, 10**6, sender=BOB) == "the price has moved"
    held = desk.ask(milk, "balanceOf", BOB)[0]
    desk.ask(exchange, "deposit", 2 * 10**4, 2 * 10**4, 10**6, sender=BOB)
    assert desk.ask(exchange, "withdraw", 2 * 10**4 + 1, sender=BOB) == "more shares than you have, or none"
    desk.ask(exchange, "withdraw", 2 * 10**4, sender=BOB)
    assert held - 2 <= desk.ask(milk, "balanceOf", BOB)[0] <= held
    desk.ask(exchange, "withdraw", 2 * 10**7)
    assert desk.ask(milk, "balanceOf", ALICE)[0] >= 10**9 + 10**6 - back


def test_reentrancy_drains_only_the_careless_vault(desk):
    robber = desk.create("Robber")
    for name, left in (("CarelessVault", 0), ("Vault", 5 * ETHER)):
        vault = desk.create(name)
        desk.ask(vault, "deposit", value=5 * ETHER)
        before = desk.world.balance(BOB)
        robbed = desk.ask(robber, "rob", vault[1], sender=BOB, value=ETHER)
        assert desk.world.balance(vault[1]) == left
        assert desk.world.balance(BOB) == before + 5 * ETHER - left
        assert robbed == ((None, []) if not left else "not taken")


def test_work_for_benchmarks_is_done_right(desk):
    assert desk.ask(desk.create("Sieve"), "run", 1_000)[0] == 168
    chain, _ = desk.ask(desk.create("HashChain"), "run", 2)
    first = keccak256(bytes(64))
    assert chain == keccak256(first + (1).to_bytes(32))
    picture, _ = desk.ask(desk.create("RayTracer"), "paint", 8, 6)
    rows = [picture[start : start + 8] for start in range(0, 48, 8)]
    assert rows[0] == rows[0][::-1], "the sky"
    assert set(rows[-1]) == {51, 204}, "the floor"
