"""Tests of forking a chain. The upstream node is a second development chain, behind a proxy that injects faults."""

import os
import re
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest
from dev_world import World
from fork_world import Between, continued, reopened
from waiting import PATIENCE_S

from raclette.chain.verify import verify_beyond_root
from raclette.dev.fork.disk_cache import DiskCache, shared_file
from raclette.dev.fork.node import ForkError
from raclette.dev.rpc_table import Plan
from raclette.dev.state_files import write
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import ETHER
from raclette.store.contract import Table

SOMEBODY = "0x" + "5b" * 20


@pytest.fixture(scope="module")
def upstream():
    """The upstream chain, with a token of which one account gets 7 in block 2."""
    world = World()
    world.token, world.interface = world.create("Token", "Cheese", "CHS")
    world.minted = mint(world, world, 7)
    yield world
    world.close()


@pytest.fixture
def other(upstream):
    """The upstream chain; a test's changes are undone after it."""
    moment = upstream.ask("evm_snapshot")
    yield upstream
    assert upstream.ask("evm_revert", moment)


@pytest.fixture
def between(other):
    between = Between(other.url)
    yield between
    between.close()


@pytest.fixture
def fork(between, tmp_path):
    fork = continued(between.url, tmp_path / "memory.db")
    yield fork
    fork.close()


def mint(world, other, amount):
    data = "0x" + other.interface.call("mint", bytes.fromhex(SOMEBODY[2:]), amount).hex()
    return world.send(to=other.token, data=data)


def holdings(world, other, block="latest"):
    data = "0x" + other.interface.call("balanceOf", bytes.fromhex(SOMEBODY[2:])).hex()
    return world.number("eth_call", {"to": other.token, "data": data}, block)


@pytest.mark.slow
def test_fork_continues_from_the_upstream_head(other, fork):
    assert (fork.number("eth_blockNumber"), fork.number("eth_chainId")) == (2, 31_337)
    assert holdings(fork, other) == 7
    assert mint(fork, other, 5)["blockNumber"] == "0x3"
    assert (holdings(fork, other), holdings(other, other)) == (12, 7)
    assert fork.number("eth_getBalance", fork.accounts[1]) == 10_000 * ETHER
    assert fork.ask("eth_getBlockByNumber", "0x3", False)["parentHash"] == other.minted["blockHash"]


@pytest.mark.slow
def test_database_check_accepts_a_fork_whose_code_is_remote(other, fork):
    mint(fork, other, 5)
    chain = fork.dev.chain
    chain.finalize(chain.head.hash, b"")
    chain.flush()
    assert list(verify_beyond_root(dict(chain._archive.store.scan(Table.STATE)))) != []
    assert list(chain.verify(sides=False)) == []


@pytest.mark.slow
def test_history_of_a_fork_says_where_it_begins(other, fork):
    last = fork.ask("raclette_history", SOMEBODY)["entries"][-1]
    assert (last["kind"], f"begins after block {fork.dev.chain.genesis.number}" in last["note"]) == ("note", True)
    for method in ("raclette_transactionsOf", "raclette_tokenTransfersOf", "raclette_tokensOf"):
        assert fork.ask(method, SOMEBODY)["first"] == fork.dev.chain.genesis.number + 1
        assert "first" not in other.ask(method, SOMEBODY)


def test_a_chain_can_go_on_from_the_very_first_block(other, tmp_path):
    fork = continued(other.url, tmp_path / "memory.db", "earliest")
    assert fork.ask("eth_getCode", other.token, "latest") == "0x"
    assert fork.create("Token", "Cheese", "CHS")[0] == other.token
    assert fork.number("eth_blockNumber") == 1
    fork.close()


@pytest.mark.slow
def test_fork_forwards_queries_about_earlier_blocks_unchanged(other, fork):
    mint(fork, other, 5)
    for method, *params in (
        ("eth_getBlockByNumber", "0x2", True),
        ("eth_getBlockByNumber", "earliest", False),
        ("eth_getBlockByHash", other.minted["blockHash"], False),
        ("eth_getTransactionByHash", other.minted["transactionHash"]),
        ("eth_getTransactionReceipt", other.minted["transactionHash"]),
        ("eth_getBlockReceipts", "0x2"),
        ("eth_getProof", other.token, ["0x0"], "0x2"),
        ("eth_getTransactionCount", other.accounts[0], "0x1"),
        ("debug_traceTransaction", other.minted["transactionHash"], {"tracer": "callTracer"}),
    ):
        answer = fork.ask(method, *params)
        assert answer == other.ask(method, *params), method
        assert isinstance(answer, (dict, list)) or answer.startswith("0x"), method
    assert [holdings(fork, other, block) for block in ("0x1", "0x2", "0x3")] == [0, 7, 12]
    logs = fork.ask("eth_getLogs", {"fromBlock": "earliest", "address": other.token})
    assert [log["blockNumber"] for log in logs] == ["0x2", "0x3"]


@pytest.mark.slow
def test_fork_ignores_later_upstream_blocks(other, fork):
    later = mint(other, other, 100)
    assert holdings(fork, other) == 7
    assert fork.ask("eth_getTransactionReceipt", later["transactionHash"]) is None
    assert fork.ask("eth_getBlockByHash", later["blockHash"], False) is None
    assert fork.ask("eth_getBlockByNumber", "0x3", False) is None
    assert fork.ask("eth_getRawTransactionByHash", later["transactionHash"]) == "0x"
    assert fork.ask("eth_getBlockTransactionCountByHash", later["blockHash"]) is None
    assert fork.ask("eth_getLogs", {"blockHash": later["blockHash"]}) == "unknown block"
    assert "not found" in fork.ask("debug_traceTransaction", later["transactionHash"], {"tracer": "callTracer"})


@pytest.mark.slow
def test_blocks_and_transactions_named_by_hash_are_asked_for_once(other, between, fork):
    block = other.ask("eth_getBlockByNumber", "0x1", False)
    questions = {
        ("eth_getBlockByHash", block["hash"], True): 1,
        ("eth_getTransactionReceipt", block["transactions"][0]): 1,
        # These answers do not include the block's number.
        ("eth_getBlockTransactionCountByHash", block["hash"]): 2,
        ("eth_getUncleCountByBlockHash", block["hash"]): 1,
    }
    for question, requests in questions.items():
        between.asked.clear()
        assert fork.ask(*question) == other.ask(*question)
        assert len(between.asked) == requests, question
        fork.ask(*question)
        assert len(between.asked) == requests, question


def test_fork_call_traces_see_state_edits(fork):
    fork.ask("anvil_setCode", SOMEBODY, "0x600760005260206000f3")  # returns 7
    told = fork.ask("trace_call", {"to": SOMEBODY}, ["trace"], "latest")
    assert told["output"] == f"0x{7:064x}"


@pytest.mark.slow
def test_filters_fees_and_values_cover_both_chains(other, fork):
    word = f"0x{77:064x}"
    fork.ask("anvil_setStorageAt", SOMEBODY, "0x0", word)
    assert fork.ask("eth_getStorageValues", {SOMEBODY: ["0x0"]}, "latest") == {SOMEBODY: [word]}
    mint(fork, other, 5)
    search = {"fromBlock": "0x0", "address": other.token, "topics": [None, f"0x{0:064x}"]}
    logs = fork.ask("eth_getLogs", search)
    assert [log["blockNumber"] for log in logs] == ["0x2", "0x3"]
    assert fork.ask("eth_getFilterLogs", fork.ask("eth_newFilter", search)) == logs
    history = fork.ask("eth_feeHistory", "0x3", "latest", [50])
    assert {name: len(several) for name, several in history.items() if name != "oldestBlock"} == {
        "baseFeePerGas": 4,
        "gasUsedRatio": 3,
        "reward": 3,
        "baseFeePerBlobGas": 4,
        "blobGasUsedRatio": 3,
    }
    fees = [fork.ask("eth_getBlockByNumber", hex(number), False)["baseFeePerGas"] for number in (1, 2, 3)]
    assert (history["oldestBlock"], history["baseFeePerGas"][:3]) == ("0x1", fees)


def test_fork_does_not_retry_an_ordinary_error_as_a_rate_limit(other, between, fork):
    for error in (
        {"code": -32005, "message": "query returned more than 10000 results"},
        {"code": 3, "message": "execution reverted: rate limit exceeded", "data": "0x"},
    ):
        between.asked.clear()
        between.trouble = lambda calls, error=error: (200, {}, {"jsonrpc": "2.0", "id": 0, "error": error})
        assert fork.ask("eth_getLogs", {"fromBlock": "0x0", "toBlock": "0x1"}) == error["message"]
        assert len(between.asked) == 1


@pytest.mark.slow
def test_fork_detects_an_upstream_reorganisation(other, between, fork):
    answer = {"jsonrpc": "2.0", "result": {"hash": "0x" + "77" * 32, "number": "0x0"}}

    def replaced(calls):
        found = [{**answer, "id": call["id"]} for call in calls if call["method"] == "eth_getBlockByNumber"]
        others = [{"id": call["id"], "result": "0x5"} for call in calls if call["method"] != "eth_getBlockByNumber"]
        return 200, {}, found + others

    fork.dev.origin._is_final = False  # as on a chain whose newest blocks may be replaced
    between.trouble = replaced
    assert "has replaced block 2 since the fork began" in fork.ask("eth_getBalance", "0x" + "5c" * 20, "latest")


@pytest.mark.slow
def test_a_node_that_names_no_final_block_is_seldom_asked_for_it(other, between, fork):
    def unknown(calls):
        results = [None if "finalized" in call["params"] else "0x5" for call in calls]
        results[-1] = {"hash": "0x" + fork.dev.origin.fork_block.hash.hex(), "number": "0x2"}
        return 200, {}, [{"id": call["id"], "result": result} for call, result in zip(calls, results, strict=True)]

    fork.ask("eth_getStorageAt", other.token, "0x0", "latest")  # the account is known then
    fork.dev.origin._is_final, fork.dev.origin._checks = False, 0
    between.trouble = unknown
    between.asked.clear()
    for slot in range(8):
        assert fork.ask("eth_getStorageAt", other.token, hex(1000 + slot), "latest") == f"0x{5:064x}"
    assert [len(calls) for calls in between.asked] == [3, 3, 2, 3, 2, 2, 2, 3]


@pytest.mark.slow
def test_fork_caches_and_batches_upstream_requests(other, between, fork, tmp_path):
    """An unknown contract takes two requests: the state that it touches is fetched together with it."""
    begun = len(between.asked)
    mint(fork, other, 5)
    assert len(between.asked) - begun <= 3
    begun = len(between.asked)
    mint(fork, other, 5)
    assert holdings(fork, other) == 17
    again = continued(between.url, tmp_path / "memory.db")
    assert between.asked[begun:] == [["eth_chainId", "eth_getBlockByNumber"]]
    mint(again, other, 1)
    assert (holdings(again, other), len(between.asked)) == (8, begun + 1)
    again.close()


@pytest.mark.slow
def test_contracts_find_the_hashes_of_blocks_before(other, fork):
    """The code returns BLOCKHASH of its argument."""
    fork.ask("anvil_setCode", SOMEBODY, "0x5f35405f5260205ff3")
    fork.ask("evm_mine")
    for number in (0, 1, 2):
        found = fork.ask("eth_call", {"to": SOMEBODY, "data": "0x" + number.to_bytes(32).hex()})
        assert found == other.ask("eth_getBlockByNumber", hex(number), False)["hash"]


@pytest.mark.slow
def test_fork_does_not_refetch_locally_deleted_state(other, fork):
    """The upstream chain still has that state."""
    assert holdings(fork, other) == 7
    data = "0x" + other.interface.call("transfer", bytes.fromhex(other.accounts[1][2:]), 7).hex()
    fork.ask("anvil_impersonateAccount", SOMEBODY)
    fork.ask("anvil_setBalance", SOMEBODY, hex(ETHER))
    assert fork.send(**{"from": SOMEBODY}, to=other.token, data=data)["status"] == "0x1"
    assert holdings(fork, other) == 0
    fork.ask("anvil_setCode", other.token, "0x")
    fork.ask("evm_mine")
    assert fork.ask("eth_getCode", other.token, "latest") == "0x"


@pytest.mark.slow
def test_fork_refuses_proofs_of_state_outside_its_root(other, fork):
    mint(fork, other, 5)
    assert fork.ask("eth_getProof", fork.accounts[0], [], "latest")["nonce"] == "0x3"
    assert "a fork can prove only its own changes" in fork.ask("eth_getProof", other.token, ["0x0"], "latest")


@pytest.mark.slow
def test_fork_retries_a_busy_node_and_honours_retry_after(other, between, tmp_path, monkeypatch):
    monkeypatch.setattr("raclette.dev.fork.node.PAUSE_S", 0.01)
    told, busy = [], [(429, {"retry-after": "1"}, {}), (503, {}, {}), (200, {}, {"error": {"code": -32005}})]
    between.trouble = lambda calls: busy.pop(0) if busy else None
    fork = continued(between.url, tmp_path / "memory.db", told=told)
    assert holdings(fork, other) == 7
    assert (busy, told) == ([], [f"{between.url} rate-limits requests: waiting for 1 s"])
    fork.close()


@pytest.mark.slow
def test_a_node_that_takes_few_calls_at_once_gets_them_one_by_one(other, between, tmp_path):
    refusal = {"jsonrpc": "2.0", "id": None, "error": {"code": -32600, "message": "no batches here"}}
    between.trouble = lambda calls: (400, {}, refusal) if len(calls) > 1 else None
    fork = continued(between.url, tmp_path / "memory.db", accounts=1)
    assert mint(fork, other, 5)["status"] == "0x1"
    fork.close()


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        ((401, {}, {}), "denies access (HTTP 401): check the API key in the URL"),
        ((404, {}, "\x1b[2J nobody"), "answers HTTP 404"),
        ((429, {"retry-after": "3600"}, {}), "rate-limits requests: retry in 3600 s"),
        ((200, {}, [{"id": 0, "result": "0x1"}, {"id": 1, "result": None}]), "has no such block"),
        ((200, {}, [{"id": 0, "result": "one"}, {"id": 1, "result": {"number": 7}}]), "sent an invalid result"),
    ],
)
def test_fork_start_errors_are_one_line_without_secrets(between, tmp_path, answer, said):
    between.trouble = lambda calls: answer
    secret = between.url.replace("//", "//me:password@") + "/v3/KEY?token=TOKEN"
    with pytest.raises(ForkError, match=re.escape(said)) as wrong:
        continued(secret, tmp_path / "memory.db")
    assert str(wrong.value).startswith(between.url)
    assert not [word for word in ("password", "KEY", "TOKEN", "\x1b", "\n") if word in str(wrong.value)]


@pytest.mark.slow
def test_fork_reports_pruned_upstream_state(other, between, fork):
    """The transaction that needs it can be sent again once a node has the state."""
    gone = {"code": -32000, "message": "missing trie node 5b5b (path )"}
    between.trouble = lambda calls: (200, {}, [{"id": index, "error": gone} for index in range(len(calls))])
    pay = {"from": fork.accounts[0], "to": SOMEBODY, "value": "0x5"}
    assert "fork from an archive node, or choose a newer block with --fork-block" in fork.ask(
        "eth_sendTransaction", pay
    )
    assert fork.ask("txpool_status")["pending"] == "0x0"
    between.trouble = lambda calls: None
    assert fork.send(to=SOMEBODY, value="0x5")["status"] == "0x1"


@pytest.mark.slow
def test_a_chain_in_a_folder_goes_on_without_the_other_node(other, between, tmp_path):
    """Fetched state is kept in the folder; other state needs the URL of a node of the same chain."""
    secret = between.url + "/v3/secret-api-key"
    first = reopened(tmp_path, url=secret, folder=tmp_path / "mine", plan=Plan(accounts=1))
    mint(first, other, 5)
    first.close()
    between.trouble = lambda calls: (500, {}, "should not be asked")
    again = reopened(tmp_path, folder=tmp_path / "mine")
    assert (holdings(again, other), again.number("eth_blockNumber")) == (12, 3)
    assert "restart with --fork URL to fetch it" in again.ask("eth_getBalance", "0x" + "5c" * 20)
    again.close()
    between.trouble = lambda calls: (200, {}, [{"id": index, "result": "0x5"} for index in range(len(calls))])
    with pytest.raises(ForkError, match="serves chain 5, but this fork continues chain 31337 after block 2"):
        reopened(tmp_path, url=secret, folder=tmp_path / "mine")
    with pytest.raises(ConfigError, match="continues chain 31337 after block 2, not 1"):
        reopened(tmp_path, url=secret, folder=tmp_path / "mine", block=1)
    kept = b"".join(file.read_bytes() for file in tmp_path.rglob("*") if file.is_file())
    assert b"secret-api-key" not in kept


@pytest.mark.slow
def test_fork_refetches_state_after_its_cache_was_deleted(other, tmp_path):
    folder = tmp_path / "chain"
    first = reopened(tmp_path, folder=folder, url=other.url)
    mint(first, other, 5)
    first.close()
    (folder / "fork.db").unlink()
    again = reopened(tmp_path, folder=folder, url=other.url)
    assert holdings(again, other) == 12
    again.close()


@pytest.mark.slow
def test_saved_fork_state_has_its_changes_and_loads_only_into_a_fork(other, between, tmp_path):
    first = continued(between.url, tmp_path / "memory.db", accounts=1)
    mint(first, other, 5)
    first.ask("anvil_setStorageAt", other.token, "0x0", "0x" + "00" * 32)
    (tmp_path / "state.json").write_text(write(first.dev))
    first.close()
    again = reopened(tmp_path, url=between.url, state=tmp_path / "state.json")
    assert (holdings(again, other), again.number("eth_blockNumber")) == (12, 2)
    assert again.number("eth_getStorageAt", other.token, "0x0") == 0
    packed = again.ask("anvil_dumpState")
    again.close()
    assert "load it into a fork of the same block" in other.ask("anvil_loadState", packed)


@pytest.mark.slow
def test_damaged_fork_cache_is_reported_and_ignored(other, between, tmp_path):
    file, told = tmp_path / "memory.db", []
    continued(between.url, file).close()
    with sqlite3.connect(file) as database:
        database.execute("update entries set value = x'00' where length(key) = 20")
    database.close()
    for _ in range(2):
        fork = continued(between.url, file, told=told)
        assert holdings(fork, other) == 7
        fork.close()
        file.write_bytes(b"something else")
    assert [line.split(" (")[0] for line in told] == [f"{file} is damaged and will not be used; delete it"] * 2


@pytest.mark.slow
def test_reset_switches_between_a_plain_chain_and_a_fork(other, between, fork, world):
    """Uses the calls of viem's `reset` and Hardhat's helpers, on a chain that did not start as a fork."""
    assert world.ask("anvil_nodeInfo")["forkConfig"]["forkUrl"] is None
    assert "jsonRpcUrl is missing" in world.ask("anvil_reset", {"forking": {"blockNumber": 1}})
    assert world.ask("anvil_reset", {"forking": {"blockNumber": None}}) is None
    secret = {"jsonRpcUrl": between.url + "/KEY", "blockNumber": 1}
    assert world.ask("hardhat_reset", {"forking": secret}) is True
    assert (holdings(world, other), world.number("eth_blockNumber")) == (0, 1)
    info, about = world.ask("anvil_nodeInfo"), world.ask("hardhat_metadata")
    assert info["forkConfig"] == {"forkUrl": between.url, "forkBlockNumber": 1, "forkRetryBackoff": None}
    assert about["forkedNetwork"]["forkBlockHash"] == other.ask("eth_getBlockByNumber", "0x1", False)["hash"]
    assert world.ask("anvil_reset", {"forking": {}}) is None
    assert (holdings(world, other), world.number("eth_blockNumber")) == (7, 2)
    between.trouble = lambda calls: (200, {}, [{"id": index, "result": "0x5"} for index in range(len(calls))])
    assert "serves chain 5" in world.ask("anvil_setRpcUrl", between.url)
    assert world.ask("anvil_setRpcUrl", other.url) is None
    assert holdings(world, other) == 7
    assert world.ask("anvil_reset") is None
    assert (world.number("eth_blockNumber"), world.ask("eth_getCode", other.token, "latest")) == (0, "0x")


@pytest.mark.slow
def test_development_methods_work_on_forked_state(other, fork):
    moment = fork.ask("evm_snapshot")
    assert fork.ask("anvil_dealERC20", SOMEBODY, other.token, 100) is None
    minted = mint(fork, other, 5)["transactionHash"]
    assert holdings(fork, other) == holdings(fork, other, "pending") == 105
    traced = fork.ask("debug_traceTransaction", minted, {"tracer": "prestateTracer"})
    assert other.token in traced
    assert fork.ask("raclette_tokensOf", SOMEBODY)["tokens"][0]["balance"] == hex(105)
    assert fork.ask("evm_revert", moment) is True
    assert holdings(fork, other) == 7
    assert fork.ask("anvil_reorg", 0) is None
    mint(fork, other, 1)
    mint(fork, other, 1)
    assert fork.ask("anvil_rollback", 1) is None
    assert (holdings(fork, other), fork.number("eth_blockNumber")) == (8, 3)
    assert "this chain has mined only 1" in fork.ask("anvil_rollback", 2)


def test_fork_reorg_rolls_back_once_even_with_an_unfetched_sender(other, fork):
    stranger = "0x" + "5c" * 20
    other.ask("anvil_setBalance", stranger, hex(ETHER))
    fork.ask("anvil_mine", "0x3")
    kept = fork.ask("eth_getBlockByNumber", "0x4", False)["hash"]
    fork.ask("anvil_reorg", 1, [[{"from": stranger, "to": SOMEBODY, "value": "0x1"}, 0]])
    assert fork.ask("eth_getBlockByNumber", "0x4", False)["hash"] == kept
    assert fork.number("eth_getBalance", SOMEBODY, "0x5") == 1


@pytest.mark.slow
def test_fork_reports_a_slow_upstream_and_times_out(other, between, tmp_path, monkeypatch):
    """Other requests are answered meanwhile."""
    told, silence = [], Event()
    fork = continued(between.url, tmp_path / "memory.db", told=told)
    monkeypatch.setattr("raclette.dev.fork.node.SLOW_S", 0.02)
    monkeypatch.setattr("raclette.dev.fork.node.ANSWER_S", 0.3)
    between.trouble = lambda calls: silence.wait(PATIENCE_S) and None
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(fork.ask, "eth_getBalance", SOMEBODY)
        while not told:
            assert fork.number("eth_blockNumber") == 2
        assert "does not answer: 0.3 s have passed" in waiting.result(20)
    silence.set()
    assert told[0] == f"{between.url} is slow: waiting for it"
    fork.close()


def test_fork_cache_is_shared_between_processes_and_evicts_old_files(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    file = shared_file(1, 7, b"\x5b" * 32)
    first, second = DiskCache(file), DiskCache(file)
    first.add([(b"a", b"1")])
    second.add([(b"b", b"2")])
    assert DiskCache(file).known == {b"a": b"1", b"b": b"2"}
    os.utime(file, (1, 1))
    monkeypatch.setattr("raclette.dev.fork.disk_cache.FOLDER_BYTES_MAX", file.stat().st_size + 1)
    newer = shared_file(1, 8, b"\x5c" * 32)
    DiskCache(newer).add([(b"a", b"1")])
    shared_file(1, 9, b"\x5d" * 32)
    assert [each.name for each in file.parent.glob("*.db")] == [newer.name]


def test_fork_of_an_old_block_uses_the_hard_fork_of_its_time(between, tmp_path):
    """Ethereum's block 12,300,000 had neither a base fee nor PUSH0."""
    word = "0x" + "5b" * 32
    block = {"number": hex(12_300_000), "hash": word, "parentHash": word, "timestamp": "0x607f0000"}
    block |= {"gasUsed": "0x0", "gasLimit": "0xe4e1c0", "miner": "0x" + "5c" * 20}
    known = {"eth_chainId": "0x1", "eth_getBlockByNumber": block, "eth_getCode": "0x"}
    between.trouble = lambda calls: (
        200,
        {},
        [{"id": i, "result": known.get(each["method"], "0x0")} for i, each in enumerate(calls)],
    )
    fork = continued(between.url, tmp_path / "memory.db", 12_300_000)
    assert fork.ask("anvil_nodeInfo")["hardFork"] == "berlin"
    fork.ask("anvil_setCode", SOMEBODY, "0x5f")
    assert fork.send(to=SOMEBODY, gasPrice="0x0")["status"] == "0x0"
    assert fork.ask("eth_getBlockByNumber", "latest", False)["baseFeePerGas"] == "0x0"
    fork.close()


@pytest.mark.parametrize("later_fields", [{}, {"blockAccessListHash": "0x" + "5d" * 32, "slotNumber": "0x1"}])
def test_fork_warns_of_a_block_with_newer_rules(later_fields, between, tmp_path):
    word = "0x" + "5b" * 32
    block = {"number": "0x10", "hash": word, "parentHash": word, "timestamp": "0x607f0000", **later_fields}
    block |= {"gasUsed": "0x0", "gasLimit": "0xe4e1c0", "miner": "0x" + "5c" * 20}
    known = {"eth_chainId": hex(11_155_111), "eth_getBlockByNumber": block, "eth_getCode": "0x"}
    between.trouble = lambda calls: (
        200,
        {},
        [{"id": i, "result": known.get(each["method"], "0x0")} for i, each in enumerate(calls)],
    )
    warnings = []
    continued(between.url, tmp_path / "memory.db", told=warnings).close()
    assert any("Amsterdam" in line and "Osaka" in line for line in warnings) == bool(later_fields)
