"""Tests of a full validator roll: with `rollByStake`, accounts with more stake displace those with less."""

from collections.abc import Iterable

import pytest

from raclette.chain import validator_registry as roll_module
from raclette.chain.genesis import GAS_LIMIT_DEFAULT
from raclette.chain.ledger import BlockContext, Ledger, Transaction
from raclette.chain.transaction import intrinsic_gas, sign_transaction
from raclette.chain.validator_registry import GAS_PER_ENTRY, ROLL_ADDRESS, ValidatorRegistry, read_roll, sign_entry
from raclette.exams.ledger.suite import ExamState
from raclette.lab.mutants import find_mutant
from raclette.ledgers import make_ledger
from raclette.ledgers.coins.records import read_largest
from raclette.ledgers.coins.wallet import entry_from, pay_from
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.signing import Ed25519Signer

CHAIN = 21057
PLACES = 3
NODES = [Ed25519Signer(bytes((number,)) * 32) for number in range(1, 8)]
KEYS = [AccountKey(bytes((number,)) * 32) for number in range(1, 8)]
OPEN = ("bank", "coins", "evm")


@pytest.fixture(autouse=True)
def _few_places(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(roll_module, "MEMBERS_MAX", PLACES)


class World:
    """Accounts with these balances, the first of them on a full roll."""

    def __init__(self, ledger: str, balances: Iterable[int], *, by_stake: bool = True) -> None:
        self.name = ledger
        self.ledger: Ledger = make_ledger(ledger, {"rollByStake": by_stake}, CHAIN)
        alloc = {checksum_address(key.address): {"balance": str(it)} for key, it in zip(KEYS, balances, strict=False)}
        for node, entry in zip(NODES[:PLACES], alloc.values(), strict=False):
            entry["node"] = "0x" + node.public_key.hex()
        self.state = ExamState(self.ledger.genesis(alloc))
        self.height = 0

    def enter(self, who: int, *, leave: bool = False, nonce: int = 0) -> Transaction:
        data = b"" if leave else sign_entry(NODES[who], CHAIN, KEYS[who].address)
        if self.name == "coins":
            coins = read_largest(KEYS[who].address, self.state, 1)
            return self.ledger.decode(entry_from(KEYS[who], CHAIN, coins, data, 0))
        gas = 2 * (intrinsic_gas(data) + GAS_PER_ENTRY)
        raw = sign_transaction(KEYS[who], chain_id=CHAIN, nonce=nonce, to=ROLL_ADDRESS, data=data, gas=gas)
        return self.ledger.decode(raw)

    def pay(self, sender: int, to: int, value: int) -> Transaction:
        if self.name == "coins":
            coins = read_largest(KEYS[sender].address, self.state, 1)
            return self.ledger.decode(pay_from(KEYS[sender], CHAIN, coins, KEYS[to].address, value, 0))
        raw = sign_transaction(KEYS[sender], chain_id=CHAIN, nonce=0, to=KEYS[to].address, value=value, gas=21_000)
        return self.ledger.decode(raw)

    def block(self, *transactions: Transaction) -> list[bool]:
        self.height += 1
        context = BlockContext(self.height, self.height, bytes(20), 0, GAS_LIMIT_DEFAULT)
        executed = self.ledger.execute(context, transactions, self.state, strict=True)
        return [receipt.succeeded for receipt in executed.receipts]

    def members(self) -> set[int]:
        """Numbers of the accounts on the roll."""
        numbers = {key.address: number for number, key in enumerate(KEYS)}
        return {numbers[account] for _, account in read_roll(self.state)}


@pytest.mark.parametrize("ledger", OPEN)
def test_entry_on_full_roll_displaces_least_stake(ledger: str) -> None:
    world = World(ledger, [50, 10, 30, 40, 10])
    assert world.block(world.enter(4)) == [False]  # as much as the least is not enough
    assert world.block(world.enter(3)) == [True]
    assert world.members() == {0, 2, 3}


@pytest.mark.parametrize("ledger", OPEN)
def test_full_roll_takes_no_entry_without_the_parameter(ledger: str) -> None:
    world = World(ledger, [50, 10, 30, 40], by_stake=False)
    assert world.block(world.enter(3)) == [False]
    assert world.members() == {0, 1, 2}


@pytest.mark.parametrize("ledger", OPEN)
def test_money_that_moves_within_a_block_gives_no_second_place(ledger: str) -> None:
    world = World(ledger, [50, 10, 30, 100, 1])
    assert world.block(world.pay(3, 4, 100), world.enter(4)) == [True, False]
    assert world.members() == {0, 1, 2}
    assert world.block(world.enter(4, nonce=1)) == [True]
    assert world.members() == {0, 2, 4}


def test_several_entries_of_a_block_displace_in_order_of_stake() -> None:
    stakes = dict(zip((key.address for key in KEYS), [5, 0, 0, 7, 9, 6, 5], strict=True))
    roll = ValidatorRegistry([(NODES[i].public_key, KEYS[i].address) for i in range(PLACES)], stakes.__getitem__)

    def enter(who: int) -> bool:
        return roll.change(KEYS[who].address, NODES[who].public_key)

    def members() -> set[bytes]:
        return {account for _, account in roll}

    assert [enter(3), enter(4), enter(5)] == [True, True, True]  # for 1 and 2, then 0
    assert members() == {KEYS[i].address for i in (3, 4, 5)}
    assert not enter(6)
    # Any account can take a freed place, and can then be displaced like the others.
    assert roll.change(KEYS[4].address, None)
    assert enter(1)
    assert enter(6)
    assert members() == {KEYS[i].address for i in (3, 5, 6)}
    assert enter(4)
    assert members() == {KEYS[i].address for i in (3, 4, 5)}
    # An account that changes its node keeps its place.
    assert roll.change(KEYS[5].address, NODES[0].public_key)
    assert members() == {KEYS[i].address for i in (3, 4, 5)}


def test_stakes_are_read_once_a_block_and_not_for_accounts_without_any() -> None:
    asked: list[bytes] = []

    stakes = {key.address: number for number, key in enumerate(KEYS, 1)} | {KEYS[6].address: 0}

    def counted(account: bytes) -> int:
        asked.append(account)
        return stakes[account]

    roll = ValidatorRegistry([(NODES[i].public_key, KEYS[i].address) for i in range(PLACES)], counted)
    assert not roll.change(KEYS[6].address, NODES[6].public_key)
    assert len(asked) == 1
    assert all(roll.change(KEYS[i].address, NODES[i].public_key) for i in (3, 4, 5))
    assert len(asked) == 1 + PLACES + 2 * 3


def test_planted_bug_r8_of_senate_fails_its_unit_test() -> None:
    with find_mutant("senate", "R8").plant(), pytest.raises(AssertionError):
        test_entry_on_full_roll_displaces_least_stake("bank")
