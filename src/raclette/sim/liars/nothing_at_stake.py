"""The Byzantine node ("liar") `nothing-at-stake`: mines on every branch, so as to be part of whichever wins.

Where a block costs only a signature, extending all branches is free, and only the protocol's rules forbid it. A BFT
protocol calls that equivocation (the liar `equivocate`). Under proof of work every hash goes to one branch. This liar
mines on each branch in turn for `SLICE_NS`, so it splits its power and gains nothing, but it prolongs ties.
"""

from raclette.engine.contract import Engine, EngineSetup
from raclette.engine.effects import Effect, SetTimer
from raclette.engine.events import Event, Started, TimerFired
from raclette.node.host import HostedNode
from raclette.primitives.units import MILLISECOND
from raclette.sim.attacks.miner import SideMiner
from raclette.sim.liars.contract import LiarContext, LiarKind
from raclette.sim.liars.liar import Liar
from raclette.sim.liars.pooled import attacker_setup, is_proof_of_work, make_honest_engine, make_honest_node

# Mining time for one branch: far shorter than the block interval.
SLICE_NS = 200 * MILLISECOND
# Branches this many blocks below the head are dropped.
ABANDON_DEPTH = 3
_SLICE_TIMER = "nakamoto/slice"  # the timer that ends a turn


class AllBranchesMiner(SideMiner):
    """Wrapper of a mining engine that alternates between the tips near the head."""

    def __init__(self, engine: Engine, setup: EngineSetup) -> None:
        super().__init__(engine, setup)
        # Tips of branches, oldest first: hash -> number.
        self._tips: dict[bytes, int] = {setup.chain.head.hash: setup.chain.head.number}
        self._turn = 0

    def handle(self, event: Event) -> tuple[Effect, ...]:
        slice_ends = isinstance(event, TimerFired) and event.name == _SLICE_TIMER
        self._turn += slice_ends
        effects = super().handle(event)
        return (*effects, SetTimer(_SLICE_TIMER, SLICE_NS)) if slice_ends or isinstance(event, Started) else effects

    def tip(self) -> bytes:
        """Return the hash of the block to mine on."""
        return list(self._tips)[self._turn % len(self._tips)]

    def heard(self, block_hash: bytes) -> None:
        """Update the tips after a public block was stored."""
        header = self.chain.header(block_hash)
        head = self.chain.header(self.public_head)
        if header is None or head is None:
            return
        self._tips.pop(header.parent_hash, None)
        self._tips[header.hash] = header.number
        lowest = head.number - ABANDON_DEPTH
        self._tips = {tip: number for tip, number in self._tips.items() if number > lowest}


def _make(context: LiarContext) -> HostedNode:
    node = make_honest_node(context)
    setup = attacker_setup(node)
    node.engine = AllBranchesMiner(make_honest_engine(node, setup), setup)
    return Liar(node)


KIND = LiarKind("nothing-at-stake", "mines on every branch in turn", _make, suits=is_proof_of_work)
"""Nodes with this behaviour act independently; they form no pool."""
