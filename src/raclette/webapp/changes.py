"""Change detection for the wallet page: it polls `page_digest`, and fetches its data again only if that changes.

Most blocks do not concern a given visitor. So instead of the head's hash, the digest hashes what the page depends on:
the node's health, the account, its newest transaction and the running elections. It is only compared for equality, so
any value with a stable `repr` can be added to it.

`query_head` runs a named ledger query on the newest state. The query "tally" describes an election:

- "phase" is its stage, and "final" says that it has ended; this is unrelated to a block's finality.
- "enrolled" and "cast" count its voters and ballots.
- "secret" says that votes are *sealed*: hidden until each voter reveals them.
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
        self._cached_head = b""  # hash of the head for which `_tallies` was read; empty before the first read
        self._tallies: list[dict[str, Any]] = []
        self._lock = asyncio.Lock()  # concurrent requests wait for one refresh of `_tallies`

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
            takes_public_votes = tally["phase"] == "voting" and not tally["secret"]
            ballot = query_head(context, "ballot", tally["id"], address) if takes_public_votes else None
            # A non-voter has no ballot record. A voter's has the standing "enrolled" until the vote is cast.
            may_vote = ballot is not None and ballot["standing"] == "enrolled"
            if may_vote and has_treasury(context):
                may_vote = not (query_head(context, "earlier_ballot", tally["id"], address) or {}).get("voted")
            elections.append({"id": tally["id"], "mayVote": may_vote})
        return elections

    async def digest(self, context: Context, address: bytes, with_tallies: bool) -> str:
        """Return a text that changes with the account, its transactions and the elections, but not with each block."""
        # The page sets `with_tallies` while it shows votes or the treasury; their figures then count as changes too.
        view = context.view
        host = context.backend.host_info()  # read only once: it is costly, and every open page polls this method
        horizon = context.horizon(host)  # what the node knows about blocks beyond its head
        facts = [
            self._genesis_hash,  # changes if the server is given another chain
            is_ready(context, host),  # the node has started and is not syncing
            horizon.is_behind,
            horizon.doubt,  # why the node cannot tell whether it is up to date
            condition_of(host),  # the name of its worst health problem, or None
            context.is_halted(host),
            query_head(context, "balance", address),
            query_head(context, "nonce", address),
        ]
        if permissions_of(view.ledger) is not None:
            facts.append(query_head(context, PERMISSIONS, hex_data(address)))
        if has_treasury(context):  # a community's chain, with members and common funds
            member = query_head(context, "member", address)
            # A recovery (the account's move to a new key) becomes due by time alone, without any change of the state.
            # Without a recovery, this is constantly True.
            is_due = (member["recovery"] or {}).get("due", 0) <= time.time()
            facts += [member, is_due, with_tallies and query_head(context, "treasury")]
        with suppress(RpcError):  # the address index is disabled or still being built, so the page has no history
            # The index lists an account's transactions by `Place` (block number, position): those that it SENT, and
            # those that involve it otherwise (MET). The newest row is enough to detect a new one. If that row is left
            # over from a reorganisation, the page merely reloads needlessly.
            index = await up_to_date(context)
            start, end = Place(view.first, 0), Place(view.head.number + 1, 0)  # all blocks that are not pruned
            newest_row = next(places(index, (SENT, MET), address, start, end, newest=True), None)
            header = newest_row and header_at(context, newest_row.number)
            # Track the heights of Ethereum's tags "safe" and "finalized" only until they reach the transaction's block.
            # The page thus sees it confirmed, but does not reload for every later block.
            capped_heights = header and [min(header.number, tagged.number) for tagged in (view.safe, view.finalized)]
            facts.append(header and (header.hash, capped_heights))
        tally_fields = ("id", "phase", "cast", "enrolled") if with_tallies else ("id", "phase")
        facts += [tally[name] for tally in await self._unfinished_tallies(context) for name in tally_fields]
        return sha256(repr(facts).encode())[:_DIGEST_BYTES].hex()
