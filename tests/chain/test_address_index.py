"""Tests of the address index for explorers: a lookup must equal a scan of the whole chain."""

import random

import pytest
from chain_kit import NAMES, Maker, TinyLedger, account, open_chain, pay

from raclette.chain import indexing
from raclette.chain.address_index import MET, SENT, Mention, Place, mention_finder, places
from raclette.chain.indexing import Index
from raclette.store.memory import MemoryStore


class Telling(TinyLedger):
    """Ledger that reports the recipient of each payment to the index."""

    def mentions(self, transaction, receipt):
        return [Mention(MET, transaction.raw[20:40])]


LEDGER = Telling()
TELL = mention_finder(LEDGER)


def looked_up(chain, store, whom, **order):
    """Look up an address as the RPC does, skipping stale rows."""
    found = []
    for place in places(store, (SENT, MET), whom, **order):
        header = chain.canonical(place.number)
        executed = chain.executed(header.hash) if header else None
        if executed and place.position < len(executed.transactions):
            mentions = TELL(executed.transactions[place.position], executed.receipts[place.position])
            if mentions & {Mention(SENT, whom), Mention(MET, whom)}:
                found.append(place)
    return found


def looked_through(chain, whom):
    found = []
    for number in range(chain.head.number + 1):
        for index, transaction in enumerate(chain.executed(chain.canonical(number).hash).transactions):
            if whom in (transaction.sender, transaction.raw[20:40]):
                found.append(Place(number, index))
    return found


@pytest.mark.parametrize("seed", range(4))
def test_the_index_finds_what_is_there_after_any_reorganisation_and_crash(seed, monkeypatch):
    monkeypatch.setattr(indexing, "TRANSACTIONS_PER_TURN", 2)
    draw, store = random.Random(seed), MemoryStore()
    maker, chain = Maker(MemoryStore()), open_chain(store)
    index = Index(chain, LEDGER, store)
    removed = 0
    for step in range(60):
        free = chain.head.number - chain.finalized.number
        back = draw.randrange(min(6, free + 1)) if draw.random() < 0.15 else 0
        parent = chain.canonical(chain.head.number - back)
        state = maker.chain.state(parent.hash)
        senders = draw.sample(NAMES, 4)
        pays = [
            pay(sender, draw.choice(NAMES), account(state.get(sender))[1] // 9, account(state.get(sender))[0])
            for sender in senders
        ]
        block = maker.block(parent, pays, tag=b"%d" % step)
        chain.check(block)
        removed += len(chain.adopt(block.hash).removed)
        for _ in range(draw.randrange(4)):
            index.turn()
        if draw.random() < 0.1:
            index = Index(chain, LEDGER, store)  # simulates a crash
        if draw.random() < 0.1:
            chain.finalize(chain.canonical(max(chain.finalized.number, chain.head.number - 12)).hash)
    while index.turn():
        pass
    assert removed > 5
    assert index.reached == chain.head.number
    for name in NAMES:
        expected = looked_through(chain, name)
        assert len(expected) > 5
        assert looked_up(chain, store, name) == expected[::-1]
        assert looked_up(chain, store, name, first=expected[1], end=expected[3], newest=False) == expected[1:3]


def test_index_can_be_cleared_and_rebuilt():
    store = MemoryStore()
    maker, chain = Maker(MemoryStore()), open_chain(store)
    block = maker.block(chain.head, [pay(NAMES[0], NAMES[1], 1, 0)])
    chain.check(block)
    chain.adopt(block.hash)
    index = Index(chain, LEDGER, store)
    assert index.turn()
    assert not index.turn()
    assert (index.reached, looked_up(chain, store, NAMES[1])) == (1, [Place(1, 0)])
    assert sum(index.clear()) == 3  # sender, recipient, beneficiary
    assert (index.reached, looked_up(chain, store, NAMES[1])) == (-1, [])
    assert index.turn()
    assert looked_up(chain, store, NAMES[1]) == [Place(1, 0)]
