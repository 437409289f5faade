"""Tests of RPC answers that span several blocks during a reorganisation: logs, filters and total difficulty."""

import asyncio
from types import SimpleNamespace
from typing import Any, NamedTuple

import orjson
import pytest
from rpc_world import BASE_FEE, CHAIN_ID, FakeBackend

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis
from raclette.chain.presets import even_alloc, sample_key
from raclette.chain.transaction import sign_transaction
from raclette.primitives.units import ETHER
from raclette.rpc.config import RpcLimits
from raclette.rpc.errors import RpcError
from raclette.rpc.filters import BlockFilter, LogFilter
from raclette.rpc.logs import LogCriteria, Search, search
from raclette.rpc.lookup import Lookup
from raclette.rpc.methods.otterscan import TotalDifficulty
from raclette.rpc.parameter_types import BlockRef
from raclette.rpc.render import hex_data

LOGGER = bytes(18) + b"\x10\x00"
EVERYTHING = Search(LogCriteria(), BlockRef(tag="earliest"))


class Chain(FakeBackend):
    """Each block that `log` makes has one log; those of `switch` have none."""

    def __init__(self) -> None:
        alloc = {**even_alloc(1, ETHER), hex_data(LOGGER): {"code": "0x5f5fa0"}}
        super().__init__(Genesis("pbft", "evm", CHAIN_ID, alloc=alloc, base_fee=BASE_FEE))
        self.context: Any = SimpleNamespace(view=self, limits=RpcLimits(), lookup=Lookup())

    def log(self) -> Block:
        nonce = self.next_nonce(sample_key(0).address)
        raw = sign_transaction(sample_key(0), chain_id=CHAIN_ID, nonce=nonce, to=LOGGER, gas=100_000, max_fee=BASE_FEE)
        self._take(self.ledger.decode(raw))
        return self.mine()

    def switch(self, length: int) -> list[Block]:
        """Replace the whole chain with a final branch of `length` blocks."""
        blocks = [self.mine(on=self.genesis)]
        while len(blocks) < length:
            blocks.append(self.mine(on=blocks[-1].header, final=len(blocks) + 1 == length))
        return blocks


def hashes(logs: list[Any]) -> list[str]:
    return [log["blockHash"] for log in orjson.loads(orjson.dumps(logs))]


def test_logs_are_those_of_one_branch_also_if_another_wins_while_they_are_read() -> None:
    chain = Chain()
    blocks = [chain.log(), chain.log()]
    read = chain.block

    def read_and_move(block_hash: bytes) -> Block | None:
        if chain.head == blocks[-1].header:
            chain.mine(on=chain.mine(on=chain.mine(on=chain.genesis).header).header)
        return read(block_hash)

    chain.block = read_and_move  # type: ignore[method-assign]
    assert hashes(asyncio.run(search(chain.context, EVERYTHING))) == [hex_data(block.hash) for block in blocks]


def test_block_filter_misses_no_block_after_its_last_ones_were_pruned() -> None:
    chain = Chain()
    blocks = BlockFilter(chain)
    old = [chain.log(), chain.log()]
    assert asyncio.run(blocks.changes(chain.context)) == [hex_data(block.hash) for block in old]
    new = chain.switch(3)
    assert chain.header(old[0].hash) is None
    assert asyncio.run(blocks.changes(chain.context)) == [hex_data(block.hash) for block in new]
    assert asyncio.run(blocks.changes(chain.context)) == []


def test_failed_filter_poll_loses_no_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    chain = Chain()
    logs = LogFilter(chain, EVERYTHING)
    block = chain.log()
    with monkeypatch.context() as away:
        away.setattr(chain, "receipts", lambda block_hash: None)
        with pytest.raises(RpcError, match="does not have the receipts of block 1;"):
            asyncio.run(logs.changes(chain.context))
    assert hashes(asyncio.run(logs.changes(chain.context))) == [hex_data(block.hash)]
    assert asyncio.run(logs.changes(chain.context)) == []


class Step(NamedTuple):
    """The fields of a header that these tests need."""

    number: int
    difficulty: int
    parent_hash: int = 0


def test_the_work_of_a_block_that_lost_is_that_of_its_own_branch() -> None:
    genesis, lost, *won = Step(0, 1), Step(1, 5), Step(1, 2), Step(2, 9, 1)
    branch = dict(enumerate((genesis, *won)))
    view: Any = SimpleNamespace(genesis=genesis, finalized=genesis, canonical=branch.get, header=branch.get)

    async def ask() -> list[int]:
        work = TotalDifficulty()
        return [await work.up_to(view, step) for step in (lost, won[1], lost, won[0])]  # type: ignore[arg-type]

    assert asyncio.run(ask()) == [6, 12, 6, 3]
