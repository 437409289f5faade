"""Tests of the memory bound on decoded blocks below the base."""

import pytest

from raclette.chain.header import Header
from raclette.chain.ledger import Executed, Transaction
from raclette.chain.receipt import Log, Move, Receipt
from raclette.chain.recent_blocks import RecentBlocks
from raclette.primitives.units import MEBIBYTE


@pytest.mark.parametrize(
    ("count", "size", "receipt", "kept"),
    [
        (1, 100, Receipt(True, 0), 32),
        (1_000, 100, Receipt(True, 0), 4),
        (1, MEBIBYTE // 2, Receipt(True, 0), 3),
        (1, 100, Receipt(True, 0, logs=(Log(b"", (), bytes(MEBIBYTE)),)), 3),
        (1, 100, Receipt(True, 0, moves=(Move(0, b"", b"", 0),) * 5_000), 2),
        (1, 4 * MEBIBYTE, Receipt(True, 0), 0),
    ],
    ids=["small", "many transactions", "data", "logs", "moves", "above the limit"],
)
def test_only_the_newest_blocks_that_fit_are_kept(count: int, size: int, receipt: Receipt, kept: int) -> None:
    recent = RecentBlocks(32, 4 * MEBIBYTE)
    transactions = (Transaction(bytes(size), b"", b"", 0, 0, 0, (), None),) * count
    headers = [Header(bytes(32), number, 0, bytes(20)) for number in range(40)]
    for header in headers:
        for _ in range(2):
            recent.add(Executed(header, (receipt,) * count, transactions))
    assert [header for header in headers if recent.get(header.hash) is not None] == headers[40 - kept :]
