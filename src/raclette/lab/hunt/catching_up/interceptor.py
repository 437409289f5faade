"""Interceptor that corrupts the frames sent to the *late node*, whose sync the hunt's tactic `catching-up` tests.

A *return* is one absence of that node and the sync after it. The first peer whose frame is corrupted is the *liar* of
this return: it counts as Byzantine, and the frames of all other peers stay intact. A `FaultyResponse` names a kind of
frame (`answer`), a corruption (`way`) and the number of the first frame to corrupt (`place`).
"""

from collections import Counter
from collections.abc import Sequence

from raclette.lab.hunt.catching_up.faulty_responses import GONE, LATE, SILENT, TWICE, FaultyResponse, corrupt_frame
from raclette.lab.hunt.catching_up.leftovers import awaits_body
from raclette.node.node import Node
from raclette.node.wire import parse
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.sim.kernel import Kind
from raclette.sim.network import Frame
from raclette.sim.world import World

# Delay of a late response; longer than the request's deadline.
RESPONSE_DELAY_NS = 6 * SECOND
# Time until a broken link is up again.
LINK_DOWN_NS = SECOND
# The kinds of frame that a peer sends only in response to a request.
RESPONSE_KINDS = ("headers", "bodies", "block_transactions")
# Corruptions that falsify the bodies of an answer, but leave its block hashes intact.
FALSE_BODIES = ("crossed", "changed")


class Interceptor:
    """The `tamper` hook of a simulated network (`world`). `late_node` is a node index."""

    def __init__(self, world: World, late_node: int, random: Random) -> None:
        self.frame_counts: Counter[str] = Counter()  # frames to the late node in this return, by kind
        # How often each fault was injected in this return.
        self.injected: Counter[FaultyResponse] = Counter()
        # How many of these injections the late node never read: false bodies of blocks that it no longer waited for.
        self.skipped: Counter[FaultyResponse] = Counter()
        self.liar = -1  # a node index; -1 until a fault is injected
        self.pending_events = 0  # delayed responses and reconnections that are still pending
        self._world = world
        self._late_node = late_node
        self._random = random
        self._faults: tuple[FaultyResponse, ...] = ()
        self._deaf = False
        self._last_intact: dict[str, bytes] = {}  # the last intact frame of each kind, for the fault that replays one
        world.tamper = self

    def begin(self, faults: tuple[FaultyResponse, ...], *, deaf: bool) -> None:
        """Start injecting these faults. A `deaf` node gets no gossiped transactions and must request a block's."""
        self._faults, self._deaf = faults, deaf
        self.frame_counts.clear()
        self.injected.clear()
        self.skipped.clear()
        self.liar = -1

    def stop_injecting(self) -> None:
        """Stop injecting faults and dropping transactions."""
        self._faults, self._deaf = (), False

    @property
    def response_count(self) -> int:
        """Number of responses to the late node's requests."""
        return sum(self.frame_counts[kind] for kind in RESPONSE_KINDS)

    def __call__(self, frame: Frame) -> Sequence[Frame]:
        """Return the frames that the receiver gets instead of this one."""
        if frame.receiver != self._late_node or not (self._faults or self._deaf):
            return (frame,)
        kind = parse(frame.payload).WhichOneof("content") or ""
        if self._deaf and kind == "transactions":
            return ()
        position = self.frame_counts[kind]
        self.frame_counts[kind] += 1
        for fault in self._faults:
            if fault.answer == kind and self._is_due(fault, position, frame.sender):
                replacements = self._apply_fault(frame, fault)
                if replacements != (frame,):
                    self.liar = frame.sender
                    self.injected[fault] += 1
                    self.skipped[fault] += fault.way in FALSE_BODIES and self._is_skipped(frame, replacements)
                    self._world.note(
                        frame.sender, "wrong", {"kind": frame.kind, "way": fault.way, "to": self._late_node}
                    )
                    return replacements
        self._last_intact[kind] = frame.payload
        return (frame,)

    def _is_skipped(self, frame: Frame, replacements: Sequence[Frame]) -> bool:
        """Return whether the late node waits for none of the bodies that were changed."""
        node = self._world.hosts[self._late_node].node
        original, corrupted = (parse(version.payload) for version in (frame, replacements[0]))
        if original.WhichOneof("content") != "bodies" or not isinstance(node, Node):
            return False
        rows = zip(original.bodies.hashes, original.bodies.bodies, corrupted.bodies.bodies, strict=True)
        return not any(body != changed and awaits_body(node, block_hash) for block_hash, body, changed in rows)

    def _is_due(self, fault: FaultyResponse, position: int, sender: int) -> bool:
        """Return whether to corrupt this frame. A fault is injected once, unless it is `lasting`."""
        if self.liar not in (-1, sender):
            return False
        return fault.lasting if self.injected[fault] else position >= fault.place

    def _apply_fault(self, frame: Frame, fault: FaultyResponse) -> tuple[Frame, ...]:
        """Return the frames to deliver now in place of this one."""
        if fault.way == SILENT:
            return ()
        if fault.way == GONE:  # the frame is lost with its link
            self._break_link(frame.sender)
            return ()
        if fault.way == TWICE:
            return frame, frame
        if fault.way == LATE:
            self.pending_events += 1
            # `plan` schedules the call `_deliver_delayed(frame)`. The event's kind, node and content (0) serve only its
            # ordering and the run's digest.
            self._world.plan(
                self._world.kernel.now + RESPONSE_DELAY_NS, Kind.FAULT, self._late_node, 0, self._deliver_delayed, frame
            )
            return ()
        payload = corrupt_frame(frame.payload, fault.way, self._last_intact.get(fault.answer, b""), self._random)
        return (frame if payload == frame.payload else frame._replace(payload=payload),)

    def _break_link(self, peer: int) -> None:
        """Disconnect the peer for `LINK_DOWN_NS`."""
        world, pair = self._world, (peer, self._late_node)
        self.pending_events += 1
        world.plan(world.kernel.now, Kind.LINK, peer, self._late_node, world.disconnect, pair)
        world.plan(world.kernel.now + LINK_DOWN_NS, Kind.LINK, peer, self._late_node, self._restore_link, pair)

    def _restore_link(self, pair: tuple[int, int]) -> None:
        self.pending_events -= 1
        self._world.connect(pair)

    def _deliver_delayed(self, frame: Frame) -> None:
        """Deliver a delayed frame if the connection (`session`) on which it was sent is still up."""
        self.pending_events -= 1
        link = self._world.network.link(frame.sender, frame.receiver)
        if link.up and link.session == frame.session:
            self._world.hand_over(frame)
