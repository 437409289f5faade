"""Tests of the evm ledger: transfers match the bank's, and contracts run in the same blocks."""

import pytest
from bank_world import ALICE, BOB, CAROL, CHAIN, MINER
from test_ledger_exam import samples

from raclette.chain.dict_state import DictState
from raclette.chain.ledger import BlockContext, Execution
from raclette.chain.presets import even_alloc
from raclette.chain.transaction import sign_transaction, sign_transfer
from raclette.chain.trie.bulk import root_of_state
from raclette.exams.ledger.suite import check_ledger
from raclette.ledgers.bank import Bank
from raclette.ledgers.evm.contract import Message, Result
from raclette.ledgers.evm.ledger import Evm
from raclette.ledgers.evm.machines import MACHINES, machine_called
from raclette.ledgers.evm.samples import sample_trades
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import AccountKey, checksum_address

# Counts its calls in slot 0, logs the caller, and self-destructs when it is sent money.
COUNTER = "341560075733ff5b6000546001016000553360206000a100"


@pytest.fixture(params=sorted(MACHINES))
def evm(request: pytest.FixtureRequest) -> Evm:
    return Evm(CHAIN, machine=machine_called(request.param))


class World:
    """A state and a ledger on it."""

    def __init__(self, evm: Evm, **accounts: object) -> None:
        self.evm = evm
        money = {checksum_address(key.address): {"balance": 10**18} for key in (ALICE, BOB)}
        self.state = DictState(evm.genesis(money | accounts))
        self.height = 0

    def block(self, *raws: bytes, reward: int = 0) -> Execution:
        self.height += 1
        context = BlockContext(self.height, self.height, MINER, 0, 30_000_000, reward)
        return self.evm.execute(context, [self.evm.decode(raw) for raw in raws], self.state, strict=True)

    def call(self, to: bytes, base_fee: int = 0, **fields: int) -> Result:
        message = Message(ALICE.address, 0, to, 0, b"", 100_000)._replace(**fields)
        return self.evm.call(message, BlockContext(self.height, self.height, MINER, base_fee, 30_000_000), self.state)


def send(key: AccountKey, nonce: int, to: bytes | None, data: str = "", value: int = 0, gas: int = 200_000) -> bytes:
    return sign_transaction(
        key, chain_id=CHAIN, nonce=nonce, to=to, data=bytes.fromhex(data), value=value, gas=gas, max_fee=1
    )


@pytest.mark.slow
def test_it_passes_the_exam_of_a_ledger(evm: Evm) -> None:
    check_ledger(lambda: evm, samples())


def test_transfers_lead_to_the_banks_state_root(evm: Evm) -> None:
    bank, world = Bank(CHAIN), World(evm)
    state = DictState(world.state.entries)
    raws = [
        sign_transfer(ALICE, chain_id=CHAIN, nonce=nonce, to=CAROL.address, value=5, fee=nonce) for nonce in range(4)
    ]
    bank.execute(BlockContext(1, 1, MINER, 0, 30_000_000, 9), map(bank.decode, raws), state, strict=True)
    world.block(*raws, reward=9)
    assert root_of_state(world.state.entries) == root_of_state(state.entries)


def test_admission_refuses_a_sender_with_code(evm: Evm) -> None:
    """EIP-3607: no block can ever contain it."""
    world = World(evm, **{checksum_address(CAROL.address): {"balance": 10**18, "code": "0x00"}})
    with pytest.raises(Refused, match="not an eoa"):
        evm.admit(evm.decode(send(CAROL, 1, BOB.address)), world.state)


def test_contract_stores_logs_and_self_destructs(evm: Evm) -> None:
    contract = bytes(19) + b"\x77"
    world = World(evm, **{"0x" + contract.hex(): {"code": "0x" + COUNTER, "storage": {"0x0": "0x2a"}, "balance": 7}})
    supply = evm.supply(world.state.entries.items())
    first = world.block(send(ALICE, 0, contract), send(BOB, 0, contract))
    assert [receipt.succeeded for receipt in first.receipts] == [True, True]
    assert [log.topics for log in first.receipts[1].logs] == [(BOB.address.rjust(32, b"\0"),)]
    assert evm.slot(contract, 0, world.state) == 44
    assert evm.code(contract, world.state).hex() == COUNTER
    world.block(send(BOB, 1, contract, value=3))
    # Since EIP-6780 a contract that is older than the transaction keeps its code and storage.
    assert (evm.slot(contract, 0, world.state), evm.query("balance", [contract], world.state)) == (44, 0)
    assert evm.supply(world.state.entries.items()) == supply


def test_call_changes_nothing_and_costs_nothing(evm: Evm) -> None:
    contract = bytes(19) + b"\x77"
    world = World(evm, **{"0x" + contract.hex(): {"code": "0x6001600055335f5260205ff3"}})
    before = dict(world.state.entries)
    assert world.call(contract).output == ALICE.address.rjust(32, b"\0")
    assert world.state.entries == before


def test_call_reports_the_gas_of_the_transaction(evm: Evm) -> None:
    """Refunds included: the contract clears a word that genesis has set."""
    contract = bytes(19) + b"\x77"
    world = World(evm, **{"0x" + contract.hex(): {"code": "0x5f5f55", "storage": {"0x0": "0x1"}}})
    asked = world.call(contract).gas_used
    assert asked == world.block(send(ALICE, 0, contract)).gas_used == 21_000 + 4 + 5_000 - 4_800


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ({"gas": 20_999}, "intrinsic gas too low: gas 20999, minimum needed 21000"),
        ({"value": 2 * 10**18}, "insufficient funds .* have 1000000000000000000 want 2000000000000000000"),
        ({"max_fee": 3}, "max fee per gas less than block base fee: address 0x.*, maxFeePerGas: 3, baseFee: 7"),
    ],
)
def test_impossible_call_is_refused(evm: Evm, fields: dict[str, int], said: str) -> None:
    with pytest.raises(Refused, match=said):
        World(evm).call(BOB.address, base_fee=7, **fields)


@pytest.mark.parametrize(
    ("parameters", "gas_limit", "said"),
    [
        ({"fork": "osaca"}, 30_000_000, 'did you mean "osaka"'),
        ({"frok": "osaka"}, 30_000_000, 'did you mean "fork"'),
        ({}, 2 * 10**9, "up to 1000000000"),
        ({"fork": "Istanbul"}, 10**9, "up to 100000000"),
    ],
)
def test_evm_refuses_bad_fork_or_gas_limit(parameters: dict[str, str], gas_limit: int, said: str) -> None:
    with pytest.raises(ConfigError, match=said):
        Evm(CHAIN, parameters=parameters, gas_limit=gas_limit)


def test_what_can_never_be_valid_is_refused_in_geths_words(evm: Evm) -> None:
    with pytest.raises(Refused, match="max initcode size exceeded: code size 50000 limit 49152"):
        evm.decode(send(ALICE, 0, None, "00" * 50_000, gas=5_000_000))
    with pytest.raises(Refused, match="intrinsic gas too low: gas 21000, minimum needed 53000"):
        evm.decode(send(ALICE, 0, None, gas=21_000))
    with pytest.raises(Refused, match="this chain has no blobs"):
        evm.decode(b"\x03\xc0")


def test_trades_on_the_sample_market_lose_no_token(evm: Evm) -> None:
    accounts = 6
    evm = Evm(CHAIN, parameters={"market": accounts}, machine=evm._make)
    state = DictState(evm.genesis(even_alloc(accounts, 10**18)))
    before = evm.query("market", [], state)
    trades = [evm.decode(raw) for raw in sample_trades(60, 1, CHAIN, accounts=accounts)]
    done = evm.execute(BlockContext(1, 1, MINER, 0, 30_000_000), trades, state, strict=True)
    assert all(receipt.succeeded for receipt in done.receipts)
    after = evm.query("market", [], state)
    assert [token["held"] for token in after] == [token["supply"] for token in before]
    assert before != after, "somebody has dealt"
