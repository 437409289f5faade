"""Searches of history on a fork, which join the remote node's results up to the fork block with the local ones.

The module `forwarding` calls them. The `ots_*` methods are those of the block explorer Otterscan. Their pages list
transactions newest first: "firstPage" means that there are no newer ones, and "lastPage" that there are no older ones.
"""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from raclette.rpc.errors import RpcError
from raclette.rpc.logs import Search
from raclette.rpc.parameter_types import BlockRef
from raclette.rpc.render import hex_data

# Error codes with which providers refuse a method that they lack.
_UNSUPPORTED = (-32600, -32601, -32004)
_PAGE_LISTS = ("txs", "receipts")


def ranges_newest_first(query: Search, first: int, last: int) -> Iterator[Search]:
    """Split a search into ranges, the newest first. Their length doubles, since providers refuse long ones."""
    length = 1
    while last >= first:
        yield query._replace(first=BlockRef(number=max(first, last - length + 1)), last=BlockRef(number=last))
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

    async def calls(self, raw_filter: dict[str, Any], query: Any, first: int, last: int) -> Any:
        """Answer `trace_filter` for the blocks `first` to `last`, where `first` is at most the fork block.

        `query` is the parsed `raw_filter`: skip `query.after` results, then return up to `query.most`. That window
        applies to the joined list, so each chain is asked for its results from the start.
        """
        end = None if query.most is None else query.after + query.most
        remote_filter = {name: value for name, value in raw_filter.items() if name not in ("after", "count")}
        remote_filter |= {"fromBlock": hex(first), "toBlock": hex(min(last, self.fork_block))}
        result = await self.remote([remote_filter if end is None else remote_filter | {"count": end}]) or []
        if last > self.fork_block and (end is None or len(result) < end):
            result += await self.local([query._replace(first=BlockRef(number=self.fork_block + 1), after=0, most=end)])
        return result[query.after : end]

    async def before(self, address: bytes, number: int, size: int) -> Any:
        """Answer `ots_searchTransactionsBefore`: `size` transactions before block `number` (0: the newest ones)."""
        page = await self.local([address, number, size])
        if not page["lastPage"]:
            return page
        missing, first_local = size - len(page["txs"]), self.fork_block + 1
        # Ask for one transaction even if the page is full, to learn whether it is the last page.
        older = await self._if_supported([hex_data(address), min(number or first_local, first_local), max(1, missing)])
        if older is None:
            return page
        if missing <= 0:
            return page | {"lastPage": not older["txs"]}
        return page | {name: page[name] + (older[name] or []) for name in _PAGE_LISTS} | {"lastPage": older["lastPage"]}

    async def after(self, address: bytes, number: int, size: int) -> Any:
        """Answer `ots_searchTransactionsAfter`: a page of `size` transactions after block `number`."""
        page = await self._if_supported([hex_data(address), number, size]) if number < self.fork_block else None
        if page is None:
            return await self.local([address, number, size])
        # The remote chain may have grown since the fork. Drop those transactions, which are at the start of the page.
        after_fork = sum(int(one["blockNumber"], 16) > self.fork_block for one in page["txs"] or ())
        page |= {name: (page[name] or [])[after_fork:] for name in _PAGE_LISTS}
        if not after_fork and not page["firstPage"]:
            return page
        missing = size - len(page["txs"])
        newer = await self.local([address, self.fork_block, max(1, missing)])
        if missing <= 0:
            return page | {"firstPage": not newer["txs"]}
        return page | {name: newer[name] + page[name] for name in _PAGE_LISTS} | {"firstPage": newer["firstPage"]}

    async def transaction(self, address: bytes, *nonce: int) -> Any:
        """Answer `ots_getTransactionBySenderAndNonce` with a hash, or `ots_getContractCreator` with an object.

        Only the first of these methods passes a `nonce`.
        """
        result = await self.local([address, *nonce])
        if result is not None:
            return result
        result = await self._if_supported([hex_data(address), *nonce])
        return result if result and await self.is_shared(result if nonce else result["hash"]) else None

    async def _if_supported(self, values: Sequence[Any]) -> Any:
        """Return the remote result, or None if the node lacks the method: most providers have no `ots_*`."""
        try:
            return await self.remote(values)
        except RpcError as error:
            if error.code in _UNSUPPORTED:
                return None
            raise
