"""Tests of the RPC methods for block explorers, called as Otterscan does (with JSON numbers), also after a revert."""

import pytest

from raclette.chain.header import ZERO_ADDRESS
from raclette.lab.ethereum.assembly import assemble
from raclette.ledgers.evm.contracts import contract_called
from raclette.primitives.hashing import keccak256

SINGLE = keccak256(b"TransferSingle(address,address,address,uint256,uint256)")
SOMEBODY = "0x" + "51" * 20
INDEX = "this node has no address index: set index = true under [node] in node.toml"


@pytest.fixture
def token(world):
    """A token of which the first account mints 100 and transfers 7, in blocks 1 to 3."""
    address, interface = world.create("Token", "Cheese", "CHZ")
    for name, arguments in (("mint", (world.accounts[0], 100)), ("transfer", (SOMEBODY, 7))):
        assert world.send(to=address, data=say(interface, name, *arguments))["status"] == "0x1"
    return address


def say(interface, name, *arguments):
    values = (bytes.fromhex(each[2:]) if isinstance(each, str) else each for each in arguments)
    return "0x" + interface.call(name, *values).hex()


def hashes(page):
    return [each["hash"] for each in page["txs"]]


def test_otterscan_block_details_and_transactions(world, token):
    assert world.ask("ots_getApiLevel") == 8
    assert world.ask("erigon_getHeaderByNumber", 3)["number"] == "0x3"
    assert world.ask("erigon_getHeaderByNumber", 9) == "block header not found: 9"
    details = world.ask("ots_getBlockDetails", 3)
    block, issuance, fees = details["block"], details["issuance"], int(details["totalFees"], 16)
    assert (block["transactionCount"], block["totalDifficulty"], block["logsBloom"], issuance) == (1, "0x4", None, {})
    assert "transactions" not in block
    receipt = world.ask("eth_getBlockReceipts", "0x3")[0]
    assert fees == int(receipt["gasUsed"], 16) * int(receipt["effectiveGasPrice"], 16)
    assert world.ask("ots_getBlockDetailsByHash", block["hash"]) == details
    assert world.ask("ots_getBlockDetails", 9) is None
    # Up and down from the last one.
    assert [world.ask("ots_getBlockDetails", number)["block"]["totalDifficulty"] for number in (2, 0, 3)] == [
        "0x3",
        "0x1",
        "0x4",
    ]
    page = world.ask("ots_getBlockTransactions", 3, 0, 25)
    (transaction,), (short,) = page["fullblock"]["transactions"], page["receipts"]
    assert (transaction["input"], short["logs"], short["logsBloom"]) == ("0xa9059cbb", None, None)
    assert world.ask("ots_getBlockTransactions", 3, 1, 25)["receipts"] == []


def test_account_transactions_are_paged_in_both_directions(world, token):
    for _ in range(4):
        world.send(to=SOMEBODY, value="0x1")  # blocks 4 to 7
    everything = world.ask("ots_searchTransactionsBefore", SOMEBODY, 0, 25)
    assert (everything["firstPage"], everything["lastPage"], len(everything["txs"])) == (True, True, 4)
    assert [receipt["blockNumber"] for receipt in everything["receipts"]] == ["0x7", "0x6", "0x5", "0x4"]
    assert everything["receipts"][0]["timestamp"] == int(everything["txs"][0]["blockTimestamp"], 16)
    older = world.ask("ots_searchTransactionsBefore", SOMEBODY, 6, 1)
    assert (hashes(older), older["firstPage"], older["lastPage"]) == (hashes(everything)[2:3], False, False)
    oldest = world.ask("ots_searchTransactionsAfter", SOMEBODY, 0, 2)
    assert (hashes(oldest), oldest["firstPage"], oldest["lastPage"]) == (hashes(everything)[2:], False, True)
    newer = world.ask("ots_searchTransactionsAfter", SOMEBODY, 5, 2)
    assert (hashes(newer), newer["firstPage"], newer["lastPage"]) == (hashes(everything)[:2], True, False)
    first = world.ask("raclette_transactionsOf", SOMEBODY, None, 3)
    second = world.ask("raclette_transactionsOf", SOMEBODY, first["next"], 3)
    assert [each["hash"] for each in first["transactions"] + second["transactions"]] == hashes(everything)
    assert second["next"] is None
    for nonce, number in ((0, 1), (2, 3), (6, 7)):
        wanted = world.ask("eth_getTransactionByBlockNumberAndIndex", hex(number), "0x0")["hash"]
        assert world.ask("ots_getTransactionBySenderAndNonce", world.accounts[0], nonce) == wanted
    assert world.ask("ots_getTransactionBySenderAndNonce", world.accounts[0], 7) is None


def test_token_transfers_and_holders_are_listed(world, token):
    moved = world.ask("raclette_tokenTransfers", token)["transfers"]
    assert [(each["from"], each["to"], each["value"]) for each in moved] == [
        (world.accounts[0], SOMEBODY, "0x7"),
        ("0x" + ZERO_ADDRESS.hex(), world.accounts[0], "0x64"),
    ]
    assert {each["standard"] for each in moved} == {"ERC-20"}
    assert world.ask("raclette_tokenTransfersOf", SOMEBODY)["transfers"] == moved[:1]
    assert world.ask("raclette_tokensOf", SOMEBODY) == {
        "tokens": [{"token": token, "id": None, "balance": "0x7"}],
        "next": None,
    }
    first = world.ask("raclette_holdersOf", token, None, 1)
    second = world.ask("raclette_holdersOf", token, first["next"], 1)
    assert {each["holder"]: each["balance"] for each in first["holders"] + second["holders"]} == {
        SOMEBODY: "0x7",
        world.accounts[0]: "0x5d",
    }


def test_a_contract_with_several_kinds_of_tokens(world):
    """ERC-1155. On each call the contract logs a mint of five tokens of id 7, and returns a balance of nine."""
    holder = world.accounts[3]
    told = f"{int(holder, 16)} 0 0 {int.from_bytes(SINGLE)} 64 0 LOG4"
    code = assemble(f"7 0 MSTORE 5 32 MSTORE {told} 9 0 MSTORE 32 0 RETURN")
    world.ask("anvil_setCode", SOMEBODY, "0x" + code.hex())
    world.send(to=SOMEBODY)
    (moved,) = world.ask("raclette_tokenTransfers", SOMEBODY)["transfers"]
    assert (moved["standard"], moved["id"], moved["value"], moved["to"]) == ("ERC-1155", "0x7", "0x5", holder)
    for method, whom, name, other in (
        ("tokensOf", holder, "token", SOMEBODY),
        ("holdersOf", SOMEBODY, "holder", holder),
    ):
        (row,) = world.ask(f"raclette_{method}", whom)[f"{name}s"]
        assert row == {name: other, "id": "0x7", "balance": "0x9"}


def test_otterscan_contract_creator_and_internal_operations(world, token):
    made = world.ask("ots_getContractCreator", token)
    assert made["creator"] == world.accounts[0]
    assert world.ask("eth_getTransactionReceipt", made["hash"])["contractAddress"] == token
    assert world.ask("ots_getContractCreator", SOMEBODY) is None
    assert [world.ask("ots_hasCode", who, "latest") for who in (token, SOMEBODY)] == [True, False]
    # PUSH 5 bytes that return one byte of code; CREATE with the money that came.
    world.ask("anvil_setCode", SOMEBODY, "0x" + "6460016000f3" + "5f52" + "6005601b34f0" + "00")
    sent = world.send(to=SOMEBODY, value="0x3")["transactionHash"]
    ((operation),) = world.ask("ots_getInternalOperations", sent)
    child = operation.pop("to")
    assert operation == {"type": 2, "from": SOMEBODY, "value": "0x3"}
    assert world.ask("ots_getContractCreator", child) == {"hash": sent, "creator": SOMEBODY}
    assert hashes(world.ask("ots_searchTransactionsBefore", child, 0, 25)) == [sent]
    calls = world.ask("ots_traceTransaction", sent)
    assert [(call["type"], call["depth"], call["to"], call["value"]) for call in calls] == [
        ("CALL", 0, SOMEBODY, "0x3"),
        ("CREATE", 1, child, "0x3"),
    ]
    assert world.ask("ots_getTransactionError", sent) == "0x"


def test_why_a_transaction_failed(world, token):
    interface = contract_called("Token").interface
    data = say(interface, "transfer", SOMEBODY, 1)
    failed = world.ask("eth_sendTransaction", {"to": token, "from": world.accounts[1], "gas": "0x186a0", "data": data})
    told = world.ask("ots_getTransactionError", failed)
    assert told.startswith("0x08c379a0")
    assert b"more than there is" in bytes.fromhex(told[2:])


def test_index_omits_reverted_transactions(world, token):
    moment = world.ask("evm_snapshot")
    gone = world.send(to=SOMEBODY, value="0x1")["transactionHash"]
    assert gone in hashes(world.ask("ots_searchTransactionsBefore", SOMEBODY, 0, 25))
    assert world.ask("evm_revert", moment)
    assert hashes(world.ask("ots_searchTransactionsBefore", SOMEBODY, 0, 25)) == []
    world.send(to=world.accounts[1], value="0x1")  # at the same place
    assert hashes(world.ask("ots_searchTransactionsBefore", SOMEBODY, 0, 25)) == []
    assert len(hashes(world.ask("ots_searchTransactionsBefore", world.accounts[1], 0, 25))) == 1


def test_index_far_behind_the_head_reports_its_progress(world):
    world.backend.index.on_demand = False
    world.ask("anvil_mine", 150)
    said = world.ask("ots_searchTransactionsBefore", SOMEBODY, 0, 25)
    assert said == "the index is still being built: it has 0 of 151 blocks"
    world.backend.index.on_demand = True
    assert world.ask("ots_searchTransactionsBefore", SOMEBODY, 0, 25)["txs"] == []


def test_missing_index_error_names_the_setting(world):
    world.backend.index = None
    for method in ("ots_searchTransactionsBefore", "ots_searchTransactionsAfter"):
        assert world.ask(method, SOMEBODY, 0, 25) == INDEX
    assert world.ask("raclette_tokensOf", SOMEBODY) == INDEX
    assert "max allowed page size" in world.ask("ots_searchTransactionsBefore", SOMEBODY, 0, 1_000)


def test_newest_logs_come_first(world, token):
    found = world.ask("erigon_getLatestLogs", {"address": token}, {"logCount": 5})
    assert [log["blockNumber"] for log in found] == ["0x3", "0x2"]
    assert world.ask("erigon_getLatestLogs", {"address": token}) == found[:1]
    assert world.ask("parity_pendingTransactions") == []
