"""The chain's contents before a scene, and the check of its transactions afterwards."""

import asyncio
import json
import os
import time
from contextlib import suppress
from typing import Any, NamedTuple

from waiting import until

from crowd.server import SETUP_S, Server
from raclette.chain.transaction import sign_transaction
from raclette.ledgers.bank.directory import DIRECTORY_ADDRESS
from raclette.ledgers.community.treasury.actions import RESERVE, encode_action
from raclette.ledgers.poll.belenios.ballots import Question, ballot_text, parameters_of
from raclette.ledgers.poll.belenios.proofs import proof_json
from raclette.ledgers.poll.secret.claims import receipt_of
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.wallet.client import RpcClient
from raclette.wallet.secret_elections import organiser, trustee, voter
from raclette.wallet.secret_elections.links import TRUSTEE, Link, new_secret
from raclette.wallet.secret_elections.pinning import pin_of
from raclette.wallet.secret_elections.session import Session

ELECTION = "board"
CANDIDATES = tuple(f"Candidate {letter}" for letter in "ABCDE")
DAY_S = 86_400
COIN = 10**18
RESERVE_COINS = 1_000_000
INVITED_AT_ONCE = 100


class Person(NamedTuple):
    """A visitor: the link to open, the browser's local storage, and a member's name or a voter's prepared ballot."""

    url: str
    address: str
    storage: dict[str, str]
    name: str = ""
    ballot: dict[str, Any] | None = None


async def invite_voters(server: Server, count: int) -> list[Person]:
    """Open an election with three trustees, and return its voters."""
    links = [Link.new(ELECTION) for _ in range(count)]
    trustees = [(name, Link.new(ELECTION, TRUSTEE)) for name in ("Anna", "Bo", "Cleo")]
    async with RpcClient(server.rpc, timeout=SETUP_S) as client:
        session = Session(client, ELECTION, patience=SETUP_S)
        await organiser.announce(
            session,
            server.owner,
            title="Board",
            questions=[Question("Who joins the board?", CANDIDATES)],
            trustees=trustees,
            closes=int(time.time()) + DAY_S,
            threshold=2,
            minimum=1,
        )
        await organiser.invite(session, server.owner, [(link, 1) for link in links])
        await asyncio.gather(*(trustee.hold_ceremony(session, link, new_secret()) for _, link in trustees))
        election = (await session.status())["election"]
        pin = await pin_of(session)
    return [_voter(server, election, link._replace(pin=pin)) for link in links]


def _voter(server: Server, election: str, link: Link) -> Person:
    parameters = parameters_of(election)
    credential = voter.new_credential()
    cast = voter.make_cast(ELECTION, election, credential, link.key.address, 0, [[0]])
    ballot = {
        "ballot": json.loads(ballot_text(parameters, cast.ballot)),
        "receipt": receipt_of(parameters, cast.ballot),
        "binding": proof_json(cast.binding),
    }
    address = checksum_address(link.key.address)
    storage = _stored({f"election/{parameters.uuid}/credential/{address}": credential})
    return Person(link.url(server.origin), address, storage, ballot=ballot)


async def invite_members(server: Server, count: int) -> list[Person]:
    """Return new members of the community, each with money and a name."""
    keys = {f"m{os.urandom(5).hex()}": AccountKey(os.urandom(32)) for _ in range(count)}
    async with RpcClient(server.rpc, timeout=SETUP_S) as client:
        for start in range(0, count, INVITED_AT_ONCE):
            names = list(keys)[start : start + INVITED_AT_ONCE]
            tickets = {name: AccountKey(os.urandom(32)) for name in names}
            invited = [ticket.address for ticket in tickets.values()]
            invitation = encode_action("invite", RESERVE_COINS // count * COIN, int(time.time()) + DAY_S, *invited)
            await _execute(client, RESERVE, [(server.owner, invitation)], gas=10**7)
            joins = [(tickets[name], encode_action("join", keys[name].address)) for name in names]
            await _execute(client, RESERVE, joins)
            registrations = [(keys[name], keys[name].public_key + name.encode()) for name in names]
            await _execute(client, DIRECTORY_ADDRESS, registrations)
    return [_member(server, name, key) for name, key in keys.items()]


def _member(server: Server, name: str, key: AccountKey) -> Person:
    address = checksum_address(key.address)
    account = {"slot": "account/1", "address": address, "secret": f"0x{key.secret.hex()}"}
    return Person(f"{server.origin}/", address, _stored({"account/1": account, f"backup/{address}": "checked"}), name)


def _stored(values: dict[str, Any]) -> dict[str, str]:
    return {f"raclette/1/{key}": json.dumps(value) for key, value in values.items()}


async def _execute(client: RpcClient, to: bytes, actions: list[tuple[AccountKey, bytes]], gas: int = 130_000) -> None:
    chain_id = int(await client.call("eth_chainId"), 16)
    hashes = []
    for key, data in actions:
        nonce = int(await client.call("eth_getTransactionCount", checksum_address(key.address), "pending"), 16)
        raw = sign_transaction(key, chain_id=chain_id, nonce=nonce, to=to, value=0, data=data, gas=gas)
        hashes.append(await client.call("eth_sendRawTransaction", f"0x{raw.hex()}"))
    if lost := await count_lost(client.url, hashes):
        raise RuntimeError(f"{lost} of {len(hashes)} transactions that prepare the scene have failed")


async def count_lost(rpc: str, hashes: list[str]) -> int:
    """Return how many transactions have failed, or are in no block after half a minute."""
    lost = set(hashes)
    async with RpcClient(rpc, timeout=SETUP_S) as client:

        async def have_succeeded() -> bool:
            for one in list(lost):
                receipt = await client.call("eth_getTransactionReceipt", one)
                if receipt and receipt["status"] == "0x1":
                    lost.remove(one)
            return not lost

        with suppress(AssertionError):
            await until(have_succeeded, "the transactions", every=0.2)
    return len(lost)
