"""Tests that searches on a fork cover the forked chain up to the fork block, and no further."""

import pytest
from dev_world import World
from fork_world import continued

TARGET = "0x" + "10" * 20
pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def chains(tmp_path_factory):
    """A fork, the hashes of its three inherited and two own calls of TARGET, and an inherited contract's receipt."""
    origin = World()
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
