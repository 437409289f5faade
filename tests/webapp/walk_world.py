"""The chain of a seeded walk: the real ledger, pool and pages' methods, with a block whenever the walk asks for one."""

import asyncio
import json
import time
from contextlib import asynccontextmanager, contextmanager
from html.parser import HTMLParser
from urllib.parse import urlencode

import httpx
from rpc_world import CHAIN_ID, FakeBackend, serve

from raclette.chain.genesis import Genesis
from raclette.chain.presets import even_alloc, sample_key
from raclette.chain.transaction import sign_transaction
from raclette.ledgers.bank.directory import DIRECTORY_ADDRESS
from raclette.ledgers.community.treasury.actions import RESERVE, Issue, action_of, encode_action
from raclette.ledgers.poll.belenios.ballots import Question
from raclette.primitives.keys import checksum_address
from raclette.primitives.sealed_memos import is_sealed, open_sealed
from raclette.primitives.units import ETHER
from raclette.rpc.table import Reads
from raclette.wallet.client import RpcClient
from raclette.wallet.secret_elections import organiser, trustee, voter
from raclette.wallet.secret_elections.links import TRUSTEE, Link, new_secret
from raclette.wallet.secret_elections.session import Session
from raclette.webapp.methods import page_methods
from raclette.webapp.site import StaticSite

ADMIN, MEMBER, TICKET = map(sample_key, (0, 1, 9))
ELECTION = "board"
ANSWERS = ("Ada", "Bo", "Cleo")
DAY_S = 86_400
NAMED = {f"sample-{number}": sample_key(number) for number in range(3)}
SHOP, INVOICE = "sample-2", {"amount": 7, "message": "Invoice 417"}


def _genesis():
    parameters = dict.fromkeys(("freeGas", "keepFailed", "secretBallots", "corrections"), True) | {
        "rules": 3,
        "permissions": {"admin": [checksum_address(ADMIN.address)], "send": "alloc", "organise": [], "issue": []},
        "treasury": {"name": "Village", "currency": "Taler", "symbol": "T", "decimals": 2},
    }
    alloc = even_alloc(3, 100 * ETHER) | {checksum_address(RESERVE): {"balance": str(1000 * ETHER)}}
    return Genesis(
        "pbft", "community", CHAIN_ID, ledger_parameters=parameters, alloc=alloc, base_fee=0, timestamp=int(time.time())
    )


def _storage_with(key):
    address = checksum_address(key.address)
    account = {"slot": "account/1", "address": address, "secret": f"0x{key.secret.hex()}"}
    return {"raclette/1/account/1": json.dumps(account), f"raclette/1/backup/{address}": '"checked"'}


def _transfer_of(transaction):
    """Return the recipient, the amount, and the message as its recipient reads it; None if there is no transfer."""
    detail, message = transaction.detail, ""
    action = action_of(detail)
    value = action.amount if isinstance(action, Issue) else detail.value
    if is_sealed(detail.data):
        key = next(key for key in NAMED.values() if key.address == detail.to)
        envelope = {"sender": transaction.sender, "receiver": detail.to, "nonce": detail.nonce}
        message = open_sealed(detail.data, key=key, chain_id=CHAIN_ID, **envelope).decode()
    if not (value or message):
        return None
    return {"to": checksum_address(detail.to), "amount": value / ETHER, "message": message}


async def _enrol_roster(session):
    """Enrol two further voters, and return the organiser's storage that lists them."""
    links = {name: Link.new(ELECTION) for name in ("person-a", "person-b")}
    await organiser.invite(session, ADMIN, [(link, 1) for link in links.values()])
    roster = [
        {
            "name": name,
            "email": f"{name}@example.org",
            "weight": 1,
            "more": [],
            "links": [{"secret": link.secret, "account": checksum_address(link.key.address)}],
        }
        for name, link in links.items()
    ]
    return {f"raclette/1/election/{(await session.status())['uuid']}/roster": json.dumps(roster)}


class _Tree(HTMLParser):
    """A document in the form that the crowd's DOM reads."""

    def __init__(self, html):
        super().__init__()
        self.open = [{"children": []}]
        self.feed(html.partition(">")[2].strip())
        self.root = self.open[0]["children"][0]

    def handle_starttag(self, tag, attrs):
        element = {"tag": tag, "attributes": attrs, "children": []}
        self.open[-1]["children"].append(element)
        if tag not in ("meta", "link"):
            self.open.append(element)

    def handle_endtag(self, tag):
        self.open.pop()

    def handle_data(self, data):
        self.open[-1]["children"].append(data)


class _Community(FakeBackend):
    """A chain, and the people other than the one who walks. Their acts get a block at once."""

    def __init__(self, role):
        super().__init__(_genesis())
        self.role, self.origin, self.are_others_acting = role, "", False
        self.voter, self.trustee, self.secret = Link.new(ELECTION), Link.new(ELECTION, TRUSTEE), new_secret()

    async def submit_many(self, raws):
        outcomes = await super().submit_many(raws)
        if self.are_others_acting:
            self.mine(final=True)
        return outcomes

    @asynccontextmanager
    async def others(self):
        self.are_others_acting = True
        async with RpcClient(self.origin, timeout=120) as client:
            yield Session(client, ELECTION, interval=0)
        self.are_others_acting = False

    async def prepare(self):
        """Return the link and the browser's storage with which the role begins."""
        tomorrow = int(time.time()) + DAY_S
        if self.role == "member":
            return f"{self.origin}/#/pay/{SHOP}?{urlencode(INVOICE)}", _storage_with(MEMBER)
        if self.role == "administrator":
            return f"{self.origin}/#/treasury", _storage_with(ADMIN)
        if self.role == "newcomer":
            data = encode_action("invite", 100 * ETHER, tomorrow, TICKET.address)
            await self.submit(sign_transaction(ADMIN, chain_id=CHAIN_ID, nonce=0, to=RESERVE, data=data, gas=10**6))
            self.mine(final=True)
            return f"{self.origin}/#/join/{TICKET.secret.hex()}", {}
        async with self.others() as session:
            terms = {"trustees": [("Dora", self.trustee)], "closes": tomorrow, "threshold": 1, "minimum": 1}
            await organiser.announce(session, ADMIN, title="Board", questions=[Question("Who?", ANSWERS)], **terms)
            await organiser.invite(session, ADMIN, [(self.voter, 1)])
            if self.role == "trustee":
                return self.trustee.url(self.origin), {}
            await trustee.hold_ceremony(session, self.trustee, self.secret)
            if self.role == "voter":
                return self.voter.url(self.origin), {}
            await voter.vote(session, self.voter, voter.new_credential(), [[0]])
            return f"{self.origin}/elections/{ELECTION}/organiser", _storage_with(ADMIN) | await _enrol_roster(session)

    async def walk_block(self, context):
        """Make a final block, and describe its transactions. Once a walking trustee has made the key, voting ends."""
        block = self.mine(final=True)
        if self.role == "trustee":
            async with self.others() as session:
                if (await session.status())["phase"] == "voting":
                    await voter.vote(session, self.voter, voter.new_credential(), [[0]])
                    await organiser.close(session, ADMIN)
        return [
            {
                "hash": f"0x{one.hash.hex()}",
                "succeeded": receipt.succeeded,
                "isEmpty": not (one.detail.value or one.detail.data),
                "transfer": _transfer_of(one),
            }
            for one, receipt in zip(map(self.decode, block.transactions), self.receipts(block.hash), strict=True)
        ]

    async def walk_close(self, context):
        """Close the voting if it is open and has a ballot, and return whether it did."""
        async with self.others() as session:
            status = await session.status()
            may_close = status["phase"] == "voting" and status["voted"] > 0
            if may_close:
                await organiser.close(session, ADMIN)
            return may_close

    async def walk_count(self, context):
        """Count the election, and return the answer of its only voter, if any."""
        await self.walk_close(context)
        async with self.others() as session:
            if not (await session.status())["voted"]:
                return None
            return ANSWERS[(await trustee.decrypt(session, self.secret))["result"][0].index(1)]


@contextmanager
def world_of(role):
    """Serve a new chain on loopback, and yield the plan for `walks/main.mjs`."""
    community = _Community(role)
    methods = page_methods(community.genesis.hash)
    for method in (community.walk_block, community.walk_close, community.walk_count):
        methods.add(method.__name__, Reads.NODE, returns="object")(method)
    with contextmanager(serve)(backend=community, site=StaticSite(), methods=methods) as world:
        community.origin = world.url
        url, storage = asyncio.run_coroutine_threadsafe(community.prepare(), world.loop).result()
        tree = _Tree(httpx.get(url, timeout=120, trust_env=False).text).root
        yield {
            "role": role,
            "origin": world.url,
            "url": url,
            "storage": storage,
            "directory": checksum_address(DIRECTORY_ADDRESS),
            "addresses": {name: checksum_address(key.address) for name, key in NAMED.items()}
            | {"reserve": checksum_address(RESERVE)},
            "request": {"to": SHOP, **INVOICE},
            "visit": {"tree": tree, "files": []},
            "people": [],
            "shared": r"/vendor/|/belenios/|/lib/(bytes|texts|transactions)\.js$",
        }
