"""Requests for the results of a decided block that this node cannot reproduce (CODE-4 in spec/user-code.md).

Only the lowest such block is wanted, since no later one can be tried before it. Peers are asked in turn, validators
first, and the turn passes on while an answer is open. A useless answer is no fault: the peer may lack the results.
"""

from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.results import Results
from raclette.engine.events import BlockReceived, Event, Received
from raclette.node import wire
from raclette.node.consensus.engine_port import EnginePort
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.node.sync.messages import ANSWER_BYTES_MAX, GetBodies
from raclette.node.trusted_block import FIRST_REQUEST
from raclette.primitives.errors import PeerFault
from raclette.primitives.hashing import sha256
from raclette.primitives.units import MILLISECOND, SECOND

OWNER = "results"
REQUEST = FIRST_REQUEST  # the id of all these requests, which sync's own never reach
TURN = 500 * MILLISECOND
# The time until a peer is asked again for the same block. An answer may take a slow link, and seconds to check.
REPEAT = 30 * SECOND


def encoded_results(chain: Chain, block_hash: bytes) -> bytes:
    """Return what an answer can hold of a block's results; empty if there are none."""
    results = chain.results(block_hash)
    choices = () if results is None else (results, Results(results.receipts))
    return next((encoded for one in choices if len(encoded := one.encode()) <= ANSWER_BYTES_MAX), b"")


class _Wanted(NamedTuple):
    block: Block
    decision: Event  # the engine's event that has shown the block to be decided
    due: dict[bytes, int]  # by peer, the time (ns) from which it may be asked again
    tried: set[bytes]  # the digests of useless answers, each of which may have caused an execution


class ResultRequests:
    """The client's side. `on_ended` gets the hash of each block that is no longer wanted, whether stored or not."""

    def __init__(
        self, port: EnginePort, chain: Chain, out: Outbound, links: Links, on_ended: Callable[[bytes], None]
    ) -> None:
        self._port, self._chain, self._out, self._links, self._on_ended = port, chain, out, links, on_ended
        self._wanted: _Wanted | None = None
        self._last_source = b""
        self.owed = Counter[bytes]()  # the open requests, by peer

    def awaits(self, block_hash: bytes) -> bool:
        """Return whether this block's results are wanted."""
        return self._wanted is not None and self._wanted.block.hash == block_hash

    def want(self, block: Block, decision: Event) -> None:
        """Begin to ask for a block's results, unless that is under way."""
        if not self.awaits(block.hash):
            self._replace(_Wanted(block, decision, due={}, tried=set()))
            self.ask_next()

    def _replace(self, wanted: _Wanted | None) -> None:
        ended, self._wanted = self._wanted, wanted
        if ended is not None:
            self._on_ended(ended.block.hash)

    def _still_wanted(self) -> _Wanted | None:
        """Return the wanted block, unless it has entered the chain otherwise, or has lost to a final one."""
        if self._wanted is not None:
            block = self._wanted.block
            if self._chain.header(block.hash) is not None or block.number <= self._chain.finalized.number:
                self._replace(None)
        return self._wanted

    def ask_next(self, _timer: str = "") -> None:
        """Ask the next peer that is due, and set the timer for the one after it."""
        if (wanted := self._still_wanted()) is None:
            return
        now, validators = self._out.now, set(self._port.engine.validators())
        if peers := [peer for peer in self._links if wanted.due.get(peer, 0) <= now]:
            peer = min(peers, key=lambda one: (one != self._last_source, one not in validators))
            wanted.due[peer] = now + REPEAT
            self.owed[peer] += 1
            frame = wire.encode_get_bodies(GetBodies(REQUEST, (), results_of=wanted.block.hash))
            self._out.transmit((peer,), Lane.BLOCKS, frame, "get-bodies")
        self._out.set_timer(OWNER, "turn", TURN)

    def settle(self, peer: bytes) -> bool:
        """Deduct an answer from those that the peer owes; return False if it owed none."""
        was_owed = peer in self.owed
        self.owed -= Counter([peer])
        return was_owed

    def answered(self, peer: bytes, encoded: bytes) -> None:
        """Add the wanted block to the chain if its header proves a peer's answer, and show it to the engine again."""
        if (wanted := self._still_wanted()) is None:
            return
        if len(encoded) > ANSWER_BYTES_MAX or sha256(encoded) in wanted.tried or not self._add(wanted, encoded):
            self.ask_next()
            return
        self._last_source = peer
        self._out.note("results-taken", height=wanted.block.number, peer=peer.hex())
        if isinstance(wanted.decision, Received | BlockReceived):
            self._port.enqueue(wanted.decision._replace(now=self._out.now))
        self._replace(None)

    def _add(self, wanted: _Wanted, encoded: bytes) -> bool:
        try:
            self._chain.add_decided(wanted.block, Results.decode(encoded) if encoded else None)
        except PeerFault:
            wanted.tried.add(sha256(encoded))
            return False
        return True

    def gone(self, peer: bytes) -> None:
        """Forget a disconnected peer's open requests, so that they are repeated when it returns."""
        if self.owed.pop(peer, 0) and self._wanted is not None:
            self._wanted.due.pop(peer, None)
