"""Fixtures that run web3.py's own node tests against a development chain, which is restored for each test.

They provide the contracts and blocks that `tests/integration` of web3.py's repository prepares for geth.
"""

import asyncio
import inspect
import os
import socket
from ipaddress import ip_address
from pathlib import Path
from types import SimpleNamespace

import pytest
from dev_world import World
from eth_utils import to_bytes
from web3 import AsyncHTTPProvider, AsyncWeb3, HTTPProvider, Web3, WebSocketProvider
from web3._utils.contract_sources.contract_data.emitter_contract import EMITTER_CONTRACT_DATA
from web3._utils.contract_sources.contract_data.math_contract import MATH_CONTRACT_DATA
from web3._utils.contract_sources.contract_data.offchain_lookup import OFFCHAIN_LOOKUP_DATA
from web3._utils.contract_sources.contract_data.panic_errors_contract import PANIC_ERRORS_CONTRACT_DATA
from web3._utils.contract_sources.contract_data.revert_contract import REVERT_CONTRACT_DATA
from web3._utils.contract_sources.contract_data.storage_contract import STORAGE_CONTRACT_DATA
from web3._utils.module_testing.utils import RequestMocker

from raclette.dev.chain import DevChain
from raclette.dev.rpc_table import Plan, keys_of, make_genesis

HERE = Path(__file__).parent
# The chain id that the tests expect: the letters of "web3py".
CHAIN_ID = 131277322940537
# Tests for which transactions have to wait, and those that want blocks though nothing happens. For all others, each
# transaction has a block at once.
WAITING = ("replace_transaction", "modify_transaction", "unmined")
IDLE = ("new_heads", "handler", "run_forever")
BLOCK_TIME = 0.1
CONTRACTS = {
    "math": MATH_CONTRACT_DATA,
    "emitter": EMITTER_CONTRACT_DATA,
    "revert": REVERT_CONTRACT_DATA,
    "offchain_lookup": OFFCHAIN_LOOKUP_DATA,
    "panic_errors": PANIC_ERRORS_CONTRACT_DATA,
    "storage": STORAGE_CONTRACT_DATA,
}
# `make test` runs every EVERY-th test; `make web3-tests` runs all.
EVERY = 31
# Tests that fail with any node.
KNOWN = {
    "test_invalid_eth_sign_typed_data": "web3.py waits for an error of its own, which no node's answer becomes",
    "AsyncEth::test_eth_sign_typed_data": "web3.py looks for names in the structure, and fails before it asks",
}
# Number of the event in the emitter's list, and what web3.py looks for in its log.
LOG_DOUBLE_WITH_INDEX, LOGGED = 9, (12345, 54321)


def pytest_collection_modifyitems(items):
    """Mark and select this folder's tests; pytest passes the tests of all folders."""
    ours = [item for item in items if item.path.parent == HERE]
    for item in ours:
        # web3.py causes this warning itself, for requests that it abandons.
        item.add_marker(pytest.mark.filterwarnings("ignore:coroutine .* was never awaited"))
        for name, reason in KNOWN.items():
            if name in item.nodeid:
                item.add_marker(pytest.mark.xfail(reason=reason, strict=True))
    if os.environ.get("RACLETTE_WEB3") != "all":
        left_out = {item for index, item in enumerate(ours) if index % EVERY}
        items[:] = [item for item in items if item not in left_out]


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    """Coroutines run in the loop of the client that they ask for."""
    if not inspect.iscoroutinefunction(pyfuncitem.obj):
        return None
    arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(pyfuncitem.obj).parameters}
    pyfuncitem.funcargs["loop"].run_until_complete(pyfuncitem.obj(**arguments))
    return True


@pytest.fixture(autouse=True)
def nobody_else(monkeypatch):
    """Block all connections except loopback: some tests request `https://web3.py` and expect a failure."""
    find, connect = socket.getaddrinfo, socket.socket.connect

    def find_here(host, *rest, **more):
        if host not in ("127.0.0.1", "localhost", None):
            raise socket.gaierror(socket.EAI_NONAME, "only this machine is known here")
        return find(host, *rest, **more)

    def connect_here(self, address):
        if self.family != socket.AF_UNIX and not ip_address(address[0]).is_loopback:
            raise ConnectionRefusedError("only this machine is reached from here")
        return connect(self, address)

    monkeypatch.setattr(socket, "getaddrinfo", find_here)
    monkeypatch.setattr(socket.socket, "connect", connect_here)


@pytest.fixture(scope="session")
def prepared():
    """A chain with what the tests look at."""
    world = World(DevChain(make_genesis(Plan(chain_id=CHAIN_ID))))
    web3 = Web3(HTTPProvider(world.url))
    web3.eth.default_account = web3.eth.accounts[0]
    found = SimpleNamespace(world=world, addresses={})
    for name, data in CONTRACTS.items():
        created = web3.eth.contract(**data).constructor().transact()
        found.addresses[name] = web3.eth.get_transaction_receipt(created)["contractAddress"]
        found.math_created = created if name == "math" else found.math_created
    emitter = web3.eth.contract(found.addresses["emitter"], abi=CONTRACTS["emitter"]["abi"])
    found.with_log = emitter.functions.logDouble(LOG_DOUBLE_WITH_INDEX, *LOGGED).transact()
    world.ask("evm_mine")
    found.empty = web3.eth.block_number
    found.paid = web3.eth.send_transaction({"to": web3.eth.default_account, "value": 1})
    found.moment = world.ask("evm_snapshot")
    yield found
    world.close()


@pytest.fixture
def chain(prepared, request):
    world, name = prepared.world, request.node.name
    assert world.ask("evm_revert", prepared.moment)
    waits = any(word in name for word in WAITING) and "already_mined" not in name
    assert world.ask("evm_setAutomine", not waits)
    if any(word in name for word in IDLE):
        world.mine_every(BLOCK_TIME)
    yield prepared
    world.mine_every(0)  # or a block could follow the next test's revert


# Clients


@pytest.fixture
def w3(chain):
    return Web3(HTTPProvider(chain.world.url, request_kwargs={"timeout": 10}))


@pytest.fixture
def loop():
    loop = asyncio.new_event_loop()
    yield loop
    loop.close()


@pytest.fixture
def async_w3(chain, loop, request):
    """Provide a client with the transport that the test module names in `WIRE`."""
    if request.module.WIRE == "websocket":
        provider = WebSocketProvider(chain.world.url.replace("http", "ws"), request_timeout=10)
    else:
        provider = AsyncHTTPProvider(chain.world.url)
    web3 = AsyncWeb3(provider)
    if request.module.WIRE == "websocket":
        loop.run_until_complete(provider.connect())
    yield web3
    loop.run_until_complete(provider.disconnect())


@pytest.fixture
def request_mocker():
    return RequestMocker


@pytest.fixture
def skip_if_testrpc():
    return lambda web3: None


async_skip_if_testrpc = skip_if_testrpc


# The account that the node may sign for


@pytest.fixture(params=[lambda text: to_bytes(hexstr=text), str], ids=["bytes", "text"])
def address_conversion_func(request):
    return request.param


@pytest.fixture
def keyfile_account_pkey(chain):
    return "0x" + keys_of(chain.world.dev.genesis)[0].secret.hex()


@pytest.fixture
def keyfile_account_address(chain):
    return Web3.to_checksum_address(chain.world.accounts[0])


@pytest.fixture
def keyfile_account_address_dual_type(keyfile_account_address, address_conversion_func):
    return keyfile_account_address


async_keyfile_account_address = keyfile_account_address
async_keyfile_account_address_dual_type = keyfile_account_address_dual_type


# Contracts


def _contract(name):
    @pytest.fixture
    def contract(w3, chain):
        return w3.eth.contract(chain.addresses[name], abi=CONTRACTS[name]["abi"])

    @pytest.fixture
    def async_contract(async_w3, chain):
        return async_w3.eth.contract(chain.addresses[name], abi=CONTRACTS[name]["abi"])

    return contract, async_contract


math_contract, async_math_contract = _contract("math")
emitter_contract, async_emitter_contract = _contract("emitter")
revert_contract, async_revert_contract = _contract("revert")
offchain_lookup_contract, async_offchain_lookup_contract = _contract("offchain_lookup")
panic_errors_contract, async_panic_errors_contract = _contract("panic_errors")
storage_contract, async_storage_contract = _contract("storage")


@pytest.fixture
def math_contract_address(chain, address_conversion_func):
    return address_conversion_func(chain.addresses["math"])


@pytest.fixture
def emitter_contract_address(chain, address_conversion_func):
    return address_conversion_func(chain.addresses["emitter"])


async_math_contract_address, async_emitter_contract_address = math_contract_address, emitter_contract_address


# Blocks and transactions


def _block(wanted):
    @pytest.fixture
    def block(chain):
        web3 = Web3(HTTPProvider(chain.world.url))
        found = getattr(chain, wanted)
        return web3.eth.get_block(found if wanted == "empty" else web3.eth.get_transaction(found)["blockHash"])

    return block


empty_block = async_empty_block = _block("empty")
block_with_txn = async_block_with_txn = _block("paid")
block_with_txn_with_log = async_block_with_txn_with_log = _block("with_log")


@pytest.fixture
def mined_txn_hash(chain):
    return chain.paid


@pytest.fixture
def math_contract_deploy_txn_hash(chain):
    return chain.math_created


@pytest.fixture
def txn_hash_with_log(chain):
    return chain.with_log
