"""Run-time check of the assumptions under which `hybrid` gives guarantees.

spec/hybrid.md makes three assumptions, and a drawn run may break each by chance:

- honest nodes agree on every snail block that is `stable_depth` - 1 deep (a long partition breaks that);
- less than a third of every committee's seats are Byzantine (seats are random);
- what an honest node publishes reaches every honest miner within `patience` snail blocks. This is checked only if a day
  is closed by force. Whether the receivers accept and record it is left to the invariants.

After an assumption fails the run is out of claim, and nothing later counts as a finding. The hunt counts such runs by
reason, and draws parameters that keep them rare.
"""

from raclette.chain.block import Block
from raclette.engine.effects import Effect, Publish
from raclette.engine.events import BlockReceived, Event, Received, Started
from raclette.engine.message import Message
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid.committee_schedule import Schedule
from raclette.protocols.hybrid.day import LAG
from raclette.protocols.hybrid.messages import Logged
from raclette.protocols.hybrid.snail_chain import SnailChain
from raclette.sim.harness.world import Checker, Replica


def snail_of(replica: Replica) -> SnailChain:
    """Return the replica's snail chain."""
    snail: SnailChain = replica.engine.snail.chain
    return snail


class Claim(Checker):
    """Monitor of the assumptions; it must be the first checker.

    `broken` describes the failed assumption and `reason` names it in one word; both are empty while all hold.
    """

    shared = True

    def __init__(self) -> None:
        self.broken = self.reason = ""
        self.forced = 0
        self.elections = 0
        self.rotations = 0
        # place -> the head that was looked at last.
        self._heads: dict[int, bytes] = {}
        # place -> (number, hash) of a block that the replica took for stable.
        self._stable: dict[int, tuple[int, bytes]] = {}
        # Blocks of the log that honest replicas published and not all have: hash -> number, and the height of the snail
        # chain at that time.
        self._news: dict[bytes, tuple[int, int]] = {}
        # place -> height of the snail chain when the replica started last: what was published before then never came.
        self._back: dict[int, int] = {}
        # place -> highest block that reached the replica with its proof, accepted or not. Recording that block also
        # settles those below it.
        self._heard: dict[int, int] = {}
        self._finals: dict[int, int] = {}
        self._late = ""

    @property
    def holds(self) -> bool:
        """Whether all assumptions still hold."""
        return not self.broken

    @property
    def failed(self) -> str:
        """Which assumption failed, without names and numbers."""
        if self.broken.startswith("too many seats"):
            return "liars won too many seats"
        return "news came late" if self.broken.startswith("a day was closed") else "a stable snail block was replaced"

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if isinstance(event, Received) and isinstance(event.message, Logged):
            self._hear(replica, event.message.header.number)
        elif isinstance(event, BlockReceived) and event.certificate:
            self._hear(replica, event.block.number)
        elif isinstance(event, Started):
            self._back[replica.place] = max((snail_of(other).head.number for other in replica.world.alive), default=0)
        for effect in effects:
            if replica.honest and isinstance(effect, Publish) and isinstance(effect.message, Logged):
                header = effect.message.header
                self._news.setdefault(header.hash, (header.number, snail_of(replica).head.number))
        self._look(replica)

    def _hear(self, replica: Replica, number: int) -> None:
        self._heard[replica.place] = max(number, self._heard.get(replica.place, 0))

    def _break(self, reason: str, detail: str) -> None:
        if not self.broken:
            self.reason, self.broken = reason, detail

    def said(self, replica: Replica, message: Message) -> None:
        self._look(replica)

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        self._look(replica)

    def _look(self, replica: Replica) -> None:
        """Update the assumptions before other checkers judge the replica's last event."""
        if not replica.honest or self.broken or not replica.up:
            return
        snail = snail_of(replica)
        self._finals[replica.place] = max(replica.engine.log.final.number, self._finals.get(replica.place, 0))
        if self._heads.get(replica.place) == snail.head.hash:
            return
        self._heads[replica.place] = snail.head.hash
        self._check_stable(replica, snail)
        self._check_pace(replica, snail)
        self._check_schedule(replica, snail.schedule(self._depth(replica)))

    def _depth(self, replica: Replica) -> int:
        depth: int = replica.world.parameters["stable_depth"]
        return depth - LAG

    def _check_stable(self, replica: Replica, snail: SnailChain) -> None:
        """Check that the stable prefix is unchanged, and equal at all replicas that have it that deep."""
        number, block_hash = self._stable.get(replica.place, (0, b""))
        found = snail.canonical(number) if number else None
        if found is not None and found.hash != block_hash:
            self._break("unstable", f"{replica.name} left a stable snail block {number}")
        deep = snail.canonical(max(0, snail.head.number - self._depth(replica)))
        if deep is None or not deep.number:
            return
        self._stable[replica.place] = (deep.number, deep.hash)
        for other in replica.world.alive:
            theirs = snail_of(other)
            if theirs.head.number - deep.number >= self._depth(replica):
                rival = theirs.canonical(deep.number)
                if rival is not None and rival.hash != deep.hash:
                    detail = f"{replica.name} and {other.name} disagree about the stable snail block {deep.number}"
                    self._break("unstable", detail)

    def _check_pace(self, replica: Replica, snail: SnailChain) -> None:
        """Check that published blocks reached this replica in time, and that no replica lags far behind."""
        if self._late:
            return
        patience: int = replica.world.parameters["patience"]
        honest = replica.world.replicas
        mine = replica.engine.log.final.number
        heard = self._heard.get(replica.place, 0)
        for block_hash, (number, since) in list(self._news.items()):
            if all(self._finals.get(other.place, 0) >= number for other in honest):
                del self._news[block_hash]
            elif number <= heard or since <= self._back.get(replica.place, 0):
                continue
            elif number > mine and snail.head.number >= since + patience:
                self._late = f"{replica.name} has not heard of block {number}"
        for other in replica.world.alive:
            # A clock that stood still keeps a replica behind. That is no excuse: HYB-18 is there for it.
            is_stopped = other.skew < -replica.world.parameters["future_limit_s"] * SECOND
            told = max(snail_of(other).head.number, self._back.get(other.place, 0))
            if snail.head.number - told > patience and not is_stopped:
                self._late = f"{other.name} has not heard of the last {patience} snail blocks"

    def _check_schedule(self, replica: Replica, schedule: Schedule) -> None:
        liars = {replica.world.ids[number] for number in replica.world.liars}
        for day in (schedule.before, schedule.day):
            if day is not None and day.weigh(sorted(liars & set(day.weights))) > (len(day.seats) - 1) // 3:
                self._break("seats", f"too many seats of day {day.number} lie")
        self.elections = max(self.elections, schedule.day.number - 1)
        past = schedule.past
        self.rotations = max(self.rotations, past.end.day if past is not None else 0)
        if past is not None and past.end.forced:
            self.forced = max(self.forced, past.end.day)
        if self.forced and self._late:
            self._break("late", f"a day was closed by force while {self._late}")
