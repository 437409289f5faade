"""Change detection for the wallet page: it polls `page_digest`, and fetches its data again only if that changes.

The digest also covers the running elections, which `page_ballots` lists. A *tally* is an election's phase and counts.
Votes are either public or *sealed*: hidden until the voter reveals them, which the tally calls `secret`.
"""

import asyncio
import time
from contextlib import suppress
from typing import Any

from raclette.chain.address_index import MET, SENT, Place, places
from raclette.ledgers import capabilities_of
from raclette.ledgers.permissions import PERMISSIONS, permissions_of
from raclette.ledgers.traits import ELECTIONS
from raclette.primitives.hashing import sha256
from raclette.rpc.errors import RpcError
from raclette.rpc.index_queries import up_to_date
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context
from raclette.webapp.activity import condition_of, has_treasury, header_at, is_ready, query_head

_DIGEST_BYTES = 8


class PageChanges:
    """The methods `page_digest` and `page_ballots`. It reads the elections once for each head, for all visitors."""

    def __init__(self, genesis_hash: bytes) -> None:
        self._genesis_hash = genesis_hash
        self._cached_head = b""
        self._tallies: list[dict[str, Any]] = []
        self._lock = asyncio.Lock()

    async def _unfinished_tallies(self, context: Context) -> list[dict[str, Any]]:
        """Return the tallies of the public and sealed elections that have not ended."""
        async with self._lock:
            head = context.view.head.hash
            if head != self._cached_head and ELECTIONS in capabilities_of(context.view.ledger):
                tallies = []
                for name in query_head(context, "elections"):
                    await asyncio.sleep(0)  # lets the node's other tasks run between queries
                    if (tally := query_head(context, "tally", name)) and not tally["final"]:
                        tallies.append(tally)
                self._cached_head, self._tallies = head, tallies
            return self._tallies

    async def ballots(self, context: Context, address: bytes) -> list[dict[str, Any]]:
        """List the elections that have not ended, and whether the account may cast a public ballot in each now."""
        elections = []
        for tally in await self._unfinished_tallies(context):
            await asyncio.sleep(0)
            is_open = tally["phase"] == "voting" and not tally["secret"]
            ballot = query_head(context, "ballot", tally["id"], address) if is_open else None
            elections.append({"id": tally["id"], "mayVote": ballot is not None and ballot["standing"] == "enrolled"})
        return elections

    async def digest(self, context: Context, address: bytes, with_tallies: bool) -> str:
        """Return a text that changes with the account, its transactions and the elections, but not with each block."""
        # The page sets `with_tallies` while it shows votes or the treasury; their figures then count as changes too.
        view, horizon = context.view, context.horizon()
        facts = [
            self._genesis_hash,
            is_ready(context),
            horizon.is_behind,
            horizon.doubt,  # why the node cannot tell whether it is up to date
            condition_of(context),
            context.is_halted(),
            query_head(context, "balance", address),
            query_head(context, "nonce", address),
        ]
        if permissions_of(view.ledger) is not None:
            facts.append(query_head(context, PERMISSIONS, hex_data(address)))
        if has_treasury(context):
            member = query_head(context, "member", address)
            # A recovery (the account's move to a new key) becomes due by time alone, without any change of the state.
            is_due = (member["recovery"] or {}).get("due", 0) <= time.time()
            facts += [member, is_due, with_tallies and query_head(context, "treasury")]
        with suppress(RpcError):  # without an index, the page has no history
            # The account's newest row in the address index is enough to detect a new transaction. If that row is left
            # over from a reorganisation, the page merely reloads needlessly. A `Place` is a position in the chain, and
            # MET rows are transactions that involve the account other than as the sender.
            reader, end = await up_to_date(context), Place(view.head.number + 1, 0)
            newest_row = next(places(reader, (SENT, MET), address, Place(view.first, 0), end, newest=True), None)
            header = newest_row and header_at(context, newest_row.number)
            # The capped heights change until the transaction's block is safe and final, and then stay constant.
            facts.append(
                header and (header.hash, [min(header.number, one.number) for one in (view.safe, view.finalized)])
            )
        tally_fields = ("id", "phase", "cast", "enrolled") if with_tallies else ("id", "phase")
        facts += [tally[name] for tally in await self._unfinished_tallies(context) for name in tally_fields]
        return sha256(repr(facts).encode())[:_DIGEST_BYTES].hex()
