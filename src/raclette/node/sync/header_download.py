"""Validation of the header chain that sync downloads from one peer.

With fork choice by weight (proof of work), a download *holds* its headers until their branch outweighs ours above the
fork, so a light branch costs header checks but never a body. Engines with certificates need no weighing. Where they
have terms, a download holds headers without certificates until a certified one follows, whose hash proves them.

A branch too long to hold is downloaded twice, as in Bitcoin Core since version 24 (pull request 25717, "Implement
anti-DoS headers sync"). The first pass sums the weight and notes the hash of every `headers_max / 2`th header. If the
branch is heavier or proven, the second pass queues each span that ends with the noted hash, which commits to all
headers below it. (Bitcoin notes a bit of each.) Both passes use ordinary requests, so peers of any version can answer.
"""

from collections import OrderedDict, deque
from collections.abc import Container
from dataclasses import dataclass, field

from raclette.chain.header import ZERO_NONCE, Header
from raclette.engine.contract import ChainView, Engine, Lookup, judged_at, optional_members
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.messages import Headers
from raclette.node.sync.queue import BlockQueue
from raclette.primitives.errors import InvalidHeader, NotYet
from raclette.primitives.marks import mark


def time_for(engine: Engine, header: Header, certificate: bytes, now: int) -> int:
    """Return the time (ns) against which to validate a header: `now`, or its own if a quorum has accepted it.

    Otherwise a node with a correct clock could not follow a chain made by clocks that ran ahead.
    """
    return judged_at(header, now, before=engine.needs_certificate or bool(certificate))


def is_deep_fork(engine: Engine, fork: int, head: int) -> bool:
    """Return whether a branch that forks at block `fork` must outweigh ours before its blocks are fetched."""
    most = optional_members(engine).light_fork_max
    return most is not None and fork + most < head


def _check_number(header: Header, parent: Header) -> None:
    if header.number != parent.number + 1:
        raise InvalidHeader("header-number", f"{header.number} after {parent.number}")


@dataclass
class HeaderDownload:
    """A header download from one peer. `target` is empty for its head; `held` headers lack weight or proof."""

    peer: bytes
    target: bytes = b""
    request: int | None = None
    tip: Header | None = None
    held: list[tuple[Header, bytes]] = field(default_factory=list)
    # The block that the held headers (and those noted before them) follow, and `gain` there.
    fork: Header | None = None
    fork_gain: int = 0
    # First pass: hashes that end the spans of headers that were weighed and dropped. Second pass: those still to come.
    noted: list[bytes] = field(default_factory=list)
    marks: deque[bytes] = field(default_factory=deque)
    # The certificate of the last of `marks`: the peer may omit it in the second pass.
    certificate: bytes = b""
    # What their branch weighs above the fork, and ours from there up to block `weighed`.
    gain: int = 0
    own_gain: int = 0
    weighed: int = 0
    released: bool = False
    paused: bool = False
    # The peer stopped being useful: the end of a term, or a header that cannot be judged yet.
    ended: bool = False
    # Its branch leaves ours below what is final here.
    lost: bool = False
    # A wanted block's branch leaves ours so far below the head that it must outweigh it: the main download's work.
    deep: bool = False
    tried: dict[bytes, None] = field(default_factory=dict)
    # Headers put into the queue by the last answer, and headers taken in all.
    queued: list[Header] = field(default_factory=list)
    # Blocks that we have, with the certificates that we lacked.
    proven: list[tuple[Header, bytes]] = field(default_factory=list)
    taken: int = 0
    # Answers in a row that have brought no header for the queue, no certificate, and no second pass.
    barren: int = 0
    # Headers taken when this peer's turn began, and the time.
    turn: int = 0
    turn_since: int = 0
    # The peer that named the target, for `fetches_per_peer`.
    owner: bytes = b""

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
        self.gain = self.own_gain = self.fork_gain = self.weighed = 0


class HeaderCheck:
    """Checks headers of a download and puts them into the queue."""

    def __init__(self, chain: ChainView, engine: Engine, queue: BlockQueue, limits: SyncLimits) -> None:
        self._chain = chain
        self._engine = engine
        self._queue = queue
        self._limits = limits
        self._bad: OrderedDict[bytes, int] = OrderedDict()
        self._ends_term = optional_members(engine).ends_term
        # The hash of the last block that an answer has proven to end a term.
        self.border = b""

    def condemn(self, now: int, block_hash: bytes) -> None:
        """Refuse an invalid block's header for a while."""
        self._bad[block_hash] = now + self._limits.bad_age
        if len(self._bad) > self._limits.bad_max:
            self._bad.popitem(last=False)

    def accept(self, now: int, download: HeaderDownload, answer: Headers, locator: Container[bytes] = ()) -> int:
        """Validate the answer to a request with `locator`; return the number of useful headers.

        Returns 0 if they make no progress. Raises PeerFault, and then queues none.
        """
        download.queued = []
        before, is_new, elsewhere = download.tip, False, False
        held = {header.hash: header for header, _ in download.held}

        def lookup(block_hash: bytes) -> Header | None:
            return held.get(block_hash) or self._queue.header(block_hash) or self._chain.header(block_hash)

        useful = 0
        previous: Header | None = None
        proof: Header | None = None
        for header, certificate in answer.items:
            parent = previous if previous is not None else lookup(header.parent_hash)
            if parent is None and header.parent_hash in locator:
                # The answer continues from a locator that we have since forgotten.
                download.ended = True
                break
            if parent is None or header.parent_hash != parent.hash:
                raise InvalidHeader("headers-unlinked", f"block {header.number}")
            if previous is None and (before is None or parent.hash != before.hash):
                # Headers that are shown twice must not weigh twice.
                if parent.hash in held:
                    raise InvalidHeader("headers-unlinked", f"block {header.number} was already sent")
                elsewhere = before is not None
                download.restart()
                held.clear()
                self._weigh_from(download, parent)
            known = self._chain.header(header.hash) is not None
            if not known and header.hash not in self._queue:
                if not self._admits(now, download, header, certificate, parent, lookup):
                    download.ended = True
                    break
                self._hold(download, header, certificate, parent)
                held[header.hash] = header
                is_new = True
            is_last = self._is_last_of_term(header)
            if self._is_proof(header, certificate):
                proof = header
                self._queue.certify(header.hash, certificate)
                self.border = header.hash if is_last else self.border
            if known and certificate and self._is_bare(header):
                self._engine.check_certificate(header, certificate)
                download.proven.append((header, certificate))
                is_new = True
            elif known and is_last and header is proof:
                download.proven.append((header, certificate))
                is_new = True
            if known and self._is_canonical(header):
                self._meet(download, header)
            else:
                download.gain += self._engine.weight(header)
            previous = header
            download.tip = header
            useful += 1
            if is_last and (header is proof or not download.target):  # a fetch may want the fillers above a border
                download.ended = True
                break
        download.taken += useful
        goes_on = before is None or download.tip is None or download.tip.number > before.number
        download.barren += 1
        self._release(download, proof)
        if download.queued or download.proven:
            download.barren = 0
        return useful if goes_on or (is_new and not elsewhere) else 0

    def _admits(
        self, now: int, download: HeaderDownload, header: Header, certificate: bytes, parent: Header, lookup: Lookup
    ) -> bool:
        """Return whether the download can go on with this new header. Raises PeerFault."""
        is_below_final = header.number <= self._chain.finalized.number
        if download.target and is_below_final:
            mark("fetched-branch-lost")
            download.lost = True  # we requested this branch, and it has lost since: not the peer's fault
            return False
        if self._engine.needs_certificate and not (certificate or download.target):
            # TERM-34: it may be of a term that began with an unknown reset. Once it is proven, a quorum has judged it.
            _check_number(header, parent)
            return self._ends_term is not None and not is_below_final and not self._is_last_of_term(parent)
        try:
            self._check(now, header, certificate, parent, lookup)
        except NotYet:
            return False
        return True

    def _hold(self, download: HeaderDownload, header: Header, certificate: bytes, parent: Header) -> None:
        if not download.held and not download.is_long:
            download.fork, download.fork_gain = parent, download.gain
        download.held.append((header, certificate))

    def _is_proof(self, header: Header, certificate: bytes) -> bool:
        """Return whether the header proves its ancestors: by its certificate, or as the block of a reset (TERM-36)."""
        if self._ends_term is None:
            return False
        return bool(certificate) or (header.nonce == ZERO_NONCE and self._ends_term(header))

    def _is_last_of_term(self, header: Header) -> bool:
        return self._ends_term is not None and header.number > self._chain.finalized.number and self._ends_term(header)

    def _is_bare(self, header: Header) -> bool:
        """Return whether the block needs a certificate and has none here."""
        bare = self._engine.needs_certificate and header.number > self._chain.finalized.number
        return bare and not self._chain.certificate(header.hash)

    def _check(self, now: int, header: Header, certificate: bytes, parent: Header, lookup: Lookup) -> None:
        if now < self._bad.get(header.hash, 0):
            raise InvalidHeader("known-bad", f"block {header.number}")
        _check_number(header, parent)
        if header.number <= self._chain.finalized.number:
            raise InvalidHeader("conflicts-with-final", f"block {header.number}")
        self._engine.check_header(header, parent, lookup, time_for(self._engine, header, certificate, now))
        if certificate and self._engine.needs_certificate:
            self._engine.check_certificate(header, certificate)

    def _release(self, download: HeaderDownload, proof: Header | None) -> None:
        """Put into the queue what may be fetched now. `proof` is the answer's last header that proves its ancestors."""
        self._match(download)
        if download.marks:
            return
        if self._ends_term is not None and not download.target:
            count = 0 if proof is None else sum(header.number <= proof.number for header, _ in download.held)
            download.released = count == len(download.held) and not download.noted
        else:
            download.released = download.released or self._is_free(download) or self._is_heavier(download)
            count = len(download.held) if download.released else 0
        if count and download.noted:
            self._repeat(download, count)
        elif count:
            self._enqueue(download, count)
        elif download.target and download.held:
            download.ended, download.held = True, []
        elif len(download.held) >= self._limits.headers_max:
            span = self._limits.headers_max // 2
            download.fold(span, keep=span)
            download.ended = download.ended or len(download.noted) > self._limits.notes_max
        if proof is not None:
            self._queue.prove(proof.hash)

    def _is_free(self, download: HeaderDownload) -> bool:
        """Return whether the download's blocks may be fetched regardless of weight."""
        return self._engine.needs_certificate or (bool(download.target) and not download.deep)

    def _enqueue(self, download: HeaderDownload, count: int) -> None:
        """Move the first `count` held headers into the queue. End the download if their parent has been dropped."""
        for header, certificate in download.held[:count]:
            if self._lacks(header.parent_hash):
                download.ended = True  # later downloads would continue above the hole, and never fill it
            elif self._lacks(header.hash):
                self._queue.add(header, certificate, download.peer)
                download.queued.append(header)
        download.fork = download.held[count - 1][0]
        del download.held[:count]
        download.fork_gain = download.gain - sum(self._engine.weight(header) for header, _ in download.held)

    def _lacks(self, block_hash: bytes) -> bool:
        return block_hash not in self._queue and self._chain.header(block_hash) is None

    def _repeat(self, download: HeaderDownload, count: int) -> None:
        """Start the second pass at the fork, since the branch is heavier or proven up to the `count`th held header."""
        span = self._limits.headers_max // 2
        ends = (download.held[min(end, count) - 1][0].hash for end in range(span, count + span, span))
        mark("second-pass-of-headers")
        download.marks, download.certificate = deque((*download.noted, *ends)), download.held[count - 1][1]
        download.noted, download.held, download.released, download.ended = [], [], False, False
        download.tip, download.gain, download.barren = download.fork, download.fork_gain, 0

    def _match(self, download: HeaderDownload) -> None:
        """Queue the spans that end as noted (second pass). If the peer has changed its branch, weigh it anew."""
        while download.marks:
            hashes = [header.hash for header, _ in download.held]
            if download.marks[0] not in hashes:
                break
            noted = download.marks.popleft()
            self._enqueue(download, hashes.index(noted) + 1)
            download.released = not download.marks
            if self._ends_term is not None:
                self._queue.certify(noted, b"" if download.marks else download.certificate)
                self._queue.prove(noted)
        if len(download.held) > self._limits.headers_max // 2:
            mark("second-pass-differs")
            download.marks.clear()

    def _is_canonical(self, header: Header) -> bool:
        ours = self._chain.canonical(header.number)
        return ours is not None and ours.hash == header.hash

    def _weigh_from(self, download: HeaderDownload, fork: Header) -> None:
        """Start weighing above the last common block."""
        if self._engine.needs_certificate:
            return
        base: Header | None = fork
        gain = 0
        while base is not None and not self._is_canonical(base):
            gain += self._engine.weight(base)
            base = self._queue.header(base.parent_hash) or self._chain.header(base.parent_hash)
        self._meet(download, base or self._chain.genesis)
        download.gain = gain

    def _meet(self, download: HeaderDownload, header: Header) -> None:
        """Reset the weights at a block that both branches have."""
        download.gain, download.own_gain, download.weighed = 0, 0, header.number
        download.deep = is_deep_fork(self._engine, header.number, self._chain.head.number)

    def _is_heavier(self, download: HeaderDownload) -> bool:
        """Return whether the headers outweigh our branch. Reads no more of ours than needed: deep forks are cheap."""
        while download.own_gain < download.gain and download.weighed < self._chain.head.number:
            download.weighed += 1
            ours = self._chain.canonical(download.weighed)
            download.own_gain += 0 if ours is None else self._engine.weight(ours)
        return download.gain > download.own_gain
