"""Ledger exam (conformance test): boundary values of balances, nonces and gas.

The checks do not interpret transactions. *Admission* to the mempool and execution implement the same rules, so any
disagreement between them is a bug. Admission returns a *standing*: the sender's next nonce and funds, the transaction's
maximum cost, and in `futile` the reason if it would fail.

`begin` returns a new ledger, its genesis state (`entries`) and the valid samples. `run` executes a block on a copy of a
state; with `strict=False` it skips invalid transactions, as a proposer does. `claim` raises unless its condition holds.
`suite` runs the checks in BOUNDARY_CHECKS; it prints a check's name as its title, and its docstring as advice if it
fails.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import accumulate

from raclette.chain.ledger import Adaptive, BlockContext, Ledger, Standing, Transaction
from raclette.exams.ledger.samples import ExamState, LedgerSamples, MakeLedger, State, begin, claim, run
from raclette.primitives import rlp
from raclette.primitives.errors import ConfigError, DecodeError, Refused
from raclette.primitives.keys import parse_address
from raclette.primitives.rlp import Item


def _admission_and_execution_agree(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Use the same validation function in `admit` and `execute`."""
    ledger, entries, valid = begin(make_ledger, samples)
    candidates = [*valid, *map(ledger.decode, samples.invalid)]
    context, state = samples.context, entries
    # Try every sample on the state after each prefix of the valid ones.
    for count in range(len(valid) + 1):
        if count:
            _, state = run(ledger, samples.context, valid[:count], entries)
            context = replace(samples.context, number=samples.context.number + 1)
        for transaction in candidates:
            _compare_admission_with_execution(ledger, context, transaction, state)


def _compare_admission_with_execution(
    ledger: Ledger, context: BlockContext, transaction: Transaction, entries: State
) -> None:
    """Compare admission on this state with execution in the next block."""
    standing = _standing_if_admitted(ledger, context, transaction, entries)
    execution, after = run(ledger, context, [transaction], entries, strict=False)
    is_executable = (
        standing is not None and standing.next_nonce == transaction.nonce and standing.cost <= standing.funds
    )
    if execution.included != [transaction]:
        # An executable transaction may be left out only if admission has called it futile.
        claim(not is_executable or standing is None or standing.futile is not None, "what is admitted can be executed")
        _, after_empty_block = run(ledger, context, [], entries)
        claim(after == after_empty_block, "what cannot be executed leaves no trace")
    elif execution.receipts[0].succeeded:
        claim(is_executable, "a transaction that succeeds is also admitted, with the next nonce and enough funds")
    supply_growth = ledger.supply(after.items()) - ledger.supply(entries.items())
    claim(supply_growth == context.reward, "supply grows by the reward and by nothing else, also at boundary values")


def _standing_if_admitted(
    ledger: Ledger, context: BlockContext, transaction: Transaction, entries: State
) -> Standing | None:
    """Return the standing if a mempool would admit the transaction for the block `context`; otherwise None."""
    try:
        # An adaptive ledger's base fee and gas limit can change from block to block.
        if isinstance(ledger, Adaptive):
            ledger.check_next(transaction, context)
            if ledger.price_at(transaction, context.base_fee) < context.base_fee:
                return None
        return ledger.admit(transaction, ExamState(entries))
    except Refused:
        return None


def _a_balance_equal_to_the_cost_suffices(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Refuse `cost > funds` but accept `cost == funds`; execution must require the cost that `admit` reports."""
    ledger, entries, valid = begin(make_ledger, samples)
    for transaction in valid:
        standing = _standing_if_admitted(ledger, samples.context, transaction, entries)
        if standing is None or standing.next_nonce != transaction.nonce or not standing.cost:
            continue
        for balance in (standing.cost - 1, standing.cost, standing.cost + 1):
            state = _with_balance(ledger, samples, transaction.sender, balance)
            if state is None:
                continue
            _compare_admission_with_execution(ledger, samples.context, transaction, state)
            if balance == standing.cost:
                execution, _ = run(ledger, samples.context, [transaction], state, strict=False)
                claim(execution.included == [transaction], "a balance equal to the cost pays for a transaction")


def _with_balance(ledger: Ledger, samples: LedgerSamples, owner: bytes, balance: int) -> State | None:
    """Return the genesis state with this balance for `owner`; None if `alloc` gives it no balance."""
    for text, entry in samples.alloc.items():
        try:
            if parse_address(text) == owner and "balance" in entry:
                return ledger.genesis({**samples.alloc, text: {**entry, "balance": str(balance)}})
        except ConfigError, DecodeError, TypeError:
            return None
    return None


def _blocks_are_filled_to_the_last_unit_of_gas(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Include a transaction if `used + gas <= limit`, and only then."""
    ledger, entries, valid = begin(make_ledger, samples)
    cumulative_gas = list(accumulate(transaction.gas for transaction in valid))
    for limit in sorted({0, *(total + offset for total in cumulative_gas for offset in (-1, 0, 1))}):
        context = replace(samples.context, gas_limit=limit)
        proposed, state = run(ledger, context, valid, entries, strict=False)
        fitting = sum(total <= limit for total in cumulative_gas)
        claim(proposed.gas_used <= limit, "a proposer stays under every gas limit")
        claim(proposed.included[:fitting] == valid[:fitting], "what fits a block exactly is in it")
        checked, checked_state = run(ledger, context, proposed.included, entries)
        claim(
            checked_state == state and checked.receipts == proposed.receipts,
            "at every gas limit a proposal passes the check",
        )


def _a_signature_covers_every_field(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Sign every field and the context: the chain id, the type and the position among the sender's transactions."""
    ledger = make_ledger()
    raws = (*samples.valid, *samples.invalid)
    for raw in samples.valid:
        sender = ledger.decode(raw).sender
        for forged in _with_changed_fields(raw, raws):
            if forged in raws:
                continue
            try:
                decoded = ledger.decode(forged)
            except Refused:
                continue
            claim(decoded.sender != sender, f"a signature covers everything: {forged.hex()} keeps its sender")


def _with_changed_fields(raw: bytes, others: tuple[bytes, ...]) -> Iterator[bytes]:
    """Yield variants of an RLP transaction with each field emptied, incremented or taken from another one."""
    # As in EIP-2718, a first byte below 0x80 is the transaction's type, and precedes the RLP.
    kind = raw[:1] if raw and raw[0] < 0x80 else b""
    try:
        fields = rlp.decode(raw[len(kind) :])
        donors = [rlp.decode(other[len(kind) :]) for other in others if other != raw and other.startswith(kind)]
    except DecodeError:
        return
    for path, part in _leaves(fields):
        # Empty, one byte longer, and with the last byte incremented.
        changed: list[Item] = [b"", part + b"\x01", part[:-1] + bytes(((part[-1] + 1) % 256,)) if part else b"\x01"]
        for other in donors:
            changed += [theirs for donor_path, theirs in _leaves(other) if donor_path == path]
        for new in changed:
            if new != part:
                yield kind + rlp.encode(_replace_at(fields, path, new))


def _leaves(item: Item, path: tuple[int, ...] = ()) -> Iterator[tuple[tuple[int, ...], bytes]]:
    """Yield (path, value) for each byte string in an RLP item. A path has one list index per level."""
    if isinstance(item, bytes):
        yield path, item
        return
    for index, part in enumerate(item):
        yield from _leaves(part, (*path, index))


def _replace_at(item: Item, path: tuple[int, ...], new: Item) -> Item:
    """Return a copy of the item with `new` at `path`."""
    if not path or isinstance(item, bytes):
        return new
    return [_replace_at(part, path[1:], new) if index == path[0] else part for index, part in enumerate(item)]


BOUNDARY_CHECKS: tuple[Callable[[MakeLedger, LedgerSamples], None], ...] = (
    _admission_and_execution_agree,
    _a_balance_equal_to_the_cost_suffices,
    _blocks_are_filled_to_the_last_unit_of_gas,
    _a_signature_covers_every_field,
)
