"""Searches of calls and transactions on a fork: the forked node's results up to the fork block, then the local ones."""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from raclette.rpc.errors import RpcError
from raclette.rpc.logs import Search
from raclette.rpc.parameter_types import BlockRef
from raclette.rpc.render import hex_data

# Error codes with which providers refuse a method that they lack.
_UNSUPPORTED = (-32600, -32601, -32004)
_LISTS = ("txs", "receipts")


def ranges_back(what: Search, first: int, last: int) -> Iterator[Search]:
    """Split a search into ranges, the newest first. Their length doubles, since providers refuse long ones."""
    length = 1
    while last >= first:
        yield what._replace(first=BlockRef(number=max(first, last - length + 1)), last=BlockRef(number=last))
        last -= length
        length *= 2


@dataclass(frozen=True)
class Searches:
    """One request's access to both chains. `remote` and `local` run its method and return plain JSON values.

    `remote` takes raw parameters and `local` parsed ones. `is_shared` tells whether a transaction precedes the fork.
    """

    fork_block: int
    remote: Callable[[Sequence[Any]], Awaitable[Any]]
    local: Callable[[Sequence[Any]], Awaitable[Any]]
    is_shared: Callable[[str], Awaitable[bool]]

    async def calls(self, asked: dict[str, Any], what: Any, first: int, last: int) -> Any:
        """Answer `trace_filter` for the blocks `first` to `last`, of which the first precedes the fork."""
        end = None if what.most is None else what.after + what.most
        wanted = {name: value for name, value in asked.items() if name not in ("after", "count")}
        wanted |= {"fromBlock": hex(first), "toBlock": hex(min(last, self.fork_block))}
        found = await self.remote([wanted if end is None else wanted | {"count": end}]) or []
        if last > self.fork_block and (end is None or len(found) < end):
            found += await self.local([what._replace(first=BlockRef(number=self.fork_block + 1), after=0, most=end)])
        return found[what.after : end]

    async def before(self, address: bytes, number: int, size: int) -> Any:
        """Answer `ots_searchTransactionsBefore`."""
        page = await self.local([address, number, size])
        if not page["lastPage"]:
            return page
        missing, border = size - len(page["txs"]), self.fork_block + 1
        older = await self._if_supported([hex_data(address), min(number or border, border), max(1, missing)])
        if older is None:
            return page
        if missing <= 0:
            return page | {"lastPage": not older["txs"]}
        return page | {name: page[name] + (older[name] or []) for name in _LISTS} | {"lastPage": older["lastPage"]}

    async def after(self, address: bytes, number: int, size: int) -> Any:
        """Answer `ots_searchTransactionsAfter`."""
        page = await self._if_supported([hex_data(address), number, size]) if number < self.fork_block else None
        if page is None:
            return await self.local([address, number, size])
        # The newest come first, and the forked chain may have gone on.
        later = sum(int(one["blockNumber"], 16) > self.fork_block for one in page["txs"] or ())
        page |= {name: (page[name] or [])[later:] for name in _LISTS}
        if not later and not page["firstPage"]:
            return page
        missing = size - len(page["txs"])
        newer = await self.local([address, self.fork_block, max(1, missing)])
        if missing <= 0:
            return page | {"firstPage": not newer["txs"]}
        return page | {name: newer[name] + page[name] for name in _LISTS} | {"firstPage": newer["firstPage"]}

    async def transaction(self, address: bytes, *nonce: int) -> Any:
        """Answer `ots_getTransactionBySenderAndNonce` with a hash, or `ots_getContractCreator` with an object."""
        found = await self.local([address, *nonce])
        if found is not None:
            return found
        found = await self._if_supported([hex_data(address), *nonce])
        return found if found and await self.is_shared(found if nonce else found["hash"]) else None

    async def _if_supported(self, values: Sequence[Any]) -> Any:
        """Return the remote result, or None if the node lacks the method: most providers have no `ots_*`."""
        try:
            return await self.remote(values)
        except RpcError as error:
            if error.code in _UNSUPPORTED:
                return None
            raise
