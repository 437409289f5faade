"""`page_ballotTimes`: when a voter cast each of their ballots in a secret election.

The state has these times only in the election's log of ballots (the paged query `secret_casts`), which is not ordered
by voter. So this module indexes that log in memory.
"""

import asyncio
from dataclasses import dataclass, field
from functools import lru_cache

from raclette.primitives.keys import checksum_address
from raclette.rpc.methods.state import ask_ledger
from raclette.rpc.table import Context

ELECTIONS_KEPT = 16


@dataclass
class _Index:
    """The times of an election's first `length` ballots, by sender."""

    length: int = 0
    times: dict[str, list[int]] = field(default_factory=dict)


class BallotTimes:
    """An index of one chain's final ballots. A call reads only those that are new."""

    def __init__(self) -> None:
        # Returns an election's index, which starts empty. The least recently used index is dropped.
        self._index_of = lru_cache(ELECTIONS_KEPT)(lambda name: _Index())

    async def read(self, context: Context, name: str, address: bytes) -> list[int]:
        """List the block times of an account's final ballots in a secret election, oldest first."""
        state = (await context.lookup.snapshot(context.view, context.view.finalized)).state
        sender = checksum_address(address)
        if ask_ledger(context, "secret_voter", [name, sender], state) is None:
            return []
        index = self._index_of(name)
        while casts := ask_ledger(context, "secret_casts", [name, index.length], state)["entries"]:
            for cast in casts:
                index.times.setdefault(cast["sender"], []).append(cast["time"])
            index.length += len(casts)
            await asyncio.sleep(0)
        return list(index.times.get(sender, ()))
