"""Fork detection: comparison of this node's final blocks with those of each peer.

Final blocks must never conflict. If they do, the operator must learn of it, but a peer's word is no evidence. The proof
is a *certificate*, the validators' signatures that make a block final, for a branch other than ours.

The sync handler calls `ForkWatch.look` every few seconds. A peer whose head stays off our branch is compared:

1. Search for the first block that differs: up to there, both histories name the same validators. Each request has a
   *locator*, the hashes of our blocks at sampled heights, and the peer returns its header after the highest that it
   shares. Say that 20, 10 and 0 yield header 11. If ours differs, it is the first; else search between 11 and 20.
2. Follow the peer's branch from that block to its first certificate, and check who signed it.

The requests are those of block sync, so peers of any version answer. They have no timeout: a stuck comparison is
replaced by the peer's next. Only the health checks read the findings. Times are in nanoseconds. FORK-n are rules of
spec/forks.md.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.node import wire
from raclette.node.consensus.engine_port import EnginePort
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.node.peers.peer_penalties import PeerPenalties
from raclette.node.rival_certificates import Signers, certifies_finality, judge_signers
from raclette.node.sync.messages import HEADERS_PER_REQUEST_MAX, GetHeaders, Headers
from raclette.node.trusted_block import FIRST_REQUEST
from raclette.primitives.units import HOUR, SECOND

# The request ids reserved for comparisons; the higher ones belong to `trusted_block`. Before an answer with such an id
# arrives here, the node's verifier (`gate.py`) checks its first certificate and drops the headers after that.
FORK_REQUESTS = range(FIRST_REQUEST // 2, FIRST_REQUEST)
# FORK-6: the most comparisons that one call of `look` starts, the most requests in one comparison, and the least time
# between two comparisons with the same peer.
COMPARISONS_MAX, REQUESTS_MAX, PAUSE = 4, 16, 30 * SECOND
# The headers that phase 2 follows while a peer claims more final blocks. The node may then be catching up, and the long
# branches of a few liars would fill its line. So any peer can hide a fork whose first certificate comes later.
HEADERS_WHILE_BEHIND = 64
# Hashes in a request. Each answer divides the range of the search by this.
SAMPLES = 32
# FORK-7: the finding of a disconnected non-validator is kept for this long, and for at most this many such peers.
ABSENCE_MAX, ABSENT_PEERS_MAX = HOUR, 256


class Finding(NamedTuple):
    """The result of comparing chains with one peer.

    If `signers` is None, the peer agrees up to block `number`. Otherwise it has another, certified block at that
    height. `signers` then says who certified it: that height's validators, or ones that our operator has replaced.
    """

    number: int
    signers: Signers | None = None


@dataclass
class _Comparison:
    """A running comparison: in phase 1 while `own` is None, then in phase 2."""

    target: bytes  # the peer's head hash at the start; every request asks for the branch towards it
    common: int  # the lower of the two final heights, where the search ends; the blocks there may differ
    # The id of the last request, and the number of requests so far.
    request: int = 0
    requests: int = 0
    # The heights of the last locator of phase 1, highest first.
    samples: tuple[int, ...] = ()
    own: Header | None = None  # our first block that differs from the peer's
    tip: bytes = b""  # in phase 2, the hash that the peer's next header must name as its parent
    followed: int = 0  # the headers of phase 2 so far


@dataclass
class _PeerState:
    """The state of a connected peer."""

    due: int  # the earliest time for its next comparison
    head: bytes = b""  # its head hash at the previous `look`; empty before the first
    owed: int = 0  # its unanswered requests, including those of abandoned comparisons
    comparison: _Comparison | None = None  # the one that awaits an answer


class ForkWatch:
    """The comparisons of one node, and their last finding for each peer."""

    def __init__(self, port: EnginePort, chain: Chain, out: Outbound, links: Links, penalties: PeerPenalties) -> None:
        # `port` gives access to the consensus engine. `out` sends frames, logs events (`note`) and has the time.
        self._port, self._chain, self._out, self._links, self._penalties = port, chain, out, links, penalties
        self._has_finality = certifies_finality(port.engine)  # without such certificates no fork can be proved
        self._last_request_id = FORK_REQUESTS.start
        self._watched: dict[bytes, _PeerState] = {}
        self._findings: dict[bytes, Finding] = {}
        # When each unlinked peer with a finding left, oldest first.
        self._left_at: dict[bytes, int] = {}

    @property
    def findings(self) -> Mapping[bytes, Finding]:
        """The last finding for each peer, linked or not."""
        return self._findings

    def is_owed(self, peer: bytes) -> bool:
        """Return whether the peer has an unanswered request."""
        return peer in self._watched and self._watched[peer].owed > 0

    def settle(self, peer: bytes) -> bool:
        """Deduct an undecodable answer from those that the peer owes; return False if it owed none."""
        if was_owed := self.is_owed(peer):
            self._watched[peer].owed -= 1
        return was_owed

    def gone(self, peer: bytes) -> None:
        """End the comparison with a disconnected peer, and keep its finding."""
        self._watched.pop(peer, None)
        if peer in self._findings:
            self._left_at.setdefault(peer, self._out.now)

    def look(self) -> None:
        """Start comparisons with the peers whose heads are off this node's branch (FORK-1).

        A peer's newest block may still be on its way here. So a peer is suspect only if its head at the previous call
        is off our branch too. The suspects that have been due longest go first.
        """
        if not self._has_finality:
            return
        suspects = []
        for peer in self._links:
            self._left_at.pop(peer, None)
            if (status := self._links.status(peer)) is None:
                continue
            state = self._watched.setdefault(peer, _PeerState(self._out.now))
            if (shared := self._on_branch(status.head_hash) or self._on_branch(state.head)) is not None:
                state.comparison = None
                self._record_agreement(peer, shared.number)
            elif state.head and state.due <= self._out.now:
                suspects.append((state.due, peer, status))
            state.head = status.head_hash
        for _, peer, status in sorted(suspects)[:COMPARISONS_MAX]:
            self._start_comparison(peer, status)
        self._forget_absent()

    def answered(self, peer: bytes, answer: Headers) -> None:
        """Handle an answer; `is_owed(peer)` must hold. A useless one ends the comparison, without a penalty."""
        state = self._watched[peer]
        state.owed -= 1
        comparison = state.comparison
        if comparison is None or comparison.request != answer.request:
            return
        # The comparison ends here, unless `_request_headers` stores it again with a further request.
        state.comparison = None
        if not answer.items:
            return
        # Each item is (header, certificate). If `_narrow_search` finds the fork, the same answer begins phase two.
        if comparison.own is None:
            self._narrow_search(peer, comparison, answer.items[0][0])
        if comparison.own is not None:
            self._follow_branch(peer, comparison, comparison.own, answer)

    def _on_branch(self, block_hash: bytes) -> Header | None:
        """Return the block's header if it is our head or an ancestor of it; else None."""
        header = self._chain.header(block_hash) if block_hash else None
        return header if header is not None and self._chain.is_canonical(header) else None

    def _start_comparison(self, peer: bytes, status: wire.Status) -> None:
        self._watched[peer].due = self._out.now + PAUSE
        common = min(status.finalized, self._chain.finalized.number)
        # Search only where neither side has pruned. Our headers begin at the height `kept.header`, and the peer's at
        # `first`. It answers with the child of a sample, so the lowest sample may be one below that.
        lowest = max(self._chain.kept.header, status.first - 1)
        self._search(peer, _Comparison(status.head_hash, common), lowest, common)

    def _search(self, peer: bytes, comparison: _Comparison, low: int, high: int) -> None:
        """Ask for the peer's header after the last shared one among samples from `low` to below `high` (FORK-2)."""
        if low >= high:
            return
        # Evenly spaced heights, which include `low` and `high - 1`.
        heights = {low + (high - 1 - low) * step // (SAMPLES - 1) for step in range(SAMPLES)}
        comparison.samples = tuple(sorted(heights, reverse=True))
        headers = map(self._chain.canonical, comparison.samples)
        self._request_headers(peer, comparison, tuple(header.hash for header in headers if header is not None), count=1)

    def _narrow_search(self, peer: bytes, comparison: _Comparison, theirs: Header) -> None:
        """Use the peer's header to record the first block that differs, record agreement, or search a smaller range."""
        # A valid answer is the child of one of the samples. Any other ends the comparison.
        own = self._chain.canonical(theirs.number) if theirs.number - 1 in comparison.samples else None
        if own is None:
            return
        if own.hash != theirs.hash:
            comparison.own, comparison.tip = own, own.parent_hash
        elif own.number == comparison.common:
            self._record_agreement(peer, own.number)
        else:
            # The peer shares `own` but not the next higher sample, so the fork lies between the two.
            # Without a higher sample the peer contradicts its earlier answer, and the empty range ends the search.
            unshared = (height for height in comparison.samples if height >= own.number)
            self._search(peer, comparison, own.number, min(unshared, default=0))

    def _follow_branch(self, peer: bytes, comparison: _Comparison, own: Header, answer: Headers) -> None:
        """Follow the peer's branch from the sibling of `own` to its first certificate (FORK-3)."""
        for header, certificate in answer.items:
            if header.parent_hash != comparison.tip:
                return
            comparison.tip = header.hash
            if certificate:
                self._record_fork(peer, own, judge_signers(self._port.engine, header, certificate, own))
                return
        statuses = filter(None, map(self._links.status, self._links))
        is_behind = any(status.finalized > self._chain.finalized.number for status in statuses)
        comparison.followed += len(answer.items)
        if (count := HEADERS_WHILE_BEHIND - comparison.followed if is_behind else HEADERS_PER_REQUEST_MAX) > 0:
            self._request_headers(peer, comparison, (comparison.tip,), count)

    def _request_headers(self, peer: bytes, comparison: _Comparison, locator: tuple[bytes, ...], count: int) -> None:
        """Send the comparison's next request, which keeps it running. At the limit it ends without a new finding."""
        if comparison.requests >= REQUESTS_MAX:
            return
        self._last_request_id += 1
        comparison.request = self._last_request_id
        comparison.requests += 1
        state = self._watched[peer]
        state.comparison = comparison
        state.owed += 1
        request = GetHeaders(self._last_request_id, locator, count, comparison.target)
        self._out.transmit((peer,), Lane.BLOCKS, wire.encode_get_headers(request), "get-headers")

    def _record_agreement(self, peer: bytes, number: int) -> None:
        """Record that the peer shares our chain up to height `number`, which clears any fork found earlier."""
        if peer in self._findings and self._findings[peer].signers is not None:
            self._out.note("fork-ended", peer=peer.hex())
        self._findings[peer] = Finding(number)

    def _record_fork(self, peer: bytes, own: Header, signers: Signers) -> None:
        """Record a fork at our block `own`, unless the certificate's signers had no right to decide that height."""
        finding = Finding(own.number, signers)
        if signers is not Signers.UNENTITLED and self._findings.get(peer) != finding:
            self._findings[peer] = finding
            self._out.note("fork-found", peer=peer.hex(), number=own.number, hash=own.hash.hex())

    def _forget_absent(self) -> None:
        """Drop the findings of disconnected non-validators after a time, or if there are too many."""
        validators = set(self._port.engine.validators()) if self._left_at else set()
        latest_first = [peer for peer in reversed(self._left_at) if peer not in validators]
        for index, peer in enumerate(latest_first):
            # A banned peer cannot reconnect, so its finding does not expire during the ban.
            has_expired = self._out.now - self._left_at[peer] > ABSENCE_MAX and not self._penalties.banned_for(peer)
            if has_expired or index >= ABSENT_PEERS_MAX:
                del self._left_at[peer], self._findings[peer]
