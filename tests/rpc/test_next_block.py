"""`pending`, calls and estimates describe the same next block, on a development chain and on a network."""

import time
from contextlib import closing

import httpx
import pytest
from cli.consortium import founded
from dev_world import World
from eth_account import Account

from raclette.chain.presets import sample_key
from raclette.live import host
from raclette.primitives.units import SECOND

pytestmark = pytest.mark.slow
ALICE = Account.from_key(sample_key(0).secret)
ACCRUES, CLOCK = "0x" + "11" * 20, "0x" + "22" * 20
CODE = {
    ACCRUES: "0x425f5414601357425f556001546001016001555b00",  # writes twice if the time has changed since its last call
    CLOCK: "0x425f5260205ff3",  # returns the time
}
CALL = {"from": ALICE.address, "to": ACCRUES, "data": "0x01"}


class Chain:
    """A chain whose clock moves only by `wait`. After `hold`, its transactions stay pending."""

    def __init__(self, url, wait, hold):
        self.url, self.wait, self.hold = url, wait, hold

    def ask(self, method, *params):
        body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        answer = httpx.post(self.url, json=body, timeout=60, verify=False).json()
        assert "error" not in answer, answer
        return answer["result"]

    def number(self, method, *params):
        return int(self.ask(method, *params), 16)

    def time_of(self, tag):
        return int(self.ask("eth_getBlockByNumber", tag, False)["timestamp"], 16)

    def send(self, method="eth_sendRawTransactionSync", **fields):
        nonce = self.number("eth_getTransactionCount", ALICE.address, "pending")
        usual = {"chainId": self.number("eth_chainId"), "nonce": nonce, "gas": 99_000, "gasPrice": 10**10}
        return self.ask(method, ALICE.sign_transaction(CALL | usual | fields).raw_transaction.to_0x_hex())


@pytest.fixture
def dev():
    with closing(World()) as world:
        world.ask("anvil_setBalance", ALICE.address, hex(10**20))
        for address, code in CODE.items():
            world.ask("anvil_setCode", address, code)

        def wait(seconds):
            world.seconds += seconds

        yield Chain(world.url, wait, lambda: world.ask("evm_setAutomine", False))


@pytest.fixture
def network(tmp_path, monkeypatch):
    steps = [int(time.time()) + 3_600]  # after genesis, however slow the machine is
    monkeypatch.setattr(host.NodeClock, "__call__", lambda _: sum(steps) * SECOND)
    alloc = {ALICE.address: {"balance": str(10**20)}} | {address: {"code": code} for address, code in CODE.items()}
    with founded(tmp_path, None, 2, ledger="evm", alloc=alloc, parameters={"idle_interval_ms": 0}) as net:
        yield Chain(net.url(0), steps.append, lambda: net.stop(1))


@pytest.fixture(params=["dev", "network"])
def chain(request, monkeypatch):
    monkeypatch.setattr("raclette.rpc.pending.CHEAP_S", 3_600)  # an expensive block would be reused
    return request.getfixturevalue(request.param)


def test_pending_is_later_than_the_head_and_follows_the_clock(chain):
    chain.wait(5)
    chain.send()
    head = chain.time_of("latest")
    assert chain.time_of("pending") == chain.number("eth_call", {"to": CLOCK}, "pending") == head + 1
    chain.wait(3)
    assert chain.time_of("pending") == chain.number("eth_call", {"to": CLOCK}, "pending") == head + 3


@pytest.mark.parametrize("block", [["pending"], []])
def test_gas_estimated_in_the_second_of_the_head_suffices_later(chain, block):
    chain.send()
    gas = chain.number("eth_estimateGas", CALL, *block)
    chain.wait(2)
    assert chain.send(gas=gas)["status"] == "0x1"


def test_pending_has_the_pooled_transactions_and_their_state(chain):
    chain.hold()
    sent = [chain.send("eth_sendRawTransaction", nonce=nonce, value=5) for nonce in (0, 1, 3)]
    block, head = (chain.ask("eth_getBlockByNumber", tag, False) for tag in ("pending", "latest"))
    assert (block["transactions"], block["parentHash"], block["hash"]) == (sent[:2], head["hash"], None)
    assert [chain.number("eth_getBalance", ACCRUES, tag) for tag in ("latest", "pending")] == [0, 10]
    assert [each["status"] for each in chain.ask("eth_getBlockReceipts", "pending")] == ["0x1", "0x1"]


def test_estimate_on_a_network_does_not_count_on_sharing_a_block(network):
    network.send()
    alone = network.number("eth_estimateGas", CALL, "pending")
    network.hold()
    network.send("eth_sendRawTransaction")
    assert network.number("eth_estimateGas", CALL, "pending") == alone
