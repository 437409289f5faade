"""Monitor of the assumptions that `hybrid` makes about its snail chain, across all honest simulated nodes.

Of the three assumptions in spec/hybrid.md, forensics covers the bound on Byzantine seats. The other two are:

- Honest nodes agree on every snail block that is `stable_depth` - 1 deep. Otherwise two committees may own one day, or
  one committee may honestly begin a day on two blocks, and signatures prove nothing.
- What an honest node publishes is on every honest branch within `patience` snail blocks. Otherwise a day may be closed
  by force below a final block. A node must therefore accept a block of a cut day only if the snail chain records it
  deep enough (HYB-15); `late` lists the breaches of that rule.

Days and cuts come from the `reference` model. Nodes are only sampled from time to time, so a newly final block is
reported only if the rule forbade it at both the previous sample and the current one.

The *snail chain* is the proof-of-work chain that elects a committee for each *day*; the committee orders the *log* of
transactions. A day that does not end in time is *cut* (its members stop signing), and later *closed by force* at the
highest log block that the snail chain has recorded. An *election* is the hash of the electing snail block.
"""

from itertools import islice
from typing import NamedTuple

from raclette.protocols.hybrid.engine import HybridEngine
from raclette.protocols.hybrid.lab.reference import Branch, Committee, Reference, day_number
from raclette.protocols.hybrid.parameters import Parameters


class Sample(NamedTuple):
    """Sample of one node: its snail branch, the greatest height that was stable there, and its log's final height."""

    head: Branch
    deep: int
    final: int


class SnailWatch:
    """The monitor. `broken` describes a disagreement on the stable prefix, or is empty.

    `days` holds the days that were stable at any honest node, by election. `late` holds the blocks that were finalised
    against HYB-15, by hash.
    """

    def __init__(self, parameters: Parameters) -> None:
        self.broken = ""
        self.days: dict[bytes, Committee] = {}
        self.late: dict[bytes, str] = {}
        self._parameters = parameters.model_dump()
        self._reference = Reference()
        # Snail height -> (hash of the first block seen to be stable there, index of the node that had it).
        self._stable: dict[int, tuple[bytes, int]] = {}
        self._samples: dict[int, Sample] = {}  # each node's latest sample, by its index

    def sample(self, index: int, engine: HybridEngine) -> None:
        """Sample honest node `index`; this is cheap if neither its snail chain nor its log has moved."""
        head, log = self._reference.head_of(engine, self._parameters), engine.core.chain
        last = self._samples.get(index) or Sample(head.at(0), deep=0, final=log.finalized.number)
        deep = last.deep
        if head is not last.head or index not in self._samples:
            self._note_days(head.stable)
            deep = self._check_stable(index, head, deep)
        elif log.finalized.number == last.final:
            return
        self._samples[index] = Sample(head, deep, log.finalized.number)
        # The day's cut or end must have permitted each newly final block (`counts`), at this sample or the last.
        for number in range(last.final + 1, log.finalized.number + 1):
            header = log.canonical(number)
            if header is not None and not (last.head.counts(header) or head.counts(header)):
                self.late[header.hash] = f"n{index:02d} took it though day {day_number(header)} was cut"

    def _note_days(self, stable: Branch) -> None:
        """Remember days that are new."""
        for day in reversed(stable.days):
            if day.snail_hash in self.days:
                return
            self.days[day.snail_hash] = day

    def _check_stable(self, index: int, head: Branch, deep: int) -> int:
        """Compare the node's stable blocks from `deep` on with all earlier samples; return the height reached."""
        if head.number < deep:
            return deep  # the node has restarted, and has not caught up with its earlier height yet
        top = head.at(max(deep, head.stable.number))
        for branch in reversed(list(islice(top.downwards(), top.number - deep + 1))):
            first_hash, first_node = self._stable.setdefault(branch.number, (branch.hash, index))
            if first_hash != branch.hash and not self.broken:
                self.broken = f"n{index:02d} and n{first_node:02d} disagree about stable snail block {branch.number}"
        return top.number


__all__ = ["SnailWatch"]
