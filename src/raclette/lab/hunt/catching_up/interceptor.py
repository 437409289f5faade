"""Interceptor that corrupts the frames sent to the late node.

The sender of the corrupted response counts as Byzantine during this return; all other peers are honest.
"""

from collections import Counter
from collections.abc import Sequence

from raclette.lab.hunt.catching_up.faulty_responses import GONE, LATE, SILENT, TWICE, FaultyResponse, change
from raclette.lab.hunt.catching_up.leftovers import awaits_body
from raclette.node.node import Node
from raclette.node.wire import parse
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.sim.kernel import Kind
from raclette.sim.network import Frame
from raclette.sim.world import World

# Delay of a late response; longer than the request's deadline.
LATE_NS = 6 * SECOND
# A broken link is up again after this.
AWAY_NS = SECOND
# Contents that come only if the node asks.
ANSWERS = ("headers", "bodies", "block_transactions")
# Ways that leave the hashes of an answer with bodies as they are.
FALSE_BODIES = ("crossed", "changed")


class Interceptor:
    """Frame interceptor, installed as the world's `tamper`."""

    def __init__(self, world: World, late: int, random: Random) -> None:
        self.heard: Counter[str] = Counter()
        # Faults injected in this return, their sender, and the late responses and reconnections still pending.
        self.told: Counter[FaultyResponse] = Counter()
        # Those of `told` that the late node skips unread: false bodies of blocks that it no longer waits for.
        self.skipped: Counter[FaultyResponse] = Counter()
        self.liar = -1
        self.coming = 0
        self._world = world
        self._late = late
        self._random = random
        self._wrongs: tuple[FaultyResponse, ...] = ()
        self._deaf = False
        self._older: dict[str, bytes] = {}
        world.tamper = self

    def begin(self, wrongs: tuple[FaultyResponse, ...], *, deaf: bool) -> None:
        """Start injecting these faults. A `deaf` node gets no gossiped transactions and must request a block's."""
        self._wrongs, self._deaf = wrongs, deaf
        self.heard.clear()
        self.told.clear()
        self.skipped.clear()
        self.liar = -1

    def rest(self) -> None:
        """Stop injecting faults and dropping transactions."""
        self._wrongs, self._deaf = (), False

    @property
    def answers(self) -> int:
        """Number of responses to the late node's requests."""
        return sum(self.heard[kind] for kind in ANSWERS)

    def __call__(self, frame: Frame) -> Sequence[Frame]:
        """Return the frames that the receiver gets instead of this one."""
        if frame.receiver != self._late or not (self._wrongs or self._deaf):
            return (frame,)
        kind = parse(frame.payload).WhichOneof("content") or ""
        if self._deaf and kind == "transactions":
            return ()
        place = self.heard[kind]
        self.heard[kind] += 1
        for wrong in self._wrongs:
            if wrong.answer == kind and self._is_due(wrong, place, frame.sender):
                given = self._twisted(frame, wrong)
                if given != (frame,):
                    self.liar = frame.sender
                    self.told[wrong] += 1
                    self.skipped[wrong] += wrong.way in FALSE_BODIES and self._is_skipped(frame, given)
                    self._world.note(frame.sender, "wrong", {"kind": frame.kind, "way": wrong.way, "to": self._late})
                    return given
        self._older[kind] = frame.payload
        return (frame,)

    def _is_skipped(self, frame: Frame, given: Sequence[Frame]) -> bool:
        """Return whether the late node waits for none of the bodies that were changed."""
        node = self._world.hosts[self._late].node
        true, false = (parse(one.payload) for one in (frame, given[0]))
        if true.WhichOneof("content") != "bodies" or not isinstance(node, Node):
            return False
        rows = zip(true.bodies.hashes, true.bodies.bodies, false.bodies.bodies, strict=True)
        return not any(body != changed and awaits_body(node, block_hash) for block_hash, body, changed in rows)

    def _is_due(self, wrong: FaultyResponse, place: int, sender: int) -> bool:
        if self.liar not in (-1, sender):
            return False
        return wrong.lasting if self.told[wrong] else place >= wrong.place

    def _twisted(self, frame: Frame, wrong: FaultyResponse) -> tuple[Frame, ...]:
        if wrong.way == SILENT:
            return ()
        if wrong.way == GONE:
            self._break_link(frame.sender)
            return ()
        if wrong.way == TWICE:
            return frame, frame
        if wrong.way == LATE:
            self.coming += 1
            self._world.plan(self._world.kernel.now + LATE_NS, Kind.FAULT, self._late, 0, self._arrive, frame)
            return ()
        payload = change(frame.payload, wrong.way, self._older.get(wrong.answer, b""), self._random)
        return (frame if payload == frame.payload else frame._replace(payload=payload),)

    def _break_link(self, peer: int) -> None:
        """Disconnect the peer for `AWAY_NS`."""
        world, pair = self._world, (peer, self._late)
        self.coming += 1
        world.plan(world.kernel.now, Kind.LINK, peer, self._late, world.disconnect, pair)
        world.plan(world.kernel.now + AWAY_NS, Kind.LINK, peer, self._late, self._mend_link, pair)

    def _mend_link(self, pair: tuple[int, int]) -> None:
        self.coming -= 1
        self._world.connect(pair)

    def _arrive(self, frame: Frame) -> None:
        """Deliver a delayed frame if its connection is still up."""
        self.coming -= 1
        link = self._world.network.link(frame.sender, frame.receiver)
        if link.up and link.session == frame.session:
            self._world.hand_over(frame)
