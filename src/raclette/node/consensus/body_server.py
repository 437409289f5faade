"""Answers to peers' requests for the transactions of a block that this node has sent them in compact form.

A node relays only blocks that it has accepted (RELAY-7 in spec/relay.md), so it can serve each of them.
"""

from collections import OrderedDict

from raclette.chain.block import BLOCK_BYTES_MAX
from raclette.chain.chain import Chain
from raclette.gossip.events import Topic
from raclette.node.consensus.acceptance import accepted_block, is_accepted
from raclette.node.consensus.bounded_cache import remember
from raclette.node.consensus.engine_port import EnginePort
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.wire import GetBlockTransactions, encode_block_transactions, encode_gone
from raclette.primitives.errors import PeerFault

# The most bytes of transactions in one answer. It equals a block's limit, so that one answer can complete any block.
ANSWER_BYTES_MAX = BLOCK_BYTES_MAX
# A validator's requests for one current proposal that are answered outside its budget: one for the missing
# transactions, and one for the whole body. GRANTS_MAX bounds the pairs of validator and block that are remembered.
GRANTS_PER_BLOCK, GRANTS_MAX = 2, 16_384


class BodyServer:
    """Server of the bodies of accepted blocks. `PeerQuotas` limits the rate of requests that are not granted here."""

    def __init__(self, port: EnginePort, chain: Chain, out: Outbound) -> None:
        self._port, self._chain, self._out = port, chain, out
        # (validator, block hash) -> the number of its requests that `grants_request` has granted.
        self._grants: OrderedDict[tuple[bytes, bytes], int] = OrderedDict()

    def asked(self, peer: bytes, ask: GetBlockTransactions) -> None:
        """Answer a request for transactions of a block; refuse it if the block is unknown."""
        block = accepted_block(self._port.engine, self._chain, ask.block_hash)
        if block is None:
            self._out.transmit((peer,), Lane.BLOCKS, encode_gone(Topic.BLOCKS, (ask.block_hash,)), "gone")
            return
        count = len(block.transactions)
        if any(index >= count for index in ask.indexes):
            raise PeerFault("bad-index", f"block {block.number} has {count} transactions")
        items: list[tuple[int, bytes]] = []
        bytes_left = ANSWER_BYTES_MAX
        for index in ask.indexes or range(count):  # a request without indexes asks for the whole body
            raw = block.transactions[index]
            bytes_left -= len(raw)
            if bytes_left < 0:
                break
            items.append((index, raw))
        frame = encode_block_transactions(ask.block_hash, items)
        self._out.transmit((peer,), Lane.BLOCKS, frame, "block-transactions")

    def grants_request(self, peer: bytes, block_hash: bytes) -> bool:
        """Count a request for transactions; return whether it is one of a validator's first for a current proposal."""
        granted = self._grants.get((peer, block_hash), 0)
        if granted >= GRANTS_PER_BLOCK or peer not in self._port.engine.validators():
            return False
        if not is_accepted(self._port.engine, self._chain, block_hash):
            return False
        header = self._chain.header(block_hash)
        # The last final block counts, since the asker may be about to finalise it.
        if header is not None and header.number < self._chain.finalized.number:
            return False
        remember(self._grants, (peer, block_hash), granted + 1, GRANTS_MAX)
        return True
