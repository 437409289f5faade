"""State shared by the parts of the hybrid engine, and the per-peer limit on answers.

The parts are the proof-of-work chain that elects committees (`snail`), the *inner* BFT engine that a committee runs
(`day`), and the blocks that it orders (`log`). HYB-n are rules of spec/hybrid.md.
"""

from raclette.engine.contract import EngineSetup
from raclette.engine.effects import Accuse
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.protocols.core import EngineCore
from raclette.protocols.hybrid.parameters import Parameters

# Most requests of one peer that are answered within a second. An answer is a block, or a page of about 64 KiB.
ANSWERS_MAX = 32
# Most peers whose requests are counted; the least recently active one is forgotten first.
PEERS_MAX = 1_024


class Core(EngineCore):
    """Shared state of one hybrid node."""

    def __init__(self, setup: EngineSetup, parameters: Parameters) -> None:
        super().__init__(setup)
        self.setup = setup
        self.parameters = parameters
        self.inner = find_protocol(parameters.inner)
        self.me = self.node_id
        # Peer -> (the second of its last request, its requests in that second).
        self._request_counts: dict[bytes, tuple[int, int]] = {}

    def accuse(self, peer: bytes | None, reason: str, evidence: bytes = b"") -> None:
        """Report misbehaviour of `peer`, unless it is None or this node."""
        if peer is not None and peer != self.me:
            self.emit(Accuse(peer, reason, evidence))

    def may_answer(self, peer: bytes) -> bool:
        """Count a request and return whether the peer is within its rate limit (HYB-50)."""
        second = self.now // SECOND
        last_second, count = self._request_counts.pop(peer, (second, 0))
        count = count + 1 if last_second == second else 1
        self._request_counts[peer] = (second, count)
        if len(self._request_counts) > PEERS_MAX:
            del self._request_counts[next(iter(self._request_counts))]
        return count <= ANSWERS_MAX
