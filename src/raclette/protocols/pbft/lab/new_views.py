"""Checker that a PBFT view is entered by a quorum of VIEW-CHANGEs and continues on the right block.

Source: Castro & Liskov 1999, 4.4: a new view starts from the prepared certificate with the highest view number among
the VIEW-CHANGEs of its NEW-VIEW (in one view the higher block contains the lower). The base and the quorum are
recomputed for each NEW-VIEW that an honest replica holds.
"""

from collections.abc import Iterator, Sequence

from raclette.node.host import Parcel
from raclette.node.node import Node
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.messages import NewView
from raclette.protocols.pbft.parameters import Parameters
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.harness.seats import genesis_seats, quorum_of
from raclette.sim.host import Host
from raclette.sim.world import World


def new_view_faults(core: Core, proof: NewView, weights: Sequence[int]) -> Iterator[tuple[str, str]]:
    """Yield (invariant, detail) for each rule that a replica broke when it entered its view by `proof`.

    `weights` are the seats of the replicas by number.
    """
    seats = sum(weights[sender] for sender in {one.sender for one in proof.view_changes if one.view == proof.view})
    if seats < quorum_of(sum(weights)):
        yield "view-quorum", f"entered view {proof.view} by the word of {seats} of {sum(weights)}"
    shown = [change.prepared for change in proof.view_changes if change.prepared is not None]
    best = max(shown, key=lambda prepared: (prepared.view, prepared.height), default=None)
    first = core.chain.genesis
    right = (best.height, best.block_hash) if best is not None else (first.number, first.hash)
    if (core.base_height, core.base_hash) != right:
        yield "view-base", f"starts view {proof.view} from height {core.base_height}, prepared is height {right[0]}"


class NewViews(Base):
    """The checker `new-views` of simulated nodes, which keep a view's proof while the view lasts."""

    name = "new-views"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._weights = list(genesis_seats(Parameters, subject.genesis).values())
        # The proof last looked at, by node; held here, so that its identity stays its own.
        self._seen: dict[int, NewView] = {}
        self.seen = 0

    def heard(self, world: World, host: Host, peer: bytes, parcel: Parcel) -> None:
        """Check the node's state before it processes the next message."""
        self._examine(world, host)

    def look(self, world: World) -> None:
        for host in world.hosts:
            self._examine(world, host)

    def _examine(self, world: World, host: Host) -> None:
        node = host.node
        if not (host.honest and host.alive and isinstance(node, Node) and isinstance(node.engine, PbftEngine)):
            return
        core = node.engine.core
        proof = core.new_view
        if proof is None or not core.active or proof.view != core.view or self._seen.get(host.index) is proof:
            return
        self._seen[host.index] = proof
        self.seen += 1
        for _, detail in new_view_faults(core, proof, self._weights):
            self.report(world, host.index, detail)
