"""Run-time check of the assumptions under which `hybrid` gives guarantees.

spec/hybrid.md makes three assumptions, and a drawn run may break each by chance:

- honest nodes agree on every snail block that is `stable_depth` - 1 deep (a long partition breaks that);
- less than a third of every committee's seats are Byzantine (seats are random);
- what an honest node publishes reaches every honest miner within `patience` snail blocks. This is checked only if a day
  is closed by force. Whether the receivers accept and record it is left to the invariants. Liars that mine all
  blocks from the cut to the closing break this assumption only if `patience` is below that of a new genesis.

After an assumption fails the run is out of claim, and nothing later counts as a finding. The hunt counts such runs by
reason, and draws parameters that keep them rare.
"""

from collections.abc import Set
from itertools import islice

from raclette.chain.block import Block
from raclette.engine.effects import Effect, Publish
from raclette.engine.events import BlockReceived, Event, Received, Started
from raclette.engine.message import Message
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid.lab.reference import Branch, Reference
from raclette.protocols.hybrid.messages import Logged
from raclette.protocols.hybrid.parameters import Parameters
from raclette.sim.harness.world import Checker, Replica


def new_depths() -> dict[str, int]:
    """Return `stable_depth` and `patience` of a new genesis."""
    written = Parameters.written_out({})
    return {name: written.get(name, Parameters.model_fields[name].default) for name in ("stable_depth", "patience")}


class AssumptionMonitor(Checker):
    """Monitor of the assumptions; it must be the first checker.

    `broken` describes the failed assumption and `reason` names it in one word; both are empty while all hold.
    """

    shared = True

    def __init__(self) -> None:
        self.broken = self.reason = ""
        self.forced = 0
        self.rotations = 0
        self.reference = Reference()
        # Hashes of the log blocks whose days are checked; here, because all nodes share this checker.
        self.final_blocks: set[bytes] = set()
        # place -> the head that was looked at last.
        self._heads: dict[int, bytes] = {}
        # place -> the block that was stable at the replica when it was looked at last.
        self._stable: dict[int, Branch] = {}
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

    def head_of(self, replica: Replica) -> Branch:
        """Return the replica's snail branch, as the reference model evaluates it."""
        return self.reference.head_of(replica.engine, replica.world.parameters)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if isinstance(event, Received) and isinstance(event.message, Logged):
            self._hear(replica, event.message.header.number)
        elif isinstance(event, BlockReceived) and event.certificate:
            self._hear(replica, event.block.number)
        elif isinstance(event, Started):
            self._back[replica.place] = max((self.head_of(one).number for one in replica.world.alive), default=0)
        for effect in effects:
            if replica.honest and isinstance(effect, Publish) and isinstance(effect.message, Logged):
                header = effect.message.header
                self._hear(replica, header.number)
                self._news.setdefault(header.hash, (header.number, self.head_of(replica).number))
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
        head = self.head_of(replica)
        self._finals[replica.place] = max(replica.height, self._finals.get(replica.place, 0))
        if self._heads.get(replica.place) == head.hash:
            return
        self._heads[replica.place] = head.hash
        self._check_stable(replica, head)
        self._check_pace(replica, head)
        self._check_days(replica, head.stable)

    def _check_stable(self, replica: Replica, head: Branch) -> None:
        """Check that the stable prefix is unchanged, and equal at all replicas that have it that deep."""
        before = self._stable.get(replica.place)
        if before is not None and before.number <= head.number and head.at(before.number) is not before:
            self._break("unstable", f"{replica.name} left a stable snail block {before.number}")
        deep = head.stable
        if not deep.number:
            return
        self._stable[replica.place] = deep
        for other in replica.world.alive:
            theirs = self.head_of(other).stable
            if theirs.number >= deep.number and theirs.at(deep.number) is not deep:
                detail = f"{replica.name} and {other.name} disagree about the stable snail block {deep.number}"
                self._break("unstable", detail)

    def _check_pace(self, replica: Replica, head: Branch) -> None:
        """Check that published blocks reached this replica in time, and that no replica lags far behind."""
        if self._late:
            return
        patience: int = replica.world.parameters["patience"]
        honest = replica.world.replicas
        mine = replica.height
        heard = self._heard.get(replica.place, 0)
        for block_hash, (number, since) in list(self._news.items()):
            if all(self._finals.get(other.place, 0) >= number for other in honest):
                del self._news[block_hash]
            elif number <= heard or since <= self._back.get(replica.place, 0):
                continue
            elif number > mine and head.number >= since + patience:
                self._late = f"{replica.name} has not heard of block {number}"
        for other in replica.world.alive:
            # A clock that stood still keeps a replica behind. That is no excuse: HYB-18 is there for it.
            is_stopped = other.skew < -replica.world.parameters["future_limit_s"] * SECOND
            told = max(self.head_of(other).number, self._back.get(other.place, 0))
            if head.number - told > patience and not is_stopped:
                self._late = f"{other.name} has not heard of the last {patience} snail blocks"

    def _check_days(self, replica: Replica, stable: Branch) -> None:
        world = replica.world
        # A liar may claim its work for any node id.
        honest = {one.node_id for one in world.instances} - {world.ids[number] for number in world.liars}
        for day in stable.days[len(stable.ends) :]:
            if day.has_third(set(day.seats) - honest):
                self._break("seats", f"too many seats of day {day.number} lie")
        self.rotations = max(self.rotations, len(stable.ends))
        if stable.ends and stable.ends[-1].forced:
            self.forced = max(self.forced, len(stable.ends))
            self._check_miners(replica, stable, honest)
        if self.forced and self._late:
            self._break("late", f"a day was closed by force while {self._late}")

    def _check_miners(self, replica: Replica, stable: Branch, honest: Set[bytes]) -> None:
        """Check that an honest node mined a block after the last cut, unless `patience` is that of a new genesis."""
        patience, day = replica.world.parameters["patience"], len(stable.ends)
        if patience >= new_depths()["patience"]:
            return
        last = islice(stable.at(stable.cut_height(day) + patience).downwards(), patience)
        if honest.isdisjoint(branch.body.claim.node_id for branch in last if branch.body is not None):
            self._break("run", f"a day was closed by force after liars had mined {patience} snail blocks in a row")
