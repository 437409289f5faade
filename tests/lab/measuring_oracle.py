"""The quantities of a run, worked out from its trace and its blocks. This module imports nothing of Raclette.

Each is computed in the plainest way, whatever that costs. Times are nanoseconds.
"""

from fractions import Fraction
from itertools import pairwise

SECOND = 10**9
# What a frame costs on the wire beside its payload.
OVERHEAD_BYTES = 90


def percentile(ended, censored, percent):
    """Return the first time at which the product-limit estimate of those still waiting is below 100 - percent."""
    waiting = Fraction(1)
    for time in sorted(set(ended)):
        at_risk = sum(other >= time for other in (*ended, *censored))
        waiting *= 1 - Fraction(ended.count(time), at_risk)
        if 100 * waiting < 100 - percent:
            return time
    return None


class Oracle:
    """A trace, and the transactions of each block by its hash, named as the trace names them."""

    def __init__(self, lines, contents, warm_up=0):
        self.contents, self.warm_up = contents, warm_up
        submissions = reversed([line for line in lines if line["kind"] == "submit"])
        self.submitted = {line["detail"]["transaction"]: line["time"] for line in submissions}
        header = lines[0]
        self.end = lines[-1]["time"]
        self.honest = [node for node in range(header["detail"]["nodes"]) if node not in header["detail"]["liars"]]
        self.sent = [line for line in lines if line["direction"] == "send"]
        self.events = [line for line in lines if line["direction"] is None and line["node"] in self.honest]
        self.height, self.born = {}, {}
        for line in lines:
            if line["kind"] in ("found", "head") or (line["role"], line["direction"]) == ("proposal", "send"):
                self.height.setdefault(line["block"], line["height"])
                self.born.setdefault(line["block"], line["time"])
        last = {line["node"]: line["kind"] for line in self.events if line["kind"] in ("crash", "restart")}
        self.running = [node for node in self.honest if last.get(node) != "crash"]

    def chains(self):
        """Yield each event that changes a node's chain, with that chain from block 1 on."""
        chains = {node: [] for node in self.honest}
        for line in self.events:
            if line["kind"] in ("head", "revert"):
                chain = chains[line["node"]]
                chain[line["height"] - 1 :] = [line["block"]] if line["kind"] == "head" else []
                yield line, chain

    def chain(self):
        """Return the shortest chain of the running honest nodes at the end."""
        last = {node: [] for node in self.running} | {line["node"]: chain for line, chain in self.chains()}
        return min(map(last.get, self.running), key=len)

    def _first(self, moments):
        """Map each transaction to the first of the (time, block) pairs that has it."""
        first = {}
        for time, block in sorted(moments):
            for transaction in self.contents[block]:
                first.setdefault(transaction, time)
        return first

    def executed(self):
        return self._first((line["time"], line["block"]) for line in self.events if line["kind"] == "head")

    def confirmed(self, depth):
        """Map each transaction to the time at which an honest node called it final, or had it `depth` blocks deep."""
        said = [(line["time"], line["block"]) for line in self.events if line["kind"] == "final"]
        deep = [(line["time"], chain[-depth - 1]) for line, chain in self.chains() if 0 < depth < len(chain)]
        return self._first(said + deep)

    def reverted(self, depth):
        """Return the blocks that left the chain of a node at which they had been `depth` deep."""
        deep, lost = set(), set()
        for line, chain in self.chains():
            deep.update((line["node"], block) for block in chain[:-depth])
            if line["kind"] == "revert" and (line["node"], line["block"]) in deep:
                lost.add(line["block"])
        return lost

    def latency(self, ends, percent):
        begun = {one: time for one, time in self.submitted.items() if time >= self.warm_up}
        ended = [ends[one] - time for one, time in begun.items() if one in ends]
        return percentile(ended, [self.end - time for one, time in begun.items() if one not in ends], percent)

    def pause(self, ends):
        """Return the longest time in which one transaction waited throughout, and none ended."""
        marks = sorted({0, self.end, *(ends[one] for one in self.submitted if one in ends)})
        return max(
            later - max(earlier, begin)
            for earlier, later in pairwise(marks)
            for one, begin in self.submitted.items()
            if ends.get(one, self.end) >= later
        )

    def throughput(self, until=None):
        """Return the executions a second, up to `until` or else for as long as the load was being executed."""
        times = [time for one, time in self.executed().items() if one in self.submitted]
        start = max(self.warm_up, min(self.submitted.values()))
        until = until or (max(times) if len(times) == len(self.submitted) else self.end)
        return sum(start <= time <= until for time in times) * SECOND / (until - start)

    def finality(self, percent):
        """Return a percentile of the time from a height's proposal to its finality, over heights and running nodes."""
        final = {}
        for line in self.events:
            if line["kind"] == "final":
                final.setdefault((line["node"], line["height"]), (line["time"], line["block"]))
        decided = dict(enumerate(self.chain(), 1))
        ended, censored = [], []
        for height in set(self.height.values()):
            rivals = [block for block, number in self.height.items() if number == height]
            proposed = self.born[decided[height]] if height in decided else min(map(self.born.get, rivals))
            for node in self.running if proposed >= self.warm_up else ():
                if (node, height) in final:
                    time, block = final[node, height]
                    ended.append(time - self.born[block])
                else:
                    censored.append(self.end - proposed)
        return percentile(ended, censored, percent) if ended else None

    def stale(self):
        """Return the blocks beside the chain, at heights that it has decided."""
        chain = self.chain()
        measured = (block for block, time in self.born.items() if time >= self.warm_up)
        return [block for block in measured if self.height[block] <= len(chain) and block not in chain]

    def traffic(self, until):
        """Return the messages and bytes that were sent after the warm-up, and before `until`."""
        sent = [line for line in self.sent if self.warm_up <= line["time"] < until]
        return len(sent), sum(line["detail"]["bytes"] + OVERHEAD_BYTES for line in sent)
