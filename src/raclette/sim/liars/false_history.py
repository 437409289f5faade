"""The Byzantine node ("liar") `false-history`: serves sync with headers that lack certificates or are invented.

An invented header is the true one with another body, so only a certificate above it can expose it. Beyond the true
chain, the liar continues an invented branch for as long as it is asked. It needs no vote.
"""

from dataclasses import replace

from raclette.chain.header import ZERO_NONCE, Header
from raclette.node import wire
from raclette.node.host import Delivered, HostEffect, Lane, NodeEvent, Transmit
from raclette.node.sync import GetHeaders, Headers, serve_headers
from raclette.primitives.hashing import sha256
from raclette.sim.harness.adversary import keep
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.liar import Liar
from raclette.sim.liars.pooled import make_honest_node

NAME = "false-history"
# The transactions root of every invented header. No body has it.
INVENTED = sha256(b"invented")
# Blocks that an inventing liar claims beyond its head.
CLAIMED_EXTRA_BLOCKS = 1_000_000
# Most invented branches that it can continue.
RUNS_MAX = 64

Items = list[tuple[Header, bytes]]  # (header, its certificate or b"")


class FalseHistory(Liar):
    """Liar that sends one certificate per `every` blocks, and invents headers in `percent` % of its answers."""

    def __init__(self, context: LiarContext) -> None:
        self.node = make_honest_node(context)
        super().__init__(self.node)
        self._random = context.random
        self._certificate_interval, self._percent = context.parameters["every"], context.parameters["percent"]
        self._invented_tips: dict[bytes, Header] = {}  # the last header of each invented branch, by hash

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        request = event.parcel.content if isinstance(event, Delivered) else None
        # Only requests for the best chain get false answers, not those for a `target` block.
        if (
            not isinstance(event, Delivered)
            or not isinstance(request, GetHeaders)
            or request.target
            or not request.locator
        ):
            return super().handle(event)
        answer = Headers(request.request, tuple(self._answer(request)))
        return (Transmit((event.peer,), Lane.BLOCKS, wire.encode_headers(answer), "headers"),)

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        return tuple(self._inflate_status(effect) for effect in effects) if self._percent else effects

    def _inflate_status(self, effect: HostEffect) -> HostEffect:
        """Make an outgoing status claim a far higher head, so that peers sync from this node."""
        if not isinstance(effect, Transmit) or effect.kind != "status":
            return effect
        frame = wire.parse(effect.frame)
        frame.status.head_hash = INVENTED
        frame.status.height += CLAIMED_EXTRA_BLOCKS
        return effect._replace(frame=frame.SerializeToString())

    def _answer(self, request: GetHeaders) -> Items:
        chain = self.node.chain
        if request.locator[0] in self._invented_tips:  # the requester's newest header is an invented one
            return self._invent_headers(self._invented_tips[request.locator[0]], request.count)
        honest = serve_headers(chain, request, first=chain.first).items  # blocks below `first` are pruned
        items = [(header, certificate if self._includes_certificate(header) else b"") for header, certificate in honest]
        if not self._random.chance(self._percent, 100):
            return items
        if not items:
            return self._invent_headers(chain.head, request.count)
        index = self._random.below(max(1, len(items) - 1))
        before, (header, _), after = items[:index], items[index], honest[index + 1 :]
        match self._random.below(3):
            case 0:  # Replace one header, so that the certified headers after it do not link to it.
                return [*before, (replace(header, transactions_root=INVENTED), b""), *after]
            case 1:  # Append a child that has its parent's number, and so seems covered by the parent's certificate.
                child, _ = self._invent_headers(header, count=1)[0]
                return [*before, honest[index], (replace(child, number=header.number), b"")]
            case _:  # Fill the answer with an invented branch.
                return [*before, honest[index], *self._invent_headers(header, request.count - index - 1)]

    def _includes_certificate(self, header: Header) -> bool:
        """Return whether the answer includes this header's certificate."""
        if header.nonce != ZERO_NONCE:  # without mining, a nonce marks the block at which the validators change
            return self._random.chance(3, 4)
        return header.number % self._certificate_interval == 0 or header.hash == self.node.chain.head.hash

    def _invent_headers(self, parent: Header, count: int) -> Items:
        """Return `count` invented headers above `parent`, and remember the last for the next request."""
        items: Items = []
        for number in range(parent.number + 1, parent.number + 1 + count):
            template = self.node.chain.canonical(number) or parent
            parent = replace(
                template, parent_hash=parent.hash, number=number, transactions_root=INVENTED, nonce=ZERO_NONCE
            )
            items.append((parent, b""))
        if items:
            keep(self._invented_tips, parent.hash, parent, RUNS_MAX)  # evicts the oldest beyond the limit
        return items


KIND = LiarKind(
    NAME,
    "serves headers without their certificates, and invents headers without end",
    FalseHistory,
    suits=lambda protocol: not protocol.seals,  # protocols without mining
    parameters={
        "every": Parameter(16, 1, 1_000_000, "it sends one certificate per this many blocks"),
        "percent": Parameter(50, 0, 100, "percentage of its answers that have invented headers"),
    },
    drawn=False,  # the hunt never picks it at random
)
