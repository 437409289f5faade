"""Log filters and log search, which skips blocks by the address index and bloom filters. Source: geth's eth/filters."""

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
from raclette.rpc.lookup import Lookup, has_contracts, movable_from, on_branch, require_header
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

# Logs of a receipt that are encoded in place: half a millisecond's work.
LOGS_IN_PLACE_MAX = 100
# Most addresses, and alternatives for a topic, in one filter (as in geth).
CHOICES_MAX = 1_000
# The same of all filters together, and of all subscriptions, at some 200 bytes. A client has a quarter of that at most.
CHOICES_KEPT_MAX = 800_000
CLIENTS_MIN = 4
# Alternatives tested against a block's bloom filter between two yields: less than half a millisecond.
CHOICES_PER_TURN = 100
# Bloom filters tested between two yields: half a millisecond if no block has logs.
BLOCKS_PER_TURN = 64


class LogCriteria(NamedTuple):
    """A log filter: accepted addresses and accepted topics per position. An empty set matches anything."""

    addresses: frozenset[bytes] = frozenset()
    topics: tuple[frozenset[bytes], ...] = ()

    def may_be_in(self, bloom: bytes) -> bool:
        """Return whether a block with this bloom filter may contain a match."""
        choices = filter(None, (self.addresses, *self.topics))
        return bloom != ZERO_BLOOM and all(any(may_have(bloom, each) for each in choice) for choice in choices)

    @property
    def choices(self) -> int:
        """Number of addresses and topics in the filter."""
        return len(self.addresses) + sum(map(len, self.topics))

    async def is_hinted_at(self, bloom: bytes) -> bool:
        """Compute `may_be_in`, yielding in between for large filters."""
        if self.choices <= CHOICES_PER_TURN or bloom == ZERO_BLOOM:
            return self.may_be_in(bloom)
        for choice in filter(None, (self.addresses, *self.topics)):
            for place, entry in enumerate(choice, 1):
                if may_have(bloom, entry):
                    break
                if place % CHOICES_PER_TURN == 0:
                    await asyncio.sleep(0)
            else:
                return False
        return True

    def has(self, log: Log) -> bool:
        """Return whether the log matches."""
        if self.addresses and log.address not in self.addresses:
            return False
        if len(self.topics) > len(log.topics):
            return False
        return all(not choice or topic in choice for choice, topic in zip(self.topics, log.topics, strict=False))


def check_room(kept: Iterable[tuple[str, LogCriteria]], client: str, new: LogCriteria) -> None:
    """Raise RpcError if `new` exceeds the client's or the total limit. `kept` lists (client, filter) pairs."""
    own = total = new.choices
    for other, wanted in kept:
        total += wanted.choices
        own += wanted.choices if other == client else 0
    if total > CHOICES_KEPT_MAX:
        raise RpcError(LIMIT_EXCEEDED, f"limit exceeded: {CHOICES_KEPT_MAX} addresses and topics in all")
    most = max(CHOICES_KEPT_MAX // CLIENTS_MIN, CHOICES_MAX)
    if own > most:
        raise RpcError(LIMIT_EXCEEDED, f"limit exceeded: {most} addresses and topics for a client")


class Search(NamedTuple):
    """Logs of the blocks from `first` to `last`, or of one."""

    wanted: LogCriteria
    first: BlockRef = LATEST
    last: BlockRef = LATEST
    block_hash: bytes | None = None

    def has(self, header: Header) -> bool:
        """Return whether the block is within the range."""
        first, last = self.first.number, self.last.number
        return (first is None or first <= header.number) and (last is None or header.number <= last)


def matches(
    block: Block, receipts: Sequence[Receipt], is_wanted: Callable[[Log], bool], *, removed: bool = False
) -> Iterator[tuple[Log, dict[str, Any]]]:
    """Yield the block's matching logs with their JSON."""
    place = 0
    for index, receipt in enumerate(receipts):
        for log in receipt.logs:
            if is_wanted(log):
                yield log, log_json(log, place, block, index, removed=removed)
            place += 1


class FoundLogs:
    """JSON of the logs found so far, in `logs`: no more than fits into an answer."""

    def __init__(self, context: Context, wanted: LogCriteria) -> None:
        self.logs: list[orjson.Fragment] = []
        self._context, self._wanted = context, wanted
        self._room = context.limits.response_bytes_max

    async def add(self, header: Header | None, *, removed: bool = False) -> None:
        """Add a block's matching logs, yielding in between. Raises RpcError if the response gets too large."""
        await asyncio.sleep(0)
        view = self._context.view
        block = view.block(header.hash) if header and await self._wanted.is_hinted_at(header.logs_bloom) else None
        if block is None:
            return
        receipts = await self._context.lookup.receipts(view, block)
        for _, json in matches(block, receipts, self._wanted.has, removed=removed):
            text = encode_to_keep(json)
            self._room -= len(text) + len(",")
            if self._room < 0:
                raise RpcError(RESPONSE_TOO_LARGE, "response too large")
            self.logs.append(orjson.Fragment(text))
            await asyncio.sleep(0)


async def search(context: Context, what: Search) -> list[orjson.Fragment]:
    """Return the JSON of all matching logs, oldest first. Raises RpcError."""
    view, findings = context.view, FoundLogs(context, what.wanted)
    if what.block_hash is not None:
        header = view.header(what.block_hash)
        if header is None:
            raise server_error("unknown block")
        await findings.add(header)
        return findings.logs
    first, last = _ends(context, what)
    require_kept(view.first, first, last)
    async for header in _candidates(context, what.wanted, first, last):
        try:
            await findings.add(header)
        except RpcError as error:
            if error.code != RESPONSE_TOO_LARGE or header.number == first:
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


async def _candidates(context: Context, wanted: LogCriteria, first: int, last: int) -> AsyncIterator[Header]:
    """Yield the headers in the range that may have wanted logs. Raises RpcError if too many need a look."""
    view, index = context.view, index_of(context) if wanted.addresses else None
    middle = movable_from(view, first, last)
    newest = on_branch(view, middle, last)
    # A short range takes less time than a seek per address.
    is_long = last - first > min(context.limits.log_blocks_max, BLOCKS_PER_TURN * len(wanted.addresses))
    if index is not None and is_long and _indexes_logs(view.ledger):
        unindexed = max(first, min(middle, index.reached + 1))
        check_range(context, unindexed, last)
        async for number in blocks_mentioning(index.reader, wanted.addresses, first, unindexed - 1):
            if (found := view.canonical(number)) is not None:
                yield found
        require_kept(view.first, first, last)  # pruning may have deleted rows meanwhile
        first = unindexed
    check_range(context, first, last)
    if isinstance(view, SkimsHeaders):
        is_wanted = wanted.may_be_in if wanted.choices <= CHOICES_PER_TURN else _is_filled
        for start in range(first, middle, BLOCKS_PER_TURN):
            await asyncio.sleep(0)
            for header in view.headers_with(start, min(BLOCKS_PER_TURN, middle - start), is_wanted):
                yield header
    else:
        newest = chain(on_branch(view, first, middle - 1), newest)
    for header in newest:
        yield header


def check_range(context: Context, first: int, last: int) -> None:
    """Raise RpcError if the blocks are too many to look at each.

    Wording and measure (`last` - `first`) are those of BNB Smart Chain's node: indexers retry with exactly that range.
    """
    if last - first > context.limits.log_blocks_max:
        most = context.limits.log_blocks_max
        raise invalid_parameters(f"exceed maximum block range: {most} (max_log_blocks under [rpc] in node.toml)")


def _is_filled(bloom: bytes) -> bool:
    return bloom != ZERO_BLOOM


def check_order(what: Search) -> None:
    """Raise RpcError if the range ends before it begins."""
    first, last = what.first.number, what.last.number
    if first is not None and last is not None and first > last:
        raise invalid_parameters("invalid block range params")


def _ends(context: Context, what: Search) -> tuple[int, int]:
    """Return the validated numbers of the first and last block."""
    view, first, last = context.view, what.first, what.last
    check_order(what)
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
        places = enumerate(receipt.logs, logs_before)
        logs = ",".join([orjson.dumps(log_json(log, place, block, index)).decode() for place, log in places])
        return receipt_text(transaction, receipt, block.header, index, gas_used(receipts, index), logs)

    if len(receipt.logs) > LOGS_IN_PLACE_MAX:
        return await lookup.elsewhere(encode)
    await asyncio.sleep(0)
    return encode()


# Reading


def read_wanted(value: Any) -> LogCriteria:
    """Parse `address` (one or several) and `topics`. Raises ValueError."""
    value = read_object(value, ("address", "topics"))
    topics = value.get("topics") or []
    if not isinstance(topics, list) or len(topics) > TOPICS_MAX:
        raise ValueError(f"topics: not an array of at most {TOPICS_MAX}")
    return LogCriteria(
        _read_choice(value.get("address"), read_address, "address"),
        tuple(_read_choice(topic, read_hash, "topics") for topic in topics),
    )


def _read_choice(value: Any, read: Any, name: str) -> frozenset[bytes]:
    """Parse one value, a list, or null for any."""
    if value is None:
        return frozenset()
    several = value if isinstance(value, list) else [value]
    if None in several:
        return frozenset()
    try:
        return frozenset(read_list(read, CHOICES_MAX)(several))
    except ValueError as error:
        raise ValueError(f"{name}: {error}") from None


def read_search(value: Any) -> Search:
    """Parse a log filter with `fromBlock` and `toBlock`, or `blockHash`. Raises ValueError."""
    wanted = read_wanted(value)
    names = ("fromBlock", "toBlock", "blockHash")
    first, last, block_hash = map(read_object(value, names).get, names)
    if block_hash is None:
        return Search(wanted, _read_end(first, "fromBlock"), _read_end(last, "toBlock"))
    if first is not None or last is not None:
        raise ValueError("cannot specify both BlockHash and FromBlock/ToBlock, choose one or the other")
    return Search(wanted, block_hash=read_hash(block_hash))


def _read_end(value: Any, name: str) -> BlockRef:
    if value is None:
        return LATEST
    ref = read_block(value) if isinstance(value, str) else None
    if ref is None or ref.hash is not None:
        raise ValueError(f"{name}: not a number or tag")
    return ref


SEARCH = Kind(
    "search",
    "An object with `address` (one or several), `topics` (per position one, several, or null for any), and "
    "`fromBlock` and `toBlock` (`latest` by default) or `blockHash`; all optional.",
    read_search,
    {"address": "0x" + "11" * 20, "topics": ["0x" + "c1" * 32], "fromBlock": "earliest"},
)
