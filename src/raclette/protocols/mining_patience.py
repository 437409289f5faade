"""The time after which a missing mined block is a stall, and no longer bad luck. Only health checks use it."""

from raclette.engine.contract import ChainView, HealthReport
from raclette.primitives.units import HOUR, SECOND

# Block times are exponential: one in 2**30 exceeds so many medians.
BLOCK_TIMES = 30
# Recent blocks that are measured, and how many make their median reliable.
SAMPLES, SAMPLES_MIN = 32, 8
# The patience where the chain does not show how fast the miners are.
UNMEASURED = HOUR


def mining_report(
    chain: ChainView, interval: int, *, mines_empty: bool, is_searching: bool, difficulty: int | None = None
) -> HealthReport:
    """Return the health report of a chain whose parameters aim at one block in `interval` nanoseconds.

    The miners may be slower than that, so recent blocks count too, scaled to the next one's `difficulty` if given.
    Their median ignores single outages. `is_searching`: this node mines now, so a block will come in the end.
    """
    times: list[int] = []
    header = chain.head
    # The time of genesis says nothing about mining.
    while len(times) < SAMPLES and header.number > 1 and (parent := chain.header(header.parent_hash)) is not None:
        taken = (header.timestamp - parent.timestamp) * SECOND
        times.append(taken if difficulty is None else taken * difficulty // header.difficulty)
        header = parent
    patience = BLOCK_TIMES * sorted(times)[len(times) // 2] if times else 0
    if not mines_empty:
        patience = min(patience, UNMEASURED)  # the times include pauses without transactions
    if is_searching and len(times) < SAMPLES_MIN:
        patience = max(patience, UNMEASURED)
    return HealthReport(due_since=0 if mines_empty else None, patience=max(patience, BLOCK_TIMES * interval))
