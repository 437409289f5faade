"""Tests of nonce selection when several programs send from one account concurrently."""

import asyncio
from typing import Any

import pytest

from raclette.wallet.operations import NONCE_TRIES, send_next
from raclette.wallet.rpc_errors import RpcError

SENDER = bytes(20)


class ContestedNode:
    """Fake node at which a rival takes the nonce of the first `rivals` submissions, in a final block."""

    def __init__(self, words: str, rivals: int) -> None:
        self.words, self.rivals = words, rivals
        self.nonce = 0

    async def call(self, method: str, *parameters: Any) -> Any:
        await asyncio.sleep(0)
        if method == "eth_getTransactionCount":
            return hex(self.nonce)
        if method == "raclette_status":
            return {"finalized": {"number": self.nonce}}
        if method == "eth_sendRawTransaction":
            self.nonce += 1
            if self.nonce <= self.rivals:
                raise RpcError(-32000, self.words)
        return None

    async def batch(self, calls: list[tuple[str, list[Any]]]) -> list[Any]:
        return [await self.call(method, *parameters) for method, parameters in calls]


@pytest.mark.parametrize(
    "words", ["nonce too low: next nonce 1, tx nonce 0", "already known", "replacement transaction underpriced"]
)
def test_each_of_several_senders_gets_a_nonce(words: str) -> None:
    node = ContestedNode(words, 2)

    async def story() -> list[dict[str, Any]]:
        senders = (send_next(node, SENDER, lambda nonce: bytes([nonce])) for _ in range(6))  # type: ignore[arg-type]
        return await asyncio.gather(*senders)

    sent = asyncio.run(story())
    assert sorted(one["nonce"] for one in sent) == list(range(2, 8))
    assert len({one["hash"] for one in sent}) == 6


@pytest.mark.parametrize(("words", "tries"), [("insufficient funds", 1), ("nonce too low", NONCE_TRIES)])
def test_send_next_raises_if_a_new_nonce_does_not_help(words: str, tries: int) -> None:
    node, signed = ContestedNode(words, NONCE_TRIES), []

    def sign(nonce: int) -> bytes:
        signed.append(nonce)
        return b"\xff"

    with pytest.raises(RpcError, match=words):
        asyncio.run(send_next(node, SENDER, sign))  # type: ignore[arg-type]
    assert len(signed) == tries
