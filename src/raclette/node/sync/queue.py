"""Download queue of sync: tracks which bodies to request for checked headers and which blocks can be imported.

A node that catches up fetches headers first, and then their bodies from several peers at once. Bodies arrive in any
order, but must be imported (executed and stored) parents first. This queue holds the blocks in between, which may lie
on several branches. It only keeps the books: its owner, `machine.Sync`, chooses peers and sends the requests.

    add -> WAITING -ask-> ASKED -fill-> HERE -take_ready-> IMPORTING -> remove

`put_back` returns an ASKED block to WAITING. `remove_branch` drops a block that has failed, with its descendants.

- The *window* is the non-empty bodies that are requested or downloaded, but not yet imported. Limits on their number
  and bytes hold back further requests, to save memory. They are soft limits: see `can_request`.
- A block is *decided* if it is known to be final: it has a certificate (a quorum's signatures), or is `proven`.

TERM-n are rules of spec/terms.md.
"""

from collections import deque
from collections.abc import Callable, Iterable
from enum import Enum

from raclette.chain.block import Block
from raclette.chain.header import EMPTY_ROOT, Header
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.peers import gas_of


class State(Enum):
    """Download state of a wanted block."""

    WAITING = "waiting"
    ASKED = "asked"
    HERE = "here"
    IMPORTING = "importing"


class Wanted:
    """A block whose header has been checked, and that is not imported yet."""

    __slots__ = (
        "body",
        "certificate",
        "header",
        "in_window",
        "proven",
        "queued_at",
        "refused",
        "rounds",
        "size",
        "source",
        "state",
        "was_put_back",
    )

    def __init__(self, header: Header, certificate: bytes, source: bytes, queued_at: int) -> None:
        self.header = header
        self.certificate = certificate  # empty if there is none
        self.source = source  # the peer that sent the header
        self.body: tuple[bytes, ...] = ()  # raw transactions
        self.size = 0  # bytes of the body
        # A round asks each suitable peer once. These peers have failed to deliver the body in the current one.
        # The owner ends a round: it clears this set, raises `rounds`, and gives up at `SyncLimits.rounds_max`.
        self.refused: dict[bytes, None] = {}
        self.rounds = 0  # failed rounds
        self.was_put_back = False  # whether a request for its body has failed, in any round
        self.state = State.WAITING
        self.in_window = False  # whether `BlockQueue._window_count` counts it
        # Whether this block or a descendant is known to be final, which proves all ancestors (TERM-36).
        self.proven = False
        self.queued_at = queued_at  # in ns


class BlockQueue:
    """All wanted blocks by hash, parents before children.

    The counters are running totals over `_wanted`. Each change of a block adjusts them, often by a bool as 0 or 1.
    """

    def __init__(self, limits: SyncLimits) -> None:
        self._limits = limits
        self._wanted: dict[bytes, Wanted] = {}
        self._children: dict[bytes, list[bytes]] = {}  # parent's hash -> hashes of its wanted children
        # Hashes in the order of requesting. Entries that are no longer waiting are dropped when they reach the front.
        self._to_request: deque[bytes] = deque()
        self._window_count = 0
        self._asked_count = 0  # blocks in the state ASKED
        self._bytes = 0  # total size of the stored bodies
        # The number of wanted blocks that are decided, from which the owner sees how far the node lags behind.
        self.decided = 0

    def __len__(self) -> int:
        return len(self._wanted)

    def __contains__(self, block_hash: bytes) -> bool:
        return block_hash in self._wanted

    def is_unused(self) -> bool:
        """Return whether no block is wanted, and no earlier one is still listed for a request."""
        return not (self._wanted or self._to_request)

    def get(self, block_hash: bytes) -> Wanted | None:
        """Return the wanted block with this hash."""
        return self._wanted.get(block_hash)

    def header(self, block_hash: bytes) -> Header | None:
        """Return the header of a wanted block."""
        wanted = self._wanted.get(block_hash)
        return None if wanted is None else wanted.header

    def is_importing(self, block_hash: bytes) -> bool:
        """Return whether the block is wanted, and was handed to the node for import."""
        wanted = self._wanted.get(block_hash)
        return wanted is not None and wanted.state is State.IMPORTING

    def has_child(self, block_hash: bytes) -> bool:
        """Return whether a child of this block is wanted."""
        return block_hash in self._children

    def highest(self) -> int:
        """Return the highest wanted block number, or 0."""
        return max((wanted.header.number for wanted in self._wanted.values()), default=0)

    def highest_decided(self) -> int:
        """Return the highest number of a wanted block that a certificate has shown to be decided, or 0."""
        return max((one.header.number for one in self._wanted.values() if one.certificate or one.proven), default=0)

    def locator(self) -> tuple[bytes, ...]:
        """Return the hashes of the wanted blocks that were added last, 2nd last, 4th last, 8th last, and so on.

        They go into a request for headers, so that the peer continues after the newest one that it has.
        """
        hashes = list(reversed(self._wanted))
        return tuple(hashes[(1 << step) - 1] for step in range(len(hashes).bit_length()))

    def add(self, now: int, header: Header, certificate: bytes, source: bytes) -> None:
        """Queue a header that is not queued yet. With an empty body it is HERE at once, outside the window."""
        wanted = self._wanted[header.hash] = Wanted(header, certificate, source, now)
        self.decided += bool(certificate)
        self._children.setdefault(header.parent_hash, []).append(header.hash)
        if header.transactions_root == EMPTY_ROOT:
            wanted.state = State.HERE
        else:
            self._to_request.append(header.hash)

    def certify(self, block_hash: bytes, certificate: bytes) -> None:
        """Keep the certificate of a block that was queued without one."""
        wanted = self._wanted.get(block_hash)
        if wanted is not None and certificate and not wanted.certificate:
            wanted.certificate = certificate
            self.decided += not wanted.proven  # a proven block is counted already

    def prove(self, block_hash: bytes) -> None:
        """Mark this block and its wanted ancestors as decided."""
        wanted = self._wanted.get(block_hash)
        while wanted is not None and not wanted.proven:
            wanted.proven = True
            self.decided += not wanted.certificate
            wanted = self._wanted.get(wanted.header.parent_hash)

    def can_request(self) -> bool:
        """Return whether a block is WAITING, and either the window has room or no request is open."""
        self._skip_done()
        # With no request open, even a full window allows one: the stored blocks may all be waiting for that body.
        has_room = self._room() > 0 and self._bytes < self._limits.bytes_ahead_max
        return bool(self._to_request) and (has_room or self._asked_count == 0)

    def _room(self) -> int:
        """Return how many more bodies may be requested."""
        return min(self._limits.bodies_ahead_max - self._asked_count, self._limits.window_max - self._window_count)

    def first_waiting(self) -> Wanted | None:
        """Return the next block whose body is to be requested."""
        self._skip_done()
        return self._wanted[self._to_request[0]] if self._to_request else None

    def _skip_done(self) -> None:
        while self._to_request:
            wanted = self._wanted.get(self._to_request[0])
            if wanted is not None and wanted.state is State.WAITING:
                return
            self._to_request.popleft()

    def ask(self, peer: bytes, gas: int, is_here: Callable[[bytes], bool] = lambda _: False) -> dict[bytes, int]:
        """Mark as asked the first blocks that `peer` has not refused, up to `gas` or just one; return their gas.

        The request ends before a block that `is_here`, and so needs no download.
        """
        hashes: dict[bytes, int] = {}
        skipped: list[bytes] = []
        # Allow one even in a full window, as `can_request` does. `count` also bounds the search past refused blocks.
        count = max(1, min(self._limits.bodies_per_request, self._room()))
        while self._to_request and len(hashes) < count and len(skipped) < count:
            block_hash = self._to_request.popleft()
            wanted = self._wanted.get(block_hash)
            if wanted is None or wanted.state is not State.WAITING:
                continue
            if peer in wanted.refused:
                skipped.append(block_hash)
                continue
            cost = gas_of(wanted.header)
            gas -= cost
            if hashes and (gas < 0 or is_here(block_hash)):
                skipped.append(block_hash)
                break
            wanted.state = State.ASKED
            wanted.in_window = True
            hashes[block_hash] = cost
        self._to_request.extendleft(reversed(skipped))  # they keep their places, for another peer
        self._window_count += len(hashes)
        self._asked_count += len(hashes)
        return hashes

    def put_back(self, hashes: Iterable[bytes], refused_by: bytes | None = None) -> None:
        """Requeue requested bodies that did not arrive. The peer `refused_by` is not asked for them this round."""
        requeued: list[bytes] = []
        for block_hash in hashes:
            wanted = self._wanted.get(block_hash)
            if wanted is not None and wanted.state is State.ASKED:
                wanted.state = State.WAITING
                wanted.in_window, wanted.was_put_back = False, True
                if refused_by is not None:
                    wanted.refused[refused_by] = None
                requeued.append(block_hash)
        self._window_count -= len(requeued)
        self._asked_count -= len(requeued)
        self._to_request.extendleft(reversed(requeued))

    def fill(self, block_hash: bytes, body: tuple[bytes, ...]) -> None:
        """Store a body that matches its header. The block must be ASKED, or WAITING if the body came outside sync."""
        wanted = self._wanted[block_hash]
        wanted.body = body
        wanted.size = sum(map(len, body))
        self._asked_count -= wanted.state is State.ASKED
        self._window_count += not wanted.in_window
        wanted.in_window = True
        wanted.state = State.HERE
        self._bytes += wanted.size

    def take_ready(self, parent_hash: bytes, budget: int) -> list[Wanted]:
        """Mark as IMPORTING, and return parents first, the descendants of `parent_hash` that are HERE without a gap.

        That parent must be imported or IMPORTING. `budget` is in units of `import_work`; the last block may exceed it.
        """
        ready: list[Wanted] = []
        parents = deque([parent_hash])
        while parents:
            for child in self._children.get(parents.popleft(), ()):
                wanted = self._wanted[child]
                if wanted.state is State.HERE and budget > 0:
                    budget -= self._limits.import_work(wanted.size)
                    wanted.state = State.IMPORTING
                    ready.append(wanted)
                    parents.append(child)
        return ready

    def take_back(self, block_hash: bytes) -> list[bytes]:
        """Make an IMPORTING block and its IMPORTING descendants HERE again, and return their hashes."""
        hashes = [block_hash] if self.is_importing(block_hash) else []
        for one in hashes:
            self._wanted[one].state = State.HERE
            hashes += filter(self.is_importing, self._children.get(one, ()))
        return hashes

    def remove(self, block_hash: bytes) -> Wanted | None:
        """Remove and return a block that was imported or given up; None if it is not wanted. Its children stay."""
        wanted = self._wanted.pop(block_hash, None)
        if wanted is None:
            return None
        siblings = self._children[wanted.header.parent_hash]
        siblings.remove(block_hash)
        if not siblings:
            del self._children[wanted.header.parent_hash]
        self.decided -= wanted.proven or bool(wanted.certificate)
        self._window_count -= wanted.in_window
        self._asked_count -= wanted.state is State.ASKED
        self._bytes -= wanted.size
        return wanted

    def clear(self) -> None:
        """Give up all blocks."""
        for block_hash in list(self._wanted):
            self.remove(block_hash)

    def remove_branch(self, block_hash: bytes) -> list[Wanted]:
        """Give up this block and all its descendants."""
        removed: list[Wanted] = []
        pending = [block_hash]
        while pending:
            current = pending.pop()
            pending.extend(self._children.get(current, ()))
            wanted = self.remove(current)
            if wanted is not None:
                removed.append(wanted)
        return removed


def as_block(wanted: Wanted) -> Block:
    """Return the block of a downloaded entry."""
    return Block(wanted.header, wanted.body)
