"""Test that the address index and the scan of all blocks find the same memos."""

import httpx
from rpc_world import BASE_FEE, CHAIN_ID

from raclette.chain.genesis import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.primitives.sealed_memos import seal
from raclette.rpc.methods import raclette


def test_index_gives_the_memos_of_the_scan_in_pages_without_reading_others(world, monkeypatch):
    def call(method, *params):
        return httpx.post(world.url, json={"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).json()[
            "result"
        ]

    def inbox():
        found, start = [], "0x0"
        while start is not None:
            page = call("raclette_memos", f"0x{sample_key(0).address.hex()}", start)
            found, start = found + page["memos"], page["nextBlock"]
        return found

    for nonce in range(3):
        for sender in range(3):
            key, to = sample_key(sender), sample_key((sender + nonce) % 3)
            data = seal(b"bill", key=key, receiver_key=to.public_key, chain_id=CHAIN_ID, nonce=nonce)
            raw = sign_transaction(key, chain_id=CHAIN_ID, nonce=nonce, to=to.address, data=data, max_fee=BASE_FEE)
            call("eth_sendRawTransaction", f"0x{raw.hex()}")
        world.mine()
    monkeypatch.setattr(raclette, "MEMOS_MAX", 1)
    with monkeypatch.context() as without:
        without.setattr(world.backend, "index", None)
        scanned = inbox()
    monkeypatch.delattr(raclette, "_memos_in_block")
    assert (len(scanned), inbox()) == (5, scanned)
