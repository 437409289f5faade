"""Tests of the running sums of a senate's votes."""

from collections import Counter
from random import Random
from types import SimpleNamespace

from raclette.protocols.senate.tally import Tally


def test_tally_equals_a_recount_after_each_vote_and_keeps_no_empty_sum() -> None:
    random, weights = Random(1), {bytes([number]): number for number in range(1, 8)}
    tally = Tally(weights)
    for _ in range(200):
        vote = SimpleNamespace(round=random.randrange(4), block_hash=random.choice((b"a", b"b")))
        tally[random.choice(list(weights))] = vote
        recount = Counter()
        for sender, kept in tally.items():
            recount[kept.round, kept.block_hash] += weights[sender]
        assert {(place, block): seats for place, row in tally.seats.items() for block, seats in row.items()} == recount
        assert all(tally.seats.values())
