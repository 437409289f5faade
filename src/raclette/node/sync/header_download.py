"""Validation of the header chain that sync downloads from one peer.

Block bodies are costly, so sync first checks that a branch's headers make it worth having. The scheduler
(`download_scheduler`) requests headers, and each answer goes to `HeaderCheck.accept`. That *holds* new headers in the
`HeaderDownload` until they qualify, and then *releases* them into the `BlockQueue`, whose bodies get requested.

The *main download* follows a peer's head. Its headers qualify:

- with proof of work, once their branch outweighs ours above the common ancestor;
- with *certificates* (a quorum's signatures that make a block final), at once, since each must bring its own;
- with certificates and terms, once they or a descendant are proven final (`_is_proof`).

A *fetch* downloads the branch of one `target` block. Its headers are checked and held in the same way, but never
released: they may be invented, so they stay with the fetch (`fetches`).

A *term* is the period of one validator set. It ends with a *border* block, above which that set makes only empty
*fillers*, or by a *reset*, the operator's order to end it at an ordinary block. TERM-n are rules of spec/terms.md.

A branch too long to hold is downloaded twice, as in Bitcoin Core 24 (pull request 25717). The first pass cuts it into
*spans* of up to `headers_max / 2` headers, and keeps only each span's last hash, which commits to all headers below it.
If the branch qualifies, the second pass requests it again, and releases each span that ends with the expected hash.

The function `mark` labels a rare code path that randomised tests must reach. It is unrelated to the field `marks`.
"""

from collections import OrderedDict, deque
from collections.abc import Callable, Container
from dataclasses import dataclass, field
from typing import Any, cast

from raclette.chain.header import ZERO_NONCE, Header
from raclette.engine.contract import ChainView, Engine, Lookup, judged_at, optional_members
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.messages import Headers
from raclette.node.sync.queue import BlockQueue
from raclette.primitives.errors import InvalidHeader, NotYet
from raclette.primitives.marks import mark


def time_for(engine: Engine, header: Header, certificate: bytes, now: int) -> int:
    """Return the time (ns) against which to validate a header.

    That is `now`, but where a quorum vouches for headers, at least the header's own timestamp. Otherwise a node with a
    correct clock could not follow a chain made by clocks that ran ahead.
    """
    # `before` means that the header was accepted earlier, here by a quorum.
    return judged_at(header, now, before=engine.needs_certificate or bool(certificate))


def border_test_of(engine: Callable[[], Engine]) -> Callable[[Header], bool] | None:
    """Return a function that calls `ends_term` of the present engine; None if the protocol has no terms."""
    if optional_members(engine()).ends_term is None:
        return None
    return lambda header: bool(cast(Any, engine()).ends_term(header))


def is_deep_fork(engine: Engine, fork: int, head: int) -> bool:
    """Return whether a branch that forks at block `fork` must outweigh ours before its blocks are fetched."""
    max_depth = optional_members(engine).light_fork_max  # None if the engine sets no limit
    return max_depth is not None and fork + max_depth < head


def _check_number(header: Header, parent: Header) -> None:
    if header.number != parent.number + 1:
        raise InvalidHeader("header-number", f"{header.number} after {parent.number}")


@dataclass
class HeaderDownload:
    """The state of one download. `request`, `paused` and `turn*` serve only its scheduling."""

    peer: bytes
    target: bytes = b""  # the hash of the block to fetch; empty in the main download
    request: int | None = None  # the id of the unanswered request, if any
    tip: Header | None = None  # the next answer should continue after this header; None before the first
    held: list[tuple[Header, bytes]] = field(default_factory=list)  # (header, certificate or b""), oldest first
    # Where a second pass would start: the parent of the first unreleased header, and `gain` at that block. It moves up
    # with each release, so it need not be the common ancestor.
    fork: Header | None = None
    fork_gain: int = 0
    # First pass: the last hash of each span that `fold` has dropped from `held`. These become the `marks`.
    noted: list[bytes] = field(default_factory=list)
    # Second pass: the last hash of each span that is still to come. Empty outside that pass.
    marks: deque[bytes] = field(default_factory=deque)
    # The certificate of the last of `marks`: the peer may omit it in the second pass.
    certificate: bytes = b""
    # `gain` is the weight of the peer's branch above the common ancestor. `own_gain` is that of our branch, summed only
    # up to the height `weighed`.
    gain: int = 0
    own_gain: int = 0
    weighed: int = 0
    released: bool = False  # the branch so far has qualified for the queue
    paused: bool = False  # the next request waits for room in the queue
    # Whether the download cannot go on, as at the end of a term or at a header that cannot be judged yet.
    ended: bool = False
    # Whether the fetched branch leaves ours below our last final block, so that it can never be adopted.
    lost: bool = False
    # The branch forks so far below our head that no fetch may follow it (`is_deep_fork`).
    deep: bool = False
    # In a fetch: the height up to which a certificate or a reset proves the held headers.
    proven_height: int = 0
    # Headers put into the queue by the last answer.
    queued: list[Header] = field(default_factory=list)
    # (header, certificate) of stored blocks whose certificate the engine must still get. Sync delivers and clears them.
    proven: list[tuple[Header, bytes]] = field(default_factory=list)
    taken: int = 0  # headers accepted in all answers
    # Answers in a row that have brought no header for the queue, no certificate, and no second pass. The scheduler
    # pauses a peer that sends too many.
    barren: int = 0
    # The value of `taken`, and the time (ns), when this peer became the source of the main download. The scheduler
    # measures from these how long the peer has had its turn.
    turn: int = 0
    turn_since: int = 0
    count_asked: int = 0  # the headers that the main download's last request has asked for

    @property
    def is_long(self) -> bool:
        """Whether the branch is too long to hold and needs two passes."""
        return bool(self.noted or self.marks)

    def fold(self, span: int, keep: int) -> None:
        """Replace all held headers but the latest `keep` by the hashes that end their spans (first pass)."""
        while (count := min(len(self.held) - keep, span)) > 0:
            self.noted.append(self.held[count - 1][0].hash)
            del self.held[:count]

    def restart(self) -> None:
        """Forget what was held and weighed: the next answer begins anew."""
        self.held, self.noted, self.marks = [], [], deque()
        self.released, self.tip, self.fork = False, None, None
        self.gain = self.own_gain = self.fork_gain = self.weighed = self.proven_height = 0


class HeaderCheck:
    """Checks headers of a download and puts them into the queue."""

    def __init__(self, chain: ChainView, engine: Callable[[], Engine], queue: BlockQueue, limits: SyncLimits) -> None:
        self._chain = chain
        self._engine = engine
        self._queue = queue
        self._limits = limits
        # Hash of an invalid block -> until when (ns) its header is refused.
        self._invalid_until: OrderedDict[bytes, int] = OrderedDict()
        # Returns whether a header is the last of its term. None if the protocol has no terms.
        self._ends_term = border_test_of(engine)
        # The hash of the last block that an answer has proven to end a term, even by a reset; b"" if none.
        self.border = b""

    def mark_invalid(self, now: int, block_hash: bytes) -> None:
        """Refuse an invalid block's header for a while."""
        self._invalid_until[block_hash] = now + self._limits.bad_age
        if len(self._invalid_until) > self._limits.bad_max:
            self._invalid_until.popitem(last=False)  # forget the oldest

    def accept(self, now: int, download: HeaderDownload, answer: Headers, locator: Container[bytes] = ()) -> int:
        """Validate the answer to a request with `locator`; return how many headers were accepted, new or known.

        The locator is the list of our block hashes after which the peer could begin. Returns 0 if the headers make no
        progress. Raises PeerFault, and then queues none.

        Each header must link to its parent. A new one is validated and held; of a stored one, only a missing
        certificate is taken. The headers' weights are summed, and at the end `_release` queues those that qualify.
        """
        download.queued = []
        # `has_news`: the answer brought a new header, or a certificate for the engine. `has_restarted`: it did not
        # continue `old_tip`, so the earlier progress was discarded.
        old_tip, has_news, has_restarted = download.tip, False, False
        held = {header.hash: header for header, _ in download.held}

        def lookup(block_hash: bytes) -> Header | None:
            return held.get(block_hash) or self._queue.header(block_hash) or self._chain.header(block_hash)

        useful = 0  # headers accepted from this answer, including those that we have already
        previous: Header | None = None  # None at the answer's first header
        proof: Header | None = None  # the answer's last header that proves its ancestors
        for header, certificate in answer.items:
            parent = previous if previous is not None else lookup(header.parent_hash)
            if parent is None and header.parent_hash in locator:
                # The parent was in our request, but we have dropped it since. That is no fault of the peer.
                download.ended = True
                break
            if parent is None or header.parent_hash != parent.hash:
                raise InvalidHeader("headers-unlinked", f"block {header.number}")
            if previous is None and (old_tip is None or parent.hash != old_tip.hash):
                # The answer does not continue a tip, so weighing begins anew. No header may be weighed twice.
                if parent.hash in held:
                    raise InvalidHeader("headers-unlinked", f"block {header.number} was already sent")
                has_restarted = old_tip is not None
                download.restart()
                held.clear()
                self._weigh_from(download, parent)
            is_stored = self._chain.header(header.hash) is not None
            if not is_stored and (download.target or header.hash not in self._queue):
                if not self._admits(now, download, header, certificate, parent, lookup):
                    download.ended = True
                    break
                self._hold(download, header, certificate, parent)
                held[header.hash] = header
                has_news = True
            ends_term = self._is_last_of_term(header)
            if self._is_proof(header, certificate):
                proof = header
                self._queue.certify(header.hash, certificate)  # in case it was queued without its certificate
                self.border = header.hash if ends_term else self.border
            if is_stored and certificate and self._lacks_certificate(header):
                self._engine().check_certificate(header, certificate)
                download.proven.append((header, certificate))
                has_news = True
            elif is_stored and ends_term and header is proof:
                # A stored block that ends the term goes to the engine again, even if we have its certificate.
                download.proven.append((header, certificate))
                has_news = True
            if is_stored and self._is_canonical(header):
                self._set_common_ancestor(download, header)
            else:
                download.gain += self._engine().weight(header)
            previous = header
            download.tip = header
            useful += 1
            # Stop at a term's end. Only a fetch goes past an unproven one, since its target may be a filler above it.
            if ends_term and (header is proof or not download.target):
                download.ended = True
                break
        download.taken += useful
        has_advanced = old_tip is None or download.tip is None or download.tip.number > old_tip.number
        download.barren += 1  # before `_release`, which resets it if a second pass begins
        if not download.target:
            self._release(now, download, proof)
        elif proof is not None:
            download.proven_height = proof.number
        if download.queued or download.proven:
            download.barren = 0
        # An answer that ends no higher than the previous one counts only if it brought something new without a restart.
        return useful if has_advanced or (has_news and not has_restarted) else 0

    def _admits(
        self, now: int, download: HeaderDownload, header: Header, certificate: bytes, parent: Header, lookup: Lookup
    ) -> bool:
        """Return whether to hold this new header; False ends the download without blame. Raises PeerFault."""
        is_below_final = header.number <= self._chain.finalized.number
        if download.target and is_below_final:
            mark("fetched-branch-lost")
            download.lost = True  # we requested this branch, and it has lost since: not the peer's fault
            return False
        # The main download met an uncertified header.
        if self._engine().needs_certificate and not (certificate or download.target):
            # TERM-34: do not let the engine judge this header, since its term may have begun with a reset that we do
            # not know. It is released only once it is proven, and then a quorum has judged it.
            _check_number(header, parent)
            # Hold it only if a descendant can prove it: with terms, above the final block, and within one term.
            return self._ends_term is not None and not is_below_final and not self._is_last_of_term(parent)
        try:
            self._check(now, header, certificate, parent, lookup)
        except NotYet:
            return False
        return True

    def _hold(self, download: HeaderDownload, header: Header, certificate: bytes, parent: Header) -> None:
        """Hold a header. The first one fixes `fork`, from which a second pass would start."""
        if not download.held and not download.is_long:
            download.fork, download.fork_gain = parent, download.gain
        download.held.append((header, certificate))

    def _is_proof(self, header: Header, certificate: bytes) -> bool:
        """Return whether the header proves its ancestors: by its certificate, or as the block of a reset (TERM-36)."""
        if self._ends_term is None:
            return False
        # A border has a special nonce, so a block that ends a term with the ordinary nonce is that of a reset.
        return bool(certificate) or (header.nonce == ZERO_NONCE and self._ends_term(header))

    def _is_last_of_term(self, header: Header) -> bool:
        """Return whether the header ends a term that is not over here yet: it lies above our final block."""
        return self._ends_term is not None and header.number > self._chain.finalized.number and self._ends_term(header)

    def _lacks_certificate(self, header: Header) -> bool:
        """Return whether the block needs a certificate and has none here."""
        is_needed = self._engine().needs_certificate and header.number > self._chain.finalized.number
        return is_needed and not self._chain.certificate(header.hash)

    def _check(self, now: int, header: Header, certificate: bytes, parent: Header, lookup: Lookup) -> None:
        """Validate a new header and its certificate. Raises PeerFault, or NotYet if it may become valid later."""
        if now < self._invalid_until.get(header.hash, 0):
            raise InvalidHeader("known-bad", f"block {header.number}")
        _check_number(header, parent)
        if header.number <= self._chain.finalized.number:
            raise InvalidHeader("conflicts-with-final", f"block {header.number}")
        self._engine().check_header(header, parent, lookup, time_for(self._engine(), header, certificate, now))
        if certificate and self._engine().needs_certificate:
            self._engine().check_certificate(header, certificate)

    def _release(self, now: int, download: HeaderDownload, proof: Header | None) -> None:
        """Put into the queue what may be fetched now. `proof` is the answer's last header that proves its ancestors."""
        self._queue_matching_spans(now, download)
        if download.marks:
            return  # the second pass is still under way
        # `count` is the number of held headers that qualify: those up to the proof, or else all or none.
        if self._ends_term is not None:
            count = 0 if proof is None else sum(header.number <= proof.number for header, _ in download.held)
            download.released = count == len(download.held) and not download.noted
        else:
            download.released = download.released or self._engine().needs_certificate or self._is_heavier(download)
            count = len(download.held) if download.released else 0
        if count and download.noted:  # their ancestors were dropped, and must be queued first
            self._start_second_pass(download, count)
        elif count:
            self._enqueue(now, download, count)
        elif len(download.held) >= self._limits.headers_max:
            # Too many headers wait, so go on as a first pass. Give up if even their noted hashes become too many.
            span = self._limits.headers_max // 2
            download.fold(span, keep=span)
            download.ended = download.ended or len(download.noted) > self._limits.notes_max
        if proof is not None:
            self._queue.prove(proof.hash)  # marks the block and its queued ancestors as decided

    def _enqueue(self, now: int, download: HeaderDownload, count: int) -> None:
        """Move the first `count` held headers into the queue. End the download if their parent has been dropped."""
        for header, certificate in download.held[:count]:
            if self._lacks(header.parent_hash):
                download.ended = True  # queueing it would leave a gap, which later downloads would never fill
            elif self._lacks(header.hash):
                self._queue.add(now, header, certificate, download.peer)
                download.queued.append(header)
        # The last released header is the parent of those that stay held.
        download.fork, _ = download.held[count - 1]
        del download.held[:count]
        download.fork_gain = download.gain - sum(self._engine().weight(header) for header, _ in download.held)

    def _lacks(self, block_hash: bytes) -> bool:
        return block_hash not in self._queue and self._chain.header(block_hash) is None

    def _start_second_pass(self, download: HeaderDownload, count: int) -> None:
        """Start the second pass at the fork, since the branch is heavier or proven up to the `count`th held header."""
        span = self._limits.headers_max // 2
        # Cut the first `count` held headers into spans too, of which the last may be shorter. With a span of 4 and a
        # count of 10, they end at the 4th, 8th and 10th header.
        span_ends = (download.held[min(end, count) - 1][0].hash for end in range(span, count + span, span))
        mark("second-pass-of-headers")
        download.marks, download.certificate = deque((*download.noted, *span_ends)), download.held[count - 1][1]
        download.noted, download.held, download.released, download.ended = [], [], False, False
        # Rewind, so that the next request continues after the fork.
        download.tip, download.gain, download.barren = download.fork, download.fork_gain, 0

    def _queue_matching_spans(self, now: int, download: HeaderDownload) -> None:
        """Queue the spans that end as noted (second pass). If the peer has changed its branch, weigh it anew."""
        while download.marks:
            hashes = [header.hash for header, _ in download.held]
            if download.marks[0] not in hashes:
                break
            span_end = download.marks.popleft()
            self._enqueue(now, download, hashes.index(span_end) + 1)
            download.released = not download.marks
            if self._ends_term is not None:
                # The first pass has proven every span, but the saved certificate belongs only to the last.
                self._queue.certify(span_end, b"" if download.marks else download.certificate)
                self._queue.prove(span_end)
        # If more than a span has arrived without the expected hash, this is not the branch of the first pass.
        if len(download.held) > self._limits.headers_max // 2:
            mark("second-pass-differs")
            download.marks.clear()

    def _is_canonical(self, header: Header) -> bool:
        ours = self._chain.canonical(header.number)
        return ours is not None and ours.hash == header.hash

    def _weigh_from(self, download: HeaderDownload, fork: Header) -> None:
        """Start weighing at `fork`, the parent of an answer's first header. Its side branch, if any, counts as gain."""
        if self._engine().needs_certificate:
            return
        base: Header | None = fork
        gain = 0
        while base is not None and not self._is_canonical(base):
            gain += self._engine().weight(base)
            base = self._queue.header(base.parent_hash) or self._chain.header(base.parent_hash)
        self._set_common_ancestor(download, base or self._chain.genesis)
        download.gain = gain

    def _set_common_ancestor(self, download: HeaderDownload, header: Header) -> None:
        """Reset the weights at a block that both branches have."""
        download.gain, download.own_gain, download.weighed = 0, 0, header.number
        download.deep = is_deep_fork(self._engine(), header.number, self._chain.head.number)

    def _is_heavier(self, download: HeaderDownload) -> bool:
        """Return whether the headers outweigh our branch.

        Reads no more of our branch than needed, since a deep fork costs an attacker little.
        """
        while download.own_gain < download.gain and download.weighed < self._chain.head.number:
            download.weighed += 1
            ours = self._chain.canonical(download.weighed)
            download.own_gain += 0 if ours is None else self._engine().weight(ours)
        return download.gain > download.own_gain
