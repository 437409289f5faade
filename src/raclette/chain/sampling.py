"""Selection of a block's transactions as the highest fees of a random sample.

This is the rule of small teaching chains ("sample 15, keep 10 best"). A cheap transaction is included eventually,
because it competes only with the sample.
"""

from collections.abc import Callable, Container, Iterable, Sequence

from raclette.chain.ledger import Transaction
from raclette.primitives.randomness import Random


def best_of_sample(
    waiting: Sequence[Transaction],
    lane: Callable[[Transaction], Iterable[Transaction]],
    skip: Container[bytes],
    sample: int,
    keep: int,
    random: Random,
) -> list[Transaction]:
    """Draw `sample` of the mempool's `waiting` transactions; return the `keep` best by fee, in executable order.

    `lane` returns the executable transactions of a transaction's sender, in nonce order. `skip` holds hashes to leave
    out. A draw, without replacement, only selects a sender and takes its next transaction, so the drawn nonces have no
    gap. A sender's highest nonces are dropped first.
    """
    pool = list(waiting)
    # Each sender's undrawn transactions, lowest nonce last. A transaction without a nonce counts as its own sender.
    lanes: dict[bytes, list[Transaction]] = {}
    # (-fee, number of the draw, transaction).
    drawn: list[tuple[int, int, Transaction]] = []
    while pool and len(drawn) < sample:
        index = random.below(len(pool))
        pool[index], pool[-1] = pool[-1], pool[index]
        picked = pool.pop()
        key = picked.hash if picked.nonce is None else picked.sender
        if key not in lanes:
            lanes[key] = [item for item in lane(picked) if item.hash not in skip]
            lanes[key].reverse()
        if lanes[key]:
            next_in_lane = lanes[key].pop()
            drawn.append((-next_in_lane.fee, len(drawn), next_in_lane))
    return _in_nonce_order(drawn, keep)


def _in_nonce_order(drawn: list[tuple[int, int, Transaction]], keep: int) -> list[Transaction]:
    """Take the `keep` best draws, and fill each sender's positions among them with its lowest nonces, in order."""
    queues: dict[bytes, list[Transaction]] = {}
    for _, _, item in drawn:
        queues.setdefault(item.hash if item.nonce is None else item.sender, []).append(item)
    for queue in queues.values():
        queue.reverse()
    best = sorted(drawn, key=lambda ranked: ranked[:2])[:keep]
    return [queues[item.hash if item.nonce is None else item.sender].pop() for _, _, item in best]
