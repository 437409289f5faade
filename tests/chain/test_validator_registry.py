"""Tests of the validator registry (roll): it maps voting nodes to staking accounts and requires the node's consent."""

import pytest

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext, Transaction
from raclette.chain.presets import sample_key
from raclette.chain.transaction import intrinsic_gas, sign_transaction
from raclette.chain.validator_registry import (
    MEMBERS_MAX,
    ROLL_ADDRESS,
    ROLL_KEY,
    Roll,
    ValidatorRegistry,
    encode_roll,
    read_roll,
    sign_entry,
)
from raclette.ledgers.bank import Bank
from raclette.ledgers.bank.bank import gas_for
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.signing import Ed25519Signer

CHAIN = 7
BANK = Bank(CHAIN)
SIGNERS = [Ed25519Signer(bytes([i + 1]) * 32) for i in range(3)]
KEYS = [sample_key(i) for i in range(3)]
CONTEXT = BlockContext(number=1, timestamp=1, beneficiary=bytes(20), base_fee=0, gas_limit=30_000_000)


def alloc(**nodes: str) -> dict[str, dict[str, str]]:
    """Return an alloc of the sample accounts with 100 each; `k0="0x…"` registers a node for the first."""
    return {
        "0x" + key.address.hex(): {"balance": "100"} | ({"node": nodes[f"k{i}"]} if f"k{i}" in nodes else {})
        for i, key in enumerate(KEYS)
    }


def entry(key: int, data: bytes, nonce: int = 0, *, value: int = 0) -> bytes:
    gas = gas_for(ROLL_ADDRESS, data)
    return sign_transaction(
        KEYS[key], chain_id=CHAIN, nonce=nonce, to=ROLL_ADDRESS, data=data, gas=gas, max_fee=0, value=value
    )


def after(state: DictState, *raws: bytes) -> list[bool]:
    """Execute the transactions and return whether each succeeded."""
    transactions: list[Transaction] = [BANK.decode(raw) for raw in raws]
    return [receipt.succeeded for receipt in BANK.execute(CONTEXT, transactions, state, strict=True).receipts]


def joined(node: int, account: int) -> bytes:
    return sign_entry(SIGNERS[node], CHAIN, KEYS[account].address)


def test_genesis_names_nodes_and_the_roll_is_sorted_by_node() -> None:
    ids = [signer.public_key for signer in SIGNERS]
    state = DictState(BANK.genesis(alloc(k0="0x" + ids[0].hex(), k2=ids[2].hex())))
    assert list(read_roll(state)) == sorted([(ids[0], KEYS[0].address), (ids[2], KEYS[2].address)])
    assert BANK.stake(KEYS[0].address, state) == 100
    assert BANK.supply(state.entries.items()) == 300
    assert ROLL_KEY not in BANK.genesis(alloc())


@pytest.mark.parametrize("node", ["0x12", "no hex", 7, "0x" + "00" * 33])
def test_invalid_genesis_node_is_refused_with_its_path(node: str) -> None:
    with pytest.raises(ConfigError, match=r"alloc\.0x[0-9a-f]{40}\.node"):
        BANK.genesis(alloc(k1=node))
    same = "0x" + SIGNERS[0].public_key.hex()
    with pytest.raises(ConfigError, match="duplicate node"):
        BANK.genesis(alloc(k0=same, k1=same))


def test_account_registers_replaces_and_removes_its_node() -> None:
    state = DictState(BANK.genesis(alloc()))
    assert after(state, entry(0, joined(0, 0)), entry(1, joined(1, 1))) == [True, True]
    assert dict(read_roll(state)) == {SIGNERS[0].public_key: KEYS[0].address, SIGNERS[1].public_key: KEYS[1].address}
    assert after(state, entry(0, joined(2, 0), 1), entry(1, b"", 1)) == [True, True]
    assert dict(read_roll(state)) == {SIGNERS[2].public_key: KEYS[0].address}
    assert after(state, entry(0, b"", 2)) == [True]
    assert state.get(ROLL_KEY) is None


def test_roll_refuses_a_taken_node_and_the_exit_of_a_non_member() -> None:
    state = DictState(BANK.genesis(alloc(k0="0x" + SIGNERS[0].public_key.hex())))
    assert after(state, entry(1, joined(0, 1)), entry(2, b"")) == [False, False]
    assert dict(read_roll(state)) == {SIGNERS[0].public_key: KEYS[0].address}


@pytest.mark.parametrize(
    "data",
    [
        sign_entry(SIGNERS[0], CHAIN, KEYS[1].address),  # signed for another account
        sign_entry(SIGNERS[0], CHAIN + 1, KEYS[0].address),  # for another chain
        sign_entry(SIGNERS[0], CHAIN, KEYS[0].address)[:-1],
        SIGNERS[1].public_key + sign_entry(SIGNERS[0], CHAIN, KEYS[0].address)[32:],  # another node's key
    ],
)
def test_an_entry_without_the_nodes_consent_is_refused(data: bytes) -> None:
    with pytest.raises(Refused, match="validator registry:"):
        BANK.decode(entry(0, data))


def test_an_entry_takes_no_money_and_costs_its_gas() -> None:
    with pytest.raises(Refused, match="takes no money"):
        BANK.decode(entry(0, joined(0, 0), value=1))
    data = joined(0, 0)
    assert gas_for(ROLL_ADDRESS, data) == intrinsic_gas(data) + 20_000


def test_full_roll_refuses_new_members_but_lets_members_change_nodes() -> None:
    full = tuple((bytes([1]) + i.to_bytes(31), i.to_bytes(20)) for i in range(MEMBERS_MAX))
    registry = ValidatorRegistry(full)
    assert not registry.change(b"\xff" * 20, b"\x02" * 32)
    assert registry.change((5).to_bytes(20), b"\x02" * 32)
    moved = tuple(registry)
    assert len(moved) == MEMBERS_MAX
    record = encode_roll(moved)
    assert record is not None
    assert len(record) < 130_000


def test_within_a_block_a_node_that_one_account_gives_up_is_free_for_another() -> None:
    (one, other), (alice, bob) = (signer.public_key for signer in SIGNERS[:2]), (key.address for key in KEYS[:2])
    roll, state = ValidatorRegistry([(one, alice)]), DictState({})
    roll.write(state)
    assert state.entries == {}  # nothing has changed
    steps = ((bob, one), (alice, one), (alice, other), (bob, one), (alice, None), (alice, None), (alice, one))
    assert [roll.change(*step) for step in steps] == [False, False, True, True, True, False, False]
    roll.write(state)
    assert read_roll(state) == ((one, bob),)


def test_roll_of_another_state_has_its_stakes_and_shares_unchanged_members() -> None:
    def stake(account: bytes, state: dict) -> int:
        return state.get(account, 0)

    first = {ROLL_KEY: encode_roll([(b"m", b"ann"), (b"n", b"bob")]), b"ann": 1, b"bob": 2}
    before = Roll().in_state(first, stake)
    after = before.in_state(first | {b"bob": 3}, stake)
    assert after.members == ((b"m", b"ann", 1), (b"n", b"bob", 3))
    assert after.members[0] is before.members[0]
    assert after.in_state(first | {ROLL_KEY: encode_roll([(b"o", b"bob")])}, stake).members == ((b"o", b"bob", 2),)
    assert after.in_state({}, stake).members == ()
