"""Background pruning for `NodeConfig.keep_blocks`: one bounded step for each timer event (`chain.pruning`).

The node calls `look` after every event. Once the head has advanced enough, a *round* of steps runs until a step finds
no work. A step deletes old blocks, and continues the *sweep*: a scan of the address index (each address's transactions)
that deletes the rows of pruned blocks.

`chain.first` is the number of the lowest unpruned block, and `chain.retention` holds the sizes of rounds and steps.
`mark` labels a rare branch that randomised tests must reach.
"""

from raclette.chain.chain import Chain
from raclette.chain.limits import RETENTION, Retention
from raclette.chain.pruning import sweep_mentions
from raclette.engine.contract import optional_members
from raclette.node.consensus.engine_port import EnginePort
from raclette.node.outbound import Outbound
from raclette.primitives.errors import ConfigError
from raclette.primitives.marks import mark
from raclette.primitives.units import MILLISECOND
from raclette.protocols.terms import TermsEngine
from raclette.store.contract import Store

# The prefix by which the node routes timers to this handler.
OWNER = "prune"
# The pause between the steps of a round.
PAUSE = 20 * MILLISECOND
# A sweep begins each time that another `keep_blocks / SWEEP_DIVISOR` blocks have been pruned. So the index has stale
# rows for about that many blocks.
SWEEP_DIVISOR = 8


def check_keep_blocks(keep_blocks: int, history: int, windows: Retention = RETENTION) -> None:
    """Raise ConfigError unless `keep_blocks` is 0 (keep all), or at least `windows.keep_min` and `history`.

    `keep_min` is the number of ancestors of a final block that a consensus protocol may look up. `history` is the
    number of blocks whose states can be queried.
    """
    if keep_blocks and keep_blocks < windows.keep_min:
        raise ConfigError(f"keep_blocks is {keep_blocks}; accepted: at least {windows.keep_min}, or 0 to keep all")
    if 0 < keep_blocks < history:
        raise ConfigError(
            f"keep_blocks is {keep_blocks}, but the setting history needs more blocks than that; lower history to at "
            f"most {keep_blocks}, or set keep_blocks = 0 to keep all blocks"
        )


class PruningHandler:
    """Deletes the blocks below the last `keep` final ones, and their rows of the address index.

    `keep` is `keep_blocks`. If it is 0 (keep all), the node never calls `look`, so no step runs.
    """

    def __init__(self, port: EnginePort, chain: Chain, store: Store, out: Outbound, keep: int) -> None:
        self._port, self._chain, self._store, self._out, self._keep = port, chain, store, out, keep
        # Whether the timer is set: from `look` until `fired`, so for one step and not for a whole round.
        self._is_running = False
        # The head's height from which the next step is due; 0 after a step that found work, so that the round goes on.
        self._due_height = keep
        # The number of the first unpruned block when the last sweep began.
        self._swept_below = 0
        # The index key at which the running sweep continues: b"" at its start, None between sweeps. A restart loses it
        # and `_swept_below`, which is safe, since a new sweep scans the whole index again.
        self._cursor: bytes | None = None

    def look(self) -> None:
        """Set the timer for the next step, if one is due and the timer is not set already."""
        if not self._is_running and self._chain.head.number >= self._due_height:
            self._is_running = True
            self._out.set_timer(OWNER, "step", PAUSE)

    def fired(self, _: str) -> None:
        """Take one step. If any of its three parts found work, the next `look` schedules another."""
        chain = self._chain
        self._is_running, self._due_height = False, chain.head.number + chain.retention.round_blocks
        # The list makes all three parts run, even if the first has found work. Each makes work for the next.
        if any([self._finalise(), self._prune(), self._sweep()]):
            self._due_height = 0

    def _finalise(self) -> bool:
        """Finalise some blocks that lie at least `keep` below the head; return whether there were any.

        This is only for protocols that never make a block final, such as proof of work. Only final blocks can be
        pruned, so a node that prunes gives up reorganisations deeper than `keep`.
        """
        chain = self._chain
        # `optional_members` reads the attributes that an engine may omit, with defaults.
        if optional_members(self._port.engine).finalises:
            return False
        number = min(
            chain.head.number - self._keep,
            chain.finalized.number + chain.retention.step_blocks,
            # Let finality run only so far ahead of pruning. The chain later deletes the undo records (the data to
            # revert a block) of all newly final blocks in one write, which on a long chain would otherwise be huge.
            chain.first + self._keep + chain.retention.final_ahead,
        )
        header = chain.canonical(number) if number > chain.finalized.number else None
        return header is not None and chain.finalize(header.hash)

    def _prune(self) -> bool:
        """Delete some old blocks that the consensus engine no longer needs; return whether there was work."""
        engine, below = self._port.engine, self._chain.finalized.number + 1 - self._keep
        # `below` is the lowest block to keep. Block 0 is never pruned, hence the 1.
        if below <= max(1, self._chain.first):
            return False
        # Some engines need older blocks than the last `keep`, and name the lowest of them.
        if (needed := optional_members(engine).oldest_needed) is not None:
            below = min(below, needed())
        # A term is the period of one validator set, and begins after its `base` block. Those blocks keep their headers
        # and certificates, which prove each change of validators.
        terms = engine.terms.all if isinstance(engine, TermsEngine) else ()
        return self._chain.prune(below, {term.base.number for term in terms})

    def _sweep(self) -> bool:
        """Begin a sweep if one is due, or continue the running one; return whether there was work."""
        first = self._chain.first
        if self._cursor is None:
            if first - self._swept_below < max(1, self._keep // SWEEP_DIVISOR):
                return False
            mark("address-index-swept")
            self._swept_below, self._cursor = first, b""
        # `first` may rise during a sweep. Rows that become stale behind the cursor are left to the next sweep.
        self._cursor = sweep_mentions(self._store, self._cursor, first, self._chain.retention.step_rows)
        # Report work even after a sweep's last step, since the blocks pruned meanwhile may make the next sweep due.
        return True
