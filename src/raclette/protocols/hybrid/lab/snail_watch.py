"""Monitor of the assumptions that `hybrid` makes about its snail chain, across all honest simulated nodes.

`hybrid` has two chains. The proof-of-work *snail chain* elects committees. Each committee, for a period called a *day*,
orders the blocks of the *log*, which holds the transactions. A fork of the log need not be a committee's fault, since
the snail chain may have failed it. This monitor collects the facts that tell these cases apart, and raises nothing.

A day that does not end in time is *cut*: its members stop signing. It is later *closed by force* at the highest log
block that the snail chain has recorded. `stable_depth` and `patience` are parameters, counted in snail blocks.

Of the three assumptions in spec/hybrid.md, the module `forensics` covers the bound on Byzantine votes. The others are:

- Honest nodes agree on every *stable* snail block: one at least `stable_depth` - 1 below the head. Otherwise two
  committees may own one day, or one committee may honestly begin a day on two blocks, and signatures prove nothing.
- What an honest node publishes is on every honest branch within `patience` snail blocks. Otherwise a day may be closed
  by force below a final block. A node must therefore accept a block of a cut day only if the snail chain records it
  or a later block of that day in a stable block (HYB-15). The monitor checks this rule, not the delay itself.

Days and cuts are recomputed by the `reference` model. Its `Branch` is one snail block, at height `number`, with the
`days` elected up to it. `at(n)` is its ancestor at height n, and `stable` its highest stable ancestor.
"""

from itertools import islice
from typing import NamedTuple

from raclette.protocols.hybrid.engine import HybridEngine
from raclette.protocols.hybrid.lab.reference import Branch, Committee, Reference, day_number
from raclette.protocols.hybrid.parameters import Parameters


class Sample(NamedTuple):
    """What one node's two chains looked like when it was sampled."""

    head: Branch  # the tip of its snail chain
    deep: int  # the greatest snail height that was ever seen stable at this node
    final: int  # the height of its last final log block


class SnailWatch:
    """The monitor. Call `sample` for each honest node from time to time, and read `broken`, `days` and `late`."""

    def __init__(self, parameters: Parameters) -> None:
        self.broken = ""  # describes the first disagreement on a stable block; empty if there was none
        # Hash of an electing snail block that was stable at any honest node -> the committee of the day that it elects.
        self.days: dict[bytes, Committee] = {}
        self.late: dict[bytes, str] = {}  # hash of a log block that was finalised against HYB-15 -> description
        self._parameters = parameters.model_dump()
        self._reference = Reference()
        # Snail height -> (hash of the first block seen to be stable there, index of the node that had it).
        self._stable: dict[int, tuple[bytes, int]] = {}
        self._samples: dict[int, Sample] = {}  # each node's latest sample, by its index

    def sample(self, index: int, engine: HybridEngine) -> None:
        """Sample honest node `index`; this is cheap if neither its snail chain nor its log has moved."""
        head = self._reference.head_of(engine, self._parameters)
        log = engine.core.chain
        # A node's first sample compares its snail chain from genesis on, but skips log blocks that are final already.
        last = self._samples.get(index) or Sample(head.at(0), deep=0, final=log.finalized.number)
        stable_height = last.deep
        if head is not last.head or index not in self._samples:
            self._note_days(head.stable)
            stable_height = self._check_stable(index, head, stable_height)
        elif log.finalized.number == last.final:
            return
        self._samples[index] = Sample(head, stable_height, log.finalized.number)
        # `counts` says whether, on that branch, the cut or end of a log block's day permits it to become final. That
        # happened at some time between the two samples, so report the block only if both forbid it.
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
        """Compare the node's stable blocks from `stable_height` on with all nodes' earlier samples.

        Sets `broken` on a mismatch, and returns the node's new `Sample.deep`.
        """
        if head.number < stable_height:
            return stable_height  # the node has restarted, and has not caught up with its earlier height yet
        # Always compare `stable_height` itself again: a reorganisation at or below it changes the hash there.
        top = head.at(max(stable_height, head.stable.number))
        newest_first = list(islice(top.downwards(), top.number - stable_height + 1))
        for branch in reversed(newest_first):
            first_hash, first_node = self._stable.setdefault(branch.number, (branch.hash, index))
            if first_hash != branch.hash and not self.broken:
                self.broken = f"n{index:02d} and n{first_node:02d} disagree about stable snail block {branch.number}"
        return top.number


__all__ = ["SnailWatch"]
