"""Checks that a node serves the election and the chain that a voter's or trustee's link names (SEC-30).

A link's *pin* is the text `UUID-CHAIN`: the election's UUID, and the first digits of the chain's *fingerprint* (the
hash of block 0). If it names a chain, queries go through a light client (`ProvenClient`). The classes `Pin` and `Pins`
are something else: the wallet's records of trusted chains, which that client consults.

A `Session` runs the ledger's queries about the election `name`. *Trustees* hold the shares of its decryption key.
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
    # A version test: `has_corrections` is None for a node that lacks this query, and its web port lacks proofs too.
    chain = "" if await session.has_corrections() is None else await provable_chain(session.client)
    return f"{uuid}-{chain[:CHAIN_DIGITS]}" if chain else uuid


class _OneChain(Pins):
    """Pins that accept only the chain whose fingerprint begins with `digits`, and leave the wallet unchanged."""

    def __init__(self, wallet: Path, digits: str) -> None:
        super().__init__(wallet)
        self._digits = digits
        self._verified: Pin | None = None

    def expect(self, shown: bytes, given: bytes | None, url: str = "") -> Pin:
        """Return the `Pin` of the fingerprint `shown` by the node, ignoring `given`. Raises OtherChain."""
        if not shown.hex().startswith(self._digits):
            problem = f"the node at {url} is on chain 0x{shown.hex()}, but this election is on 0x{self._digits}…"
            raise OtherChain(f"{problem}; use a node of that chain (--rpc), and tell the trustees")
        return self._verified or self.find(shown) or Pin(shown)  # this session's, else the wallet's, else a new one

    def remember(self, before: Pin, after: Pin, url: str, *, is_given: bool = False) -> None:
        """Keep what the light client has verified in memory, instead of writing it to the wallet."""
        self._verified = after


class PinnedSession(Session):
    """A session that accepts only the election `uuid`, or any if that is empty. A `prover` proves each query."""

    def __init__(self, client: RpcClient, name: str, uuid: str, prover: ProvenClient | None) -> None:
        super().__init__(client, name)
        self._uuid, self.prover = uuid, prover
        self._headers: dict[str, Header] = {}  # the verified headers, by their height in hex
        self._prover_lock = asyncio.Lock()  # `prover.header` selects the block, and must not change during a query

    async def ask(self, path: str, *arguments: Any, block: str = LATEST) -> Any:
        """Run a query. `block` is a tag or the height of an earlier answer. Raises Refused, OtherChain, FalseAnswer."""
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
                answer = await Session(self.prover, self.name).ask(path, *arguments)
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
    prover = ProvenClient(client.url, _OneChain(wallet, chain_digits), bytes.fromhex(chain_digits), warn=lambda _: None)
    async with prover:
        yield PinnedSession(client, name, uuid, prover)
