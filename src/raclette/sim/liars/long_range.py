"""Long-range attack: a pool mines its own branch from genesis and offers it to nodes that are catching up.

Each member tells a lagging peer that it has far more work than it really has, and answers the peer's requests from
that branch. It appends `forged` headers without work. The branch is published once it is longer than the public one.

A new node must end on the heaviest chain that it was shown, never prefer a branch with less work, and disconnect the
sender of headers without work.
"""

from dataclasses import replace

from raclette.chain.block import Block
from raclette.chain.header import ZERO_NONCE, Header
from raclette.node.host import Delivered, HostedNode, HostEffect, Lane, NodeEvent, Transmit
from raclette.node.sync import Bodies, GetBodies, GetHeaders, Headers
from raclette.node.wire import Status, encode_bodies, encode_headers, encode_status
from raclette.sim.attacks.strategies import PrivateChain
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.pooled import Pooled, is_proof_of_work, join_pool

# The claimed work, as a multiple of the public chain's true work.
CLAIMED_WORK_FACTOR = 4
# A peer counts as lagging if it is at least this many blocks below the tip of the secret branch.
LAG_BLOCKS = 3
# The deficit in blocks at which the pool would abandon its branch; no run reaches it.
GIVE_UP_BLOCKS = 1 << 40


class LongRange(Pooled):
    """Pool member that serves the secret branch (`pool.hidden`) and `forged` extra headers to lagging peers."""

    def __init__(self, member: Pooled, forged: int) -> None:
        super().__init__(member.node, member.pool)
        self._forged_count = forged
        # To all other peers this node behaves honestly.
        self._lagging_peers: set[bytes] = set()

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        answer: Transmit | None = None
        if isinstance(event, Delivered):
            match event.parcel.content:
                case Status(height=height):
                    return (*super().handle(event), *self._lure_if_lagging(event.peer, height))
                case GetHeaders() as request if event.peer in self._lagging_peers:
                    answer = self._serve_headers(event.peer, self.pool.hidden, request)
                case GetBodies() as request if event.peer in self._lagging_peers:
                    answer = self._serve_bodies(event.peer, self.pool.hidden, request)
        return super().handle(event) if answer is None else (answer,)

    def _lure_if_lagging(self, peer: bytes, height: int) -> list[HostEffect]:
        """Send a false status to a peer that lags behind the secret branch."""
        branch = self.pool.hidden
        if not branch or height + LAG_BLOCKS > branch[-1].number:
            self._lagging_peers.discard(peer)
            return []
        self._lagging_peers.add(peer)
        tip = branch[-1].header
        weight = CLAIMED_WORK_FACTOR * self.node.sync.weight
        claim = Status(tip.hash, height=tip.number + self._forged_count, weight=weight, finalized=0)
        return [Transmit((peer,), Lane.CONSENSUS, encode_status(claim), "status")]

    def _serve_headers(self, peer: bytes, branch: list[Block], request: GetHeaders) -> Transmit | None:
        """Answer from the secret branch; return None if the locator shares no block with it."""
        history = [block.header for block in branch]
        # The locator lists hashes that the peer has. The block on which the branch begins also counts as shared.
        if not branch or not {branch[0].parent_hash, *(header.hash for header in history)} & set(request.locator):
            return None
        while len(history) < len(branch) + self._forged_count:
            history.append(_child_without_work(history[-1]))
        indexes = {header.hash: index for index, header in enumerate(history)}
        start = max((indexes[known] + 1 for known in request.locator if known in indexes), default=0)
        # An item is (header, certificate), and mined blocks have no certificate. `request.request` is the request's id.
        items = tuple((header, b"") for header in history[start : start + request.count])
        return Transmit((peer,), Lane.BLOCKS, encode_headers(Headers(request.request, items)), "headers")

    def _serve_bodies(self, peer: bytes, branch: list[Block], request: GetBodies) -> Transmit | None:
        """Answer with bodies of the secret branch; return None if none is requested."""
        secret_bodies = {block.hash: block.transactions for block in branch}
        items = tuple(
            (block_hash, secret_bodies[block_hash]) for block_hash in request.hashes if block_hash in secret_bodies
        )
        if not items:
            return None
        return Transmit((peer,), Lane.BLOCKS, encode_bodies(Bodies(request.request, items)), "bodies")


def _child_without_work(parent: Header) -> Header:
    return replace(
        parent, parent_hash=parent.hash, number=parent.number + 1, timestamp=parent.timestamp + 1, nonce=ZERO_NONCE
    )


def _make(context: LiarContext) -> HostedNode:
    depth, forged = context.parameters["depth"], context.parameters["forged"]
    # With `premined=False`, the secret branch starts at genesis even if honest miners find the first block.
    return LongRange(join_pool(context, lambda: PrivateChain(depth, GIVE_UP_BLOCKS, premined=False)), forged)


KIND = LiarKind(
    "long-range",
    "offers syncing nodes another history from genesis on",
    _make,
    suits=is_proof_of_work,
    parameters={
        "depth": Parameter(30, 1, 100_000, "public blocks to wait for before publishing a longer secret branch"),
        "forged": Parameter(0, 0, 1_000, "headers without proof of work that it appends to the secret branch"),
    },
)
"""All nodes with this lie are one pool."""
