"""Ledger exam (conformance test): blocks match their headers and respect the chain's limits exactly.

The checks run the *ledger*, the application that executes transactions, inside a real `Chain`. `make_setup` sets up a
genesis whose child can hold the valid sample transactions. `claim` raises unless its condition holds. `suite` runs the
checks in BLOCK_CHECKS; it prints a check's name as its title, and its docstring as advice to the ledger's author if it
fails.
"""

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
from raclette.exams.ledger.undo import ChainSetup, make_setup
from raclette.primitives.errors import InvalidBlock
from raclette.store.memory import MemoryStore


def _a_block_must_match_its_header(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Compare every root, price and total in the header with the result of execution."""
    setup = make_setup(make_ledger, samples.alloc, samples.context)
    if not _fits_first_block(setup, samples):
        return
    block = _build_block(setup, samples, ChainLimits())
    claim(block.transactions == tuple(samples.valid), "a chain makes the block that the samples are for")
    validator = _open_validator(setup, ChainLimits())
    claim(_is_valid(validator, block), "a block built by one node is valid at another")
    for name, wrong_value in _wrong_fields(block.header):
        tampered = Block(replace(block.header, **{name: wrong_value}), block.transactions)
        claim(not _is_valid(validator, tampered), f"a header with a wrong {name} is refused")
    *others, last = block.transactions
    for body in (tuple(others), (*others, last, last), (*others, last, samples.invalid[0])):
        claim(not _is_valid(validator, Block(block.header, body)), "a body that does not match its header is refused")
        header = replace(block.header, transactions_root=ordered_root(body))
        claim(
            not _is_valid(validator, Block(header, body)),
            "a changed body is refused, also with a matching transactions root",
        )


def _wrong_fields(header: Header) -> Iterator[tuple[str, Any]]:
    """Yield (field, wrong value) for each header field that the chain checks; consensus checks the others."""
    # `later` is the number of optional trailing fields that the header has.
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
    setup = make_setup(make_ledger, samples.alloc, samples.context)
    if not _fits_first_block(setup, samples):
        return
    full_block = _build_block(setup, samples, ChainLimits())
    sizes = list(accumulate(map(len, samples.valid)))
    # Each entry is (limits, number of samples that fit).
    limits = [(ChainLimits(transactions_max=count), count) for count in range(1, len(sizes) + 1)]
    limits += [(ChainLimits(bytes_max=size), count) for count, size in enumerate(sizes, 1)]
    limits += [(ChainLimits(bytes_max=size - 1), count) for count, size in enumerate(sizes)]
    for limit, count in limits:
        block = _build_block(setup, samples, limit)
        claim(len(block.transactions) == count, "a block has as many transactions, and bytes, as the chain allows")
        validator = _open_validator(setup, limit)
        claim(_is_valid(validator, block), "a block at the limits is valid")
        claim(_is_valid(validator, full_block) == (count == len(sizes)), "a block beyond the limits is invalid")


def _fits_first_block(setup: ChainSetup, samples: LedgerSamples) -> bool:
    """Return whether the child of genesis has the samples' base fee and gas limit; with dynamic fees it may not."""
    genesis = setup.first.header
    return terms_after(setup.make_ledger(), genesis) == (samples.context.base_fee, samples.context.gas_limit)


def _open_validator(setup: ChainSetup, limits: ChainLimits) -> Chain:
    """Open a new chain that only validates: it has no candidate transactions."""
    return setup.open(MemoryStore(), setup.make_ledger(), lambda skip: (), limits)


def _build_block(setup: ChainSetup, samples: LedgerSamples, limits: ChainLimits) -> Block:
    """Build a block from the valid samples."""
    context, ledger = samples.context, setup.make_ledger()
    # The lambda stands in for a mempool. It ignores `skip`, the hashes to leave out.
    chain = setup.open(MemoryStore(), ledger, lambda skip: map(ledger.decode, samples.valid), limits)
    # `Plan` stands in for a consensus engine's choices for the header.
    return chain.build(chain.head, Plan(context.timestamp, beneficiary=context.beneficiary))


def _is_valid(chain: Chain, block: Block) -> bool:
    try:
        chain.examine(block)  # validates the block without storing it
    except InvalidBlock:
        return False
    return True


BLOCK_CHECKS: tuple[Callable[[MakeLedger, LedgerSamples], None], ...] = (
    _a_block_must_match_its_header,
    _blocks_are_filled_to_the_size_limits,
)
