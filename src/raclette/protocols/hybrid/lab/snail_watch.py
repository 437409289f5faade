"""Monitor of the assumptions that `hybrid` makes about its snail chain, across all honest simulated nodes.

The *snail chain* is the proof-of-work chain that elects a committee for each *day*; the committee orders the *log* of
transactions. A day that does not end in time is *cut* (its members stop signing), and later *closed by force* at the
highest log block that the snail chain has recorded. An *election* is the hash of the electing snail block.

Of the three assumptions in spec/hybrid.md, the module `forensics` covers the bound on Byzantine votes. The others are:

- Honest nodes agree on every *stable* snail block: one that is `stable_depth` - 1 deep. Otherwise two committees may
  own one day, or one committee may honestly begin a day on two blocks, and signatures prove nothing.
- What an honest node publishes is on every honest branch within `patience` snail blocks. Otherwise a day may be closed
  by force below a final block. A node must therefore accept a block of a cut day only if the snail chain records it
  deep enough (HYB-15); `late` lists the breaches of that rule.

Days and cuts come from the `reference` model. Its `Branch` is a snail block with the days that follow from it; `at(n)`
is its ancestor at height n, and `stable` its highest stable ancestor. Nodes are only sampled from time to time, so a
newly final block is reported only if the rule forbade it at both the previous sample and the current one.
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
        stable_height = last.deep
        if head is not last.head or index not in self._samples:
            self._note_days(head.stable)
            stable_height = self._check_stable(index, head, stable_height)
        elif log.finalized.number == last.final:
            return
        self._samples[index] = Sample(head, stable_height, log.finalized.number)
        # `counts` says whether the cut or end of a block's day permits the block to become final.
        for number in range(last.final + 1, log.finalized.number + 1):
            header = log.canonical(number)
            if header is not None and not (last.head.counts(header) or head.counts(header)):
                self.late[header.hash] = f"n{index:02d} took it though day {day_number(header)} was cut"

    def _note_days(self, stable: Branch) -> None:
        """Add the branch's days to `days`, newest first, until one is known already."""
        for day in reversed(stable.days):
            if day.snail_hash in self.days:
                return
            self.days[day.snail_hash] = day

    def _check_stable(self, index: int, head: Branch, stable_height: int) -> int:
        """Compare the node's stable blocks from `stable_height` on with earlier samples; return the height reached."""
        if head.number < stable_height:
            return stable_height  # the node has restarted, and has not caught up with its earlier height yet
        # The last stable height is compared again, even if the node's branch has become shorter.
        top = head.at(max(stable_height, head.stable.number))
        for branch in reversed(list(islice(top.downwards(), top.number - stable_height + 1))):
            first_hash, first_node = self._stable.setdefault(branch.number, (branch.hash, index))
            if first_hash != branch.hash and not self.broken:
                self.broken = f"n{index:02d} and n{first_node:02d} disagree about stable snail block {branch.number}"
        return top.number


__all__ = ["SnailWatch"]
