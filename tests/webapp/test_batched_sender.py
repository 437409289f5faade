"""Tests of the batches in which the pages' port submits transactions."""

import asyncio
from types import SimpleNamespace

import pytest

from raclette.primitives.errors import Refused
from raclette.webapp import batched_sender
from raclette.webapp.batched_sender import BatchedSender


class Node:
    def __init__(self):
        self.batches = []

    async def submit_many(self, raws):
        self.batches.append(raws)
        return [raw or Refused("empty", "it is empty") for raw in raws]


def test_first_transaction_does_not_wait(monkeypatch):
    monkeypatch.setattr(batched_sender, "INTERVAL_S", 10**6)
    assert asyncio.run(BatchedSender().send(SimpleNamespace(backend=Node()), b"\1")) == "0x01"


@pytest.mark.slow
def test_followers_share_a_batch_and_get_their_own_outcomes_although_one_leaves():
    sender, context = BatchedSender(), SimpleNamespace(backend=Node())

    async def crowd():
        await sender.send(context, b"\1")
        leaving, *others = (asyncio.create_task(sender.send(context, raw)) for raw in (b"\2", b"", b"\3"))
        await asyncio.sleep(0)
        leaving.cancel()
        return await asyncio.gather(*others, return_exceptions=True)

    refused, accepted = asyncio.run(crowd())
    assert ("it is empty" in str(refused), accepted) == (True, "0x03")
    assert context.backend.batches == [[b"\1"], [b"\2", b"", b"\3"]]
