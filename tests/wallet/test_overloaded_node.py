"""Tests of the client at a node that sheds load."""

import asyncio

import pytest

from raclette.primitives.errors import OVERLOADED
from raclette.primitives.hashing import keccak256
from raclette.wallet import client as client_module
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.rpc_retries import REFUSAL, SEND, is_refusal

HASH = "0x" + keccak256(b"\x01").hex()


def send(monkeypatch, *refusals: str) -> str:
    """Send a transaction to a node that first answers with these refusals."""
    monkeypatch.setattr(client_module, "OVERLOAD_PAUSES_S", (0, 0))
    errors = ({"error": {"code": REFUSAL, "message": text, "data": {"reason": "pool-full"}}} for text in refusals)

    async def exchange(self, body, tries_max):
        return next(errors, {"result": HASH}), 1

    async def call() -> str:
        async with RpcClient("127.0.0.1") as client:
            return await client.call(SEND, "0x01")

    monkeypatch.setattr(RpcClient, "_exchange", exchange)
    return asyncio.run(call())


def test_transaction_is_sent_again_until_the_node_has_room(monkeypatch):
    assert send(monkeypatch, OVERLOADED, OVERLOADED) == HASH


@pytest.mark.parametrize("refusals", [[OVERLOADED] * 3, ["txpool is full"]])
def test_lasting_overload_and_other_refusals_reach_the_caller(monkeypatch, refusals):
    with pytest.raises(RpcError, match="txpool is full") as raised:
        send(monkeypatch, *refusals)
    assert is_refusal(raised.value)
