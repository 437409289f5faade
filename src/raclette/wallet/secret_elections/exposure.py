"""Finds the voters whose secret choices a weighted election's result would reveal (SEC-31).

An answer's *count* is the total weight of the voters who chose it. With weights 1, 1 and 5, for example, any count
shows how the third voter chose. A weight is *exposed* if most possible counts show its holder's choice. This is a
subset-sum problem. The web page has the same computation in `booth/exposure.js`.
"""

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

from raclette.wallet.secret_elections.session import Session

# Limits of the computation: the total weight, and its product with the number of different weights.
TOTAL_MAX, WORK_MAX = 1_000_000, 50_000_000
# A voter's client reads the weights only up to this many voters, since they are downloaded with the ballots.
VOTERS_READ_MAX = 500


def exposed_weights(weights: Sequence[int]) -> set[int]:
    """Return the exposed weights. The two counts of a unanimous vote are not considered.

    If the computation would exceed its limits, return the weights that only one voter has.
    """
    if len(set(weights)) < 2:
        return set()
    unit = math.gcd(*weights)
    holders, total = Counter(weight // unit for weight in weights), sum(weights) // unit
    if total > TOTAL_MAX or total * len(holders) > WORK_MAX:
        return {unit * weight for weight, count in holders.items() if count == 1}
    # `sums` is a bit set: bit n is set if some subset of the voters has the total weight n. Add all holders of each
    # weight but one, in groups of 1, 2, 4, ..., which can combine to any number of them.
    sums = 1
    for weight, count in holders.items():
        remaining, group_size = count - 1, 1
        while remaining:
            group_size = min(group_size, remaining)
            sums |= sums << weight * group_size
            remaining, group_size = remaining - group_size, 2 * group_size
    return {unit * weight for weight in _exposed(sums, list(holders))}


def _exposed(sums: int, weights: list[int]) -> Iterator[int]:
    """Yield the exposed ones among `weights`. `sums` covers all voters except one holder of each of these weights.

    The recursion adds one half of the weights to `sums` and tests the other half, until only one voter is left out.
    """
    if len(weights) == 1:
        sums_with_voter = sums << weights[0]
        # A count that is possible both with and without this voter hides the choice. Test whether fewer than half of
        # the possible counts do so, not counting the 2 unanimous ones.
        if 2 * (sums & sums_with_voter).bit_count() < (sums | sums_with_voter).bit_count() - 2:
            yield weights[0]
        return
    for tested, others in ((weights[::2], weights[1::2]), (weights[1::2], weights[::2])):
        sums_with_others = sums
        for weight in others:
            sums_with_others |= sums_with_others << weight
        yield from _exposed(sums_with_others, tested)


def exposure_of(weights: Sequence[int], own: int | None = None) -> str:
    """Return the warning for these voters; empty if none is exposed. `own` is the reader's weight."""
    exposed = exposed_weights(weights)
    if not exposed:
        return ""
    count, yours = sum(weight in exposed for weight in weights), ", yours among them" * (own in exposed)
    return (
        f"Through their weights, the result is likely to reveal the votes of {count} of {len(weights)} voters{yours}."
    )


async def read_weights(session: Session, status: dict[str, Any], most: float = math.inf) -> list[int]:
    """Return the weights of all voters; none if each has one vote, or if they are more than `most`."""
    if status["weight"] == status["voters"] or status["voters"] > most:
        return []
    return [voter["weight"] for voter in await session.pages("voters", hex(status["height"]))]
