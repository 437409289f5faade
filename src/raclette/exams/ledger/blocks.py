"""Ledger exam: blocks match their headers and respect the chain's limits exactly."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import accumulate
from typing import Any

from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.header import EXTRA_DATA_BYTES_MAX, Header
from raclette.chain.limits import ChainLimits
from raclette.chain.next_block_fees import terms_after
from raclette.chain.roots import ordered_root
from raclette.exams.ledger.equivalence import Plan
from raclette.exams.ledger.samples import LedgerSamples, MakeLedger, claim
from raclette.exams.ledger.undo import ChainSetup, ground_of
from raclette.primitives.errors import InvalidBlock
from raclette.store.memory import MemoryStore


def _a_block_must_match_its_header(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Compare every root, price and total in the header with the result of execution."""
    ground = ground_of(make_ledger, samples.alloc, samples.context)
    if not _is_next(ground, samples):
        return
    block = _build(ground, samples, ChainLimits())
    claim(block.transactions == tuple(samples.valid), "a chain makes the block that the samples are for")
    checker = _open(ground, ChainLimits())
    claim(_is_valid(checker, block), "a block built by one node is valid at another")
    for name, lie in _lies(block.header):
        false = Block(replace(block.header, **{name: lie}), block.transactions)
        claim(not _is_valid(checker, false), f"a header with a wrong {name} is refused")
    *others, last = block.transactions
    for body in (tuple(others), (*others, last, last), (*others, last, samples.invalid[0])):
        claim(not _is_valid(checker, Block(block.header, body)), "a body that does not match its header is refused")
        header = replace(block.header, transactions_root=ordered_root(body))
        claim(
            not _is_valid(checker, Block(header, body)),
            "a changed body is refused, also with a matching transactions root",
        )


def _lies(header: Header) -> Iterator[tuple[str, Any]]:
    """Yield minimal changes to the header fields that the chain checks; the engine checks time, author and seal."""
    for name in ("number", "gas_limit", "gas_used", "base_fee", "blob_gas", "later"):
        value = getattr(header, name)
        yield name, value + 1
        if value:
            yield name, value - 1
    for name in ("state_root", "transactions_root", "receipts_root", "logs_bloom", "uncles_hash"):
        value = getattr(header, name)
        yield name, value[:-1] + bytes((value[-1] ^ 1,))
    yield "extra_data", bytes(EXTRA_DATA_BYTES_MAX + 1)


def _blocks_are_filled_to_the_size_limits(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Count transactions and bytes in the same way when building and when validating a block."""
    ground = ground_of(make_ledger, samples.alloc, samples.context)
    if not _is_next(ground, samples):
        return
    whole = _build(ground, samples, ChainLimits())
    sizes = list(accumulate(map(len, samples.valid)))
    limits = [(ChainLimits(transactions_max=count), count) for count in range(1, len(sizes) + 1)]
    limits += [(ChainLimits(bytes_max=size), count) for count, size in enumerate(sizes, 1)]
    limits += [(ChainLimits(bytes_max=size - 1), count) for count, size in enumerate(sizes)]
    for limit, count in limits:
        block = _build(ground, samples, limit)
        claim(len(block.transactions) == count, "a block has as many transactions, and bytes, as the chain allows")
        checker = _open(ground, limit)
        claim(_is_valid(checker, block), "a block at the limits is valid")
        claim(_is_valid(checker, whole) == (count == len(sizes)), "a block beyond the limits is invalid")


def _is_next(ground: ChainSetup, samples: LedgerSamples) -> bool:
    """Return whether the samples' block can follow the first one; with a dynamic base fee it may not."""
    terms = terms_after(ground.make_ledger(), ground.first.header)
    return terms == (samples.context.base_fee, samples.context.gas_limit)


def _open(ground: ChainSetup, limits: ChainLimits) -> Chain:
    return ground.open(MemoryStore(), ground.make_ledger(), lambda skip: (), limits)


def _build(ground: ChainSetup, samples: LedgerSamples, limits: ChainLimits) -> Block:
    """Build a block from the valid samples."""
    context, ledger = samples.context, ground.make_ledger()
    chain = ground.open(MemoryStore(), ledger, lambda skip: map(ledger.decode, samples.valid), limits)
    return chain.build(chain.head, Plan(context.timestamp, beneficiary=context.beneficiary))


def _is_valid(chain: Chain, block: Block) -> bool:
    try:
        chain.examine(block)
    except InvalidBlock:
        return False
    return True


BLOCKS: tuple[Callable[[MakeLedger, LedgerSamples], None], ...] = (
    _a_block_must_match_its_header,
    _blocks_are_filled_to_the_size_limits,
)
