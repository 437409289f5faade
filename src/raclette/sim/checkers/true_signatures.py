"""Checker `true-signatures`: every signature that passes an honest node's gate is valid.

A node's *gate* decodes and verifies its peers' frames. It returns a `Parcel`, whose signatures are called *claims*. The
checker verifies the messages of *liars* (Byzantine nodes) again. At the end of every run, it also passes the last frame
of each kind to a gate with one signature bit flipped, since liars seldom make so small a change.
"""

from raclette.node.host import Parcel
from raclette.node.node import Node
from raclette.node.sync import Headers
from raclette.primitives.errors import PeerFault
from raclette.primitives.randomness import Random
from raclette.primitives.signing import Verifier
from raclette.sim.checkers.contract import Base
from raclette.sim.frame_signatures import claims_in, with_false_signature
from raclette.sim.host import Host
from raclette.sim.world import World

_STREAM = 117  # number of this checker's own random stream


class TrueSignatures(Base):
    """The final bit-flip test alone, for runs without liars."""

    name = "true-signatures"

    def finish(self, world: World) -> None:
        """Run the bit-flip test. Skip a gate with a `ceiling`: its node is far behind, and verifies few votes."""
        random = Random(world.seed, _STREAM)
        honest = [host for host in world.hosts if host.honest and host.alive and isinstance(host.node, Node)]
        # `world.opened` is the simulator's cache of decoded frames.
        last_by_kind = {parcel.kind: frame for frame, parcel in world.opened.items() if isinstance(parcel, Parcel)}
        for frame in last_by_kind.values() if honest else ():
            host = random.choice(honest)
            if isinstance(host.node, Node) and host.node.gate.ceiling is None:
                self._test_bit_flip(world, host, host.node, frame, random)

    def _test_bit_flip(self, world: World, host: Host, node: Node, frame: bytes, random: Random) -> None:
        try:
            parcel = node.gate.open(frame, world.verifier)
            claims = claims_in(node.engine, parcel.content)
        except PeerFault:
            return  # the frame is no longer valid
        corrupted = with_false_signature(frame, claims, random)
        if corrupted is not None and _gate_accepts(node, corrupted, world.verifier):
            self.report(world, host.index, f"its gate accepted {parcel.kind} with one signature bit flipped")


def _gate_accepts(node: Node, frame: bytes, verifier: Verifier) -> bool:
    try:
        content = node.gate.open(frame, verifier).content
    except PeerFault:
        return False
    # FORK-6 (spec/forks.md): when nodes compare their final blocks, the gate empties a falsely signed answer instead of
    # raising a fault.
    return not isinstance(content, Headers) or bool(content.items)


class TrueSignaturesOfLiars(TrueSignatures):
    """The bit-flip test, and verification of every message from a liar."""

    def heard(self, world: World, host: Host, peer: bytes, parcel: Parcel) -> None:
        """Verify a liar's message; only the first violation is reported."""
        if self.violations or not host.honest or not isinstance(host.node, Node):
            return
        if any(other.node_id == peer and other.honest for other in world.hosts):
            return
        invalid = [claim for claim in claims_in(host.node.engine, parcel.content) if not world.verifier.holds(claim)]
        if invalid:
            author = invalid[0].author.hex()[:12]
            self.report(world, host.index, f"its gate accepted {parcel.kind} with an invalid signature of {author}")


__all__ = ["TrueSignatures", "TrueSignaturesOfLiars"]
