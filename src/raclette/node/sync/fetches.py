"""Running fetches: private downloads of headers and bodies, each from one peer (RELAY-17 and RELAY-19).

Any peer can invent headers, send them slowly, or withhold their bodies. So a fetch shares nothing with other downloads,
and a peer serves one fetch at a time. Whatever a peer does then holds up only its own fetch, which is never judged too
slow: `fetch_starter` adds other peers beside it.

A fetch runs in *rounds*. It requests up to `fetch_gap` headers on the way to its target, then their bodies in order,
and has each block imported as soon as it is complete. It therefore holds the bodies of at most one answer.

Only to save bytes, a fetch leaves a body to the sources that are already bringing it, for one *patience* each.
RELAY-n are rules of spec/relay.md, and times are in nanoseconds.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from raclette.chain.block import Block
from raclette.chain.header import EMPTY_ROOT, Header
from raclette.engine.contract import ChainView, Engine, optional_members
from raclette.node.sync.effects import Ask, Import, Penalise
from raclette.node.sync.header_download import HeaderDownload
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.messages import Bodies, GetBodies, GetHeaders
from raclette.node.sync.patience import Patience
from raclette.node.sync.peers import gas_of
from raclette.node.sync.requests import Request, Requests
from raclette.node.sync.serve import make_locator
from raclette.primitives.errors import InvalidBlock
from raclette.primitives.marks import mark
from raclette.primitives.units import MILLISECOND

# A leading fetch ends after so many rounds in a row without a block of its own. One is not enough: each gap that it
# closes lets the queue import the bodies that have waited behind that gap.
LOST_ROUNDS_MAX = 3
# If a round's headers take longer than this (below about 2 Mbit/s), a race is costly, and one lost round ends the lead.
CHEAP_ROUND = 100 * MILLISECOND

type Body = tuple[bytes, ...]


@dataclass(slots=True)
class RunningFetch:
    """One peer's fetch. `download` has the peer, the target, the open request and the headers that it holds."""

    download: HeaderDownload
    # The peer that has named the target; None if the target is the head that the serving peer claims.
    owner: bytes | None
    started_at: int
    round_began_at: int = 0  # when the held headers arrived
    # So many of the held headers, from the first on, have evidence. Only their bodies are requested.
    justified: int = 0
    requested: tuple[bytes, ...] = ()  # the hashes in its open request for bodies
    bodies: dict[bytes, Body] = field(default_factory=dict)  # received, and not imported yet
    lost_rounds: int = 0  # rounds that have begun since it was last the first to bring a block
    # Whether it has taken over from the main download, and keeps bringing blocks. It then leaves no body to others.
    leads: bool = False

    @property
    def peer(self) -> bytes:
        """The peer that serves the fetch."""
        return self.download.peer

    def next_headers(self) -> Iterator[tuple[Header, bytes]]:
        """Yield the held headers that have evidence, with their certificates, oldest first."""
        yield from self.download.held[: self.justified]


class Fetches:
    """The running fetches of one node.

    `is_coming(hash)` tells whether the main download or a compact block is bringing a body, and `assembled(hash)`
    returns a compact block that is complete. `root` computes a body's transactions root.
    """

    def __init__(
        self,
        chain: ChainView,
        engine: Callable[[], Engine],
        limits: SyncLimits,
        requests: Requests,
        patience: Patience,
        *,
        root: Callable[[Sequence[bytes]], bytes],
        is_coming: Callable[[bytes], bool],
        assembled: Callable[[bytes], Block | None],
    ) -> None:
        self._chain, self._engine, self._limits = chain, engine, limits
        self._requests, self._patience = requests, patience
        self._root, self._is_coming, self._assembled = root, is_coming, assembled
        self.running: dict[bytes, RunningFetch] = {}  # by peer
        # The blocks that were handed to the node, until it reports the result.
        self.importing: dict[bytes, RunningFetch] = {}

    def start(self, now: int, peer: bytes, target: bytes, owner: bytes | None, *, leads: bool = False) -> None:
        """Ask a peer that serves no fetch for the headers up to `target`."""
        self._requests.peers[peer].last_fetch_at = now
        self.running[peer] = RunningFetch(HeaderDownload(peer, target), owner, started_at=now, leads=leads)
        self._ask_headers(now, self.running[peer])

    def end(self, peer: bytes) -> None:
        """End the peer's fetch, if it serves one."""
        if (fetch := self.running.pop(peer, None)) is not None:
            self._requests.drop(fetch.download)
            self.importing = {block_hash: one for block_hash, one in self.importing.items() if one is not fetch}

    # Queries

    def lacks_bodies(self) -> bool:
        """Return whether a fetch has a header with evidence whose block is not imported yet."""
        return any(fetch.justified for fetch in self.running.values())

    def continues_from(self, block_hash: bytes) -> bool:
        """Return whether a fetch holds a child of this block as its first header."""
        branches = (fetch.download.held for fetch in self.running.values())
        return any(held and held[0][0].parent_hash == block_hash for held in branches)

    def requests_body(self, block_hash: bytes) -> bool:
        """Return whether a fetch waits for this body."""
        return any(block_hash in fetch.requested for fetch in self.running.values())

    # Answers

    def after_headers(self, now: int, fetch: RunningFetch, useful: int) -> None:
        """Begin a round with the `useful` headers that `HeaderCheck` has accepted, or end a fruitless fetch."""
        download, state = fetch.download, self._requests.peers[fetch.peer]
        fetch.round_began_at, fetch.justified = now, self._count_justified(fetch)
        fetch.lost_rounds += 1
        if download.lost:
            # The branch leaves ours below our final block. A peer that has named it will stay on it for a while.
            if fetch.owner in (None, fetch.peer):
                state.failed(now, self._limits)
        elif download.ended and not download.held:
            state.back_off_briefly(now, self._limits)
        # Only the main download may follow a deep fork, since it first weighs the branch.
        if not useful or (download.deep and download.held) or (download.ended and not fetch.justified):
            self.end(fetch.peer)

    def _count_justified(self, fetch: RunningFetch) -> int:
        """Count the held headers up to the last that has evidence: work, a certificate, or the engine's request."""
        download = fetch.download
        requested = None if fetch.owner is None else download.target  # a claimed head is only the peer's word
        if not self._engine().needs_certificate:
            return len(download.held)
        # Without terms, only the engine can judge a certificate (RELAY-8), and does so after the blocks below it.
        has_terms = optional_members(self._engine()).ends_term is not None
        vouches_for_ancestors = has_terms or download.peer in self._patience.seats()
        count = 0
        for index, (header, certificate) in enumerate(download.held):
            is_certified = certificate and (vouches_for_ancestors or count == index)
            if is_certified or header.hash == requested or header.number <= download.proven_height:
                count = index + 1
        return count

    def take_bodies(self, now: int, request: Request, answer: Bodies) -> list[bytes]:
        """Keep an answer's bodies up to its first gap, and return their hashes. Raises PeerFault.

        Bodies behind a gap could not be imported, and would only fill memory.
        """
        fetch, state = self.running[request.peer], self._requests.peers[request.peer]
        fetch.download.request, fetch.requested = None, ()
        sent = [block_hash for block_hash, _ in answer.items]
        if len(request.hashes.keys() & sent) < len(sent):
            raise InvalidBlock("unasked-body")
        roots = {header.hash: header.transactions_root for header, _ in fetch.next_headers()}
        delivered: list[bytes] = []
        for expected, (block_hash, body) in zip(request.hashes, answer.items, strict=False):
            if block_hash != expected:
                break
            if block_hash in roots:  # otherwise another source has brought the block meanwhile
                if self._root(body) != roots[block_hash]:
                    raise InvalidBlock("wrong-body")
                fetch.bodies[block_hash] = body
            delivered.append(block_hash)
        checked = (fetch.bodies[block_hash] for block_hash in delivered if block_hash in roots)
        state.note_delivery(checked, len(delivered), is_complete=len(delivered) == len(request.hashes))
        if delivered:
            state.note_bodies(sum(request.hashes[block_hash] for block_hash in delivered), now - request.asked)
        else:
            self._requests.out.append(Penalise(fetch.peer, "no-bodies"))
            state.failed(now, self._limits)
            self.end(fetch.peer)
        return delivered

    # Imports

    def take_ready(self, is_offered: Callable[[bytes], bool]) -> Iterator[Import]:
        """Yield the complete blocks whose parents are stored or yielded. Each then counts as `importing`.

        `is_offered(hash)` tells whether the engine is judging the queue's copy of a block, whose result comes first.
        """
        for fetch in list(self.running.values()):
            for header, certificate in fetch.next_headers():
                if self.importing.get(header.hash) is fetch or self._is_stored(header.hash):
                    continue
                has_parent = self.importing.get(header.parent_hash) is fetch or self._is_stored(header.parent_hash)
                body = self._body_of(fetch, header)
                if body is None or not has_parent or header.hash in self.importing or is_offered(header.hash):
                    break
                self.importing[header.hash] = fetch
                is_proven = header.number <= fetch.download.proven_height
                yield Import(Block(header, body), certificate, fetch.peer, is_proven)

    def imported(self, block_hash: bytes, *, is_overdue: bool) -> None:
        """Note that a block has entered the tree, from any source. An overdue one lets its fetch lead."""
        if (fetch := self.importing.pop(block_hash, None)) is not None:
            fetch.lost_rounds = 0
            fetch.leads |= is_overdue
            if self._engine().needs_certificate and self._chain.certificate(block_hash):
                fetch.download.taken = 0  # `fetch_headers_max` limits only the headers that prove nothing

    def _is_stored(self, block_hash: bytes) -> bool:
        return self._chain.header(block_hash) is not None

    def _is_canonical(self, header: Header) -> bool:
        ours = self._chain.canonical(header.number)
        return ours is not None and ours.hash == header.hash

    def _body_of(self, fetch: RunningFetch, header: Header) -> Body | None:
        if header.transactions_root == EMPTY_ROOT:
            return ()
        block = self._assembled(header.hash)
        return fetch.bodies.get(header.hash) if block is None else block.transactions

    # Requests

    def advance(self, now: int, *, may_begin_round: bool) -> None:
        """Send each fetch's next request, or end it. Without `may_begin_round`, none repeats the main download."""
        for fetch in list(self.running.values()):
            download, held = fetch.download, fetch.download.held
            while held and self._is_stored(held[0][0].hash):
                fetch.bodies.pop(held.pop(0)[0].hash, None)
                fetch.justified = max(0, fetch.justified - 1)
            # An open request is awaited even if it is needless, or requests would pile up on a slow link.
            if download.request is not None or (held and held[0][0].hash in self.importing):
                continue
            if self._is_stored(download.target) or (held and not self._is_stored(held[0][0].parent_hash)):
                self.end(fetch.peer)
            elif fetch.justified:
                self._ask_bodies(now, fetch)
            else:
                fetch.leads &= self._keeps_lead(fetch)
                is_on_own_branch = download.tip is not None and not self._is_canonical(download.tip)
                if (may_begin_round or fetch.leads or is_on_own_branch) and self._has_room(fetch):
                    self._ask_headers(now, fetch)
                else:
                    self.end(fetch.peer)

    def _keeps_lead(self, fetch: RunningFetch) -> bool:
        round_ns = self._requests.peers[fetch.peer].transfer_ns_of_headers(self._limits.fetch_gap)
        lost_rounds_max = LOST_ROUNDS_MAX if round_ns <= CHEAP_ROUND else 1
        return fetch.lost_rounds < lost_rounds_max and not self._patience.is_line_slow()

    def _has_room(self, fetch: RunningFetch) -> bool:
        """Return whether the fetch may request more headers. Peers without a vote share the room for held ones."""
        if fetch.download.taken >= self._limits.fetch_headers_max:
            return False
        if not fetch.download.held or fetch.peer in self._patience.seats():
            return True
        return sum(len(one.download.held) for one in self.running.values()) < self._limits.headers_max

    def _ask_headers(self, now: int, fetch: RunningFetch) -> None:
        download, tip = fetch.download, fetch.download.tip
        # If the tip is on our branch or has lost to it, continue from our head.
        if tip is None or tip.number < self._chain.finalized.number or self._is_canonical(tip):
            locator = make_locator(self._chain)
        else:
            locator = make_locator(self._chain, tip.hash)
        count = min(self._limits.fetch_gap, self._limits.headers_per_request)
        download.ended = False
        download.request = self._requests.open(now, fetch.peer, download, hashes={}, locator=locator)
        self._requests.out.append(Ask(fetch.peer, GetHeaders(download.request, locator, count, download.target)))

    def _ask_bodies(self, now: int, fetch: RunningFetch) -> None:
        """Request the round's next bodies, unless the first is here or is still left to other sources."""
        headers, state = [header for header, _ in fetch.next_headers()], self._requests.peers[fetch.peer]
        if self._body_of(fetch, headers[0]) is not None:
            return
        if sources := self._count_sources(headers[0].hash):
            # A peer that is sending other bodies suggests that this node's own link is full.
            if state.body_requests:
                return
            if not fetch.leads and now - fetch.round_began_at < sources * self._patience.duration():
                return
            mark("body-requested-again")
        gas_by_hash: dict[bytes, int] = {}
        gas_left = state.gas_batch
        for header in headers[: min(self._limits.bodies_per_request, self._limits.bodies_ahead_max)]:
            if self._body_of(fetch, header) is None:
                gas_left -= gas_of(header)
                if gas_by_hash and (gas_left < 0 or (not sources and self._is_coming(header.hash))):
                    break
                gas_by_hash[header.hash] = gas_of(header)
        fetch.requested = tuple(gas_by_hash)
        fetch.download.request = self._requests.open(now, fetch.peer, fetch.download, hashes=gas_by_hash)
        self._requests.out.append(Ask(fetch.peer, GetBodies(fetch.download.request, fetch.requested)))

    def _count_sources(self, block_hash: bytes) -> int:
        """Count the sources that are bringing a body. All but the fetches from validators count as one."""
        asked = [fetch.peer for fetch in self.running.values() if block_hash in fetch.requested]
        validators = len(self._patience.seats().keys() & asked) if asked else 0
        return validators + (validators < len(asked) or self._is_coming(block_hash))
