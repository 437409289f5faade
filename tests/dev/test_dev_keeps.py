"""Tests of development chain persistence: its folder and state files, also after a kill between two writes."""

import asyncio
import gzip
import json
import re
import tarfile
from dataclasses import replace
from pathlib import Path

import pytest

from raclette.chain.header import Header
from raclette.chain.state import end_of
from raclette.chain.storage_keys import is_code
from raclette.chain.transaction import sign_transaction, sign_transfer
from raclette.dev.chain import DevChain
from raclette.dev.clock import DevClock
from raclette.dev.inspection import open_chain
from raclette.dev.plan import Plan, keys_of, make_genesis
from raclette.dev.records import EDITS_PREFIX
from raclette.dev.start import StartOptions, start
from raclette.dev.state_files import fingerprint, read, restore, safe_save_path, unpack, write
from raclette.dev.view import DevView
from raclette.exams.store import check_store
from raclette.ledgers.evm.block_hashes import HISTORY_ADDRESS
from raclette.ledgers.evm.records import read_account, read_code
from raclette.ledgers.evm.standard_contracts import common_contracts
from raclette.primitives.errors import ConfigError
from raclette.rpc.logs import LogCriteria
from raclette.store.batched_store import BatchedStore
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore

GENESIS = make_genesis(Plan(accounts=3, timestamp=1_000_000))
PAYER, OTHER, THIRD = keys_of(GENESIS)
CONTRACT = bytes.fromhex(next(iter(common_contracts()))[2:])


class Killed(BaseException):
    """Simulated end of the process."""


class Dying(MemoryStore):
    """Store that raises `Killed` after `left` more writes."""

    left = 10**9

    def write(self, batch: Batch) -> None:
        if not self.left:
            raise Killed
        self.left -= 1
        super().write(batch)


def open_dev(store: MemoryStore) -> DevChain:
    return DevChain(GENESIS, lambda genesis_hash: store, DevClock(lambda: 1_000_000.0))


def pay(dev: DevChain, nonce: int = 0) -> None:
    raw = sign_transfer(PAYER, chain_id=dev.ledger.chain_id, nonce=nonce, to=b"\x08" * 20, value=5, fee=10**10)
    dev.add_transaction(dev.ledger.decode_signed(raw))


def mine_after_edit(dev: DevChain) -> None:
    dev.edit(OTHER.address, balance=3)
    dev.choose_random(bytes(32))
    pay(dev, 1)
    dev.mine()


STEPS = {
    "revert": lambda dev: dev.revert(1),
    "roll back": lambda dev: dev.go_back(2),
    "reset": lambda dev: dev.reset(),
    "mine": mine_after_edit,
    "choose": lambda dev: (dev.choose_gas_limit(10**7), dev.choose_fee(7), dev.choose_chain_id(9), dev.mine()),
}


@pytest.mark.parametrize("step", STEPS.values(), ids=STEPS)
def test_dev_folder_opens_after_a_kill_between_any_two_writes(step) -> None:
    for writes in range(100):
        store = Dying()
        dev = open_dev(store)
        dev.edit(OTHER.address, balance=1)
        dev.mine()
        dev.snapshot()
        dev.go_back(1)
        dev.edit(OTHER.address, balance=2)
        pay(dev)
        dev.mine()
        dev.mine()
        store.left = writes
        try:
            step(dev)
        except Killed:
            store.left = 10**9
            again = open_dev(store)
            assert list(again.chain.verify(sides=False)) == []
            again.mine()
        else:
            break
    assert 0 < writes < 99


@pytest.mark.slow
def test_dev_opens_folder_and_state_file_of_an_earlier_version(tmp_path: Path) -> None:
    """Commit 378ec31e made them: two payments, and in between a balance, a nonce and a code set by hand."""
    with tarfile.open(Path(__file__).with_name("chain_of_378ec31e.tar.xz")) as packed:
        packed.extractall(tmp_path)

    async def opened() -> tuple[DevChain, DevChain]:
        return await start(StartOptions(folder=tmp_path / "my-chain")), await start(
            StartOptions(state=tmp_path / "state.json")
        )

    folder, state = asyncio.run(opened())
    try:
        assert folder.head.hash.hex() == "4e98fb9c114f6fecc174c6c3893345dd84f66f657f3ada14430520d772e76e87"
        assert [folder.chain.canonical(number) is not None for number in range(6)] == [True] * 5 + [False]
        assert list(folder.chain.verify(sides=False)) == []
        payer, second, third = keys_of(folder.genesis)
        for dev in (folder, state):
            found = [read_account(dev.state, key.address) for key in (payer, second, third)]
            assert [account.balance for account in found] == [9_999_999_579_999_999_999_989, 7, 10**22]
            assert [account.nonce for account in found] == [2, 3, 0]
            assert read_code(dev.state, found[2].code_hash).hex() == "600160005500"
            pay(dev, 2)
            dev.mine()
            assert read_account(dev.state, b"\x08" * 20).balance == 16
    finally:
        folder.store.close()


def test_batched_store_passes_the_store_exam() -> None:
    check_store(lambda: BatchedStore(MemoryStore()))
    store = BatchedStore(MemoryStore())
    first, second = Batch(), Batch()
    for key in (b"a", b"b", b"d"):
        first.put(Table.STATE, key, b"old")
    store.write(first)
    second.put(Table.STATE, b"c", b"new")
    second.put(Table.STATE, b"a", b"new")
    second.delete(Table.STATE, b"b")
    rows = [(b"a", b"new"), (b"c", b"new"), (b"d", b"old")]
    with store.as_one():
        store.write(second)
        assert list(store.scan(Table.STATE)) == rows
        assert list(store.scan(Table.STATE, b"b", b"d")) == rows[1:2]
        assert list(store.scan(Table.STATE, reverse=True)) == rows[::-1]
        assert store.get_many(Table.STATE, [b"a", b"b", b"d"]) == [b"new", None, b"old"]
        assert store.get(Table.STATE, b"b") is None
        assert store.snapshot().get(Table.STATE, b"b") == b"old"
    assert list(store.snapshot().scan(Table.STATE)) == rows


@pytest.mark.slow
def test_dev_folder_keeps_settings_and_waiting_transactions(tmp_path) -> None:
    def told(dev: DevChain) -> object:
        gas_limit = dev.ledger.terms_after(dev.head).gas_limit
        return list(dev.pool.hashes()), dev.coinbase, gas_limit, dev.least_price, dev.clock.step, dev.clock.fixed

    options = StartOptions(folder=tmp_path / "chain")
    dev = asyncio.run(start(options))
    pay(dev, 0)
    dev.mine()
    pay(dev, 1)
    pay(dev, 2)
    dev.choose_gas_limit(10_000_000)
    dev.coinbase, dev.least_price, dev.clock.step, dev.clock.fixed = b"\x07" * 20, 10**11, 5, 2**33
    dev.persist()
    before = told(dev)
    assert len(before[0]) == 2
    dev.store.close()
    again = asyncio.run(start(options))
    assert told(again) == before
    again.pool.discard(before[0][1])
    again.persist()
    again.store.close()
    last = asyncio.run(start(options))
    assert list(last.pool.hashes()) == before[0][:1]
    last.store.close()


def test_dev_chain_with_state_edits_passes_verification() -> None:
    store = MemoryStore()
    dev = open_dev(store)
    for balance in range(3):
        dev.edit(OTHER.address, balance=balance)
        dev.mine()
    assert list(open_chain(store, GENESIS, Path()).verify(sides=False)) == []


@pytest.mark.slow
def test_saved_state_keeps_empty_accounts_empty() -> None:
    dev = open_dev(MemoryStore())
    for address in (OTHER.address, CONTRACT):
        dev.edit(address, balance=0, nonce=0, code=b"")
    dev.edit(THIRD.address, balance=7, storage={1: 2})
    dev.mine()
    again = DevChain(make_genesis(Plan(accounts=3), read(write(dev))))
    loaded = open_dev(MemoryStore())
    restore(read(write(dev)), loaded)
    for address in (PAYER.address, OTHER.address, THIRD.address, CONTRACT):
        assert read_account(again.state, address) == read_account(dev.state, address)
        assert read_account(loaded.state, address) == read_account(dev.state, address)
    found, expected = (
        {key: value for key, value in each.entries() if not is_code(key) and HISTORY_ADDRESS not in key}
        for each in (again, dev)
    )
    assert found == expected


RICH = "0x" + "5b" * 20
ANVILS = {"block": {"timestamp": "0x1"}, "accounts": {RICH: {"nonce": 1, "balance": "0x7"}}, "transactions": []}


@pytest.mark.parametrize(
    "text",
    [
        json.dumps(ANVILS),
        json.dumps({"config": {"chainId": 1337, "protocol": "nakamoto"}, "alloc": {RICH: {"balance": "0x7"}}}),
        json.dumps({"format": 1, "accounts": {RICH: {"balance": "0x7"}}, "transactions": []}),
        "0x" + gzip.compress(json.dumps(ANVILS).encode()).hex(),
    ],
    ids=["anvil", "genesis", "more than a state", "packed"],
)
def test_state_file_of_another_program_is_refused_and_stays(text: str, tmp_path: Path) -> None:
    file = tmp_path / "state.json"
    file.write_text(text)
    with pytest.raises(ConfigError, match=f"--init {re.escape(str(file))}"):
        asyncio.run(start(StartOptions(state=file)))
    assert file.read_text() == text
    dev = asyncio.run(start(StartOptions(init=file)))
    found = read_account(dev.state, bytes.fromhex(RICH[2:]))
    assert found is not None
    assert found.balance == 7
    kept = safe_save_path(file)  # as if the other program had written it meanwhile
    assert kept.name == "state-1.json"
    kept.write_text(write(dev))
    assert safe_save_path(kept) == kept
    began = fingerprint(kept)
    assert safe_save_path(kept, began) == kept
    assert safe_save_path(kept, "").name == "state-1-1.json"  # another development chain has written it meanwhile


CONTRACT_CODE = "0x5f545f5260205ff3"
GETHS = {
    "balance": "16",
    "nonce": 1,
    "root": "0x56",
    "codeHash": "0x2c",
    "code": CONTRACT_CODE,
    "storage": {"0x" + "00" * 32: "2a", "0x" + "00" * 31 + "01": "10"},
    "address": RICH,
    "key": "0x53",
}
PACKED = json.dumps({"root": "", "accounts": {RICH: GETHS}}).encode()


@pytest.mark.parametrize(
    "text",
    [
        json.dumps({"root": "8e", "accounts": {RICH: GETHS}}, indent=4),
        json.dumps({"root": "0x8e"}) + "\n" + json.dumps(GETHS) + "\r\n",
        json.dumps(
            {"jsonrpc": "2.0", "result": "0x" + json.dumps({"accounts": {RICH: GETHS}, "root": ""}).encode().hex()}
        ),
    ],
    ids=["dump", "iterative", "answer"],
)
def test_state_dumped_by_geth_is_read_with_hexadecimal_storage(text: str) -> None:
    (account,) = read(unpack(text.encode())).accounts.values()
    assert account == {
        "balance": "16",
        "nonce": 1,
        "code": CONTRACT_CODE,
        "storage": {"0x" + "00" * 32: "0x2a", "0x" + "00" * 31 + "01": "0x10"},
    }


def test_state_without_addresses_says_how_geth_gives_them() -> None:
    for text in ('{"root": "", "accounts": {"pre(0x53)": {}}}', '{"root": ""}\n{"balance": "1", "key": "0x53"}'):
        with pytest.raises(ConfigError, match=r"--cache\.preimages"):
            read(text)


@pytest.mark.parametrize("name", ["CURRENT", "geth", "data.mdb"])
def test_folder_with_another_program_s_database_is_refused(name: str, tmp_path: Path) -> None:
    (tmp_path / name).touch()
    with pytest.raises(ConfigError, match="database of another program"):
        asyncio.run(start(StartOptions(folder=tmp_path)))
    assert [path.name for path in tmp_path.iterdir()] == [name]


def test_each_state_edit_is_written_incrementally_and_survives_a_restart() -> None:
    written = []

    class Counting(MemoryStore):
        def write(self, batch: Batch) -> None:
            written.append(sum(len(key) + len(value or b"") for _, key, value in batch.operations))
            super().write(batch)

    store = Counting()
    dev = open_dev(store)
    for number in range(1, 200):
        dev.edit(number.to_bytes(20), balance=number)
    assert max(written[-50:]) < 2 * min(written[-50:])
    dev.edit((7).to_bytes(20), balance=70)
    dev.choose_fee(9)
    for _ in range(2):
        again = open_dev(store)
        balances = [read_account(again.state, number.to_bytes(20)).balance for number in (1, 7, 199)]
        assert (balances, again.ledger.terms_after(again.head).base_fee) == ([1, 70, 199], 9)
        again.edit((7).to_bytes(20), balance=70)  # the first after a start writes all into one row
    assert len(list(store.scan(Table.CONSENSUS, EDITS_PREFIX, end_of(EDITS_PREFIX)))) == 1


def test_search_for_logs_decodes_no_header_without_them(monkeypatch: pytest.MonkeyPatch) -> None:
    dev = open_dev(MemoryStore())
    # PUSH1 7, PUSH0, PUSH0, LOG1
    dev.edit(CONTRACT, code=bytes.fromhex("60075f5fa1"))
    for number in range(300):
        if number == 150:
            call = {"chain_id": dev.ledger.chain_id, "nonce": 0, "to": CONTRACT, "gas": 100_000, "max_fee": 10**10}
            dev.add_transaction(dev.ledger.decode_signed(sign_transaction(PAYER, **call)))
        dev.mine()
    decoded: list[bytes] = []
    decode = Header.decode
    monkeypatch.setattr(Header, "decode", lambda data: decoded.append(data) or decode(data))
    dev.chain._archive._headers.clear()
    for wanted, found in (
        (LogCriteria(), [151]),
        (LogCriteria(frozenset([CONTRACT])), [151]),
        (LogCriteria(frozenset([b"x" * 20])), []),
    ):
        assert [one.number for one in DevView(dev).headers_with(0, 301, wanted.may_be_in)] == found
    assert len(decoded) <= 2


def test_private_key_field_is_ignored_unless_it_matches_its_account() -> None:
    """Besu's genesis files have `privateKey` as a comment, which users shorten or replace."""
    key = PAYER.secret.hex()
    remarks = ("0x" + key, "0X" + key.upper(), key, key[1:], "see the safe", 5, "", OTHER.secret.hex(), "0" * 64)
    for remark in remarks:
        genesis = replace(GENESIS, alloc={"0x" + PAYER.address.hex(): {"balance": "1", "privateKey": remark}})
        assert [found.address for found in keys_of(genesis)] == [PAYER.address] * (remark in remarks[:3])


def test_instance_id_outlasts_a_restart_but_not_a_reset() -> None:
    store = MemoryStore()
    first, dev = open_dev(store).instance_id, open_dev(store)
    assert dev.instance_id == first
    dev.reset()
    assert first != dev.instance_id == open_dev(store).instance_id


def test_instance_id_is_read_from_the_settings_of_0_22() -> None:
    instance = "0392a0b3906b9f1418934f429f37ce5729de3a60f9cbf6098b4f60d31ddd379a"
    row = (
        '{"coinbase": "0000000000000000000000000000000000000000", "gasLimit": null, '
        f'"instanceId": "{instance}", "leastPrice": 0, "step": 0, "sameTime": false, "fixed": null}}'
    )
    store = MemoryStore()
    open_dev(store)
    store.write(Batch((Table.CONSENSUS, b"dev/settings", row.encode())))
    assert open_dev(store).instance_id == instance


def test_slots_that_a_loaded_state_deleted_stay_deleted_after_a_restart() -> None:
    store = MemoryStore()
    dev = open_dev(store)
    for slot in (1, 2):
        account = {"code": "0x00", "storage": {f"0x{slot:064x}": f"0x{7:064x}"}}
        restore(read(json.dumps({"accounts": {"0x" + "08" * 20: account}})), dev)
    assert write(open_dev(store)) == write(dev)
