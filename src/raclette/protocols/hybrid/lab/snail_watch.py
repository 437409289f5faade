"""Monitor of the assumptions that `hybrid` makes about its snail chain, across all honest simulated nodes.

Of the three assumptions in spec/hybrid.md, forensics covers the bound on Byzantine seats. The other two are:

- Honest nodes agree on every snail block that is `stable_depth` - 1 deep. Otherwise two committees may own one day, or
  one committee may honestly begin a day on two blocks, and signatures prove nothing.
- What an honest node publishes is on every honest branch within `patience` snail blocks. Otherwise a day may be closed
  by force below a final block. A node must therefore accept a block of a cut day only if the snail chain records it
  deep enough (HYB-15); `late` lists the breaches of that rule.

Nodes are sampled, so an action that may have been right between two samples counts as right.
"""

from typing import NamedTuple

from raclette.chain.header import Header
from raclette.protocols.hybrid.committee_schedule import Day, Schedule
from raclette.protocols.hybrid.day import LAG, day_of
from raclette.protocols.hybrid.engine import HybridEngine
from raclette.protocols.hybrid.parameters import Parameters


class Look(NamedTuple):
    """Sample of one node: snail head, current and stable schedules, stable height, and final height of the log."""

    head: bytes
    schedule: Schedule
    stable: Schedule
    deep: int
    final: int


class SnailWatch:
    """The monitor. `broken` describes a disagreement on the stable prefix, or is empty.

    `days` holds the days that were stable at any honest node, by election. `late` holds the blocks that were finalised
    against HYB-15, by hash.
    """

    def __init__(self, parameters: Parameters) -> None:
        self.broken = ""
        self.days: dict[bytes, Day] = {}
        self.late: dict[bytes, str] = {}
        self._depth = parameters.stable_depth - LAG
        # From its election to the cut of the day before (HYB-15).
        self._grace = parameters.stable_depth + parameters.patience
        # number -> hash of what the first honest node took for stable there, and who that was.
        self._stable: dict[int, tuple[bytes, int]] = {}
        self._looks: dict[int, Look] = {}

    def look(self, index: int, engine: HybridEngine) -> None:
        """Sample honest node `index`; this is cheap if neither its snail chain nor its log has moved."""
        chain, final = engine.snail.chain, engine.log.final
        last = self._looks.get(index)
        if last is None or last.head != chain.head.hash:
            stable = chain.schedule(self._depth)
            self._meet(stable)
            deep = self._check_stable(index, engine, last.deep if last is not None else 0)
            now = Look(chain.head.hash, chain.schedule(), stable, deep, final.number)
        elif last.final != final.number:
            now = last._replace(final=final.number)
        else:
            return
        self._looks[index] = now
        for number in range((last or now).final + 1, final.number + 1):
            header = engine.core.chain.canonical(number)
            if header is not None and not any(_counts(each, header, self._grace) for each in (last or now, now)):
                self.late[header.hash] = f"n{index:02d} took it though day {day_of(header)} was cut"

    def _meet(self, schedule: Schedule) -> None:
        """Remember days that are new."""
        for day in schedule.days():
            if day.snail_hash in self.days:
                return
            self.days[day.snail_hash] = day

    def _check_stable(self, index: int, engine: HybridEngine, deep: int) -> int:
        """Compare the node's stable blocks from `deep` on with all earlier samples; return the height reached."""
        chain = engine.snail.chain
        upto = max(deep, chain.head.number - self._depth)
        for number in range(deep, upto + 1):
            found = chain.canonical(number)
            if found is None:
                return deep  # a node that came back and is not there again yet
            first, where = self._stable.setdefault(number, (found.hash, index))
            if first != found.hash and not self.broken:
                self.broken = f"n{index:02d} and n{where:02d} disagree about stable snail block {number}"
        return upto


def _counts(look: Look, header: Header, grace: int) -> bool:
    """Return whether the block's day allowed its acceptance at the time of this sample (HYB-15, HYB-25)."""
    day = day_of(header)
    end = look.stable.end_of(day)
    if end is not None:
        return header.number < end.number or (header.number, header.hash) == (end.number, end.block_hash)
    following = look.schedule.find(day + 1)
    if following is None or look.schedule.number < following.elected + grace:
        return True
    record = look.stable.record_of(day)
    return record is not None and record.number >= header.number


__all__ = ["SnailWatch"]
