"""Tests of nonce selection when several programs send from one account concurrently."""

import asyncio
from typing import Any

import pytest

from raclette.wallet.operations import NONCE_TRIES, send_next
from raclette.wallet.rpc_errors import RpcError

SENDER = bytes(20)


class SlowNode:
    """Fake node that refuses used nonces with `words`. It answers only after reading all concurrent requests."""

    def __init__(self, words: str) -> None:
        self.words = words
        self.taken: list[str] = []

    async def call(self, method: str, *parameters: Any) -> Any:
        await asyncio.sleep(0)
        if method == "eth_getTransactionCount":
            found = hex(len(self.taken))
            await asyncio.sleep(0)
            return found
        (raw,) = parameters
        if int(raw, 16) != len(self.taken):
            raise RpcError(-32000, self.words)
        self.taken.append(raw)
        return "0x" + raw[2:].zfill(64)


@pytest.mark.parametrize(
    "words", ["nonce too low: next nonce 1, tx nonce 0", "already known", "replacement transaction underpriced"]
)
def test_each_of_several_senders_gets_a_nonce(words: str) -> None:
    node = SlowNode(words)

    async def story() -> list[dict[str, Any]]:
        senders = (send_next(node, SENDER, lambda nonce: bytes([nonce])) for _ in range(6))  # type: ignore[arg-type]
        return await asyncio.gather(*senders)

    sent = asyncio.run(story())
    assert sorted(one["nonce"] for one in sent) == list(range(6))
    assert len({one["hash"] for one in sent}) == len(node.taken) == 6


@pytest.mark.parametrize(("words", "tries"), [("insufficient funds", 1), ("nonce too low", NONCE_TRIES)])
def test_send_next_raises_if_a_new_nonce_does_not_help(words: str, tries: int) -> None:
    node, signed = SlowNode(words), []

    def sign(nonce: int) -> bytes:
        signed.append(nonce)
        return b"\xff"

    with pytest.raises(RpcError, match=words):
        asyncio.run(send_next(node, SENDER, sign))  # type: ignore[arg-type]
    assert len(signed) == tries
