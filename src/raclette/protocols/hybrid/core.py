"""State shared by the parts of the hybrid engine, and the per-peer limit on answers."""

from raclette.engine.contract import EngineSetup
from raclette.engine.effects import Accuse
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.protocols.core import EngineCore
from raclette.protocols.hybrid.parameters import Parameters

# Answers to one peer within a second: pages of 64 KiB, or blocks.
ANSWERS_MAX = 32
# Peers whose answers are counted.
PEERS_MAX = 1_024


class Core(EngineCore):
    """Shared state of one hybrid node."""

    def __init__(self, setup: EngineSetup, parameters: Parameters) -> None:
        super().__init__(setup)
        self.setup = setup
        self.parameters = parameters
        self.inner = find_protocol(parameters.inner)
        timeout = self.inner.declared.leader_timeout
        assert timeout is not None, "an inner protocol declares its timeout"
        # Without "_ms": the inner protocol has this parameter, and another that ends in "_cap_ms".
        self.inner_timeout = timeout[0].removesuffix("_ms")
        self.me = self.node_id
        # peer -> (second, answers given in it).
        self._answers: dict[bytes, tuple[int, int]] = {}

    def accuse(self, peer: bytes | None, reason: str, evidence: bytes = b"") -> None:
        """Report misbehaviour of `peer`, unless it is None or this node."""
        if peer is not None and peer != self.me:
            self.emit(Accuse(peer, reason, evidence))

    def may_answer(self, peer: bytes) -> bool:
        """Count a request and return whether the peer is within its rate limit (HYB-50)."""
        second = self.now // SECOND
        before, given = self._answers.pop(peer, (second, 0))
        given = given + 1 if before == second else 1
        self._answers[peer] = (second, given)
        if len(self._answers) > PEERS_MAX:
            del self._answers[next(iter(self._answers))]
        return given <= ANSWERS_MAX
