"""Checks of the simulator's properties on real processes, as far as they are externally observable.

The checks run at the end, on the nodes' RPC answers and on what a `RunObserver` has recorded. There a block is an index
into `record.blocks` (0 is genesis), and its `branch` is the block with all its ancestors.
"""

from collections.abc import Sequence
from typing import Any

from raclette.deploy.local_network import LocalNode
from raclette.lab.testbed.observe import RunObserver
from raclette.ledgers.evm.planned_calls import Call
from raclette.primitives.units import MILLISECOND
from raclette.sim.checkers.outcomes import surprise
from raclette.wallet.client import RpcError, Unreachable

CHECKERS = ("agreement", "finality-kept", "exactly-once", "supply", "outcomes", "liveness", "progress")


class Verdicts:
    """Collects violations in the form of `SimReport.violations`."""

    def __init__(self, observer: RunObserver, nodes: Sequence[LocalNode]) -> None:
        self.violations: list[dict[str, Any]] = []
        self._observer = observer
        self._nodes = {index: node for index, node in enumerate(nodes) if index not in observer.record.down}

    def _report(self, checker: str, node: int, detail: str) -> None:
        """Record a violation; `node` is -1 if it concerns no particular node."""
        time = self._observer.now // MILLISECOND
        self.violations.append({"checker": checker, "time_ms": time, "node": node, "detail": detail})

    def agreement(self) -> None:
        """Check that no two nodes finalised different blocks at one height, and that no final block was reverted."""
        record = self._observer.record
        # By height: (block, node) of the first finalisation.
        final: dict[int, tuple[int, int]] = {}
        for _, node, block in record.finals:
            for ancestor in self._observer.branch(block):
                height = record.blocks[ancestor].height
                first_block, first_node = final.setdefault(height, (ancestor, node))
                if first_block != ancestor:
                    self._report("agreement", node, f"height {height}: another block is final at n{first_node:02d}")
                    break
        for node in range(record.nodes):
            highest_final = max((f.block for f in record.finals if f.node == node), default=0, key=self._height)
            if highest_final not in self._observer.branch(self._observer.head(node)):
                self._report("finality-kept", node, f"height {self._height(highest_final)} was final and is reverted")

    def exactly_once(self) -> None:
        """Check that no transaction appears twice on a node's branch."""
        for node in range(self._observer.record.nodes):
            on_branch: set[str] = set()
            for block in self._observer.branch(self._observer.head(node)):
                in_block = self._observer.transactions(block)
                if on_branch.intersection(in_block) or len(set(in_block)) < len(in_block):
                    self._report("exactly-once", node, f"height {self._height(block)} repeats a transaction")
                    return
                on_branch.update(in_block)

    async def supply(self, genesis_supply: int) -> None:
        """Check that the supply equals the genesis allocation plus rewards."""
        for index, node in self._nodes.items():
            try:
                totals = await node.client.call("raclette_supply")
            except Unreachable, RpcError:
                continue  # the liveness check reports nodes that are down
            extra = int(totals["supply"]) - int(totals["issued"]) - genesis_supply
            if extra:
                self._report("supply", index, f"supply is off by {extra} units")

    async def outcomes(self, calls: Sequence[Call], hashes: Sequence[str]) -> None:
        """Check that planned contract calls succeeded or reverted as planned."""
        if not self._nodes:
            return
        client = self._nodes[min(self._nodes)].client
        for index, (call, transaction_hash) in enumerate(zip(calls, hashes, strict=False)):
            try:
                receipt = await client.call("eth_getTransactionReceipt", transaction_hash)
            except Unreachable, RpcError:
                return  # the liveness check reports nodes that are down
            # `surprise` describes an outcome that differs from the plan, and is empty otherwise.
            mismatch = surprise(index, call, int(receipt["status"], 16) == 1) if receipt is not None else ""
            if mismatch:
                self._report("outcomes", -1, mismatch)

    def liveness(self, missing: str) -> None:
        """Report a violation if anything was still `missing` at the deadline."""
        if missing:
            self._report("liveness", -1, missing)

    def progress(self) -> None:
        """Check that at least one block was made; otherwise the run proves nothing."""
        if not any(block.height for block in self._observer.record.blocks):
            self._report("progress", -1, "no block was ever made")

    def _height(self, block: int) -> int:
        return self._observer.record.blocks[block].height
