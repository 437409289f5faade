"""Tests of the `pending` block, the txpool methods, and other RPC methods about unconfirmed transactions."""

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from rpc_world import BASE_FEE, MINER, World
from test_json_rpc import call, post, transfer
from waiting import eventually
from websockets.asyncio.client import connect

from raclette.chain.block import BLOCK_BYTES_MAX
from raclette.chain.presets import sample_key
from raclette.chain.receipt import Log, Receipt
from raclette.node.view import SyncProgress
from raclette.primitives.keys import checksum_address
from raclette.rpc import feed
from raclette.rpc.logs import encode_receipt
from raclette.rpc.lookup import Lookup
from raclette.rpc.pending import _candidates

ALICE, BOB = (checksum_address(sample_key(index).address) for index in range(2))


def test_pending_is_the_block_that_would_come_next(world: World) -> None:
    world.mine()
    before = int(call(world, "eth_getBalance", BOB), 16)
    sent = [call(world, "eth_sendRawTransaction", transfer(0, nonce, value=5)) for nonce in (0, 1, 3)]
    block = call(world, "eth_getBlockByNumber", "pending", True)
    assert (block["number"], block["hash"], block["miner"], block["nonce"]) == ("0x2", None, None, None)
    assert block["parentHash"] == call(world, "eth_getBlockByNumber", "latest", False)["hash"]
    assert [each["hash"] for each in block["transactions"]] == sent[:2]
    assert call(world, "eth_getHeaderByNumber", "pending")["hash"] is None
    assert int(call(world, "eth_getBalance", BOB, "pending"), 16) == before + 10
    assert int(call(world, "eth_getBalance", BOB, "latest"), 16) == before
    assert call(world, "eth_getTransactionCount", ALICE, "pending") == "0x2"
    assert [each["status"] for each in call(world, "eth_getBlockReceipts", "pending")] == ["0x1", "0x1"]
    assert call(world, "eth_getTransactionByBlockNumberAndIndex", "pending", "0x1")["hash"] == sent[1]
    world.mine()
    assert call(world, "eth_getBlockByNumber", "pending", False)["transactions"] == []
    assert call(world, "eth_getBlockTransactionCountByNumber", {"blockNumber": "pending"}) == "0x0"


def test_pending_block_takes_no_more_bytes_than_a_block_may_have() -> None:
    third = SimpleNamespace(size=BLOCK_BYTES_MAX // 3)
    assert len(_candidates([third] * 5)) == 3  # type: ignore[list-item]


def test_the_pending_block_is_made_once_however_many_ask_and_again_when_more_waits(world: World, monkeypatch) -> None:
    monkeypatch.setattr("raclette.rpc.pending.CHEAP_S", 3_600)  # an expensive block would be reused
    made = []
    ledger, execute = world.backend.ledger, world.backend.ledger.execute

    def count(*arguments, **options):
        made.append(1)
        return execute(*arguments, **options)

    ledger.execute = count
    questions = [
        {"jsonrpc": "2.0", "id": number, "method": "eth_getBalance", "params": [BOB, "pending"]} for number in range(9)
    ]
    assert len({answer["result"] for answer in post(world, questions)}) == 1
    assert len(made) == 1
    call(world, "eth_sendRawTransaction", transfer(0, 0))
    post(world, questions)
    assert len(made) == 2


def test_reused_pending_block_is_never_behind_the_head(world: World, monkeypatch) -> None:
    monkeypatch.setattr("raclette.rpc.pending.CHEAP_S", -1)
    monkeypatch.setattr("raclette.rpc.pending.REUSE_FACTOR", 10**9)
    before = int(call(world, "eth_getBalance", BOB, "pending"), 16)
    call(world, "eth_sendRawTransaction", transfer(0, 0, value=5))
    assert int(call(world, "eth_getBalance", BOB, "pending"), 16) == before
    world.mine()
    assert int(call(world, "eth_getBalance", BOB, "pending"), 16) == before + 5


def test_send_sync_returns_the_receipt_or_the_hash_on_timeout(world: World) -> None:
    with ThreadPoolExecutor(1) as someone:
        waiting = someone.submit(call, world, "eth_sendRawTransactionSync", transfer(0, 0), 20_000)
        eventually(lambda: call(world, "txpool_status")["pending"] != "0x0", "the transaction is pooled")
        world.mine()
        assert waiting.result()["blockNumber"] == "0x1"
    body = {"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransactionSync", "params": [transfer(0, 1), "0x1"]}
    error = post(world, body)["error"]
    assert (error["code"], call(world, "eth_getTransactionByHash", error["data"])["nonce"]) == (4, "0x1")


def test_the_pool_is_shown_by_sender_and_nonce_with_what_waits_for_others(world: World) -> None:
    sent = {nonce: call(world, "eth_sendRawTransaction", transfer(0, nonce)) for nonce in (0, 1, 3)}
    content = call(world, "txpool_content")
    assert {nonce: each["hash"] for nonce, each in content["pending"][ALICE].items()} == {"0": sent[0], "1": sent[1]}
    assert content["queued"][ALICE]["3"]["hash"] == sent[3]
    assert call(world, "txpool_contentFrom", ALICE) == {sort: found[ALICE] for sort, found in content.items()}
    assert call(world, "txpool_contentFrom", BOB) == {"pending": {}, "queued": {}}
    line = f"{BOB}: 1 wei + {int(content['queued'][ALICE]['3']['gas'], 16)} gas × {BASE_FEE} wei"
    assert call(world, "txpool_inspect")["queued"] == {ALICE: {"3": line}}
    assert [each["hash"] for each in call(world, "eth_pendingTransactions")] == [sent[0], sent[1]]


def test_a_transaction_is_filled_in_and_needs_only_a_signature(world: World) -> None:
    call(world, "eth_sendRawTransaction", transfer(0, 0))
    filled = call(world, "eth_fillTransaction", {"from": ALICE, "to": BOB, "value": "0x1"})
    told = {name: filled["tx"][name] for name in ("type", "nonce", "gas", "maxFeePerGas", "maxPriorityFeePerGas")}
    assert told == {
        "type": "0x2",
        "nonce": "0x1",
        "gas": "0x5208",
        "maxFeePerGas": "0x7",
        "maxPriorityFeePerGas": "0x0",
    }
    assert filled["raw"].startswith("0x02")
    older = call(world, "eth_fillTransaction", {"from": ALICE, "to": BOB, "gasPrice": "0x9", "nonce": "0x5"})["tx"]
    assert (older["type"], older["gasPrice"], older["nonce"]) == ("0x0", "0x9", "0x5")
    assert "without any data" in call(world, "eth_fillTransaction", {"from": ALICE})["message"]


def test_eth_capabilities_reports_the_oldest_available_blocks(world: World) -> None:
    found = call(world, "eth_capabilities")
    assert found["head"]["number"] == "0x0"
    assert found["state"] == found["blocks"] == {"disabled": False, "oldestBlock": "0x0"}
    world.backend.oldest_state = 1
    world.mine()
    world.mine()
    assert call(world, "eth_capabilities")["stateproofs"] == {
        "disabled": False,
        "oldestBlock": "0x1",
        "deleteStrategy": {"type": "window", "retentionBlocks": "0x1"},
    }


def test_syncing_subscription_reports_start_and_end(world: World, monkeypatch) -> None:
    monkeypatch.setattr(feed, "SYNCING_POLL_S", 0.01)

    async def run() -> None:
        async with connect(world.ws_url) as client:
            await client.send(json.dumps({"jsonrpc": "2.0", "id": 1, "method": "eth_subscribe", "params": ["syncing"]}))
            subscription = json.loads(await client.recv())["result"]

            async def told():
                said = json.loads(await asyncio.wait_for(client.recv(), 10))["params"]
                assert said["subscription"] == subscription
                return said["result"]

            assert await told() is False
            world.backend.progress = SyncProgress(1, 5, 9)
            status = {"startingBlock": "0x1", "currentBlock": "0x5", "highestBlock": "0x9"}
            assert await told() == {"syncing": True, "status": status}
            world.backend.progress = None
            assert await told() is False

    asyncio.run(run())


def test_a_receipt_of_many_logs_is_written_beside_the_event_loop(world: World) -> None:
    call(world, "eth_sendRawTransaction", transfer(0, 0))
    block = world.mine()
    transaction = world.backend.ledger.decode(block.transactions[0])
    lookup, elsewhere = Lookup(), []

    async def count(work):
        elsewhere.append(work)
        return work()

    lookup.run_in_helper = count
    for logs, beside in ((10, 0), (1_000, 1)):
        receipts = [Receipt(True, 21_000, 2, (Log(MINER, (bytes(32),), b"!"),) * logs)]
        shown = json.loads(asyncio.run(encode_receipt(lookup, transaction, block, receipts, 0, 4)))
        assert [log["logIndex"] for log in shown["logs"]] == [hex(place) for place in range(4, 4 + logs)]
        assert len(elsewhere) == beside
    lookup.close()
