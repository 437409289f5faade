"""Log filters and log search, which skips blocks by the address index and bloom filters. Source: geth's eth/filters.

`search` answers `eth_getLogs` in two steps. `_candidate_headers` cheaply rules out blocks, by the index from addresses
to blocks or by each header's bloom filter. `FoundLogs` then reads the receipts of the rest and tests each log exactly.
Polling filters and subscriptions share `LogCriteria` and the parsers at the end.

`context.view` reads the chain; blocks below `view.first` are pruned. Searches share the event loop with consensus, so
they yield to it after each *turn*, a short stretch of work.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from itertools import chain
from typing import Any, NamedTuple

import orjson

from raclette.chain.block import Block
from raclette.chain.header import ZERO_BLOOM, Header
from raclette.chain.ledger import Transaction
from raclette.chain.receipt import TOPICS_MAX, Log, Receipt, may_have
from raclette.node.block_reads import require_kept
from raclette.node.view import SkimsHeaders
from raclette.rpc.encoding import encode_to_keep
from raclette.rpc.errors import LIMIT_EXCEEDED, RESPONSE_TOO_LARGE, RpcError, invalid_parameters, server_error
from raclette.rpc.index_queries import blocks_mentioning, index_of
from raclette.rpc.lookup import Lookup, first_reorganisable, has_contracts, on_branch, require_header
from raclette.rpc.parameter_types import (
    LATEST,
    BlockRef,
    Kind,
    read_address,
    read_block,
    read_hash,
    read_list,
    read_object,
)
from raclette.rpc.render import gas_used, log_json, receipt_text
from raclette.rpc.table import Context

# A receipt with up to this many logs is encoded on the event loop, not in a thread: half a millisecond's work.
LOGS_IN_PLACE_MAX = 100
# Most addresses, and alternatives for a topic, in one filter (as in geth).
CHOICES_MAX = 1_000
# Most addresses and topics in all installed filters together, and separately in all subscriptions. Each takes about 200
# bytes.
CHOICES_KEPT_MAX = 800_000
# It takes this many clients to exhaust a total limit: each may use 1 / CLIENTS_MIN of it.
CLIENTS_MIN = 4
# Alternatives tested against a block's bloom filter between two yields: less than half a millisecond.
CHOICES_PER_TURN = 100
# Bloom filters tested between two yields: half a millisecond if no block has logs.
BLOCKS_PER_TURN = 64


class LogCriteria(NamedTuple):
    """A log filter: accepted addresses and accepted topics per position. An empty set matches anything.

    The topics ({A, B}, {}, {C}) match a log whose first topic is A or B and whose third is C. The members of one set
    are *alternatives*; the members of all sets together are the filter's *choices*.
    """

    addresses: frozenset[bytes] = frozenset()
    topics: tuple[frozenset[bytes], ...] = ()

    def may_be_in(self, bloom: bytes) -> bool:
        """Return whether a block with this bloom filter may contain a match."""
        constraints = filter(None, (self.addresses, *self.topics))
        return bloom != ZERO_BLOOM and all(
            any(may_have(bloom, each) for each in alternatives) for alternatives in constraints
        )

    @property
    def choices(self) -> int:
        """Number of addresses and topics in the filter."""
        return len(self.addresses) + sum(map(len, self.topics))

    async def may_be_in_async(self, bloom: bytes) -> bool:
        """Compute `may_be_in`, yielding in between for large filters."""
        if self.choices <= CHOICES_PER_TURN or bloom == ZERO_BLOOM:
            return self.may_be_in(bloom)
        for alternatives in filter(None, (self.addresses, *self.topics)):
            for tested, entry in enumerate(alternatives, 1):
                if may_have(bloom, entry):
                    break
                if tested % CHOICES_PER_TURN == 0:
                    await asyncio.sleep(0)
            else:  # none of these alternatives is in the block
                return False
        return True

    def has(self, log: Log) -> bool:
        """Return whether the log matches."""
        if self.addresses and log.address not in self.addresses:
            return False
        if len(self.topics) > len(log.topics):  # even a wildcard needs a topic at its position
            return False
        return all(
            not alternatives or topic in alternatives
            for alternatives, topic in zip(self.topics, log.topics, strict=False)
        )


def check_room(installed: Iterable[tuple[str, LogCriteria]], client: str, new: LogCriteria) -> None:
    """Raise RpcError if `new` exceeds the client's or the total limit. `installed` lists (client, filter) pairs."""
    own = total = new.choices
    for other, wanted in installed:
        total += wanted.choices
        own += wanted.choices if other == client else 0
    if total > CHOICES_KEPT_MAX:
        raise RpcError(
            LIMIT_EXCEEDED,
            f"limit exceeded: the log filters of all clients may name at most {CHOICES_KEPT_MAX} addresses and topics "
            "in all; name fewer, or try again later",
        )
    limit = max(CHOICES_KEPT_MAX // CLIENTS_MIN, CHOICES_MAX)
    if own > limit:
        raise RpcError(
            LIMIT_EXCEEDED,
            f"limit exceeded: log filters may name at most {limit} addresses and topics for a client; name fewer, or "
            "remove your unused filters or subscriptions",
        )


class Search(NamedTuple):
    """A query for the `wanted` logs in the blocks from `first` to `last`, or in the single block `block_hash`."""

    wanted: LogCriteria
    first: BlockRef = LATEST
    last: BlockRef = LATEST
    block_hash: bytes | None = None

    def has(self, header: Header) -> bool:
        """Return whether the block is within the range. An end without a number, such as `latest`, sets no limit."""
        first, last = self.first.number, self.last.number
        return (first is None or first <= header.number) and (last is None or header.number <= last)


def matches(
    block: Block, receipts: Sequence[Receipt], is_wanted: Callable[[Log], bool], *, removed: bool = False
) -> Iterator[tuple[Log, dict[str, Any]]]:
    """Yield the block's matching logs with their JSON."""
    log_index = 0
    for index, receipt in enumerate(receipts):
        for log in receipt.logs:
            if is_wanted(log):
                yield log, log_json(log, log_index, block, index, removed=removed)
            log_index += 1


class FoundLogs:
    """A collector of matching logs as JSON, in `logs`, up to the size limit of a response."""

    def __init__(self, context: Context, wanted: LogCriteria) -> None:
        self.logs: list[orjson.Fragment] = []  # encoded JSON, which orjson embeds unchanged
        self._context, self._wanted = context, wanted
        self._bytes_left = context.limits.response_bytes_max

    async def add(self, header: Header | None, *, removed: bool = False) -> None:
        """Add a block's matching logs, yielding in between. Raises RpcError if the response gets too large.

        None and blocks that the node lacks add nothing. `removed` marks the logs as undone by a reorganisation.
        """
        await asyncio.sleep(0)
        view = self._context.view
        block = view.block(header.hash) if header and await self._wanted.may_be_in_async(header.logs_bloom) else None
        if block is None:
            return
        receipts = await self._context.lookup.receipts(view, block)
        for _, json in matches(block, receipts, self._wanted.has, removed=removed):
            text = encode_to_keep(json)  # `orjson.dumps` without its spare buffer space
            self._bytes_left -= len(text) + len(",")
            if self._bytes_left < 0:
                raise RpcError(RESPONSE_TOO_LARGE, "response too large")
            self.logs.append(orjson.Fragment(text))
            await asyncio.sleep(0)


async def search(context: Context, query: Search) -> list[orjson.Fragment]:
    """Return the JSON of all matching logs, oldest first. Raises RpcError."""
    view, findings = context.view, FoundLogs(context, query.wanted)
    if query.block_hash is not None:
        header = view.header(query.block_hash)
        if header is None:
            raise server_error("unknown block")
        await findings.add(header)
        return findings.logs
    first, last = _resolve_range(context, query)
    require_kept(view.first, first, last)  # raises Pruned if the node lacks a block of the range
    async for header in _candidate_headers(context, query.wanted, first, last):
        try:
            await findings.add(header)
        except RpcError as error:
            if error.code != RESPONSE_TOO_LARGE or header.number == first:  # no shorter range helps with these
                raise
            # Infura's wording, by which indexers split a range.
            advice = f"Try with this block range [{first:#x}, {header.number - 1:#x}]"
            raise RpcError(RESPONSE_TOO_LARGE, f"response too large. {advice}") from None
    return findings.logs


def _indexes_logs(ledger: object) -> bool:
    """Return whether the address index has the emitters of the ledger's logs. That is known only of `evm`."""
    if not has_contracts(ledger):
        return False
    from raclette.ledgers.evm.ledger import Evm  # other chains do not load it

    return isinstance(ledger, Evm)


async def _candidate_headers(context: Context, wanted: LogCriteria, first: int, last: int) -> AsyncIterator[Header]:
    """Yield the headers in the range that may have matching logs, oldest first.

    The range has up to three parts:

    1. If the range is long and the filter names addresses, the address index selects among the indexed blocks.
    2. The other blocks below `recent_from` are scanned, by their bloom filters alone if the view supports that.
    3. From `recent_from` on, a reorganisation may replace blocks. These headers are read first, to stay on one branch.

    Raises RpcError if parts 2 and 3 together exceed the range limit.
    """
    view, index = context.view, index_of(context) if wanted.addresses else None
    recent_from = first_reorganisable(view, first, last)
    remaining = on_branch(view, recent_from, last)  # part 3; reads the headers now, before any yield
    # Use the index if the range is too long to be scanned, or takes more than a turn for each address. Scanning a
    # shorter one is faster than an index seek for each address.
    is_long = last - first > min(context.limits.log_blocks_max, BLOCKS_PER_TURN * len(wanted.addresses))
    if index is not None and is_long and _indexes_logs(view.ledger):
        first_unindexed = max(first, min(recent_from, index.reached + 1))  # `reached` is the last indexed block
        check_range(context, first_unindexed, last)
        async for number in blocks_mentioning(index.reader, wanted.addresses, first, first_unindexed - 1):
            if (found := view.canonical(number)) is not None:
                yield found
        require_kept(view.first, first, last)  # pruning may have deleted rows meanwhile
        first = first_unindexed
    check_range(context, first, last)
    if isinstance(view, SkimsHeaders):  # part 2
        # `headers_with(start, count, test)` cannot yield to the event loop. So for a large filter it only skips blocks
        # without logs, and `FoundLogs.add` tests the bloom filter.
        is_wanted = wanted.may_be_in if wanted.choices <= CHOICES_PER_TURN else _has_logs
        for start in range(first, recent_from, BLOCKS_PER_TURN):
            await asyncio.sleep(0)
            for header in view.headers_with(start, min(BLOCKS_PER_TURN, recent_from - start), is_wanted):
                yield header
    else:
        remaining = chain(on_branch(view, first, recent_from - 1), remaining)
    for header in remaining:
        yield header


def check_range(context: Context, first: int, last: int) -> None:
    """Raise RpcError if the range has too many blocks to scan.

    Wording and measure (`last` - `first`) are those of BNB Smart Chain's node: indexers retry with exactly that range.
    """
    if last - first > context.limits.log_blocks_max:
        limit = context.limits.log_blocks_max
        raise invalid_parameters(f"exceed maximum block range: {limit} (max_log_blocks under [rpc] in node.toml)")


def _has_logs(bloom: bytes) -> bool:
    return bloom != ZERO_BLOOM


def check_order(query: Search) -> None:
    """Raise RpcError if the range ends before it begins."""
    first, last = query.first.number, query.last.number
    if first is not None and last is not None and first > last:
        raise invalid_parameters("invalid block range params")


def _resolve_range(context: Context, query: Search) -> tuple[int, int]:
    """Return the validated numbers of the first and last block."""
    view, first, last = context.view, query.first, query.last
    check_order(query)
    if last.number is not None and last.number > view.head.number:
        raise invalid_parameters("block range extends beyond current head block")
    start = require_header(view, first).number if first.number is None else first.number
    end = require_header(view, last).number
    if start > end:
        raise invalid_parameters("invalid block range params")
    return start, end


async def encode_receipt(
    lookup: Lookup, transaction: Transaction, block: Block, receipts: Sequence[Receipt], index: int, logs_before: int
) -> bytes:
    """Encode the receipt at `index`, in a thread if it has many logs. Its first log is number `logs_before`."""
    receipt = receipts[index]

    def encode() -> bytes:
        numbered = enumerate(receipt.logs, logs_before)
        logs = ",".join([orjson.dumps(log_json(log, log_index, block, index)).decode() for log_index, log in numbered])
        return receipt_text(transaction, receipt, block.header, index, gas_used(receipts, index), logs)

    if len(receipt.logs) > LOGS_IN_PLACE_MAX:
        return await lookup.run_in_helper(encode)
    await asyncio.sleep(0)
    return encode()


# Parsing of requests


def read_wanted(value: Any) -> LogCriteria:
    """Parse `address` (one or several) and `topics`. Raises ValueError."""
    value = read_object(value, ("address", "topics"))
    topics = value.get("topics") or []
    if not isinstance(topics, list) or len(topics) > TOPICS_MAX:
        raise ValueError(f"topics: not an array of at most {TOPICS_MAX}")
    return LogCriteria(
        _read_alternatives(value.get("address"), read_address, "address"),
        tuple(_read_alternatives(topic, read_hash, "topics") for topic in topics),
    )


def _read_alternatives(value: Any, read: Any, name: str) -> frozenset[bytes]:
    """Parse one value or a list with the function `read`. Null, even in a list, gives the empty set: a wildcard."""
    if value is None:
        return frozenset()
    values = value if isinstance(value, list) else [value]
    if None in values:
        return frozenset()
    try:
        return frozenset(read_list(read, CHOICES_MAX)(values))
    except ValueError as error:
        raise ValueError(f"{name}: {error}") from None


def read_search(value: Any) -> Search:
    """Parse a log filter with `fromBlock` and `toBlock`, or `blockHash`. Raises ValueError."""
    wanted = read_wanted(value)
    names = ("fromBlock", "toBlock", "blockHash")
    first, last, block_hash = map(read_object(value, names).get, names)
    if block_hash is None:
        return Search(wanted, _read_range_end(first, "fromBlock"), _read_range_end(last, "toBlock"))
    if first is not None or last is not None:
        raise ValueError("cannot specify both BlockHash and FromBlock/ToBlock, choose one or the other")
    return Search(wanted, block_hash=read_hash(block_hash))


def _read_range_end(value: Any, name: str) -> BlockRef:
    if value is None:
        return LATEST
    ref = read_block(value) if isinstance(value, str) else None
    if ref is None or ref.hash is not None:
        raise ValueError(f"{name}: not a number or tag")
    return ref


# The type of an RPC parameter: its name, description, parser and example.
SEARCH = Kind(
    "search",
    "An object with `address` (one or several), `topics` (per position one, several, or null for any), and "
    "`fromBlock` and `toBlock` (`latest` by default) or `blockHash`; all optional.",
    read_search,
    {"address": "0x" + "11" * 20, "topics": ["0x" + "c1" * 32], "fromBlock": "earliest"},
)
