"""Selection of a block's transactions as the highest fees of a random sample.

This is the rule of small teaching chains ("sample 15, keep 10 best"). A cheap transaction is included eventually,
because it competes only with the sample.
"""

from collections.abc import Callable, Container, Iterable, Sequence

from raclette.chain.ledger import Transaction
from raclette.primitives.randomness import Random


def best_of_sample(
    waiting: Sequence[Transaction],
    executable_of: Callable[[Transaction], Iterable[Transaction]],
    skip: Container[bytes],
    sample_size: int,
    count: int,
    random: Random,
) -> list[Transaction]:
    """Draw `sample_size` of the mempool's `waiting` transactions; return the `count` best by fee, in executable order.

    `executable_of` returns the executable transactions of a transaction's sender, in nonce order. `skip` holds hashes
    to leave out. A draw, without replacement, only selects a sender and takes its next transaction, so the drawn nonces
    have no gap. A sender's highest nonces are dropped first.
    """
    pool = list(waiting)
    # Each sender's undrawn transactions, lowest nonce last. A transaction without a nonce counts as its own sender.
    undrawn: dict[bytes, list[Transaction]] = {}
    # (-fee, number of the draw, transaction).
    drawn: list[tuple[int, int, Transaction]] = []
    while pool and len(drawn) < sample_size:
        index = random.below(len(pool))
        pool[index], pool[-1] = pool[-1], pool[index]
        picked = pool.pop()
        key = picked.hash if picked.nonce is None else picked.sender
        if key not in undrawn:
            undrawn[key] = [item for item in executable_of(picked) if item.hash not in skip]
            undrawn[key].reverse()
        if undrawn[key]:
            next_in_lane = undrawn[key].pop()
            drawn.append((-next_in_lane.fee, len(drawn), next_in_lane))
    return _in_nonce_order(drawn, count)


def _in_nonce_order(drawn: list[tuple[int, int, Transaction]], count: int) -> list[Transaction]:
    """Take the `count` best draws, and fill each sender's positions among them with its lowest nonces, in order."""
    queues: dict[bytes, list[Transaction]] = {}
    for _, _, item in drawn:
        queues.setdefault(item.hash if item.nonce is None else item.sender, []).append(item)
    for queue in queues.values():
        queue.reverse()
    best = sorted(drawn, key=lambda ranked: ranked[:2])[:count]
    return [queues[item.hash if item.nonce is None else item.sender].pop() for _, _, item in best]
