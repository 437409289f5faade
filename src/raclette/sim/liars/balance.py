"""Balance attack: keeps two halves of the honest nodes on branches of equal work.

Source: Natoli and Gramoli, "The Balance Attack or Why Forkable Blockchains Are Ill-Suited for Consortium", DSN 2017.
The attacker joins each half (lower and higher node numbers), relays nothing between them, and mines for the one with
less work. A small share suffices, on the heaviest chain as on GHOST, because chance separates equal halves slowly.

The scenario must slow down or cut the links between the halves; otherwise the attacker just mines.
"""

from raclette.node.host import HostedNode
from raclette.sim.liars.contract import LiarContext, LiarKind
from raclette.sim.liars.pooled import is_proof_of_work
from raclette.sim.liars.two_faced import TwoFaced, make_twin_nodes


class Balance(TwoFaced):
    """Two nodes with one identity, one in each half. Only the node whose chain has less work mines."""

    def choose_miner(self) -> int:
        first, second = (node.sync.weight for node in self.nodes)
        if first == second:
            return max(self._current_miner, 0)  # on a tie, keep the current miner (-1: none yet)
        return 0 if first < second else 1


def _make(context: LiarContext) -> HostedNode:
    honest = context.honest
    half = len(honest) // 2
    return Balance(*make_twin_nodes(context), (honest[:half], honest[half:]))


KIND = LiarKind(
    "balance",
    "keeps two halves of the honest nodes on branches of equal work (Natoli & Gramoli 2017)",
    _make,
    suits=is_proof_of_work,
)
"""All nodes with this behaviour split the honest nodes in the same way."""
