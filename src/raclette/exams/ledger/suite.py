"""Conformance tests of a ledger. Every ledger must pass `check_ledger`; a failure names the violated property.

The exam checks what consensus relies on, such as deterministic execution, no double spending and conserved money. It
does not know the ledger's rules, so the ledger's author supplies `samples`:

- `alloc` has the genesis accounts, and `context` describes the block to execute: its number, gas limit, reward, etc.
- `valid` transactions can be executed in their order. `invalid` ones decode, but can be executed neither before nor
  after those. `undecodable` are bytes that `decode` must refuse.

A *ledger* is the application that executes transactions, and *admission* its check before the mempool takes one. A
check's docstring is advice to the ledger's author, printed if the check fails. The checks share three helpers:

- `begin` returns a new ledger, its genesis state (`entries`, a map of bytes to bytes) and the decoded valid samples.
- `run` executes a block on a copy of a state, and returns the execution's result and the new state. With
  `strict=False` it skips invalid transactions, as a proposer does; by default they raise InvalidBlock.
- `claim` raises InvariantBroken unless its condition holds.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace

from raclette.chain.address_index import SENT, WAS_HAD_BY, mention_finder
from raclette.chain.header import ADDRESS_BYTES, Header
from raclette.chain.ledger import Adaptive, Ledger, Transaction
from raclette.exams.ledger.blocks import BLOCK_CHECKS
from raclette.exams.ledger.boundary_values import BOUNDARY_CHECKS
from raclette.exams.ledger.samples import ExamState, LedgerSamples, MakeLedger, begin, claim, run
from raclette.exams.ledger.undo import check_undo
from raclette.primitives.errors import InvalidBlock, InvariantBroken, Misuse, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.question import Question
from raclette.primitives.randomness import Random

# `decode` is tried on this many copies of each sample, each with one flipped bit.
_BIT_FLIPS = 24


def check_ledger(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Run every check on ledgers from `make_ledger`. Raises InvariantBroken at the first broken claim."""
    for _ in questions(make_ledger, samples):
        pass


def questions(make_ledger: MakeLedger, samples: LedgerSamples) -> Iterator[Question]:
    """Run the exam step by step, yielding each question before its check.

    A check's name is the question's text, and its docstring is the hint shown on failure.
    """
    yield Question("there are samples", "provide at least two valid transactions and one invalid one")
    claim(
        len(samples.valid) >= 2 and len(samples.invalid) >= 1, "the samples have two valid and an invalid transaction"
    )
    for check in _CHECKS:
        yield Question(check.__name__.strip("_").replace("_", " "), " ".join((check.__doc__ or "").split()))
        check(make_ledger, samples)
    # Last, check that reorganisations leave no trace. No question is yielded for this.
    check_undo(make_ledger, samples.alloc, samples.context, (*samples.valid, *samples.invalid))


def _genesis_is_a_function_of_alloc(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Sort the entries of `alloc` before numbering them; `supply` must sum what `genesis` allocated."""
    ledger = make_ledger()
    first = ledger.genesis(samples.alloc)
    reversed_alloc = dict(reversed(list(samples.alloc.items())))
    claim(first == ledger.genesis(samples.alloc), "genesis twice gives the same state")
    claim(
        first == make_ledger().genesis(reversed_alloc), "genesis does not depend on the order in which alloc is written"
    )
    supply = ledger.supply(first.items())
    claim(supply == ledger.supply(reversed(list(first.items()))), "supply does not depend on the order of entries")
    claim(ledger.supply(iter(())) == 0, "the supply of an empty state is 0")


def _decoding_is_a_function_of_bytes(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Return `Transaction(raw, keccak256(raw), ...)` with positive gas, and a nonce or conflicts."""
    ledger, other = make_ledger(), make_ledger()
    for raw in (*samples.valid, *samples.invalid):
        transaction = ledger.decode(raw)
        claim(transaction == other.decode(raw), "two ledgers decode the same bytes to the same transaction")
        claim(transaction.raw == raw and transaction.hash == keccak256(raw), "a transaction keeps its bytes and hash")
        claim(transaction.fee >= 0 and transaction.gas > 0, "a transaction has a price and a positive gas")
        # `conflicts` are keys that only one transaction may consume, such as the outputs that it spends.
        claim(transaction.nonce is not None or bool(transaction.conflicts), "a transaction has a nonce or `conflicts`")


def _damaged_bytes_are_refused(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Refuse a damaged transaction or decode it to another sender, never to the original one."""
    ledger = make_ledger()
    random = Random(len(samples.valid))  # a fixed seed, so that a failure is repeatable
    for raw in samples.undecodable:
        claim(_decode_or_none(ledger, raw) is None, f"{raw[:40].hex()} is refused")
    for raw in samples.valid:
        original = ledger.decode(raw)
        damaged = [raw[: random.below(len(raw))], raw + b"\x00", b"", raw[::-1]]
        for _ in range(_BIT_FLIPS):
            offset = random.below(len(raw))
            damaged.append(raw[:offset] + bytes((raw[offset] ^ (1 << random.below(8)),)) + raw[offset + 1 :])
        for copy in damaged:
            forged = _decode_or_none(ledger, copy)
            claim(forged is None or forged.sender != original.sender, "a tampered transaction does not keep its sender")


def _decode_or_none(ledger: Ledger, raw: bytes) -> Transaction | None:
    """Decode a transaction; None if it is refused. The reason must be a *slug*: a code without spaces."""
    try:
        return ledger.decode(raw)
    except Refused as refusal:
        claim(bool(refusal.reason) and " " not in refusal.reason, "a refusal has a slug: a code without spaces")
        return None
    except Exception as other:
        raise InvariantBroken(f"ledger exam: requirement not met: decode raises Refused only, not {other!r}") from other


def _admission_is_read_only(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Make `admit` judge the state as `execute` does, without writing to it."""
    ledger, entries, valid = begin(make_ledger, samples)
    state = ExamState(entries)  # counts its `writes`
    # The `standing` has the sender's `funds` and `next_nonce` (None for a transaction without a nonce), and the maximum
    # `cost`. `futile` says why the transaction would fail, or is None.
    standing = ledger.admit(valid[0], state)
    claim(standing == ledger.admit(valid[0], state), "admission twice gives the same standing")
    claim(standing.next_nonce == valid[0].nonce, "the first valid transaction has its sender's next nonce")
    claim(standing.futile is None, f"the first valid transaction succeeds, but `admit` reports {standing.futile}")
    claim(0 <= standing.cost <= standing.funds, "an admitted transaction is covered by its sender's funds")
    execution, _ = run(ledger, samples.context, [valid[0]], entries)
    claim(execution.included == [valid[0]], "what is admitted with the next nonce can be executed")
    for raw in samples.invalid:
        try:
            ledger.admit(ledger.decode(raw), state)
        except Refused:
            continue  # admission may refuse these or not; only its writes matter here
    claim(state.writes == 0, "admission writes nothing")


def _execution_is_deterministic(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Use only the state, block and transactions in `execute`: no clock, set order or data kept in the ledger."""
    ledger, entries, valid = begin(make_ledger, samples)
    execution, after = run(ledger, samples.context, valid, entries)
    claim(execution.included == valid and not execution.refused, "valid transactions are included, in order")
    reversed_entries = dict(reversed(list(entries.items())))
    for instance, start in ((ledger, entries), (make_ledger(), reversed_entries)):
        # Pass an iterator, since a ledger may not assume that it can iterate over the transactions twice.
        repeated, state = run(instance, samples.context, iter(valid), start)
        claim(repeated == execution, "the same block gives the same receipts and gas")
        claim(state == after, "the same block gives the same state, whatever the order in memory")


def _proposer_and_validator_agree(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Skip an invalid transaction before it writes anything; `run_in_order` does that."""
    ledger, entries, valid = begin(make_ledger, samples)
    invalid = [ledger.decode(raw) for raw in samples.invalid]
    execution, after = run(ledger, samples.context, valid, entries)
    # The last transaction replays the first valid one. `refused` has (transaction, reason) pairs.
    proposed, state = run(ledger, samples.context, [*invalid, *valid, *invalid, *valid[:1]], entries, strict=False)
    claim(proposed.included == valid, "a proposer includes the valid ones among others, in order")
    claim(proposed.receipts == execution.receipts, "leaving others out changes no receipt")
    claim(state == after, "what a proposer leaves out leaves no trace")
    claim([tx for tx, _ in proposed.refused] == [*invalid, *invalid, valid[0]], "a proposer lists what it refused")
    claim(all(reason for _, reason in proposed.refused), "each refusal has a reason")


def _a_bad_block_changes_nothing(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Raise InvalidBlock at the first invalid transaction of a `strict` run, and keep no data in the ledger."""
    ledger, entries, valid = begin(make_ledger, samples)
    bad = [[*valid, ledger.decode(raw)] for raw in samples.invalid]
    bad += [[ledger.decode(raw), *valid] for raw in samples.invalid]
    bad.append([*valid, valid[0]])
    for transactions in bad:
        state = ExamState(entries)
        checkpoint = state.checkpoint()
        try:
            ledger.execute(samples.context, transactions, state, strict=True)
        except InvalidBlock:
            state.revert(checkpoint)  # undoing a bad block's writes is the caller's job
            claim(state.entries == entries, "a bad block reverts to the state before")
        else:
            raise InvariantBroken(
                "ledger exam: requirement not met: a block with an invalid transaction raises InvalidBlock"
            )
        execution, after = run(ledger, samples.context, valid, state.entries)
        _, expected = run(make_ledger(), samples.context, valid, entries)
        claim(execution.included == valid and after == expected, "a ledger remembers nothing of a bad block")


def _nothing_is_spent_twice(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Increment nonces or record spent inputs: `execute` must refuse the same bytes in a later block."""
    ledger, entries, valid = begin(make_ledger, samples)
    _, after = run(ledger, samples.context, valid, entries)
    # Without a reward, a block that includes nothing must leave the state as it is.
    replayed, state = run(ledger, replace(samples.context, reward=0), valid, after, strict=False)
    claim(replayed.included == [] and state == after, "a transaction is executed once, in a later block too")


def _money_is_conserved(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Keep the growth of `supply` equal to `context.reward`, also for payments to new accounts."""
    ledger, entries, valid = begin(make_ledger, samples)
    before = ledger.supply(entries.items())
    for reward in (0, 1, samples.context.reward, 10**18):
        context = replace(samples.context, reward=reward)
        for count in range(len(valid) + 1):
            _, after = run(ledger, context, valid[:count], entries)
            claim(ledger.supply(after.items()) == before + reward, "supply grows by the reward and by nothing else")


def _block_boundaries_do_not_matter(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Let only the height, the time and the reward depend on the block."""
    ledger, entries, valid = begin(make_ledger, samples)
    context = replace(samples.context, reward=0)  # otherwise more blocks would pay more rewards
    whole, after = run(ledger, context, valid, entries)
    gas, state = 0, entries
    for transaction in valid:
        part, state = run(ledger, context, [transaction], state)
        gas += part.gas_used
    claim(state == after, "the same transactions in more blocks give the same state")
    claim(gas == whole.gas_used, "the same transactions in more blocks use the same gas")


def _gas_is_counted_and_bounded(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Charge each transaction's `gas` and start none that exceeds `context.gas_limit`; `run_in_order` does that."""
    ledger, entries, valid = begin(make_ledger, samples)
    execution, _ = run(ledger, samples.context, valid, entries)
    gas = [receipt.cumulative_gas for receipt in execution.receipts]
    claim(len(gas) == len(valid) and gas == sorted(set(gas)), "each receipt counts more gas than the one before")
    claim(gas[-1] == execution.gas_used <= samples.context.gas_limit, "the last receipt counts the block's gas")
    tight = replace(samples.context, gas_limit=execution.gas_used - 1, reward=0)
    proposed, state = run(ledger, tight, valid, entries, strict=False)
    claim(proposed.gas_used <= tight.gas_limit, "a proposer stays under the gas limit")
    count = len(proposed.included)
    claim(proposed.included == valid[:count] and count < len(valid), "a proposer stops at the gas limit")
    claim(proposed.refused == [], "what no longer fits is not refused: it waits for the next block")
    checked, checked_state = run(ledger, tight, proposed.included, entries)
    claim(checked_state == state and checked.gas_used == proposed.gas_used, "what a proposer made passes the check")
    try:
        run(ledger, tight, valid, entries)
    except InvalidBlock:
        return
    raise InvariantBroken("ledger exam: requirement not met: a block over its gas limit raises InvalidBlock")


def _base_fee_and_gas_limit_follow_from_the_parent(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Compute `terms_after` from the parent header alone (`Adaptive` ledgers only)."""
    ledger, other, context = make_ledger(), make_ledger(), samples.context
    # Only an adaptive ledger changes its *terms*, the base fee and the gas limit, from block to block.
    if not isinstance(ledger, Adaptive) or not isinstance(other, Adaptive):
        return
    for used in (0, context.gas_limit):  # an empty parent and a full one
        parent = Header(
            context.parent_hash,
            context.number,
            context.timestamp,
            gas_limit=context.gas_limit,
            gas_used=used,
            base_fee=context.base_fee,
        )
        terms = ledger.terms_after(parent)
        claim(terms == other.terms_after(parent), "two replicas compute the same terms for a block")
        claim(terms.base_fee >= 0 and terms.gas_limit > 0, "the gas limit is positive and the base fee is not negative")
    for transaction in map(ledger.decode, samples.valid):
        ledger.check_next(transaction, context)  # raises Refused if that block cannot include it at any fee
        price = ledger.price_at(transaction, context.base_fee)
        claim(price >= context.base_fee, "a valid transaction covers the base fee")


def _mentions_follow_from_transaction_and_receipt(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Compute mentions from the transaction and its receipt alone (ledgers with `mentions` only)."""
    ledger, entries, valid = begin(make_ledger, samples)
    execution, _ = run(ledger, samples.context, valid, entries)
    # A mention is an entry for the explorer's address index. Its kinds are numbered from SENT to WAS_HAD_BY.
    mentions_of, other_mentions_of = mention_finder(ledger), mention_finder(make_ledger())
    for transaction, receipt in zip(valid, execution.receipts, strict=True):
        mentions = mentions_of(transaction, receipt)
        claim(mentions == other_mentions_of(transaction, receipt), "two ledgers return the same `mentions`")
        claim(
            all(SENT <= kind <= WAS_HAD_BY and len(subject) >= ADDRESS_BYTES for kind, subject, _ in mentions),
            "each mention has a known kind and an address",
        )


def _unknown_queries_raise_misuse(make_ledger: MakeLedger, samples: LedgerSamples) -> None:
    """Raise Misuse from `query` for an unknown path, listing the accepted ones."""
    ledger, entries, _ = begin(make_ledger, samples)
    try:
        ledger.query("no such question", [], ExamState(entries))
    except Misuse:
        return
    raise InvariantBroken("ledger exam: requirement not met: an unknown query raises Misuse")


# The checks in running order; add a new one here. Their advice mentions `chain.ledger_loop.run_in_order`, a ready-made
# loop for a ledger's `execute`.
_CHECKS: tuple[Callable[[MakeLedger, LedgerSamples], None], ...] = (
    _genesis_is_a_function_of_alloc,
    _decoding_is_a_function_of_bytes,
    _damaged_bytes_are_refused,
    _admission_is_read_only,
    _execution_is_deterministic,
    _proposer_and_validator_agree,
    _a_bad_block_changes_nothing,
    _nothing_is_spent_twice,
    _money_is_conserved,
    _block_boundaries_do_not_matter,
    _gas_is_counted_and_bounded,
    _base_fee_and_gas_limit_follow_from_the_parent,
    _mentions_follow_from_transaction_and_receipt,
    _unknown_queries_raise_misuse,
    *BOUNDARY_CHECKS,
    *BLOCK_CHECKS,
)

__all__ = ["ExamState", "LedgerSamples", "MakeLedger", "check_ledger", "questions"]
