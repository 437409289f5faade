"""Tests of the definition of an accepted block, and of gossip's further condition."""

from types import SimpleNamespace

import pytest

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.node.consensus.acceptance import accepted_block, is_accepted, may_gossip

FINAL, PRUNED, PROPOSED, CARRIED, UNKNOWN = (
    Block(Header(bytes(32), number=number, timestamp=timestamp)) for timestamp, number in enumerate((2, 1, 3, 2, 2))
)
CHAIN = SimpleNamespace(
    finalized=FINAL.header,
    header={block.hash: block.header for block in (FINAL, PRUNED, PROPOSED)}.get,
    block={block.hash: block for block in (FINAL, PROPOSED)}.get,
)


def make_engine(*, needs_certificate):
    return SimpleNamespace(needs_certificate=needs_certificate, carried={CARRIED.hash: CARRIED}.get)


@pytest.mark.parametrize(
    ("block", "accepted", "has_body", "final"),
    [
        (FINAL, True, True, True),
        (PRUNED, True, False, True),
        (PROPOSED, True, True, False),
        (CARRIED, True, True, False),
        (UNKNOWN, False, False, False),
    ],
)
def test_gossip_needs_finality_besides_acceptance_only_with_certificates(block, accepted, has_body, final):
    voting, mining = make_engine(needs_certificate=True), make_engine(needs_certificate=False)
    assert is_accepted(voting, CHAIN, block.hash) == accepted
    assert accepted_block(voting, CHAIN, block.hash) == (block if has_body else None)
    assert may_gossip(voting, CHAIN, block.hash) == final
    assert may_gossip(mining, CHAIN, block.hash) == accepted
