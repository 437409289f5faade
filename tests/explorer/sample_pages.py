"""Test helper: one served page of every kind, from a development chain and from simulated chains."""

import asyncio
import time
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Lock, Thread
from types import SimpleNamespace

from dev_world import World
from rpc_world import CHAIN_ID, FakeBackend, serve

from raclette.chain.genesis import Genesis, even_alloc, sample_key
from raclette.chain.transaction import sign_transaction
from raclette.dev.accounts import derive_keys
from raclette.dev.chain import DevChain
from raclette.dev.rpc_table import Plan, make_genesis
from raclette.explorer import Explorer
from raclette.ledgers.community.treasury.actions import RESERVE, encode_action
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, Change, format_subject
from raclette.primitives import rlp
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import SECOND
from raclette.rpc.config import RpcLimits
from raclette.rpc.http.site import PageRequest
from raclette.rpc.lookup import Lookup
from raclette.rpc.table import Context
from raclette.sim.config import SimConfig, Workload
from raclette.sim.simulate import Simulation, view_of

REVERTS = "0x" + "12" * 20


def call(world, contract, interface, function, *arguments, **fields):
    """Send a call, with addresses as text, and return its hash."""
    values = [bytes.fromhex(one[2:]) if isinstance(one, str) else one for one in arguments]
    return world.send(to=contract, data="0x" + interface.call(function, *values).hex(), **fields)["transactionHash"]


def pay_in_vain(world):
    """Pay 5 ETH to a contract that reverts, and return the receipt."""
    world.ask("anvil_setCode", REVERTS, "0x5f5ffd")
    return world.send(to=REVERTS, value=hex(5 * 10**18), gas="0x10000")


def authorization(account, delegate=REVERTS, *, nonce=0, chain_id=0):
    """Return an EIP-7702 authorization in JSON, signed by the development chain's account of this number."""
    fields = [rlp.int_to_bytes(chain_id), bytes.fromhex(delegate[2:]), rlp.int_to_bytes(nonce)]
    key = derive_keys(Plan().phrase, account + 1)[account]
    r, s, parity = key.sign_recoverable(keccak256(b"\x05" + rlp.encode(fields)))
    numbers = {"chainId": chain_id, "nonce": nonce, "yParity": parity, "r": r, "s": s}
    return {"address": delegate} | {name: hex(number) for name, number in numbers.items()}


def development_pages(world, *, extreme):
    """Fill a development chain, and return its URLs by kind of page."""
    ann, ben, cem, dee = world.accounts[:4]
    paid = world.send(to=ben, value=hex(123_456_780_000_000_000))["transactionHash"]
    token, abi = world.create("Token", "Alpine Cheese", "CHS")
    other, _ = world.create("Token", *(("W" * 80, "W" * 20) if extreme else ("Bread", "BRD")))
    vault, vault_abi = world.create("Vault")
    call(world, token, abi, "mint", ann, 1_500 * 10**18)
    call(world, other, abi, "mint", ann, 2**256 - 1 if extreme else 42 * 10**18)
    call(world, token, abi, "approve", ben, 10**18)
    call(world, vault, vault_abi, "deposit", value=hex(25 * 10**17))
    moved = call(world, token, abi, "transfer", cem, 12_345_678 * 10**12)
    failed = call(world, token, abi, "transfer", cem, 10**22, gas="0x30000")
    signed = [authorization(5), authorization(5), authorization(6, "0x" + "00" * 20)]
    delegating = call(world, token, abi, "transfer", cem, 10**22, gas="0x30000", authorizationList=signed)
    block = int(pay_in_vain(world)["blockNumber"], 16)
    world.send(to=dee, value=hex(199 * 10**12))
    world.ask("evm_setAutomine", False)
    pending = world.ask("eth_sendTransaction", {"from": ben, "to": cem, "value": hex(10**18)})
    world.ask("eth_sendTransaction", {"from": cem, "to": ben, "nonce": "0x7"})
    places = {name: name for name in ("blocks", "txs", "pending", "tokens", "contracts")} | {
        "overview": "",
        "block": f"block/{block}",
        "tx": f"tx/{paid}",
        "tx-token": f"tx/{moved}",
        "tx-failed": f"tx/{failed}",
        "tx-delegating": f"tx/{delegating}",
        "address-delegated": f"address/{world.accounts[5]}",
        "tx-pending": f"tx/{pending}",
        "address": f"address/{ann}",
        "token": f"token/{other if extreme else token}?function=totalSupply()",
        "contract": f"address/{vault}?function=deposit()&amount=1",
        "not-found": "block/999",
    }
    return {name: f"{world.url}/explorer/{place}" for name, place in places.items()}


@contextmanager
def _simulated(protocol, ledger, count=6, **settings):
    """Serve the explorer of a simulated node; yield its URL and its view."""
    workload = Workload(count=count)
    simulation = Simulation(SimConfig(protocol=protocol, ledger=ledger, nodes=4, seed=5, workload=workload, **settings))
    simulation.run()
    hosts, explorer, lock = simulation.world.hosts, Explorer(), Lock()
    links = [{"node_id": host.node_id.hex(), "name": f"node-{host.index}"} for host in hosts]
    info = {"name": "node-0", "links": links[1:]}
    backend = SimpleNamespace(view=view_of(hosts[0]), host_info=lambda: info)
    context = Context(backend, RpcLimits(), Lookup(has_one_caller=True), None)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            with lock:
                page = asyncio.run(explorer.answer(PageRequest(self.path.removeprefix("/explorer/"), {}, context)))
            self.send_response_only(page.status)
            self.send_header("content-type", page.kind)
            self.end_headers()
            self.wfile.write(page.body)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/explorer", backend.view
        finally:
            server.shutdown()


@contextmanager
def with_permissions():
    """Serve a chain on which sample-0 has granted `deploy` to sample-1 and revoked a node; yield the explorer's URL."""
    admin, nodes = sample_key(0), [bytes([number]) * 32 for number in (0x5A, 0x6B)]
    section = {"admin": [format_subject(admin.address)], "deploy": [], "connect": [node.hex() for node in nodes]}
    genesis = Genesis("pbft", "evm", CHAIN_ID, ledger_parameters={"permissions": section}, alloc=even_alloc(3, 10**18))
    backend = FakeBackend(genesis)
    changes = Change(True, ("deploy",), (sample_key(1).address,)), Change(False, ("connect",), (nodes[1],))
    for nonce, change in enumerate(changes):
        fields = {"to": PERMISSIONS_ADDRESS, "data": change.encode(), "gas": 50_000}
        asyncio.run(backend.submit(sign_transaction(admin, chain_id=CHAIN_ID, nonce=nonce, **fields)))
    backend.mine()
    with contextmanager(serve)(backend=backend, site=Explorer()) as world:
        yield f"{world.url.rstrip('/')}/explorer"


@contextmanager
def _with_treasury():
    """Serve a community whose administrator has issued money, invited a member and begun a recovery; yield the URL."""
    admin, member, ticket, successor = map(sample_key, range(4))
    parameters = {
        "treasury": {"name": "Alpine Valley", "currency": "Taler", "symbol": "T", "decimals": 2, "recoverySeconds": 60},
        "permissions": {"admin": [format_subject(admin.address)], "send": "alloc", "issue": []},
    }
    alloc = {**even_alloc(2, 10**18), format_subject(RESERVE): {"balance": str(10**27)}}
    backend = FakeBackend(Genesis("pbft", "community", CHAIN_ID, ledger_parameters=parameters, alloc=alloc))
    actions = ("issue", 10**26), ("invite", 10**18, 600, ticket.address), ("recover", member.address, successor.address)
    for nonce, action in enumerate(actions):
        fields = {"to": RESERVE, "data": encode_action(*action)}
        asyncio.run(backend.submit(sign_transaction(admin, chain_id=CHAIN_ID, nonce=nonce, **fields)))
        backend.mine()
    with contextmanager(serve)(backend=backend, site=Explorer()) as world:
        yield f"{world.url.rstrip('/')}/explorer"


@contextmanager
def sample_pages(*, extreme=False):
    """Yield URLs by kind of page. With `extreme`, one token has the longest name and the largest supply."""
    with ExitStack() as stack:
        world = World(DevChain(make_genesis(Plan(timestamp=int(time.time()) - 60))))
        stack.callback(world.close)
        pages = development_pages(world, extreme=extreme)
        url, view = stack.enter_context(_simulated("pbft", "poll", count=26))
        election = view.ledger.query("elections", (), view.state(view.head.hash))[0]
        pages |= {name: f"{url}/{name}" for name in ("consensus", "network", "elections")}
        pages |= {"block-signed": f"{url}/block/1", "election": f"{url}/election/{election}", "txs-poll": f"{url}/txs"}
        url, view = stack.enter_context(_simulated("nakamoto", "coins", blocks=6, duration=SECOND))
        blocks = (view.block(view.canonical(number).hash) for number in range(1, view.head.number + 1))
        block = next(block for block in blocks if block.transactions)
        spent = view.ledger.decode(block.transactions[0])
        pages |= {"block-mined": f"{url}/block/{block.number}", "tx-coins": f"{url}/tx/0x{spent.hash.hex()}"}
        pages["address-coins"] = f"{url}/address/0x{spent.sender.hex()}"
        pages["permissions"] = stack.enter_context(with_permissions()) + "/permissions"
        pages["treasury"] = stack.enter_context(_with_treasury()) + "/treasury"
        url, _ = stack.enter_context(_simulated("ballot", "data", blocks=4, duration=SECOND))
        yield pages | {"block-elected": f"{url}/block/2", "entries": f"{url}/entries"}
