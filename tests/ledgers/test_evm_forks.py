"""Tests of EVM hard fork schedules, given by name or in geth's genesis format, including future forks."""

from dataclasses import replace
from typing import Any

import pytest
from bank_world import ALICE, BOB, CHAIN, MINER

from raclette.chain.dict_state import DictState
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.transaction import ACCESS_LIST, DYNAMIC_FEE, sign_transaction
from raclette.ledgers import ledger_of
from raclette.ledgers.evm.contract import Message
from raclette.ledgers.evm.fork_schedule import timetable_of
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.ledger import Evm
from raclette.primitives.errors import ConfigError, InvalidBlock, Refused
from raclette.primitives.keys import checksum_address

CONTRACT = bytes(19) + b"\x77"
# What geth writes for a chain that has had all these forks from the start.
OLD = ("homestead", "eip150", "eip155", "eip158", "byzantium", "constantinople", "petersburg", "istanbul", "berlin")
SHANGHAI = 1_700_000_000


def geth(ledger: Any = "evm", **config: Any) -> dict[str, Any]:
    """A genesis of geth with a contract that needs Shanghai's PUSH0, and the two keys that make it ours."""
    return {
        "config": {"chainId": CHAIN, **{f"{name}Block": 0 for name in OLD}, "protocol": "pbft", "ledger": ledger}
        | config,
        "difficulty": "0x1",
        "gasLimit": "0x1c9c380",
        "alloc": {
            CONTRACT.hex(): {"balance": "0x0", "code": "0x602a5f5260205ff3", "storage": {}},
            checksum_address(ALICE.address): {"balance": "0xde0b6b3a7640000"},
        },
    }


def at(number: int, timestamp: int) -> BlockContext:
    return BlockContext(number, timestamp, MINER, 0, 30_000_000)


def test_a_fork_of_geths_genesis_begins_at_its_time() -> None:
    genesis = Genesis.from_json(geth(londonBlock=0, shanghaiTime=SHANGHAI, clique={"period": 1}, cancunTime=None))
    assert genesis.unused == ("config.clique", "config.cancunTime")
    assert Genesis.from_json(genesis.to_json()) == genesis
    ledger = ledger_of(genesis)
    assert isinstance(ledger, Evm)
    state, question = DictState(ledger.genesis(genesis.alloc)), Message(ALICE.address, 0, CONTRACT, 0, b"", 100_000)
    assert ledger.call(question, at(9, SHANGHAI - 1), state).error == "invalid-opcode"
    assert ledger.call(question, at(9, SHANGHAI), state).output == (42).to_bytes(32)
    ledger.execute(at(9, SHANGHAI), (), state, strict=True)
    assert ledger.call(question, at(10, SHANGHAI - 1), state).succeeded, "though the next miner's clock is behind"


def test_each_date_is_part_of_the_chains_identity_where_contracts_depend_on_it() -> None:
    def digests(ledger: Any) -> int:
        return len({Genesis.from_json(geth(ledger, shanghaiTime=time)).digest for time in (0, SHANGHAI)})

    assert (digests("evm"), digests({"name": "evm", "fork": "cancun"}), digests("bank")) == (2, 1, 1)


def test_a_type_of_transaction_is_valid_from_its_fork_on() -> None:
    """Decoding does not depend on the fork, so an old block decodes as it did when it was new."""
    ledger = Evm(CHAIN, parameters={"fork": {"istanbulBlock": 0, "berlinBlock": 5, "londonBlock": 10}})
    state = DictState(ledger.genesis({checksum_address(ALICE.address): {"balance": 10**18}}))

    def sent(kind: int) -> Transaction:
        return ledger.decode(sign_transaction(ALICE, chain_id=CHAIN, nonce=0, to=BOB.address, kind=kind))

    for kind, since in ((ACCESS_LIST, 5), (DYNAMIC_FEE, 10)):
        with pytest.raises(InvalidBlock, match="type-not-supported"):
            ledger.execute(at(since - 1, 0), [sent(kind)], state, strict=True)
        with pytest.raises(Refused, match="transaction type not supported: the next block has the rules of"):
            ledger.check_next(sent(kind), at(since - 1, 0))
        ledger.check_next(sent(kind), at(since, 0))
        execution = ledger.execute(at(since, 0), [sent(kind)], DictState(state.entries), strict=True)
        assert execution.receipts[0].succeeded


def test_what_a_new_fork_forbids_leaves_the_pool() -> None:
    """Osaka caps a transaction's gas. The pool keeps the transaction meanwhile; a proposer leaves it out."""
    forks = {"londonBlock": 0, "pragueTime": 0, "osakaTime": 100}
    ledger = Evm(CHAIN, parameters={"fork": forks, "movingBaseFee": True})
    state = DictState(ledger.genesis({checksum_address(ALICE.address): {"balance": 10**18}}))
    pool, raw = Mempool(ledger), sign_transaction(ALICE, chain_id=CHAIN, nonce=0, to=BOB.address, gas=20_000_000)
    large = ledger.decode(raw)
    pool.add(large, state)
    pool.expect(Header(bytes(32), 1, 99))
    assert pool.admit(large, state).next_nonce == 0
    pool.expect(Header(bytes(32), 2, 100, base_fee=8))
    assert large.hash in pool
    with pytest.raises(Refused, match="transaction gas limit too high"):
        pool.admit(large, state)
    assert ledger.execute(at(3, 100), [large], state, strict=False).refused == [(large, "gas-per-transaction")]
    with pytest.raises(Refused, match="exceeds block gas limit: gas 20000000, limit 19999999"):
        ledger.check_next(large, replace(at(1, 0), gas_limit=19_999_999))


def test_the_base_fee_begins_to_move_with_london() -> None:
    ledger = Evm(CHAIN, parameters={"fork": {"berlinBlock": 0, "londonBlock": 10}, "movingBaseFee": True})
    fees = [ledger.terms_after(Header(bytes(32), number, 0, base_fee=800)).base_fee for number in (9, 10)]
    assert fees == [800, 700]


@pytest.mark.parametrize(
    ("said", "number", "timestamp", "fork"),
    [
        (" Cancun ", 0, 0, Fork.CANCUN),
        ({"homesteadBlock": "0x5"}, 4, 0, Fork.FRONTIER),
        ({"homesteadBlock": "0x5"}, 5, 0, Fork.HOMESTEAD),
        ({"constantinopleBlock": 0}, 0, 0, Fork.PETERSBURG),
        ({"constantinopleBlock": 0, "petersburgBlock": 7}, 6, 0, Fork.CONSTANTINOPLE),
        ({"londonBlock": 0, "terminalTotalDifficulty": 0}, 0, 0, Fork.PARIS),
        ({"londonBlock": 0, "terminalTotalDifficulty": 58_750_000_000_000_000_000_000}, 9, 9, Fork.LONDON),
        ({"londonBlock": 0, "muirGlacierBlock": 0, "bpo1Time": 3, "osakaTime": 8}, 1, 8, Fork.OSAKA),
    ],
)
def test_which_fork_a_block_has(said: Any, number: int, timestamp: int, fork: Fork) -> None:
    assert timetable_of(said).at(number, timestamp) == fork


@pytest.mark.parametrize(
    ("config", "message"),
    [
        ({"shangaiTime": 0}, r'config\.shangaiTime is unknown; did you mean "shanghaiTime"'),
        ({"shanghaiTime": "soon"}, r"config\.shanghaiTime is 'soon'; accepted: an integer"),
        ({"cancunTime": 5, "pragueTime": 4}, r"config\.pragueTime is 4, but config\.cancunTime is 5"),
        ({"londonBlock": 0, "ledger": {"name": "evm", "burnBaseFee": 1}}, r"burnBaseFee is 1; accepted: true, false"),
        ({"ledger": {"name": "evm", "targetGasLimit": 2_000_000_000}}, "targetGasLimit is 2000000000; accepted"),
    ],
)
def test_a_mistake_in_the_rules_is_named(config: dict[str, Any], message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        ledger_of(Genesis.from_json(geth(**config)))
