"""Checker `whole-proposals`: rule 2 of spec/relay.md.

An honest engine never gets an honest proposal without its block (RELAY-4). On a timely network, it gets one that the
author has sent to its node, however liars forward it: at most half a second later for each of them (RELAY-3, RELAY-6).
"""

from dataclasses import dataclass

from raclette.chain.header import Header
from raclette.engine.events import Event, Received
from raclette.engine.message import author_of, carries_block
from raclette.node.consensus.acceptance import accepted_block
from raclette.node.host import Parcel
from raclette.node.node import Node
from raclette.node.wire import ConsensusMessage
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.checkers.allowances import slowdown
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.checkers.timeliness import is_free, timely_from
from raclette.sim.host import Host
from raclette.sim.log import node_name
from raclette.sim.world import World

PER_LIAR_NS = 500 * MILLISECOND
# What a proposal may take without liars: the wait for announced payments, and two requests to the author.
FETCH_NS = 2 * SECOND


@dataclass
class _Incomplete:
    """A proposal that a node has from its author, but its engine has not."""

    header: Header
    author: Host
    waited: int = 0  # timely ns


class WholeProposals(Base):
    """Watch of the proposals between an honest node's gate and its engine."""

    name = "whole-proposals"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        config = subject.config
        self._timely_from = timely_from(config)
        self._bound = slowdown(config) * FETCH_NS + len(config.liars) * PER_LIAR_NS
        self._honest: dict[bytes, Host] = {}
        self._incomplete: dict[tuple[int, bytes], _Incomplete] = {}  # by receiver and block
        self._looked_at = 0

    def booted(self, world: World, host: Host) -> None:
        """Intercept what the new node queues for its engine."""
        if not (host.honest and isinstance(node := host.node, Node)):
            return
        self._honest[host.node_id] = host
        enqueue = node.enqueue

        def checked(event: Event, *, straight: bool = False) -> None:
            if type(event) is Received and carries_block(message := event.message):
                if message.block is not None:
                    self._incomplete.pop((host.index, message.header.hash), None)
                elif author := self._honest.get(author_of(message) or b""):
                    detail = f"its engine gets the {message.kind} of {node_name(author.index)} without its block"
                    self.report(world, host.index, detail)
            enqueue(event, straight=straight)

        node.enqueue = checked  # type: ignore[method-assign]

    def heard(self, world: World, host: Host, peer: bytes, parcel: Parcel) -> None:
        """Begin the wait for a proposal that comes from its honest author."""
        content = parcel.content
        if type(content) is not ConsensusMessage or content.short_ids is None or content.public or not host.honest:
            return
        if self._timely_from is None or world.kernel.now < self._timely_from or peer not in self._honest:
            return
        if carries_block(message := content.message) and author_of(message) == peer:
            key = host.index, message.header.hash
            self._incomplete.setdefault(key, _Incomplete(message.header, self._honest[peer]))

    def look(self, world: World) -> None:
        elapsed, self._looked_at = world.kernel.now - self._looked_at, world.kernel.now
        for key, proposal in list(self._incomplete.items()):
            host = world.hosts[key[0]]
            proposal.waited += elapsed * is_free(world, host, proposal.author)
            if not _is_due(host, proposal):
                del self._incomplete[key]
            elif proposal.waited > self._bound:
                del self._incomplete[key]
                what = f"the proposal of {node_name(proposal.author.index)} for height {proposal.header.number}"
                self.report(world, host.index, f"its engine lacks {what} {self._bound / SECOND:g} s after its arrival")


def _is_due(host: Host, proposal: _Incomplete) -> bool:
    """Return whether the node still needs the block for its vote, and the author can still supply it."""
    node, author, header = host.node, proposal.author.node, proposal.header
    if not (isinstance(node, Node) and isinstance(author, Node) and node.engine.needs_certificate):
        return False  # without certificates, a block on an unknown parent is left to sync
    is_decided = header.number <= node.chain.finalized.number and author.chain.header(header.hash) is not None
    return not is_decided and accepted_block(author.engine, author.chain, header.hash) is not None
