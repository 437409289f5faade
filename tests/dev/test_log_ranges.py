"""Tests of log queries over more blocks, or with more logs, than the server's limits allow."""

import asyncio
import re

import orjson
import pytest

from raclette.chain.address_index import MET, Mention, row_of
from raclette.rpc.config import RpcLimits
from raclette.rpc.errors import RpcError
from raclette.rpc.index_queries import blocks_mentioning
from raclette.rpc.logs import read_search, search
from raclette.rpc.lookup import Lookup
from raclette.rpc.table import Context
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore

# Code that emits one log, and the accounts that have it.
EMITS = "0x5f5fa0"
FIRST, SECOND, SILENT = ("0x" + byte * 20 for byte in ("a1", "a2", "a3"))
RANGE = 20
REFUSAL = f"exceed maximum block range: {RANGE} .*max_log_blocks"


def logs(world, limits, **query):
    """Return the block numbers of the logs that a server with these limits finds."""
    context = Context(world.backend, limits, Lookup(has_one_caller=True), None)
    found = asyncio.run(search(context, read_search({"fromBlock": "0x0", **query})))
    return [int(log["blockNumber"], 16) for log in orjson.loads(orjson.dumps(found))]


def emit(world, *addresses):
    for address in addresses:
        world.ask("anvil_setCode", address, EMITS)
        world.send(to=address)
        world.ask("anvil_mine", hex(RANGE - 1))


def index_all(world):
    while world.backend.index.turn():
        pass


@pytest.mark.slow
def test_log_query_by_address_has_no_range_limit_for_indexed_blocks(world):
    tight = RpcLimits(log_blocks_max=RANGE)
    emit(world, FIRST, SECOND, FIRST)
    snapshot = world.ask("evm_snapshot")
    emit(world, SECOND)
    with pytest.raises(RpcError, match=REFUSAL):
        logs(world, tight, address=FIRST)
    index_all(world)
    world.ask("evm_revert", snapshot)
    emit(world, FIRST)
    index_all(world)  # keeps the rows of the reverted block
    emit(world, SECOND)  # not indexed
    assert logs(world, tight, address=FIRST) == [1, 41, 61]
    assert logs(world, tight, address=SECOND) == [21, 81]
    assert logs(world, tight, address=[SECOND, SILENT, FIRST]) == logs(world, RpcLimits()) == [1, 21, 41, 61, 81]
    assert logs(world, tight, address=FIRST, fromBlock="0x1", toBlock=hex(41)) == [1, 41]
    assert logs(world, tight, address=FIRST, fromBlock="0x2", toBlock=hex(40)) == []
    assert logs(world, tight, address=FIRST, topics=["0x" + "11" * 32]) == []


def test_log_query_is_answered_in_the_range_that_its_refusal_names(world):
    emit(world, FIRST, SECOND, FIRST)
    with pytest.raises(RpcError, match=REFUSAL):
        logs(world, RpcLimits(log_blocks_max=RANGE), fromBlock="0x1", toBlock=hex(2 + RANGE))
    assert logs(world, RpcLimits(log_blocks_max=RANGE), fromBlock="0x1", toBlock=hex(1 + RANGE)) == [1, 21]

    small = RpcLimits(response_bytes_max=900)
    with pytest.raises(RpcError, match="response too large") as refusal:
        logs(world, small)
    first, last = re.search(r"Try with this block range \[(\w+), (\w+)\]", str(refusal.value)).groups()
    assert logs(world, small, fromBlock=first, toBlock=last) == [1, 21]


def test_index_search_reads_one_row_per_block_of_a_busy_address():
    store, batch, busy, read = MemoryStore(), Batch(), bytes(20), []
    for number in (0, 1, 5, 6):
        for position in range(50):
            batch.put(Table.INDEX, row_of(Mention(MET, busy), number, position), b"")
    store.write(batch)

    class Counting:
        def scan(self, *arguments, **options):
            for row in store.scan(*arguments, **options):
                read.append(row)
                yield row

    async def numbers():
        return [number async for number in blocks_mentioning(Counting(), [busy], 0, 5)]

    assert asyncio.run(numbers()) == [0, 1, 5]
    assert len(read) == 3
