"""Tests that searches on a fork cover the forked chain up to the fork block, and no further."""

import json
from pathlib import Path

import pytest
from dev_world import World
from fork_world import Between, continued

from raclette.dev.backend import DevBackend
from raclette.dev.chain import DevChain
from raclette.dev.rpc_table import Plan, make_genesis, methods_of
from raclette.primitives.hashing import keccak256
from raclette.rpc.parameter_types import read_block
from raclette.rpc.reference import example
from raclette.rpc.table import Finds, Reads

TARGET = "0x" + "10" * 20
HOLDER = "0x" + "20" * 20
# TARGET is a token: each call logs a transfer of 1 to HOLDER, and answers 1.
TRANSFER = keccak256(b"Transfer(address,address,uint256)").hex()
TOKEN_CODE = f"0x60015f5273{HOLDER[2:]}5f7f{TRANSFER}60205fa360205ff3"
HEAD = 6
ALL = {"fromBlock": "0x0"}
METHODS = methods_of(DevBackend(DevChain(make_genesis(Plan())))).methods
MANUAL = Path(__file__).parents[2] / "docs" / "reference" / "evm.md"
pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def chains(tmp_path_factory):
    """A fork, the hashes of its three inherited and two own calls of TARGET, and an inherited contract's receipt."""
    origin = World()
    origin.ask("anvil_setCode", TARGET, TOKEN_CODE)
    made = origin.send(data="0x602a5f5560015ff3")
    hashes = [origin.send(to=TARGET)["transactionHash"] for _ in range(3)]
    fork = continued(origin.url, tmp_path_factory.mktemp("fork") / "memory.db")
    hashes += [fork.send(to=TARGET)["transactionHash"] for _ in range(2)]
    for _ in range(3):
        origin.send(to=TARGET, value="0x1")
    yield fork, hashes, made
    fork.close()
    origin.close()


@pytest.mark.parametrize("size", [1, 2, 3, 4, 25])
@pytest.mark.parametrize(("method", "end", "step"), [("Before", "lastPage", 1), ("After", "firstPage", -1)])
def test_pages_of_transactions_cross_the_fork_block(chains, method, end, step, size):
    fork, hashes, _ = chains
    found, number = [], 0
    for _ in range(-(-len(hashes) // size)):
        page = fork.ask(f"ots_searchTransactions{method}", TARGET, number, size)
        assert [one["transactionHash"] for one in page["receipts"]] == [one["hash"] for one in page["txs"]]
        found += page["txs"][::step]
        assert page[end] == (len(found) == len(hashes))
        number = int(found[-1]["blockNumber"], 16)
    assert [one["hash"] for one in found] == hashes[::-step]


@pytest.mark.parametrize(("after", "count"), [(0, None), (2, 2), (4, 9), (0, 1)])
def test_trace_filter_pages_across_the_fork_block(chains, after, count):
    fork, hashes, _ = chains
    calls = fork.ask("trace_filter", {"fromBlock": "earliest", "toAddress": [TARGET], "after": after, "count": count})
    assert [call["transactionHash"] for call in calls] == hashes[after:][:count]


def test_sender_and_creator_are_found_before_the_fork_block(chains):
    fork, hashes, made = chains
    found = [fork.ask("ots_getTransactionBySenderAndNonce", made["from"], nonce) for nonce in range(1, 7)]
    assert found == [*hashes, None]
    assert fork.ask("ots_getContractCreator", made["contractAddress"])["hash"] == made["transactionHash"]


def test_storage_range_refuses_a_contract_from_before_the_fork(chains):
    fork, _, made = chains
    block = fork.ask("eth_getBlockByNumber", "latest", False)["hash"]
    assert "cannot list the slots" in fork.ask("debug_storageRangeAt", block, 0, made["contractAddress"], "0x0", 9)


def calls_in(hashes, answer):
    """Return the positions of the calls of TARGET that an answer names."""
    return [place for place, name in enumerate(hashes) if name in json.dumps(answer)]


# A development chain has no treasury, and so no books.
SEARCHES = [name for name, method in METHODS.items() if isinstance(method.reads, Finds) and name != "raclette_books"]


@pytest.mark.parametrize("name", SEARCHES)
def test_every_search_covers_what_the_manual_says(chains, name):
    fork, hashes, made = chains
    both, local = [0, 1, 2, 3, 4], [3, 4]
    # The parameters; and the calls that the answer names, or some of its fields.
    params, expected = {
        "eth_getLogs": ([ALL], both),
        "eth_getFilterLogs": ([fork.ask("eth_newFilter", ALL)], both),
        "erigon_getLatestLogs": ([ALL, {"logCount": 9}], both),
        "trace_filter": ([ALL], both),
        "eth_feeHistory": ([HEAD, "latest"], {"oldestBlock": "0x1"}),
        "ots_searchTransactionsBefore": ([TARGET, 0, 9], both),
        "ots_searchTransactionsAfter": ([TARGET, 0, 9], both),
        "ots_getTransactionBySenderAndNonce": ([made["from"], 1], [0]),
        "ots_getContractCreator": ([made["contractAddress"]], {"hash": made["transactionHash"]}),
        "raclette_transactionsOf": ([TARGET], local),
        "raclette_history": ([HOLDER], local),
        "raclette_tokenTransfers": ([TARGET], local),
        "raclette_tokenTransfersOf": ([HOLDER], local),
        "raclette_tokensOf": ([HOLDER], {"tokens": [{"token": TARGET, "id": None, "balance": "0x1"}]}),
        "raclette_holdersOf": ([TARGET], {"holders": [{"holder": HOLDER, "id": None, "balance": "0x1"}]}),
        "raclette_memos": ([HOLDER], {"memos": [], "nextBlock": None}),
        "raclette_supply": ([], {"number": HEAD, "issued": "0"}),
    }[name]
    answer = fork.ask(name, *params)
    found = calls_in(hashes, answer) if isinstance(expected, list) else {key: answer[key] for key in expected}
    assert found == expected, answer
    (row,) = (
        line for line in MANUAL.read_text().splitlines() if line.startswith("|") and f"`{name}`" in line.split("|")[1]
    )
    assert row.split("|")[2].strip().startswith("only local" if METHODS[name].reads is Finds.OWN else "both chains")


def test_no_method_fails_to_find_a_block_before_the_fork(chains):
    fork, _, made = chains
    refused = set()
    for name, method in METHODS.items():
        places = [place for place, one in enumerate(method.parameters) if one.kind.read is read_block]
        for block in ("0x1", made["blockHash"]) if places else ():
            params = [block if place in places else value for place, value in enumerate(example(method)["params"])]
            answer = str(fork.ask(name, *params))
            assert "not found" not in answer, name
            if answer.startswith(f"block 1 precedes the fork, and {name} is not forwarded"):
                refused.add(name)
                assert method.reads in (Reads.NODE, Finds.OWN)
    assert refused == {"raclette_memos", "raclette_query", "raclette_proveQuery", "raclette_proveCall"}


@pytest.mark.parametrize(
    ("search", "options", "expected"),
    [
        ({}, {}, [4]),
        ({}, {"logCount": 3}, [4, 3, 2]),
        ({}, {"blockCount": 4}, [4, 3, 2, 1]),
        ({"fromBlock": "earliest"}, {"logCount": 9}, [4, 3, 2, 1, 0]),
        ({"fromBlock": "0x3", "toBlock": "0x5"}, {"logCount": 9}, [3, 2, 1]),
        ({"toBlock": "0x3"}, {"blockCount": 9}, [1, 0]),
        ({"address": HOLDER}, {"logCount": 9}, []),
    ],
)
def test_latest_logs_cross_the_fork_block(chains, search, options, expected):
    fork, hashes, _ = chains
    logs = fork.ask("erigon_getLatestLogs", search, options)
    assert [hashes.index(log["transactionHash"]) for log in logs] == expected


@pytest.mark.parametrize("place", [0, 3])
def test_searches_take_the_hash_of_a_block_of_either_chain(chains, place):
    fork, hashes, _ = chains
    block = fork.ask("eth_getTransactionReceipt", hashes[place])["blockHash"]
    assert calls_in(hashes, fork.ask("erigon_getLatestLogs", {"blockHash": block}, {"logCount": 9})) == [place]
    assert calls_in(hashes, fork.ask("trace_filter", {"fromBlock": block})) == list(range(place, 5))


@pytest.mark.parametrize("name", ["eth_getLogs", "trace_filter"])
@pytest.mark.parametrize("first", ["0x3", "latest"])
def test_range_that_ends_before_it_begins_is_refused_as_such(chains, name, first):
    assert chains[0].ask(name, {"fromBlock": first, "toBlock": "0x2"}) == "invalid block range params"


def test_latest_logs_name_the_range_that_the_forked_node_refuses(tmp_path):
    origin = World()
    logged = [origin.send(data="0x5f5fa0") for _ in range(2)]
    assert len(origin.ask("erigon_getLatestLogs", {"blockHash": logged[0]["blockHash"]}, {"logCount": 9})) == 1
    between = Between(origin.url)
    fork = continued(between.url, tmp_path / "memory.db")
    try:
        fork.send(data="0x5f5fa0")
        refusal = {"jsonrpc": "2.0", "error": {"code": -32602, "message": "range too long"}}
        between.trouble = lambda calls: (200, {}, refusal | {"id": calls[0]["id"]})
        assert len(fork.ask("erigon_getLatestLogs", {}, {"logCount": 1})) == 1
        said = fork.ask("erigon_getLatestLogs", {}, {"logCount": 2})
        assert said.startswith("eth_getLogs fails for blocks 2 to 2: range too long; ")
    finally:
        fork.close()
        between.close()
        origin.close()
