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
    """Draw `sample` of `waiting` without replacement; return the `keep` highest fees in executable order.

    `lane` returns a sender's executable transactions in nonce order. Each draw takes the sender's next one, so the
    drawn nonces have no gap. A sender's highest nonces are dropped first.
    """
    pool = list(waiting)
    lanes: dict[bytes, list[Transaction]] = {}
    drawn: list[tuple[int, int, Transaction]] = []
    while pool and len(drawn) < sample:
        place = random.below(len(pool))
        pool[place], pool[-1] = pool[-1], pool[place]
        picked = pool.pop()
        key = picked.hash if picked.nonce is None else picked.sender
        if key not in lanes:
            lanes[key] = [item for item in lane(picked) if item.hash not in skip]
            lanes[key].reverse()
        if lanes[key]:
            following = lanes[key].pop()
            drawn.append((-following.fee, len(drawn), following))
    return _in_nonce_order(drawn, keep)


def _in_nonce_order(drawn: list[tuple[int, int, Transaction]], keep: int) -> list[Transaction]:
    """Return the `keep` best, giving each of a sender's positions to its lowest remaining nonce."""
    queues: dict[bytes, list[Transaction]] = {}
    for _, _, item in drawn:
        queues.setdefault(item.hash if item.nonce is None else item.sender, []).append(item)
    for queue in queues.values():
        queue.reverse()
    best = sorted(drawn, key=lambda ranked: ranked[:2])[:keep]
    return [queues[item.hash if item.nonce is None else item.sender].pop() for _, _, item in best]
