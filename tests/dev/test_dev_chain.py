"""Tests of the development chain's RPC methods, under the names that Anvil and Hardhat use."""

import asyncio
import gzip
import json
import re
from hashlib import sha256
from pathlib import Path

import pytest
from dev_world import NOW, World
from eth_account import Account
from eth_account.messages import encode_defunct

from raclette.chain.impersonation import stamp
from raclette.cli.ethereum.dev_screen import Screen, block_event, block_segments
from raclette.dev.chain import DevChain
from raclette.dev.clock import DevClock
from raclette.dev.rpc_table import Plan, keys_of, make_genesis, methods_of
from raclette.dev.view import DevView
from raclette.ledgers.evm.abi import encode
from raclette.ledgers.evm.contracts import contract_called
from raclette.ledgers.evm.records import read_account
from raclette.ledgers.evm.standard_contracts import FACTORY, MULTICALL
from raclette.primitives import rlp
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import ETHER, GWEI
from raclette.rpc.methods import method_table

SOMEBODY = "0x" + "5b" * 20
# Code that returns the value of slot 0.
TELLER = "0x5f545f5260205ff3"


def test_the_accounts_are_those_that_every_tool_knows(world):
    assert world.accounts == world.ask("eth_accounts")
    assert world.accounts[0] == "0xf39fd6e51aad88f6f4ce6ab8827279cfffb92266"
    assert world.accounts[9] == "0xa0ee7a142d267c1f36714e4a8f75612f20a79720"
    assert world.number("eth_getBalance", world.accounts[9]) == 10_000 * ETHER
    assert world.number("eth_chainId") == 31_337
    assert world.ask("web3_clientVersion").startswith("anvil")  # or Hardhat's helpers would refuse


def test_dev_page_names_only_existing_methods(world):
    docs = Path(__file__).parents[2] / "docs"
    page = "".join((docs / name).read_text("utf-8") for name in ("contracts/development-chain.md", "reference/evm.md"))
    named = set(re.findall(r"`((?:evm|anvil|hardhat)_\w+)`", page))
    assert len(named) > 20
    assert not named - methods_of(world.backend).methods.keys()


def test_network_nodes_have_no_development_methods():
    names = method_table().methods
    assert not [name for name in names if name.startswith(("evm_", "anvil_", "hardhat_", "personal_"))]
    assert not {"eth_sendTransaction", "eth_sign"} & set(names)


def test_each_transaction_has_a_block_at_once(world):
    receipt = world.send(to=SOMEBODY, value=hex(ETHER))
    assert (receipt["status"], receipt["blockNumber"], receipt["gasUsed"]) == ("0x1", "0x1", hex(21_000))
    address, token = world.create("Token", "Cheese", "CHS")
    assert receipt["from"] == world.accounts[0]
    minted = world.send(to=address, data="0x" + token.call("mint", bytes.fromhex(SOMEBODY[2:]), 7).hex())
    assert (minted["blockNumber"], len(minted["logs"])) == ("0x3", 1)
    assert world.number("eth_call", {"to": address, "data": "0x" + token.call("totalSupply").hex()}) == 7


def test_build_block_returns_a_draft_without_adopting_it(world):
    world.ask("evm_setAutomine", False)
    waiting = world.ask("eth_sendTransaction", {"from": world.accounts[0], "to": SOMEBODY, "value": "0x1"})
    raw = world.ask("eth_getRawTransactionByHash", waiting)
    head = world.ask("eth_getBlockByNumber", "latest", False)
    wanted = {"timestamp": hex(int(head["timestamp"], 16) + 9), "prevRandao": "0x" + "07" * 32}
    wanted |= {"suggestedFeeRecipient": SOMEBODY, "withdrawals": [], "parentBeaconBlockRoot": "0x" + "00" * 32}
    for chosen, inside in ((None, [raw]), ([], []), ([raw], [raw])):
        payload = world.ask("testing_buildBlockV1", head["hash"], wanted, chosen)["executionPayload"]
        assert (payload["transactions"], payload["prevRandao"]) == (inside, wanted["prevRandao"])
    assert "tx: 0 state: 1" in world.ask("testing_buildBlockV1", head["hash"], wanted, [raw, raw])
    assert world.ask("txpool_status")["pending"] == "0x1"
    assert world.ask("eth_blockNumber") == head["number"]


def test_blob_transactions_are_taken_with_their_blobs_and_kept_without(world):
    nothing, point = bytes(131_072), b"\xc0" + bytes(47)  # a blob of zeros, and its commitment and proofs
    hashes = [b"\1" + sha256(point).digest()[1:]]
    bid = {"gas": 21_000, "maxFeePerGas": 2 * GWEI, "maxPriorityFeePerGas": GWEI, "maxFeePerBlobGas": 5}
    key = keys_of(world.backend.dev.genesis)[0].secret

    def signed(nonce):
        fields = {"type": 3, "chainId": 31_337, "nonce": nonce, "to": b"\x5b" * 20, "value": 1, **bid}
        return Account.sign_transaction({**fields, "blobVersionedHashes": hashes}, key).raw_transaction

    def send(raw, *beside):
        return world.ask("eth_sendRawTransaction", "0x03" + rlp.encode([rlp.decode(raw[1:]), *beside]).hex())

    assert "missing sidecar" in world.ask("eth_sendRawTransaction", "0x" + signed(0).hex())
    assert "does not match its commitment" in send(signed(0), [nothing], [bytes(48)], [point])
    for nonce, beside in enumerate((([nothing], [point], [point]), (b"\1", [nothing], [point], [point] * 128))):
        sent = send(signed(nonce), *beside)
        receipt, block = world.ask("eth_getTransactionReceipt", sent), world.ask("eth_getBlockByNumber", "latest", True)
        assert (receipt["type"], receipt["blobGasUsed"], receipt["blobGasPrice"]) == ("0x3", "0x20000", "0x1")
        assert (block["blobGasUsed"], block["excessBlobGas"]) == ("0x20000", "0x0")
        assert block["transactions"][0]["blobVersionedHashes"] == ["0x" + hashes[0].hex()]
        assert world.ask("eth_getRawTransactionByHash", sent) == "0x" + signed(nonce).hex()
        header = bytes.fromhex(world.ask("debug_getRawHeader", "latest")[2:])
        assert block["hash"] == "0x" + keccak256(header).hex()
    assert world.ask("eth_feeHistory", 1, "latest", [])["blobGasUsedRatio"] == [1 / 9]


def test_manual_mining_includes_pending_transactions(world):
    assert world.ask("evm_setAutomine", False)
    hashes = [world.ask("eth_sendTransaction", {"to": SOMEBODY, "value": hex(value)}) for value in (1, 2, 3)]
    assert world.number("eth_blockNumber") == 0
    assert world.ask("hardhat_dropTransaction", hashes[2])
    assert not world.ask("hardhat_dropTransaction", hashes[2])
    assert world.ask("evm_mine") == "0x0"
    assert world.ask("eth_getBlockByNumber", "latest", False)["transactions"] == hashes[:2]
    assert world.number("eth_getBalance", SOMEBODY) == 3


def test_dev_drops_all_transactions_and_pays_fees_to_the_chosen_coinbase(world):
    assert (world.ask("hardhat_getAutomine"), world.ask("evm_setAutomine", False)) == (True, True)
    world.ask("eth_sendTransaction", {"to": SOMEBODY, "value": "0x1"})
    world.ask("anvil_dropAllTransactions")
    assert world.ask("txpool_status") == {"pending": "0x0", "queued": "0x0"}
    world.ask("anvil_autoImpersonateAccount", True)
    world.ask("anvil_setCoinbase", SOMEBODY)
    world.ask("evm_setAutomine", True)
    receipt = world.send(**{"from": world.accounts[0]}, to=FACTORY, gas=hex(30_000), maxPriorityFeePerGas="0x2")
    assert world.number("eth_getBalance", SOMEBODY) == 2 * int(receipt["gasUsed"], 16)
    assert "insufficient funds" in world.send(**{"from": SOMEBODY}, to=FACTORY)


def test_dev_clock_can_be_advanced_and_set(world):
    def mined():
        world.ask("evm_mine")
        return int(world.ask("eth_getBlockByNumber", "latest", False)["timestamp"], 16)

    assert mined() == NOW + 1  # a block is always later than the one before
    assert world.ask("evm_increaseTime", 3_600) == 3_601  # the newest block is ahead of the clock
    assert mined() == NOW + 3_601
    assert world.ask("evm_setNextBlockTimestamp", hex(NOW + 10_000))
    world.seconds += 5
    assert [mined(), mined()] == [NOW + 10_000, NOW + 10_001]
    world.seconds += 60
    assert mined() == NOW + 10_060
    assert "is not after" in world.ask("evm_setNextBlockTimestamp", NOW)
    assert world.ask("hardhat_mine", "0x3", "0x3c")
    first, _, last = (int(world.ask("eth_getBlockByNumber", hex(n), False)["timestamp"], 16) for n in (6, 7, 8))
    assert last - first == 120
    assert world.ask("evm_mine", {"timestamp": NOW + 50_000, "blocks": 2}) == "0x0"
    assert world.ask("anvil_mine", "0x2", "0x0") is None  # viem's call when no interval is given
    assert (world.number("eth_blockNumber"), mined()) == (12, NOW + 50_004)


def test_dev_timestamp_interval_of_zero_stops_the_blocks_time(world):
    world.ask("anvil_setBlockTimestampInterval", 0)
    world.ask("anvil_mine", 60)
    assert int(world.ask("eth_getBlockByNumber", "latest", False)["timestamp"], 16) == NOW
    assert world.ask("anvil_removeBlockTimestampInterval") is True


def test_dev_block_timestamp_and_mining_intervals_can_be_set(world):
    world.ask("anvil_setBlockTimestampInterval", 12)
    world.ask("anvil_mine", 2)
    assert int(world.ask("eth_getBlockByNumber", "latest", False)["timestamp"], 16) == NOW + 24
    assert [world.ask("anvil_removeBlockTimestampInterval") for _ in range(2)] == [True, False]
    world.ask("evm_setIntervalMining", 5_000)  # milliseconds, as in Hardhat
    assert world.ask("anvil_getIntervalMining") == 5
    assert world.ask("evm_setIntervalMining", 12)
    assert world.ask("anvil_getAutomine") is False


def test_dev_reverts_to_any_snapshot_repeatedly(world):
    def balance():
        return world.number("eth_getBalance", SOMEBODY)

    first = world.ask("evm_snapshot")
    for value in range(3):
        world.send(to=SOMEBODY, value=hex(value + 1))
    world.ask("anvil_setBalance", SOMEBODY, 100)
    second = world.ask("evm_snapshot")
    for _ in range(2):
        lost = world.send(to=SOMEBODY, value="0x5")
        assert balance() == 105
        assert world.ask("evm_revert", second)
        assert (balance(), world.number("eth_blockNumber")) == (100, 3)  # the state edit is restored, too
        assert world.ask("eth_getTransactionByHash", lost["transactionHash"]) is None
    assert world.ask("evm_revert", first)
    assert (balance(), world.number("eth_blockNumber")) == (0, 0)
    assert world.ask("evm_revert", second) is False
    assert world.send(to=SOMEBODY, value="0x1")["blockNumber"] == "0x1"
    assert world.ask("hardhat_reset")
    assert world.number("eth_getTransactionCount", world.accounts[0]) == 0


def test_state_edits_apply_at_once_and_in_the_next_block(world):
    assert world.ask("hardhat_setCode", SOMEBODY, TELLER)
    for word in (41, 42):
        assert world.ask("hardhat_setStorageAt", SOMEBODY, "0x0", "0x" + word.to_bytes(32).hex())
        assert world.number("eth_call", {"to": SOMEBODY}) == word
    assert world.ask("evm_setAccountNonce", SOMEBODY, 7)
    assert world.number("eth_blockNumber") == 0
    world.ask("evm_mine")
    proven = world.ask("eth_getProof", SOMEBODY, ["0x0"], "latest")
    assert (proven["nonce"], proven["storageProof"][0]["value"]) == ("0x7", "0x2a")
    assert world.number("eth_call", {"to": SOMEBODY}) == 42
    world.ask("anvil_setStorageAt", SOMEBODY, 0, 43)
    world.ask("evm_mine")
    assert [world.number("eth_call", {"to": SOMEBODY}, block) for block in ("0x0", "0x1", "0x2")] == [42, 43, 43]


def test_revert_restores_blocks_with_their_state_edits():
    """Reverting to a snapshot brings back rolled-back blocks and the state edits that preceded them."""
    genesis = make_genesis(Plan(timestamp=NOW))
    chain = DevChain(genesis)
    chain.mine()
    chain.edit(b"\x5b" * 20, balance=5)
    chain.choose_random(b"\x5c" * 32)
    chain.mine()
    chain.mine()
    moment, head = chain.snapshot(), chain.head
    for _ in range(2):
        chain.go_back(2)
        chain.choose_random(b"\x5d" * 32)
        chain.mine()
        chain.chain.flush()
        assert read_account(chain.state, b"\x5b" * 20).balance == 0
        chain.revert(moment)
        assert (chain.head, read_account(chain.state, b"\x5b" * 20).balance) == (head, 5)
    again = DevChain(genesis, lambda genesis_hash: chain.store)
    assert (again.head, read_account(again.state, b"\x5b" * 20).balance) == (head, 5)


def test_block_mined_again_after_revert_has_no_later_edits(world):
    moment = world.ask("evm_snapshot")
    for _ in range(2):
        world.ask("evm_mine")
        assert world.number("eth_getBalance", SOMEBODY) == 0
        world.ask("anvil_setBalance", SOMEBODY, 5)
        world.ask("evm_revert", moment)


def test_trace_starts_from_the_edited_state(world):
    world.ask("anvil_setCode", SOMEBODY, TELLER)
    world.ask("anvil_setStorageAt", SOMEBODY, 0, 42)
    called = world.send(to=SOMEBODY)["transactionHash"]
    world.ask("evm_mine")
    assert int(world.ask("debug_traceTransaction", called, {"tracer": "callTracer"})["output"], 16) == 42


def test_the_base_fee_can_be_chosen_once_and_goes_on_from_there(world):
    assert world.ask("hardhat_setNextBlockBaseFeePerGas", hex(8 * 10**9))
    assert world.send(to=SOMEBODY, maxPriorityFeePerGas="0x0")["effectiveGasPrice"] == hex(8 * 10**9)
    world.ask("evm_mine")
    fee = int(world.ask("eth_getBlockByNumber", "latest", False)["baseFeePerGas"], 16)
    assert 7 * 10**9 <= fee < 7.01 * 10**9  # an eighth less after a block that was nearly empty


def test_dev_impersonates_accounts_and_contracts(world):
    address, _ = world.create("Token", "Cheese", "CHS")
    pay = {"from": address, "to": SOMEBODY, "value": "0x5"}
    assert "unknown account" in world.send(**pay)
    assert world.ask("hardhat_impersonateAccount", address)
    assert "insufficient funds" in world.send(**pay)
    world.ask("hardhat_setBalance", address, hex(ETHER))
    receipt = world.send(**pay)
    assert (receipt["status"], receipt["from"], world.number("eth_getBalance", SOMEBODY)) == ("0x1", address, 5)
    assert world.ask("eth_getTransactionByHash", receipt["transactionHash"])["from"] == address
    assert world.ask("hardhat_stopImpersonatingAccount", address)
    assert len(world.ask("eth_sendUnsignedTransaction", pay)) == 66
    assert "unknown account" in world.send(**pay)


@pytest.mark.slow
def test_signatures_are_those_that_wallets_make(world):
    """With eth-account as the wallet."""
    key, address = keys_of(world.dev.genesis)[0].secret, world.accounts[0]
    said = encode_defunct(b"for the cheese")
    signed = "0x" + Account.sign_message(said, key).signature.hex()
    assert world.ask("personal_sign", "0x" + said.body.hex(), address, "") == signed
    assert world.ask("eth_sign", address, "0x" + said.body.hex()) == signed
    fields = {"EIP712Domain": [{"name": "name", "type": "string"}], "Permit": [{"name": "value", "type": "uint256"}]}
    permit = {"types": fields, "primaryType": "Permit", "domain": {"name": "Cheese"}, "message": {"value": 5}}
    signed = "0x" + Account.sign_typed_data(key, full_message=permit).signature.hex()
    assert world.ask("eth_signTypedData_v4", address, permit) == signed
    assert world.ask("eth_signTypedData_v4", address, json.dumps(permit)) == signed
    assert "not valid EIP-712 typed data" in world.ask("eth_signTypedData_v4", address, "cheese")
    assert "unknown account" in world.ask("eth_sign", SOMEBODY, "0x00")


def test_a_transaction_can_be_signed_without_being_sent(world):
    signed = world.ask("eth_signTransaction", {"to": SOMEBODY, "value": "0x5", "type": 2})
    assert (signed["tx"]["nonce"], world.number("eth_blockNumber")) == ("0x0", 0)
    world.ask("eth_sendRawTransaction", signed["raw"])
    assert world.number("eth_getBalance", SOMEBODY) == 5


def test_an_account_may_run_the_code_of_a_contract(world):
    """EIP-7702: the account signs an authorisation for the contract and includes it in a transaction."""
    trusted = {"chainId": 31_337, "address": FACTORY, "nonce": 1}
    signed = Account.sign_authorization(trusted, keys_of(world.dev.genesis)[0].secret)
    numbers = {"chainId": 31_337, "nonce": 1, "yParity": signed.y_parity, "r": signed.r, "s": signed.s}
    permission = {"address": FACTORY, **{name: hex(number) for name, number in numbers.items()}}
    assert world.send(to=SOMEBODY, authorizationList=[permission])["type"] == "0x4"
    assert world.ask("eth_getCode", world.accounts[0], "latest") == "0xef0100" + FACTORY[2:].lower()


def test_raw_transaction_cannot_impersonate_an_account(world):
    victim = bytes.fromhex(world.accounts[1][2:])
    fields = {"chain_id": 31_337, "nonce": 0, "max_fee": 10**10, "max_priority_fee": 0, "gas": 21_000}
    raw = stamp(victim, **fields, to=victim, value=1, data=b"", access_list=())
    world.ask("eth_sendRawTransaction", "0x" + raw.hex())
    assert world.number("eth_getTransactionCount", world.accounts[1]) == 0


def test_create2_factory_is_predeployed(world):
    """Its caller sends a salt of 32 bytes, and code; the address follows from both (EIP-1014)."""
    data = "0x" + bytes(32).hex() + contract_called("Sieve").code.hex()
    made = world.ask("eth_call", {"to": FACTORY, "data": data})
    assert world.send(to=FACTORY, data=data)["status"] == "0x1"
    assert world.ask("eth_getCode", made, "latest") != "0x"


def test_multicall_is_predeployed(world):
    made, multicall = world.create("Multicall")
    assert world.ask("eth_getCode", MULTICALL, "latest") == world.ask("eth_getCode", made, "latest")
    question = [bytes.fromhex(MULTICALL[2:]), False, multicall.call("getChainId")]
    answer = world.ask("eth_call", {"to": MULTICALL, "data": "0x" + multicall.call("aggregate3", [question]).hex()})
    assert answer.endswith(hex(31_337)[2:])


def test_dumped_state_can_be_loaded_after_a_reset(world):
    address, token = world.create("Token", "Cheese", "CHS")
    world.send(to=address, data="0x" + token.call("mint", bytes.fromhex(SOMEBODY[2:]), 7).hex())
    packed = world.ask("anvil_dumpState")
    world.ask("anvil_reset")
    assert world.ask("eth_getCode", address, "latest") == "0x"
    assert world.ask("anvil_loadState", packed) is True
    assert world.number("eth_call", {"to": address, "data": "0x" + token.call("totalSupply").hex()}) == 7
    assert world.number("eth_getTransactionCount", world.accounts[0]) == 2
    assert "this is not a saved state" in world.ask("anvil_loadState", "0x1f8b00")
    assert "has format 3" in world.ask("anvil_loadState", "0x" + b'{"format": 3, "accounts": {}}'.hex())


def read(mined):
    """Return the printed text of a mined block."""
    return "".join(part.text for part in block_segments(mined))


@pytest.mark.slow
def test_dev_log_names_the_function_of_a_known_contract(world, capsys):
    address, token = world.create("Token", "Cheese", "CHS")
    for data in (token.call("mint", bytes.fromhex(SOMEBODY[2:]), 7), bytes.fromhex("deadbeef")):
        world.send(to=address, data="0x" + data.hex())
    screen = Screen()
    code = bytes.fromhex(world.ask("eth_getCode", address, "latest")[2:])
    screen.code_at = lambda at: code

    async def print_blocks():
        for mined in world.told:
            screen.block(mined)
        screen.catch_up()

    asyncio.run(print_blocks())
    said = capsys.readouterr().out
    assert "calls mint of 0x" in said
    assert "calls 0xdeadbeef of 0x" in said


def test_dev_log_shows_created_contracts_and_revert_reasons(world):
    address, token = world.create("Token", "Cheese", "CHS")
    data = "0x" + token.call("mint", bytes.fromhex(SOMEBODY[2:]), 7).hex()
    assert world.send(**{"from": world.accounts[1]}, to=address, data=data)["status"] == "0x0"
    created, failed = world.told
    said = read(created) + read(failed)
    assert "execution reverted: only the owner mints" in said
    assert address in said.lower()
    assert max(map(len, said.splitlines())) <= 80
    assert block_event(failed)["transactions"][0]["failure"] == "execution reverted: only the owner mints"


def test_dev_rolls_back_and_reorganises_the_newest_blocks(world):
    """As on a real network, transactions of the removed blocks are gone unless the new blocks include them."""
    world.send(to=SOMEBODY, value="0x1")
    lost, before = world.send(to=SOMEBODY, value="0x2"), world.ask("eth_getBlockByNumber", "0x2", False)["hash"]
    again = {"from": world.accounts[0], "to": SOMEBODY, "value": "0x7"}
    assert world.ask("anvil_reorg", 2, [[again, 1]]) is None
    assert world.ask("eth_getTransactionByHash", lost["transactionHash"]) is None
    assert world.ask("eth_getBlockByNumber", "0x2", False)["hash"] != before
    assert [world.number("eth_getBalance", SOMEBODY, block) for block in ("0x0", "0x1", "0x2")] == [0, 0, 7]
    assert world.ask("anvil_rollback", 1) is None
    assert (world.number("eth_blockNumber"), world.number("eth_getBalance", SOMEBODY)) == (1, 0)
    assert "this chain has mined only 1" in world.ask("anvil_rollback", 2)


def test_dev_sets_randomness_gas_limit_and_time_of_the_next_block(world):
    world.ask("anvil_setCode", SOMEBODY, "0x445f5260205ff3")  # returns PREVRANDAO
    word, gas = "0x" + "5c" * 32, 60_000_000
    assert world.ask("hardhat_setPrevRandao", word) is True
    assert world.ask("evm_setBlockGasLimit", hex(gas)) is True
    assert "accepted: an integer" in world.ask("evm_setBlockGasLimit", "0x5")
    (block,) = world.ask("anvil_mine_detailed")
    assert (block["mixHash"], block["gasLimit"], block["transactions"]) == (word, hex(gas), [])
    world.ask("anvil_mine")
    assert world.ask("eth_getBlockByNumber", "latest", False)["mixHash"] not in (word, "0x" + "00" * 32)
    assert 0 <= NOW + 500 - world.ask("evm_setTime", (NOW + 500) * 1_000) - NOW <= 5
    assert (world.ask("anvil_getIntervalMining"), world.ask("anvil_setIntervalMining", 9)) == (None, None)
    assert world.ask("anvil_getIntervalMining") == 9


def test_a_lower_gas_limit_is_for_blocks_to_come(world):
    sent = world.send(to=SOMEBODY, value="0x1")
    assert world.ask("evm_setBlockGasLimit", hex(1_000_000)) is True
    assert world.ask("eth_getTransactionByHash", sent["transactionHash"])["blockHash"] == sent["blockHash"]
    assert world.send(to=SOMEBODY, gas=hex(2_000_000)) == "exceeds block gas limit: gas 2000000, limit 1000000"
    again = DevChain(world.dev.genesis, lambda genesis_hash: world.dev.store, DevClock(lambda: NOW))
    assert again.head == world.dev.head


def test_dev_supports_free_gas_and_another_derivation_path():
    free = World(DevChain(make_genesis(Plan(timestamp=NOW, base_fee=0, path="m/44'/60'/1'/0"))))
    assert (free.number("eth_gasPrice"), free.accounts[0]) == (0, "0x8c8d35429f74ec245f8ef2f4fd1e551cff97d650")
    free.ask("anvil_impersonateAccount", SOMEBODY)
    assert free.send(**{"from": SOMEBODY}, to=FACTORY)["effectiveGasPrice"] == "0x0"
    free.close()


def test_a_chain_can_get_another_id_and_still_knows_what_was_signed_before(world):
    old = world.send(to=SOMEBODY, value="0x1")
    assert world.ask("anvil_setChainId", "0x5") is None
    new = world.send(to=SOMEBODY, value="0x1")
    assert (world.number("eth_chainId"), world.ask("anvil_nodeInfo")["environment"]["chainId"]) == (5, 5)
    again = DevView(DevChain(world.dev.genesis, lambda genesis_hash: world.dev.store))
    for receipt, chain_id in ((old, "0x7a69"), (new, "0x5")):
        assert world.ask("eth_getTransactionByHash", receipt["transactionHash"])["chainId"] == chain_id
        assert again.locate(bytes.fromhex(receipt["transactionHash"][2:])) is not None
    assert again.chain_id == 5
    world.ask("hardhat_setMinGasPrice", hex(ETHER))
    assert "transaction underpriced" in world.send(to=SOMEBODY, value="0x1")


def test_dev_reopens_after_a_chain_id_change_with_the_old_id_in_storage(world):
    world.ask("anvil_setCode", SOMEBODY, "0x465f55")  # keeps the chain's id in slot 0
    world.send(to=SOMEBODY)
    world.ask("anvil_setChainId", 5)
    again = DevChain(world.dev.genesis, lambda genesis_hash: world.dev.store, DevClock(lambda: NOW))
    assert again.ledger.slot(bytes.fromhex(SOMEBODY[2:]), 0, again.state) == 31_337


def test_dev_sets_erc20_balances_and_allowances(world):
    address, token = world.create("Token", "Cheese", "CHS")
    owner, spender = SOMEBODY, world.accounts[1]

    def ask(name, *who):
        addresses = [bytes.fromhex(each[2:]) for each in who]
        return world.number("eth_call", {"to": address, "data": "0x" + token.call(name, *addresses).hex()})

    assert world.ask("anvil_dealERC20", owner, address, "0x64") is None
    assert world.ask("anvil_setERC20Allowance", owner, spender, address, 30) is None
    assert (ask("balanceOf", owner), ask("allowance", owner, spender)) == (100, 30)
    assert "not an ordinary ERC-20 token" in world.ask("anvil_dealERC20", owner, SOMEBODY, 1)


def test_console_log_is_printed_with_its_transaction(world):
    """The contract forwards a compiled `console.log("%s has %d", who, 7)`. Control characters are escaped."""
    console = "000000000000000000636f6e736f6c652e6c6f67"
    world.ask("anvil_setCode", SOMEBODY, "0x365f5f375f5f365f73" + console + "5afa00")
    for types, values in (
        ("string,address,uint256", ("%s has %d", b"\x5b" * 20, 7)),
        ("string,bool", ("\x1b[2J", True)),
    ):
        data = keccak256(f"log({types})".encode())[:4] + encode(types.split(","), values)
        world.send(to=SOMEBODY, data="0x" + data.hex())
    said = "".join(map(read, world.told))
    assert f"{SOMEBODY} has 7" in said.lower()
    assert "\\x1b[2J true" in said
    assert block_event(world.told[-1])["transactions"][0]["console"] == ["\x1b[2J true"]


def test_console_log_is_printed_once_for_an_estimate_and_a_call(world):
    said = []
    world.backend.on_console_log = said.append
    world.ask("anvil_setCode", SOMEBODY, "0x365f5f375f5f365f73000000000000000000636f6e736f6c652e6c6f675afa00")
    data = "0x" + (keccak256(b"log(uint256)")[:4] + encode(["uint256"], [7])).hex()
    for method in ("eth_estimateGas", "eth_call"):
        assert world.ask(method, {"to": SOMEBODY, "data": data}).startswith("0x")
    assert said == [["7"]]


def test_reopened_chain_keeps_state_edits_and_clock():
    clock, genesis = DevClock(lambda: NOW), make_genesis(Plan(timestamp=NOW))
    first = DevChain(genesis, clock=clock)
    first.mine()
    first.edit(b"\x5b" * 20, balance=5)
    first.move_clock(100)
    again = World(DevChain(genesis, lambda genesis_hash: first.store, DevClock(lambda: NOW)))
    assert again.number("eth_getBalance", SOMEBODY) == 5
    again.ask("evm_mine")
    assert int(again.ask("eth_getBlockByNumber", "latest", False)["timestamp"], 16) == NOW + 100
    again.close()


def test_estimate_without_a_block_suffices_in_the_next_one(world):
    # TIMESTAMP into slot 0: a slot that changes costs more than one that gets the value which it has.
    world.ask("anvil_setCode", SOMEBODY, "0x425f5500")
    for automine in (True, False):
        world.ask("evm_setAutomine", automine)
        world.send(to=SOMEBODY)
        world.ask("evm_mine")
        asked = {"from": world.accounts[0], "to": SOMEBODY}
        gas = world.ask("eth_estimateGas", asked)
        assert world.ask("eth_fillTransaction", asked)["tx"]["gas"] == gas
        assert int(gas, 16) > 23_000
        sent = world.ask("eth_sendTransaction", {**asked, "gas": gas})
        world.ask("evm_mine")
        assert world.ask("eth_getTransactionReceipt", sent)["status"] == "0x1"


def test_pending_block_shows_each_state_edit_at_once(world):
    world.ask("anvil_setBlockTimestampInterval", 12)  # the next block has the same time and hash whatever changes
    assert world.number("eth_getBalance", SOMEBODY, "pending") == 0
    for balance in (5, 6):
        world.ask("anvil_setBalance", SOMEBODY, balance)
        assert world.number("eth_getBalance", SOMEBODY, "pending") == balance
    world.ask("evm_setNextBlockTimestamp", NOW + 500)
    assert int(world.ask("eth_getBlockByNumber", "pending", False)["timestamp"], 16) == NOW + 500


def test_a_dump_has_all_that_anvil_requires(world):
    """Anvil 1.7 refuses a state without one of these fields, and a word that has not 32 bytes."""
    world.ask("anvil_setStorageAt", SOMEBODY, "0x1", f"0x{42:064x}")
    dump = json.loads(gzip.decompress(bytes.fromhex(world.ask("anvil_dumpState")[2:])))
    assert dump.keys() >= {"accounts", "block", "best_block_number"}
    for account in dump["accounts"].values():
        assert account.keys() >= {"balance", "nonce", "code", "storage"}
        assert all(len(each) == 66 for pair in account["storage"].items() for each in pair)


def test_reset_of_a_long_chain_begins_another_one_with_the_same_settings(world, monkeypatch):
    monkeypatch.setattr("raclette.dev.info_methods.WAY_BACK_MAX", 2)
    genesis = world.ask("eth_getBlockByNumber", "0x0", False)["hash"]
    world.ask("evm_setBlockGasLimit", 5_000_000)
    world.send(to=SOMEBODY, value="0x5")
    world.ask("anvil_mine", 3)
    before = world.dev
    assert world.ask("anvil_reset") is None
    assert world.backend.dev is not before
    assert world.ask("eth_getBlockByNumber", "latest", False)["hash"] == genesis
    assert world.number("eth_getBalance", SOMEBODY) == 0
    assert world.ask("eth_getBlockByNumber", "pending", False)["gasLimit"] == hex(5_000_000)
    assert world.send(to=SOMEBODY, value="0x5")["blockNumber"] == "0x1"
