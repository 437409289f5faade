"""Deliberate bugs in a node's sync, gossip and engine restart, which show that randomised testing finds such bugs.

Start at `MUTANTS`; the code above it is wrong on purpose. In each `mutant(id, protocol, title, ...)`:

- The protocol to test with is `ON_COMMITTEE` (a fixed committee) or `ON_WORK` (proof of work).
- Each `Swap(owner, name, value)` monkey-patches a class or module while the bug is planted. So a function here that
  takes `self` becomes a method of the annotated class, and uses its private members.
- One of the checkers in `invariants` must report the bug. `PROGRESS` lists those of liveness.
- `source` says where the bug was described.
"""

from collections.abc import Callable, Sequence
from types import MappingProxyType
from typing import Any
from weakref import WeakKeyDictionary

from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.engine.events import Event
from raclette.gossip.missing import MissingItems
from raclette.lab.mutants.contract import ON_COMMITTEE, ON_WORK, Mutant
from raclette.lab.mutants.planting import PROGRESS, Swap, mutant
from raclette.node import node as node_module
from raclette.node.consensus.consensus_intake import ConsensusIntake
from raclette.node.node import Node
from raclette.node.peers import scores
from raclette.node.sync import header_download
from raclette.node.sync.header_download import HeaderCheck, HeaderDownload
from raclette.node.sync_handler import SyncHandler
from raclette.node.wire import ConsensusMessage, Status
from raclette.primitives.units import SECOND

# The checkers that fire when cheap messages cost a node much computation or memory (unrelated to `ON_WORK`).
WORK = ("work-of-event", "work-of-return", "livelock", "memory")
# Bug T6: how far behind the highest claimed height a node may be and still take part in consensus.
NEAR_BLOCKS = 16
# Bug R61: how many peers are remembered as having announced one item (a gossiped transaction or block).
ANNOUNCERS_MAX = 8
# Bug R2: the gap between a node's own events after which it blames its peers.
SILENCE_NS = 2 * SECOND

# The real methods, saved before any patch. `Node._guarded` runs an event's handler; `peer` is None for a timer.
_guarded = Node._guarded
_received = ConsensusIntake.received
_status = SyncHandler.status
_release = HeaderCheck._release
_restart_engine = Node.restart_engine
_announced = MissingItems.announced


class _ClaimedHeights:
    """State of T6: the greatest height ever claimed to each node, including claims of peers banned since."""

    def __init__(self) -> None:
        # One instance serves all simulated nodes and runs; weak keys let an entry vanish with its node.
        self.highest: WeakKeyDictionary[Chain, int] = WeakKeyDictionary()

    def status(self, handler: SyncHandler, peer: bytes, status: Status) -> None:
        """Record the height that a peer claims. The handler's chain identifies the node."""
        self.highest[handler._chain] = max(status.height, self.highest.get(handler._chain, 0))
        _status(handler, peer, status)

    def received(self, intake: ConsensusIntake, peer: bytes, message: ConsensusMessage) -> None:
        """Drop consensus messages while far below the claimed height, so that one false claim silences the node."""
        if self.highest.get(intake._chain, 0) <= intake._chain.head.number + NEAR_BLOCKS:
            _received(intake, peer, message)


CLAIMED_HEIGHTS = _ClaimedHeights()


# Swaps need plain functions: a bound method of `CLAIMED_HEIGHTS` would not receive the patched object as `self`.
def _status_believed(self: SyncHandler, peer: bytes, status: Status) -> None:
    CLAIMED_HEIGHTS.status(self, peer, status)


def _received_when_near(self: ConsensusIntake, peer: bytes, message: ConsensusMessage) -> None:
    CLAIMED_HEIGHTS.received(self, peer, message)


class _SilenceTracker:
    """State of R2: when each node last handled an event, by its own clock. A paused node sees a long gap."""

    def __init__(self) -> None:
        self.last_event_ns: WeakKeyDictionary[Node, int] = WeakKeyDictionary()

    def guarded(self, node: Node, peer: bytes | None, action: Callable[..., None], *arguments: Any) -> None:
        """Before a timer runs, penalise all peers if the node has had no event for `SILENCE_NS`."""
        now = node.out.now
        silence = now - self.last_event_ns.get(node, now)
        self.last_event_ns[node] = now
        if peer is None and silence > SILENCE_NS:
            for silent in node.links.all():
                node.penalties.fault(silent, "silent")
        _guarded(node, peer, action, *arguments)


SILENCE_TRACKER = _SilenceTracker()


def _guarded_blaming_silence(self: Node, peer: bytes | None, action: Callable[..., None], *arguments: Any) -> None:
    SILENCE_TRACKER.guarded(self, peer, action, *arguments)


def _never_deep(self: ConsensusIntake, parent: Header) -> bool:
    """Deny that a block forks far below the head, so that the node executes it however costly that is."""
    return False


def _release_ignoring_work(self: HeaderCheck, now: int, download: HeaderDownload, proof: Header | None) -> None:
    """Fetch a branch's bodies once `headers_max` (by default 4,096) headers wait in `held`, however little work it has.

    The real method takes `released` to mean that the branch has already proved heavy enough.
    """
    download.released = download.released or len(download.held) >= self._limits.headers_max
    _release(self, now, download, proof)


def _always_reproducible(event: Event, make_engine: Callable[[], Any]) -> bool:
    """Blame the current event for an engine error, without trying the event on a fresh engine."""
    return True


def _restart_without_sync(self: Node, failed: Event) -> None:
    """Restart the engine, but disable for good `sync.start`, which fetches the certificates of its stored blocks."""
    self.sync.start = lambda: None  # type: ignore[method-assign]
    _restart_engine(self, failed)


def _make_room_without_evicting(self: MissingItems, peer: bytes, wanted: int) -> int:
    """Return how many of `wanted` announcements fit the free room, without evicting those of flooding peers."""
    return min(wanted, self._limits.missing_max - self._count)


def _always_full_quota(self: MissingItems, now: int, peer: bytes) -> int:
    """Allow a peer its full quota of open announcements, however many it has failed to deliver."""
    return self._limits.missing_peer_max


def _keep_only_first_announcers(self: MissingItems, now: int, peer: bytes, items: Sequence[bytes]) -> int:
    """Ignore announcements of items that have `ANNOUNCERS_MAX` announcers, even if none of those delivers."""
    known = self._items
    unfilled = [item for item in items if item not in known or len(known[item].announcers) < ANNOUNCERS_MAX]
    return _announced(self, now, peer, unfilled)  # the number refused, which omits those ignored here


MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "T6",
        ON_COMMITTEE,
        "a node takes part in consensus only near the greatest height that any peer has claimed",
        source="CometBFT ASA-2025-001 (blocksync trusts the reported height)",
        invariants=PROGRESS,
        swaps=(
            Swap(ConsensusIntake, "received", _received_when_near),
            Swap(SyncHandler, "status", _status_believed),
        ),
    ),
    mutant(
        "R2",
        ON_COMMITTEE,
        "after its own pause a node counts the silence against its peers and bans them all",
        source="Raclette: a validator that came back to slow processors banned its honest peers and stayed alone",
        invariants=("no-honest-ban",),
        swaps=(
            Swap(Node, "_guarded", _guarded_blaming_silence),
            # Give the invented offence the penalty of proven misbehaviour.
            Swap(scores, "PENALTIES", MappingProxyType({**scores.PENALTIES, "silent": scores.PROOF_POINTS})),
        ),
    ),
    mutant(
        "R32",
        ON_COMMITTEE,
        "an engine error mutes and bans the author of the current message, although a buffered one caused it",
        source="raclette docs architecture: engine restart",
        invariants=("no-honest-ban", *PROGRESS),
        swaps=(
            Swap(node_module, "is_reproducible", _always_reproducible),
            # Give an engine error the penalty of an ordinary offence.
            Swap(scores, "PENALTIES", MappingProxyType({**scores.PENALTIES, "engine-error": scores.DEFAULT_POINTS})),
        ),
    ),
    mutant(
        "R33",
        ON_COMMITTEE,
        "after an engine restart, sync does not fetch the certificates of blocks that the failed engine has stored",
        source="raclette docs architecture: engine restart",
        invariants=PROGRESS,
        swaps=(Swap(Node, "restart_engine", _restart_without_sync),),
    ),
    mutant(
        "R60",
        ON_COMMITTEE,
        "gossip refuses all announcements while flooding peers fill its table with invented ids",
        source="raclette docs security: peers",
        invariants=("gossip",),
        swaps=(
            Swap(MissingItems, "_make_room", _make_room_without_evicting),
            Swap(MissingItems, "_share", _always_full_quota),
        ),
    ),
    mutant(
        "R61",
        ON_COMMITTEE,
        "gossip remembers only the first eight announcers of an item",
        source="raclette docs security: peers",
        invariants=("gossip",),
        swaps=(Swap(MissingItems, "announced", _keep_only_first_announcers),),
    ),
    mutant(
        "N21",
        ON_WORK,
        "gossiped blocks of any fork depth are executed and relayed: one on genesis walks the whole chain",
        source="Bitcoin Core 0.12 to 0.14: headers of minimum difficulty on genesis (disclosed in July 2024)",
        invariants=WORK,
        swaps=(Swap(ConsensusIntake, "_forks_far_below_head", _never_deep),),
    ),
    mutant(
        "N22",
        ON_WORK,
        "sync fetches a branch of 4,096 headers regardless of its work",
        source="Bitcoin Core before 24.0.1: long chains of low-difficulty headers (disclosed in September 2024)",
        invariants=WORK,
        swaps=(
            Swap(HeaderCheck, "_release", _release_ignoring_work),
            # A fetch weighs no branch, and leaves the deep ones to the main download for that reason.
            Swap(header_download, "is_deep_fork", lambda engine, fork, head: False),
        ),
    ),
)
