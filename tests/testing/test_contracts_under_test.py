"""Tests of `raclette.testing`, the library for testing contracts, beyond the examples in docs/contracts/pytest.md."""

import asyncio
import copy
import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from dev_world import World
from web3._utils.contract_sources.contract_data.panic_errors_contract import PANIC_ERRORS_CONTRACT_DATA
from web3._utils.contract_sources.contract_data.revert_contract import REVERT_CONTRACT_DATA
from web3._utils.contract_sources.contract_data.tuple_contracts import TUPLE_CONTRACT_DATA

from raclette.ledgers.evm import contracts
from raclette.primitives.errors import ConfigError, Misuse, Refused
from raclette.rpc.errors import RpcError
from raclette.testing import ETHER, Chain, Reverted

SOMEBODY = "0x" + "5b" * 20


@pytest.fixture(scope="session")
def token(chain):
    return chain.deploy("Token", "Cheese", "CHS")


@pytest.mark.parametrize("turn", [1, 2])
def test_each_test_finds_what_wider_fixtures_have_made_and_nothing_else(chain, token, turn):
    assert (token.totalSupply(), chain.height) == (0, 1)
    token.mint(chain.accounts[1], 5)
    chain.time += 1_000
    chain.accounts[1].balance = 0


def test_a_contract_is_found_by_its_name_where_foundry_or_hardhat_has_compiled_it(chain, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    compiled = json.loads((Path(contracts.__file__).parent / "Token.json").read_text("utf-8"))
    compiled["bytecode"] = {"object": compiled.pop("code")}
    for place in ("out/Brie.sol", "out/Other.sol"):
        (tmp_path / place).mkdir(parents=True)
    (tmp_path / "out/Brie.sol/Brie.json").write_text(json.dumps(compiled))
    brie = chain.deploy("Brie", "Brie", "BRI")
    assert chain.at(brie.address, compiled["abi"]).name() == "Brie"
    (tmp_path / "out/Other.sol/Brie.json").write_text(json.dumps(compiled))
    with pytest.raises(
        ConfigError, match=r"several compiled files of Brie: out/Brie.sol/Brie.json, out/Other.sol/Brie.json"
    ):
        chain.deploy("Brie", "Brie", "BRI")
    with pytest.raises(ConfigError, match='did you mean "Token"'):
        chain.deploy("Tokn")
    with pytest.raises(ConfigError, match="pass exactly one, with its `abi` and `bytecode`"):
        chain.deploy({"abi": compiled["abi"]})


def test_a_refusal_says_why_in_the_contracts_own_words(chain):
    strict, panics = chain.deploy(REVERT_CONTRACT_DATA), chain.deploy(PANIC_ERRORS_CONTRACT_DATA)
    with pytest.raises(Reverted, match=r"^Function has been reverted\.$"):
        strict.revertWithMessage()
    with pytest.raises(Reverted, match=r"^UnauthorizedWithMessage\('You are not authorized'\)$") as refused:
        strict.customErrorWithMessage()
    assert len(refused.value.data) == 100
    with pytest.raises(Reverted, match=r"^arithmetic underflow or overflow$"):
        panics.errorCode11()
    with pytest.raises(Reverted, match=r"^out of gas$"):
        strict.revertWithMessage.send(gas=21_200)


def test_any_address_can_send_but_has_to_pay(chain, token):
    whale = chain.account(SOMEBODY)
    with pytest.raises(Refused, match="insufficient funds"):
        token.approve(chain.accounts[0], 5, sender=whale)
    whale.balance = ETHER
    assert token.approve(chain.accounts[0], 5, sender=SOMEBODY).returned is True
    assert token.allowance(whale, chain.accounts[0]) == 5
    assert (whale.nonce, whale.key, whale.code) == (1, None, b"")
    assert 0 < whale.balance < ETHER


def test_contract_calls_take_python_values_and_text_addresses(chain, token):
    tuples = chain.deploy(TUPLE_CONTRACT_DATA)
    given = (1, [2, 3], [(4, [True, False], [str(chain.accounts[0]), token])])
    assert tuples.method(given) == (1, [2, 3], [(4, [True, False], [chain.accounts[0], token.address])])
    with pytest.raises(Misuse, match="'bob' is not an address"):
        token.balanceOf("bob")
    with pytest.raises(AttributeError, match="no function 'mnit'; did you mean \"mint\""):
        token.mnit(SOMEBODY, 5)
    assert "mint" in dir(token)
    assert token == chain.at(token.address, "Token") != tuples
    assert type(copy.deepcopy(token.address)) is str


def test_an_event_of_an_unknown_contract_is_told_as_it_stands_in_the_log(chain):
    # Emits a log with topic 1 and no data.
    chain.account(SOMEBODY).code = bytes.fromhex("60015f5fa100")
    (event,) = chain.send(SOMEBODY).events
    assert (event.contract.lower(), event.name, event["topics"]) == (SOMEBODY, "", ((1).to_bytes(32),))


def test_chain_time_advances_only_by_mining_or_assignment(chain):
    before, height = chain.time, chain.height
    chain.mine(3)
    assert chain.time == before + 3
    chain.time = before + 100
    assert (chain.time, chain.height) == (before + 100, height + 4)
    with pytest.raises(Misuse, match="time does not go back"):
        chain.time = before


def test_chain_can_fork_the_state_of_a_node():
    node = World()
    address, token = node.create("Token", "Cheese", "CHS")
    node.send(to=address, data="0x" + token.call("mint", bytes.fromhex(SOMEBODY[2:]), 7).hex())
    with Chain(fork=node.url) as chain:
        there = chain.at(address, "Token")
        whale = chain.account(SOMEBODY)
        with chain.undoing():
            whale.balance += ETHER
            there.transfer(chain.accounts[0], 5, sender=whale)
            assert (there.balanceOf(whale), there.balanceOf(chain.accounts[0])) == (2, 5)
        assert (there.balanceOf(whale), whale.balance, chain.height) == (7, 0, 2)
    node.close()


def test_undoing_fails_after_a_reset():
    with Chain(accounts=1) as chain:
        with pytest.raises(Misuse, match="was reset meanwhile"), chain.undoing():
            chain.request("anvil_reset")
        with pytest.raises(RpcError, match="missing value"):
            chain.request("eth_getBalance")
    with pytest.raises(Misuse, match="is closed"):
        chain.mine()


def test_asynchronous_programs_use_the_same_chain(chain, token):
    async def work():
        token.mint(SOMEBODY, 5)
        return token.totalSupply(), await chain.async_web3.eth.block_number

    assert asyncio.run(work()) == (5, chain.height)


def test_transactions_that_wait_get_a_block(chain):
    chain.request("evm_setAutomine", False)
    assert chain.accounts[0].pay(SOMEBODY, 5).block == chain.height


def test_transaction_that_was_undone_gets_a_new_block_without_automine(chain):
    chain.request("evm_setAutomine", False)
    for _ in range(2):
        with chain.undoing():
            assert chain.accounts[0].pay(SOMEBODY, 5).block == chain.height
            assert chain.account(SOMEBODY).balance == 5


def test_undoing_restores_all_that_json_rpc_can_set(chain):
    def look():
        pending, dev = chain.request("eth_getBlockByNumber", "pending", False), chain.silent.dev
        backend = chain.silent.backend
        return (
            [pending[name] for name in ("gasLimit", "timestamp", "baseFeePerGas")],
            backend.mode,
            [
                chain.request("eth_chainId"),
                dev.least_price,
                dev.coinbase,
                dev.ledger.transaction_gas_max,
                dict(dev.ledger.randoms),
                chain.request("eth_accounts"),
            ],
        )

    before = copy.deepcopy(look())
    with chain.undoing():
        for name, value in {
            "evm_setAutomine": False,
            "evm_setIntervalMining": 3_600_000,
            "evm_setBlockGasLimit": 5_000_000,
            "anvil_setMinGasPrice": 10**12,
            "anvil_setChainId": 77,
            "anvil_setCoinbase": SOMEBODY,
            "anvil_impersonateAccount": SOMEBODY,
            "anvil_autoImpersonateAccount": False,
            "anvil_setNextBlockBaseFeePerGas": 10**11,
            "hardhat_setPrevRandao": 5,
            "evm_increaseTime": 1_000,
            "anvil_setBlockTimestampInterval": 500,
            "evm_setNextBlockTimestamp": 2**32,
        }.items():
            changed = look()
            chain.request(name, value)
            assert look() != changed, name
    assert look() == before


def test_two_threads_pay_and_each_gets_its_own_receipt(chain):
    (first, second, third), before = chain.accounts[:3], chain.height
    with ThreadPoolExecutor(2) as threads:
        paid = [threads.submit(sender.pay, third, 1) for _ in range(20) for sender in (first, second)]
        assert sorted(each.result().block - before for each in paid) == list(range(1, 41))


def test_time_moves_on_from_the_newest_block_however_many_came_before(chain):
    chain.mine(100)
    before = chain.time
    chain.request("evm_increaseTime", 30)
    chain.mine()
    assert chain.time == before + 30
