"""Checker `certificates`: every block that an honest node finalises has a quorum of valid signatures.

Weights and thresholds come from `electorates`; every signature is verified again. Of blocks announced together only the
newest is checked, since it commits to the others. A certificate may follow its block by `MOMENT`.
"""

from raclette.chain.header import Header
from raclette.node.host import NewFinal, Notice
from raclette.node.node import Node
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.primitives.units import SECOND
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.checkers.electorates import Electorate, Proved
from raclette.sim.host import Host
from raclette.sim.world import World

# How long a certificate may take to follow its block: hops and repetitions, round the world.
MOMENT = 5 * SECOND


class Certificates(Base):
    """Checker for protocols that certify every final block; `counted` is the number of valid certificates."""

    name = "certificates"

    def __init__(self, subject: Subject, count: Electorate) -> None:
        super().__init__(subject.view_of)
        self.counted = 0
        self._count = count
        self._right: set[tuple[bytes, bytes]] = set()
        # Final blocks that still lack a certificate, with their host and the time at which they became final.
        self._owed: dict[tuple[int, bytes], tuple[Host, Header, int]] = {}

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        if not isinstance(notice, NewFinal) or not host.honest or not isinstance(host.node, Node):
            return
        if self.view_of(host).certificate(notice.header.hash):
            self._judge(world, host, host.node, notice.header)
        else:
            self._owed[host.index, notice.header.hash] = host, notice.header, world.kernel.now

    def finish(self, world: World) -> None:
        """Check the blocks that have been final for longer than `MOMENT`."""
        for host, header, since in self._owed.values():
            if host.alive and isinstance(host.node, Node) and since + MOMENT < world.kernel.now:
                self._judge(world, host, host.node, header)

    def _judge(self, world: World, host: Host, node: Node, header: Header) -> None:
        view = self.view_of(host)
        certificate = view.certificate(header.hash)
        if (header.hash, certificate) in self._right:
            return
        try:
            claims = node.engine.check_certificate(header, certificate)
        except InvalidCertificate as fault:
            self.report(world, host.index, f"height {header.number} is final without a valid certificate: {fault}")
            return
        signers = tuple(dict.fromkeys(claim.author for claim in claims if _signs(world, claim)))
        count = self._count(Proved(node, view, header, certificate, signers))
        if count is None:
            return
        if count.held < count.needed:
            found = f"{count.held} of {count.total} {count.unit}"
            self.report(world, host.index, f"height {header.number} is final with signatures of only {found}")
            return
        self.counted += 1
        self._right.add((header.hash, certificate))


def _signs(world: World, claim: Claim) -> bool:
    """Return whether the claim is a valid signature; a lottery proof is a claim but not a signature."""
    return len(claim.signature) == SIGNATURE_BYTES and world.verifier.holds(claim)
