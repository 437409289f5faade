"""Tests of genesis files: the hash covers every rule that peers must share, and errors name the key's path."""

import json
import math
import re
import sys
from decimal import Decimal
from typing import Any

import pytest
import rlp
from eth_utils.crypto import keccak

from raclette.chain.genesis import (
    EXTRA_DATA_DEFAULT,
    PRESETS,
    Genesis,
    make_genesis_block,
    preset_alloc,
    quantity,
    sample_key,
)
from raclette.chain.header import EMPTY_ROOT, Header
from raclette.chain.trie.persistent import root_of_mapping
from raclette.ledgers import ledger_of
from raclette.ledgers.evm.fork_schedule import timetable_of
from raclette.primitives.error_collector import ErrorCollector
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import checksum_address
from raclette.primitives.units import ETHER

ALICE = checksum_address(sample_key(0).address)


def written(**changes: Any) -> dict[str, Any]:
    """Return a small genesis in the form of a hand-written file."""
    data: dict[str, Any] = {
        "config": {"chainId": 7, "protocol": {"name": "pbft", "batch": 100}, "ledger": "bank"},
        "timestamp": "0x10",
        "gasLimit": "30000000",
        "alloc": {ALICE: {"balance": "0x64"}},
    }
    return data | changes


def block_hash(data: dict[str, Any]) -> bytes:
    genesis = Genesis.from_json(data)
    return make_genesis_block(genesis, ledger_of(genesis), root_of_mapping)[0].hash


def test_genesis_round_trips_through_json() -> None:
    genesis = Genesis.from_json(json.dumps(written()))
    assert (genesis.chain_id, genesis.protocol, genesis.ledger) == (7, "pbft", "bank")
    assert genesis.protocol_parameters == {"batch": 100}
    assert (genesis.timestamp, genesis.gas_limit, genesis.base_fee) == (16, 30_000_000, 0)
    again = Genesis.from_json(json.dumps(genesis.to_json()))
    assert again == genesis
    assert again.digest == genesis.digest


def test_numbers_may_be_written_in_each_of_geths_ways() -> None:
    one, *others = (block_hash(written(timestamp=value)) for value in (16, "16", "0x10", "0X10"))
    assert all(other == one for other in others)


def test_genesis_block_has_default_extra_data_and_an_ethereum_header() -> None:
    genesis = Genesis.from_json(written())
    block, state = make_genesis_block(genesis, ledger_of(genesis), root_of_mapping)
    assert block.header.extra_data == EXTRA_DATA_DEFAULT == b"RacletteCheese"
    assert block.header.mix_hash == genesis.digest
    assert block.header.state_root == root_of_mapping(state)
    assert block.number == 0
    assert block.transactions == ()
    assert Header.decode(block.header.encoded) == block.header


def test_block_0_hashes_as_ethereums_libraries_hash_the_same_fields() -> None:
    """Yellow Paper 4.3 and EIP-1559: 16 fields in order, by pyrlp and eth-utils instead of our own codec."""
    genesis = Genesis.from_json(written(alloc={}, extraData="0x", nonce="0x42"))
    header = make_genesis_block(genesis, ledger_of(genesis), root_of_mapping)[0].header
    fields: list[Any] = [
        bytes(32),
        keccak(rlp.encode([])),
        bytes(20),
        EMPTY_ROOT,
        EMPTY_ROOT,
        EMPTY_ROOT,
        bytes(256),
        b"\x01",
        b"",
        (30_000_000).to_bytes(4),
        b"",
        b"\x10",
        b"",
        genesis.digest,
        (0x42).to_bytes(8),
        b"",
    ]
    assert header.hash == keccak(rlp.encode(fields))


@pytest.mark.parametrize(
    "change",
    [
        {"config": {"chainId": 8, "protocol": {"name": "pbft", "batch": 100}, "ledger": "bank"}},
        {"config": {"chainId": 7, "protocol": {"name": "pbft", "batch": 101}, "ledger": "bank"}},
        {"config": {"chainId": 7, "protocol": {"name": "nakamoto", "batch": 100}, "ledger": "bank"}},
        {"config": {"chainId": 7, "protocol": {"name": "pbft"}, "ledger": "bank"}},
        {
            "config": {
                "chainId": 7,
                "protocol": {"name": "pbft", "batch": 100},
                "ledger": {"name": "bank", "allowUnprotected": True},
            }
        },
        {"alloc": {ALICE: {"balance": 101}}},
        {"timestamp": 17},
        {"gasLimit": 30_000_001},
        {"difficulty": 2},
        {"baseFeePerGas": 1},
        {"coinbase": ALICE},
        {"extraData": "Emmental"},
        {"nonce": 1},
    ],
)
def test_every_rule_is_part_of_the_genesis_hash(change: dict[str, Any]) -> None:
    assert block_hash(written(**change)) != block_hash(written())


# One account with 100 wei, as files spell it, and the genesis hash that each file has had since version 0.1.0.
SPELLINGS = {
    '"0xb583E309c5ec5790bA0A686b95E35b68fa81392a": {"balance": "100"}': "c0ef453f55308855",
    '"0xb583e309c5ec5790ba0a686b95e35b68fa81392a": {"balance": 100}': "ba0c75b55312480a",
    '"B583E309C5EC5790BA0A686B95E35B68FA81392A": {"balance": "0x64"}': "25e3bcc2847869a6",
}


def test_genesis_hash_is_stable_and_free_spelling_normalises_it() -> None:
    text = '{"config": {"chainId": 7, "protocol": "nakamoto", "ledger": "bank"}, "alloc": {%s}%s}'
    for spelled, known in SPELLINGS.items():
        assert block_hash(json.loads(text % (spelled, ""))).hex().startswith(known)
    free = [json.loads(text % (spelled, ', "spelling": "free"')) for spelled in SPELLINGS]
    assert len({block_hash(data) for data in free}) == 1
    assert Genesis.from_json(Genesis.from_json(free[0]).to_json()) == Genesis.from_json(free[0])
    for change in ({"alloc": {ALICE: {"balance": "101"}}}, {"gasLimit": 30_000_001}):
        assert block_hash(free[0] | change) != block_hash(free[0])


def test_geth_or_besu_genesis_needs_only_protocol_and_ledger() -> None:
    """One error names the missing and the unused keys; once the missing ones are added, the file is accepted."""
    zero = "0x" + "0" * 64
    data: dict[str, Any] = {
        "config": {"chainId": 7, "londonBlock": 0, "shanghaiTime": 0, "qbft": {"blockperiodseconds": 2}, "bor": {}},
        "difficulty": "0x0",
        "extraData": "0X5261",
        "mixhash": zero,
        "parentHash": zero,
        "number": "0x0",
        "baseFeePerGas": None,
        "alloc": {ALICE[2:].lower(): {"balance": "0x64", "privateKey": "8f2a", "comment": "for tests", "code": "0x"}},
    }
    with pytest.raises(ConfigError) as refusal:
        Genesis.from_json(data)
    unused = (
        "config.londonBlock, config.shanghaiTime, config.qbft, config.bor, mixhash, parentHash, number, baseFeePerGas"
    )
    assert str(refusal.value).startswith(
        "this looks like a geth or Besu genesis: add config.protocol and config.ledger, for example"
    )
    assert str(refusal.value).endswith(f"it ignores: {unused}")
    data["config"] |= {"protocol": "nakamoto", "ledger": "bank"}
    genesis = Genesis.from_json(data)
    assert (genesis.extra_data, genesis.difficulty, genesis.base_fee) == (b"Ra", 1, 0)
    assert ", ".join(genesis.unused) == unused
    assert list(ledger_of(genesis).genesis(genesis.alloc)) == [sample_key(0).address]
    with pytest.raises(ConfigError, match="number is unknown"):
        Genesis.from_json(data | {"number": "0x5"})
    with pytest.raises(ConfigError, match=r'config\.ledgr is unknown; did you mean "ledger"'):
        Genesis.from_json(data | {"config": data["config"] | {"ledgr": "coins"}})


def test_genesis_errors_are_reported_together() -> None:
    accounts = {f"0x{index:040x}": {"balance": -1} for index in range(25)}
    data = written(gasLimit=1, nonce="x", alloc=accounts, colour=1, aloc={})
    with pytest.raises(ConfigError) as refusal:
        Genesis.from_json(data)
    for part in ('colour, aloc are unknown; did you mean "alloc"?', "gasLimit is 1;", "nonce is 'x';"):
        assert part in str(refusal.value)
    with pytest.raises(ConfigError, match=r"alloc\.0x0{40}\.balance is -1; .*; and 5 more mistakes$"):
        block_hash(written(alloc=accounts))


def test_genesis_reports_each_value_without_canonical_json() -> None:
    alloc = {f"0x{index:040x}": {"balance": value} for index, value in enumerate((math.nan, 1e18, Decimal(5), "1e18"))}
    mistakes = ErrorCollector()
    genesis = Genesis.examine(written(alloc=alloc), mistakes)
    for index, said in enumerate(
        ("nan; accepted: integers", "1e[+]18; accepted: integers", r"Decimal\('5'\), which JSON")
    ):
        assert re.search(rf"alloc\.0x0*{index}\.balance is {said}", str(mistakes.error()))
    assert list(genesis.alloc) == [f"0x{3:040x}"]  # left for the ledger to refuse


@pytest.mark.parametrize("odd", [math.nan, -math.inf, Decimal(5), b"5"])
def test_genesis_rejects_non_json_values_before_hashing(odd: Any) -> None:
    for given, path in (
        ({"protocol_parameters": {"a": [{"b": odd}]}}, r"config\.protocol\.a\[0\]\.b is "),
        ({"ledger_parameters": {"a": odd}}, r"config\.ledger\.a is "),
        ({"alloc": {ALICE: {"balance": odd}}}, rf"alloc\.{ALICE}\.balance is "),
    ):
        with pytest.raises(ConfigError, match=path):
            _ = Genesis("pbft", "bank", **given).digest


def test_key_order_does_not_affect_the_genesis_hash() -> None:
    data = written()
    assert block_hash(dict(reversed(list(data.items())))) == block_hash(data)


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"gaslimit": 1}, r'gaslimit is unknown; did you mean "gasLimit"\? accepted: config, timestamp'),
        ({"mixHash": "0x00"}, "mixHash cannot be chosen"),
        ({"mixhash": "0x" + "11" * 32}, "mixhash cannot be chosen"),
        ({"spelling": "loose"}, "spelling is 'loose'; accepted: fixed, free"),
        ({"config": 7}, "config is 7; accepted: an object"),
        ({"config": {}}, "config.protocol is None; accepted: a name"),
        ({"config": {"protocol": "pbft", "ledger": "bank"}}, "config.chainId is missing"),
        ({"config": {"chainId": 0, "protocol": "pbft", "ledger": "bank"}}, "config.chainId is 0; accepted: an integer"),
        ({"config": {"chainId": 1, "protocol": {"batch": 1}, "ledger": "bank"}}, "config.protocol is"),
        ({"config": {"chainId": 1, "protocol": "pbft", "ledger": "bank", "x": 1}}, "config.x is unknown"),
        (
            {"config": {"chainId": 1, "protocol": {"name": "p", "a": {"b": [0.5]}}, "ledger": "bank"}},
            r"config.protocol.a.b\[0\] is 0.5",
        ),
        ({"timestamp": -1}, "timestamp is -1; accepted: an integer"),
        ({"timestamp": True}, "timestamp is True"),
        ({"timestamp": 1.5}, "timestamp is 1.5"),
        ({"timestamp": "1_000"}, "timestamp is '1_000'"),
        ({"timestamp": " 1"}, "timestamp is ' 1'"),
        ({"timestamp": "0x"}, "timestamp is '0x'"),
        ({"timestamp": "9" * 5000}, "timestamp is"),
        ({"gasLimit": 20_999}, "gasLimit is 20999; accepted: an integer .* from 21000"),
        ({"coinbase": "0x12"}, "coinbase: '0x12' has 2 digits"),
        ({"coinbase": 12}, "coinbase is 12"),
        ({"extraData": "0xabc"}, "extraData is '0xabc'"),
        ({"extraData": "x" * 4097}, "extraData is"),
        ({"nonce": 2**64}, "nonce is"),
        ({"alloc": []}, "alloc is \\[\\]; accepted: an object"),
    ],
)
def test_a_wrong_key_is_named_by_its_path(change: dict[str, Any], message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        Genesis.from_json(written(**change))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "is empty"),
        ("[]", "not a JSON object"),
        ("{", "not JSON"),
        (b"\xff\xfe\xfd", "not UTF-8"),
        ('{"alloc": {}, "alloc": {}}', "'alloc' appears twice"),
        ("[" * 200_000, "nested too deeply"),
        ('{"alloc": ' * 17, "nested too deeply"),
        ('{"a": "' + '\\"' * 200_000, "not JSON"),
        ('{"a": "[[[[[[[[[[[[[[[[[[\\', "not JSON"),
        ('{"timestamp": ' + "9" * 5000 + "}", "not JSON"),
    ],
)
def test_text_that_is_no_genesis_is_refused_in_one_line(text: str | bytes, message: str) -> None:
    with pytest.raises(ConfigError, match=message) as refusal:
        Genesis.from_json(text)
    assert len(str(refusal.value).splitlines()) == 1


def test_nesting_is_bounded_whatever_the_recursion_limit() -> None:
    """A library may have raised it, and then the parser in C would overflow the stack."""
    limit = sys.getrecursionlimit()
    sys.setrecursionlimit(10_000)
    try:
        with pytest.raises(ConfigError, match="nested too deeply"):
            Genesis.from_json("[" * 3_000 + "]" * 3_000)
    finally:
        sys.setrecursionlimit(limit)


def test_brackets_in_text_do_not_nest() -> None:
    data = written(extraData='[[[[[[[[[[[[[[[[[[[[{"\\')
    assert Genesis.from_json(json.dumps(data)).extra_data == data["extraData"].encode()


@pytest.mark.parametrize(
    ("name", "owners", "each"),
    [
        ("bank", 1_000, 100 * ETHER),
        ("genic", 1, 1_000_000 * ETHER),
        ("10_rich_man", 10, 100_000 * ETHER),
        ("100_rich_man", 100, 10_000 * ETHER),
    ],
)
def test_presets_hold_what_they_say_and_their_keys_are_known(name: str, owners: int, each: int) -> None:
    assert name in PRESETS
    genesis = Genesis("pbft", "bank", alloc=preset_alloc(name))
    ledger = ledger_of(genesis)
    state = ledger.genesis(genesis.alloc)
    assert ledger.supply(state.items()) == owners * each
    for index in (0, owners - 1):
        assert checksum_address(sample_key(index).address) in genesis.alloc
    assert len(genesis.alloc) == owners


def test_an_unknown_preset_or_ledger_lists_the_known_ones() -> None:
    with pytest.raises(ConfigError, match="accepted: bank, genic, 10_rich_man, 100_rich_man"):
        preset_alloc("poor")
    with pytest.raises(ConfigError, match=r"config.ledger.name: 'bonk' is unknown; .*accepted are bank"):
        ledger_of(Genesis("pbft", "bonk"))
    with pytest.raises(ConfigError, match=r"config.ledger.fee is unknown; accepted: allowUnprotected"):
        ledger_of(Genesis("pbft", "bank", ledger_parameters={"fee": 1}))


def test_a_quantity_has_a_range() -> None:
    assert quantity("0xff", "x", high=255) == 255
    with pytest.raises(ConfigError, match=r"x is 256; accepted: an integer .* from 0 to 255"):
        quantity(256, "x", high=255)


def test_foreign_genesis_keys_are_read_in_any_case() -> None:
    config = {"protocol": "nakamoto", "ledger": "evm", "londonBlock": 0}
    usual = {"config": config | {"chainId": 7}, "extraData": "0x01", "gasLimit": "0x989680", "gasUsed": "0x0"}
    other = {"config": config | {"chainID": 7}, "extradata": "0x01", "GasLimit": "0x989680", "gasused": "0x0"}
    digest = Genesis.from_json(usual).digest
    assert Genesis.from_json(other).digest == digest
    with pytest.raises(ConfigError, match="extradata is unknown"):
        Genesis.from_json(usual | {"extradata": "0x02"})
    # These keys are ignored: reading them would give existing chains another hash.
    ignored = {"config": usual["config"] | {"berlinblock": 0}, "basefeepergas": None}
    assert Genesis.from_json(usual | ignored).digest == digest


def test_fork_schedule_takes_besus_names() -> None:
    schedule = timetable_of({"EIP150Block": 0, "MuirGlacierBlock": 0, "londonBlock": 2, "preMergeForkBlock": 5})
    assert [schedule.at(number, 0).name for number in (0, 4, 5)] == ["TANGERINE", "LONDON", "PARIS"]
