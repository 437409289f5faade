"""Checks that a node serves the election and the chain that a voter's or trustee's link names (SEC-30).

A dishonest node could show an election with a key of its own, and read the ballots. So each *link* (invitation URL)
has a *pin*, `UUID-CHAIN`: the election's UUID, and the first hex digits of the chain's *fingerprint*, the hash of
block 0. `pin_of` makes the pin, and `pinned_session` enforces it:

- With UUID, the node's description of the election must have that UUID.
- With CHAIN, a light client (`ProvenClient`) verifies each answer from a quorum's signatures and Merkle proofs.

The class `Pin` is not such a text. It is the light client's record of one trusted chain; `Pins` stores these records.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from raclette.chain.header import Header
from raclette.primitives.errors import Refused
from raclette.wallet.client import RpcClient
from raclette.wallet.pins import OtherChain, Pin, Pins
from raclette.wallet.proven_client import GENESIS_BYTES_MAX, ProvenClient
from raclette.wallet.rpc_errors import RpcError
from raclette.wallet.secret_elections.links import CHAIN_DIGITS
from raclette.wallet.secret_elections.session import FINAL, LATEST, Session


async def provable_chain(client: RpcClient) -> str:
    """Return the fingerprint that the node states, in hex; empty if it cannot prove its answers to a new client."""
    try:
        proof = (await client.call("raclette_terms"))["proof"]  # the proof of the current validator set
        # An offset past the end tests that the node serves its genesis file, without downloading it.
        await client.call("raclette_genesis", GENESIS_BYTES_MAX)
    except RpcError:
        return ""
    return str(proof["genesis"])[2:]  # without "0x"


async def pin_of(session: Session) -> str:
    """Return the pin for an election's links. It names the chain only if the node's web port can send proofs."""
    uuid: str = (await session.status())["uuid"]
    # The query about corrections serves only as a version test: a node without it has no proofs on its web port.
    is_old_node = await session.has_corrections() is None
    chain = "" if is_old_node else await provable_chain(session.client)
    return f"{uuid}-{chain[:CHAIN_DIGITS]}" if chain else uuid


class _OneChain(Pins):
    """Pins that accept only the chain whose fingerprint begins with `digits`, and leave the wallet unchanged.

    Each `ProvenClient.anchor` calls `expect` for the record to start from, and then `remember` with the updated one.
    """

    def __init__(self, wallet: Path, digits: str) -> None:
        super().__init__(wallet)
        self._digits = digits
        self._verified: Pin | None = None

    def expect(self, shown: bytes, given: bytes | None, url: str = "") -> Pin:
        """Return the record of the chain that the node has `shown`; `digits` replaces `given`. Raises OtherChain."""
        if not shown.hex().startswith(self._digits):
            problem = f"the node at {url} is on chain 0x{shown.hex()}, but this election is on 0x{self._digits}…"
            raise OtherChain(f"{problem}; use a node of that chain (--rpc), and tell the trustees")
        return self._verified or self.find(shown) or Pin(shown)  # this session's, else the wallet's, else a new one

    def remember(self, before: Pin, after: Pin, url: str, *, is_given: bool = False) -> None:
        """Keep the updated record `after` in memory, instead of writing it to the wallet."""
        self._verified = after


class PinnedSession(Session):
    """A session that accepts only the election `uuid`, or any if that is empty. A `prover` proves each query.

    The base class sends its queries about the election `name` through `ask`. Without a `prover`, they go to `client`.
    """

    def __init__(self, client: RpcClient, name: str, uuid: str, prover: ProvenClient | None) -> None:
        super().__init__(client, name)
        self._uuid, self.prover = uuid, prover
        self._headers: dict[str, Header] = {}  # the verified headers, by their height in hex
        self._prover_lock = asyncio.Lock()  # `prover.header` selects the block, and must not change during a query

    async def ask(self, path: str, *arguments: Any, block: str = LATEST) -> Any:
        """Return the JSON answer to the ledger's query `secret_PATH`. Raises Refused, OtherChain, FalseAnswer.

        `block` is LATEST, FINAL or a height such as "0x1f", which lets several queries read the same state. With a
        prover, it must be a height at which this session has answered before; any other raises KeyError.
        """
        if self.prover is None:
            answer = await super().ask(path, *arguments, block=block)
        else:
            async with self._prover_lock:
                if block in (LATEST, FINAL):
                    # Verify the node's last certified block, which becomes `prover.header`. With `is_recent`, first
                    # wait briefly for the head to be certified.
                    await self.prover.anchor(is_recent=block == LATEST)
                    self._headers[hex(self.prover.header.number)] = self.prover.header
                else:
                    self.prover.header = self._headers[block]
                # A plain session with the prover as its client answers at `prover.header`.
                answer = await Session(self.prover, self.name).ask(path, *arguments)
        # The query "election" returns the election's description, if one has this name.
        if path == "election" and answer and self._uuid not in ("", answer["uuid"]):
            problem = f"the node's election {self.name} is {answer['uuid']}, but yours is {self._uuid}"
            raise Refused("other-election", f"{problem}; use another node (--rpc), and tell the trustees")
        return answer


@asynccontextmanager
async def pinned_session(client: RpcClient, name: str, pin: str, wallet: Path) -> AsyncIterator[PinnedSession]:
    """Yield a session for a pin `UUID-CHAIN`, in which either part may be empty.

    The folder `wallet` supplies any *resets* that the user has accepted: changes of validators without a vote.
    """
    uuid, _, chain_digits = pin.partition("-")
    if not chain_digits:
        yield PinnedSession(client, name, uuid, prover=None)
        return
    # A prefix can stand for the fingerprint here, since `_OneChain` does the comparing.
    prover = ProvenClient(client.url, _OneChain(wallet, chain_digits), bytes.fromhex(chain_digits), warn=lambda _: None)
    async with prover:
        yield PinnedSession(client, name, uuid, prover)
