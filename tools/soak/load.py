"""Clients that send transfers to random nodes, and observers of the blocks that each node calls final."""

import asyncio
import time
from contextlib import suppress
from itertools import pairwise
from random import Random

from websockets.exceptions import WebSocketException

from raclette.chain.genesis import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.primitives.hashing import keccak256
from raclette.wallet.client import RpcError, Unreachable
from soak.audit import History, Transfer
from soak.network import PATIENCE_S, Network, Node

SENDERS = 10
# Transfers of one sender that are not final yet.
WINDOW = 32
# A client gives up on a node after this, and sends the same transfer to another.
ANSWER_S = 3.0
# Interval of an observer's questions, and so the resolution of all measured times.
LOOK_S = 0.1
ALLOC = {"0x" + sample_key(index).address.hex(): {"balance": str(10**21)} for index in range(SENDERS)}


class Load:
    """`rate` transfers a second. An acknowledged transfer is never sent again: from then on the network owes it."""

    def __init__(self, network: Network, rate: float, seed: int) -> None:
        self.history = History()
        self._network, self._rate, self._random = network, rate, Random(seed)
        # Hash -> when a node first showed the transfer in a final block.
        self._final_at: dict[str, float] = {}
        # Hash -> the node whose answer a sender awaits.
        self._asking: dict[str, str] = {}
        self._is_stopping = False

    async def send(self) -> None:
        """Run the senders until `settle`."""
        chain_id = int(await self._network.running[0].client.call("eth_chainId"), 16)
        await asyncio.gather(*(self._send(index, chain_id) for index in range(SENDERS)))

    async def _send(self, index: int, chain_id: int) -> None:
        key, receiver, sent = sample_key(index), keccak256(bytes([index]))[:20], list[str]()
        while not self._is_stopping:
            if len(sent) < WINDOW or sent[-WINDOW] in self._final_at:
                raw = sign_transfer(key, chain_id=chain_id, nonce=len(sent), to=receiver, value=1 + len(sent))
                sent.append(name := "0x" + keccak256(raw).hex())
                transfer = self.history.transfers[name] = Transfer("0x" + receiver.hex(), len(sent))
                await self._submit(raw, name, transfer)
            await asyncio.sleep(self._random.uniform(0.5, 1.5) * SENDERS / self._rate)

    async def _submit(self, raw: bytes, name: str, transfer: Transfer) -> None:
        """Send until a node acknowledges the transfer, or it is final: an unanswered attempt may have arrived."""
        while name not in self._final_at and not self._is_stopping:
            if nodes := [node for node in self._network.nodes if node.is_open]:
                node = self._random.choice(nodes)
                self._asking[name] = node.name
                try:
                    await asyncio.wait_for(node.client.call("eth_sendRawTransaction", "0x" + raw.hex()), ANSWER_S)
                    transfer.acknowledged_by, transfer.acknowledged_at = node.name, time.monotonic()
                    return
                except Unreachable, RpcError, TimeoutError:
                    pass
                finally:
                    del self._asking[name]
            await asyncio.sleep(LOOK_S)

    async def observe(self) -> None:
        """Watch every node, also later ones, until cancelled."""
        watched: list[Node] = []
        async with asyncio.TaskGroup() as group:
            while True:
                for node in self._network.nodes[len(watched) :]:
                    watched.append(node)
                    group.create_task(self._watch(node))
                for node in self._network.running:
                    node.check()
                await asyncio.sleep(LOOK_S)

    async def _watch(self, node: Node) -> None:
        while True:
            if node.is_expected:
                with suppress(Unreachable, RpcError, WebSocketException):
                    await self._follow(node)
            await asyncio.sleep(5 * LOOK_S)

    async def _follow(self, node: Node) -> None:
        finals = self.history.finals
        async with node.client.socket() as socket:
            while True:
                blocks = [await socket.call("eth_getBlockByNumber", "finalized", False)]
                for number in range(int(blocks[0]["number"], 16)):
                    if number not in finals:
                        with suppress(RpcError):  # pruned here
                            blocks.append(await socket.call("eth_getBlockByNumber", hex(number), False))
                for block in blocks:
                    finals.setdefault(number := int(block["number"], 16), set()).add(block["hash"])
                    self.history.blocks[number] = {key: block[key] for key in ("hash", "parentHash", "transactions")}
                    for name in block["transactions"]:
                        self._final_at.setdefault(name, time.monotonic())
                await asyncio.sleep(LOOK_S)

    async def drain(self, nodes: list[Node]) -> None:
        """Wait until what these nodes have acknowledged so far is final. The audit reports what is not in time."""
        names, deadline = {node.name for node in nodes}, time.monotonic() + PATIENCE_S
        owed = {name for name, transfer in self.history.transfers.items() if transfer.acknowledged_by in names}
        # A node may acknowledge these just before it stops, and then be the only one that has them.
        owed |= {name for name, asked in self._asking.items() if asked in names}
        while not owed <= self._final_at.keys() and time.monotonic() < deadline:
            await asyncio.sleep(LOOK_S)

    def stop(self) -> None:
        """Let `send` return."""
        self._is_stopping = True

    def pause(self, since: float) -> float:
        """Return the longest time, from `since` until now, in which no transfer became final."""
        times = [since, *(at for at in self._final_at.values() if at > since), time.monotonic()]
        return max(later - earlier for earlier, later in pairwise(times))

    def slowest(self, since: float) -> float:
        """Return the longest time from acknowledgement to finality, of the transfers acknowledged after `since`."""
        now, transfers = time.monotonic(), self.history.transfers.items()
        recent = {name: one.acknowledged_at for name, one in transfers if one.acknowledged_at > since}
        return max((self._final_at.get(name, now) - at for name, at in recent.items()), default=0.0)
