"""The *patience* of a proof-of-work chain: the time after which a missing block is a stall, and no longer bad luck.

Only the node's health checks use it. All durations are in nanoseconds.
"""

from raclette.engine.contract import ChainView, HealthReport
from raclette.primitives.units import HOUR, SECOND

# The patience as a multiple of the median block time. Block times are exponentially distributed, so only one block in
# 2**30 takes longer than this by chance.
PATIENCE_IN_BLOCK_TIMES = 30
# How many recent blocks are measured, and the fewest for which the median is reliable.
SAMPLES, SAMPLES_MIN = 32, 8
# The patience where the chain does not show how fast the miners are.
FALLBACK_PATIENCE_NS = HOUR


def mining_report(
    chain: ChainView, interval: int, *, mines_empty: bool, is_searching: bool, difficulty: int | None = None
) -> HealthReport:
    """Return the health report of a chain whose parameters aim at one block in `interval` nanoseconds.

    The miners may be slower than that, so the times of recent blocks count too, scaled to the next block's `difficulty`
    if it is given. Their median ignores single outages. `mines_empty` says that blocks are mined even without
    transactions. `is_searching` says that this node is mining now, so a block will come in the end.
    """
    block_times: list[int] = []
    header = chain.head
    # Block 1 is not measured: the time since the genesis timestamp says nothing about the miners' speed.
    while len(block_times) < SAMPLES and header.number > 1 and (parent := chain.header(header.parent_hash)) is not None:
        elapsed = (header.timestamp - parent.timestamp) * SECOND
        block_times.append(elapsed if difficulty is None else elapsed * difficulty // header.difficulty)
        header = parent
    patience = PATIENCE_IN_BLOCK_TIMES * sorted(block_times)[len(block_times) // 2] if block_times else 0
    if not mines_empty:
        patience = min(patience, FALLBACK_PATIENCE_NS)  # the times include pauses without transactions
    if is_searching and len(block_times) < SAMPLES_MIN:
        patience = max(patience, FALLBACK_PATIENCE_NS)
    # `due_since` 0 means that a block is always due; None, that one is due only when the node asks for it.
    return HealthReport(
        due_since=0 if mines_empty else None, patience=max(patience, PATIENCE_IN_BLOCK_TIMES * interval)
    )
