"""Tests that a pruned node answers as one with all blocks does, or says that it has pruned: RPC, pages, commands."""

import asyncio
import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from itertools import product
from pathlib import Path
from typing import Any, NamedTuple
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from rpc_world import FakeBackend, serve
from short_windows import shorten
from term_cluster import TermCluster

from raclette.chain.genesis import sample_key
from raclette.chain.indexing import Index
from raclette.chain.transaction import sign_transaction
from raclette.explorer import routes
from raclette.explorer.site import Explorer
from raclette.live.config import NodeSection
from raclette.node.node import Node
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.sealed_memos import seal
from raclette.rpc.methods import method_table
from raclette.rpc.table import REQUIRED, Parameter
from raclette.wallet import operations, sending
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import Sent, included
from raclette.wallet.send_records import Record

pytestmark = pytest.mark.slow
KEY, BLOCKS, KEPT = sample_key(0), 24, 2
ME = "0x" + KEY.address.hex()
# Creates a contract that emits a log at each call.
CREATION = bytes.fromhex("6460006000a06000526005601bf3")
# A node cannot tell a pruned hash from one that never existed, and clients poll these for null.
UNKNOWN_HASH = (None, "0x")
UNKNOWN_BLOCK = re.compile("not found|unknown block|couldn't find")
# Their answers describe the node, or change it.
OF_THE_NODE = re.compile(
    r"eth_(capabilities|coinbase|mining|new.*Filter|send.*|(un)?subscribe)|net_|web3_|"
    r"raclette_(status|nodeInfo|peers|storage|consensusState|votes|leader|terms|mine|faucet|approve|send.*|snapshot.*)"
)


class Backend(FakeBackend):
    """A host around a whole node."""

    def __init__(self, node: Node) -> None:
        super().__init__()
        self._node, self.index = node, Index(node.chain, node.ledger, node.store)

    @property
    def view(self) -> Any:
        return self._node.view

    async def submit(self, raw: bytes) -> bytes:
        self._node.submit(self._node.out.now, self._node.decode(raw))
        return keccak256(raw)


class Pair(NamedTuple):
    """The URLs of two nodes of one chain; the second keeps the blocks from `first` on. Block n has `raws[n - 1]`."""

    whole: str
    pruned: str
    first: int
    raws: list[bytes]
    hashes: list[str]
    contract: str


@pytest.fixture(scope="module")
def pair() -> Iterator[Pair]:
    cluster = TermCluster("pbft", 1, 2)
    cluster.genesis = genesis = replace(cluster.genesis, ledger="evm")
    raws: list[bytes] = []
    with pytest.MonkeyPatch.context() as patch:
        shorten(patch, keep_min=1, round_blocks=1, headers_below=8)
        cluster.start(0)
        cluster.more = {"keep_blocks": KEPT, "history": 0}
        cluster.start(1).run(100)
        whole, pruned = cluster.node(0), cluster.node(1)
        contract = keccak256(b"\xd6\x94" + KEY.address + b"\x80")[12:]
        for nonce in range(BLOCKS):
            memo = seal(b"hello", key=KEY, receiver_key=KEY.public_key, chain_id=genesis.chain_id, nonce=nonce)
            to, data = (None, CREATION) if not nonce else (contract, b"") if nonce % 2 else (KEY.address, memo)
            fields = {"to": to, "data": data, "gas": 200_000, "max_fee": 10**10}
            raws.append(sign_transaction(KEY, chain_id=genesis.chain_id, nonce=nonce, **fields))
            cluster.submit(0, raws[-1])
            cluster.run_until(lambda: pruned.chain.finalized.number == len(raws))
            pruned.chain.flush()
            Index(pruned.chain, pruned.ledger, pruned.store).turn()
        cluster.run(1_000)
    assert pruned.chain.first == BLOCKS + 1 - KEPT
    hashes = ["0x" + header.hash.hex() for header in whole.chain.headers_from(0, BLOCKS + 1)]
    running = contextmanager(serve)
    with (
        running(None, Backend(whole), site=Explorer()) as one,
        running(None, Backend(pruned), site=Explorer()) as other,
    ):
        yield Pair(one.url, other.url, pruned.chain.first, raws, hashes, "0x" + contract.hex())


def ask(url: str, method: str, *parameters: Any) -> dict[str, Any]:
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}).encode()
    with urlopen(Request(url, body, {"content-type": "application/json"})) as answer:
        return json.load(answer)


def values_of(parameter: Parameter, pair: Pair) -> list[Any]:
    """Return values that name a block without a header here, one without a body, the first whole one, and the head."""
    numbers = (2, pair.first - 1, pair.first, BLOCKS)
    spans = [{"fromBlock": hex(number), "toBlock": "latest"} for number in (0, *numbers)]
    transactions = ["0x" + keccak256(pair.raws[number - 1]).hex() for number in numbers]
    by_kind = {
        **dict.fromkeys(("block", "known block", "height"), ("earliest", *map(hex, numbers))),
        "hash": [*(pair.hashes[number] for number in numbers), *transactions],
        "address": [ME, pair.contract],
        "search": [*spans, {**spans[1], "address": pair.contract}, {"blockHash": pair.hashes[pair.first - 1]}],
        "search for calls": spans,
        "log options": [{"logCount": 100}],
        "index": ["0x0"],
    }
    if parameter.name in ("number", "nonce", "blocks"):
        return [0, *numbers]
    example = parameter.kind.example if parameter.example is None else parameter.example
    return by_kind.get(parameter.kind.name, [example if parameter.default is REQUIRED else None])


def admits_pruning(method: str, answer: dict[str, Any], by_hash: bool, first: int) -> bool:
    result, error = answer.get("result"), answer.get("error")
    if error is not None:
        is_unknown = by_hash and UNKNOWN_BLOCK.search(error["message"])
        return error.get("data") == {"first": first} or "no longer kept" in error["message"] or bool(is_unknown)
    if not isinstance(result, dict):
        return by_hash and result in UNKNOWN_HASH
    if method == "eth_feeHistory":
        return int(result["oldestBlock"], 16) == first
    has_no_total = result.get("block", {}).get("totalDifficulty", "") is None
    return result.get("first") == first or result.get("lastPage") is False or has_no_total


def test_every_rpc_method_answers_in_full_or_names_the_pruning(pair: Pair) -> None:
    silent, refused = [], set()
    for name, method in method_table().methods.items():
        by_hash = any(parameter.kind.name == "hash" for parameter in method.parameters)
        for values in product(*(values_of(parameter, pair) for parameter in method.parameters)):
            if OF_THE_NODE.match(name):
                break
            whole, pruned = ask(pair.whole, name, *values), ask(pair.pruned, name, *values)
            if pruned.get("error", {}).get("code") == 4444:
                refused.add(name)
            if pruned != whole and not admits_pruning(name, pruned, by_hash, pair.first):
                silent.append((name, values, pruned))
    assert silent == []
    assert {"eth_getLogs", "eth_getBlockByHash", "raclette_memos", "trace_filter", "ots_getContractCreator"} <= refused


def test_node_names_its_first_block_and_answers_from_there(pair: Pair) -> None:
    def result(method: str, *parameters: Any) -> Any:
        return ask(pair.pruned, method, *parameters)["result"]

    assert result("raclette_status")["first"] == pair.first
    assert result("eth_capabilities")["logs"]["oldestBlock"] == hex(pair.first)
    assert result("eth_getLogs", {"fromBlock": hex(pair.first)})[-1]["blockNumber"] == hex(BLOCKS)
    assert f"begins with block {pair.first}" in result("raclette_history", ME)["entries"][-1]["note"]
    assert result("eth_getBlockByNumber", "0x0", False)["hash"] == pair.hashes[0]
    assert result("raclette_terms")["term"] == 0


def test_every_page_works_or_is_gone_and_names_the_pruning(pair: Pair) -> None:
    numbers = (2, pair.first - 1, pair.first)
    transactions = ["0x" + keccak256(pair.raws[number - 1]).hex() for number in numbers]
    names = [*map(str, numbers), *transactions, pair.hashes[pair.first - 1], ME, pair.contract]
    paths = [
        f"{first}/{name}" if count else first for first, count in routes._PAGES for name in names[: count * 99 or 1]
    ]
    codes = {}
    for path in (*paths, "blocks?newest=2", f"search?q={transactions[0]}"):
        try:
            page = urlopen(f"{pair.pruned}/explorer/{path}")
        except HTTPError as error:
            page = error
        with page:
            codes[path] = page.status
            assert re.search(
                f"pruned the blocks below {pair.first}|begins with block {pair.first}", page.read().decode()
            )
    assert set(codes.values()) == {200, 404, 410}
    assert [codes[path] for path in ("block/2", "blocks?newest=2", f"block/{pair.first}")] == [410, 410, 200]
    assert {codes[path] for path in ("", "blocks", "txs", "consensus", f"address/{pair.contract}")} == {200}


def test_letters_says_from_which_block_it_reads(pair: Pair) -> None:
    async def read(firsts: list[int]) -> list[int]:
        async with RpcClient(pair.pruned) as client:
            return [letter.block for letter in await operations.letters(client, KEY, firsts.append)]

    firsts: list[int] = []
    assert asyncio.run(read(firsts)) == [number for number in range(pair.first, BLOCKS + 1) if number % 2]
    assert firsts == [pair.first]


def test_wallet_does_not_pay_again_what_a_pruned_block_has(pair: Pair, tmp_path: Path) -> None:
    async def never(_: object) -> Any:
        raise AssertionError("paid twice")

    async def repeat() -> None:
        async with RpcClient(pair.pruned) as client:
            request = await sending.request_of(client, KEY.address, "send", ())
            with Record(tmp_path, request, "rent", print) as record:
                record.open(is_new=False)
                record.keep(0, Sent(pair.raws[3], 3))
            with Record(tmp_path, request, "rent", print) as record:
                await sending.send_once(client, record, [never], never)

    with pytest.raises(Refused, match=r"may be paid.*has pruned the blocks below"):
        asyncio.run(repeat())


def test_wallet_names_the_record_that_blocks_equal_payments(pair: Pair, tmp_path: Path) -> None:
    async def repeat() -> None:
        async with RpcClient(pair.pruned) as client:
            request = await sending.request_of(client, KEY.address, "send", ())
            with Record(tmp_path, request, None, print) as record:
                record.open(is_new=False)
                record.keep(0, Sent(pair.raws[3], 3))
            with Record(tmp_path, request, None, print) as record:
                await sending.send_once(client, record, [pytest.fail], pytest.fail, may_be_new=True)

    with pytest.raises(Refused, match="may be paid") as refusal:
        asyncio.run(repeat())
    (record,) = tmp_path.glob("waiting/*.open")
    assert f"delete {record}" in str(refusal.value)


def test_waiting_wallet_does_not_call_a_pruned_payment_dropped(pair: Pair) -> None:
    async def wait() -> None:
        async with RpcClient(pair.pruned) as client:
            await included(client, "0x" + keccak256(pair.raws[3]).hex(), 0, pair.raws[3])

    with pytest.raises(Refused, match=f"no block from {pair.first} on contains .* may be paid"):
        asyncio.run(wait())


@pytest.mark.parametrize(
    ("settings", "said"),
    [({"keep_blocks": 2047}, "at least 2048"), ({"keep_blocks": 5000, "history": "all"}, "history to at most 5000")],
)
def test_settings_refuse_too_few_blocks(settings: dict[str, Any], said: str) -> None:
    with pytest.raises(ValueError, match=said):
        NodeSection(**settings)
