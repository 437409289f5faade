"""Tests of the in-process provider's shortcuts past web3.py's default middleware and formatters."""

import sys

import pytest
from ens import ENS
from web3 import Web3
from web3.middleware import Web3Middleware

from raclette.testing import RacletteProvider, provider
from raclette.testing.provider import client_of

BOB = "0x70997970C51812dc3A010C7d01b50e0d17dc79C8"
GWEI = 10**9
# Creation code that reverts with a reason of four bytes, and creation code with an invalid opcode.
REVERTS, FAILS = "0x63deadbeef5f526004601cfd", "0xfe"
TRANSACTIONS = [
    {"to": BOB, "value": 5},
    {"to": BOB, "gas": 30_000},
    {"to": "bob.eth"},
    {"to": "alice.eth"},
    {"to": BOB, "value": 10**30},
    {"to": BOB, "chainId": 31_337},
    {"to": BOB, "chainId": 1},
    {"to": BOB, "gasPrice": 3 * GWEI},
    {"to": BOB, "maxPriorityFeePerGas": GWEI},
    {"to": BOB, "maxFeePerGas": 3 * GWEI},
    {"to": BOB, "gasPrice": 3 * GWEI, "maxFeePerGas": 3 * GWEI},
    {"to": BOB, "accessList": [{"address": BOB, "storageKeys": []}]},
    {"to": BOB.lower()},
    {"to": bytes.fromhex(BOB[2:])},
    {"to": BOB, "value": -1},
    {"to": BOB, "value": True},
    {"to": BOB, "value": 2**256},
    {"to": BOB, "gas": "0x7530", "nonce": 0},
    {"to": BOB, "data": "0xABC"},
    {"to": BOB, "data": "0xzz"},
    {"to": "", "data": b"\0"},
    {"data": "0x00"},
    {"data": REVERTS},
    {"data": FAILS},
]


class Plain(RacletteProvider):
    """A subclass takes no shortcuts."""


class Names(ENS):
    def address(self, name):
        return {"bob.eth": BOB}.get(name)


def outcome(web3, method, fields):
    try:
        return getattr(web3.eth, method)({"from": web3.eth.accounts[0], **fields})
    except Exception as error:
        return type(error), str(error), getattr(error, "data", None)


@pytest.mark.slow
@pytest.mark.parametrize("strategy", [None, lambda web3, fields: 7 * GWEI])
def test_shortcuts_give_the_results_and_errors_of_the_default_middleware(chain, strategy):
    chain.request("evm_setBlockGasLimit", hex(150_000))  # less than some estimates with their buffer
    chain.mine()
    clients = [Web3(Plain(chain)), client_of(RacletteProvider(chain))]
    for web3 in clients:
        web3.ens = Names()
        web3.eth.set_gas_price_strategy(strategy)
    for fields in TRANSACTIONS:
        for method in ("send_transaction",) if strategy else ("send_transaction", "call", "estimate_gas"):
            found = []
            for web3 in clients:
                with chain.undoing():
                    found.append(outcome(web3, method, fields))
            assert found[0] == found[1], (method, fields)


@pytest.fixture
def heard(monkeypatch):
    """The methods that reach a provider."""
    methods, make_request = [], RacletteProvider.make_request

    def record(self, method, params):
        methods.append(method)
        return make_request(self, method, params)

    monkeypatch.setattr(RacletteProvider, "make_request", record)
    provider._shortcuts.cache_clear()
    yield methods
    provider._shortcuts.cache_clear()


def send(web3):
    return web3.eth.send_transaction({"from": BOB, "to": BOB})


def test_a_transaction_takes_two_requests(chain, heard):
    send(client_of(RacletteProvider(chain)))
    assert heard == ["eth_estimateGas", "eth_sendTransaction"]


@pytest.mark.parametrize("change", ["middleware", "subclass", "release", "private name"])
def test_a_changed_client_sends_all_requests_of_web3(chain, heard, monkeypatch, change):
    if change == "release":
        monkeypatch.setattr("web3.__version__", "8.1.0")
    if change == "private name":
        monkeypatch.delitem(sys.modules, "raclette.testing.shortcuts", raising=False)
        monkeypatch.delattr("web3._utils.method_formatters.get_request_formatters")
    web3 = client_of((Plain if change == "subclass" else RacletteProvider)(chain))
    if change == "middleware":
        assert web3.eth.block_number == chain.height  # the shortcuts are in use by now
        web3.middleware_onion.add(Web3Middleware)
    send(web3)
    assert (heard.count("eth_chainId"), heard.count("eth_getBlockByNumber")) == (4, 2)


def test_a_transaction_takes_its_gas_from_the_clients_estimate(chain):
    web3 = client_of(RacletteProvider(chain))
    web3.eth.estimate_gas = lambda fields: 77
    assert web3.eth.get_transaction(send(web3)).gas == 100_077
