"""Planted bugs of `community`: in the separation of its parts, the notary, the limit per sender and the treasury.

They test the checkers. A *mutant* is the real code with a `Swap(owner, attribute, replacement)` applied. All of these
should be noticed by RULES, the checkers that compare a ledger with its reference model, under any protocol.

A *part* is an embedded ledger, such as that for elections. A *stamp* is a notarised file hash. A *ticket* is an
invitation's key, and a *recovery* moves an account to a new key. TRE-n are rules of spec/treasury.md.
"""

from dataclasses import replace

from raclette.chain.ledger import BlockContext, Execution, StateReader, StateWriter, Transaction
from raclette.chain.receipt import Move
from raclette.lab.mutants.contract import ON_ANY_CHAIN, Mutant
from raclette.lab.mutants.planting import RULES, Swap, do_nothing, mutant
from raclette.ledgers.community import notary
from raclette.ledgers.community.community import Community
from raclette.ledgers.community.part import Part, PartTransaction
from raclette.ledgers.community.sender_limit import SenderLimit
from raclette.ledgers.community.treasury import effects, ledger, records, rules
from raclette.ledgers.community.treasury.actions import Action, Claim

_SOURCE = "ours: several ledgers on one chain"
# The original functions, saved before a swap replaces them.
_execute = Part.execute
_charge = SenderLimit.charge
_join = effects._join
_recovery_of = records.recovery_of


def _execute_if_addressed(
    self: Part, context: BlockContext, transactions: list[PartTransaction], state: StateWriter
) -> set[bytes]:
    """Skip a part without transactions, although it must run in every block to record the height."""
    return _execute(self, context, transactions, state) if transactions else set()


def _allow_second_stamp(self: notary.Notary, transaction: Transaction, state: StateReader) -> None:
    # Report no obstacle, although an author's second stamp of one file must fail.
    return None


def _charge_first_only(self: SenderLimit, block: Execution, state: StateWriter, timestamp: int) -> None:
    """Charge only the block's first transaction, although each one must count towards its sender's daily limit."""
    _charge(self, Execution(block.included[:1], block.receipts[:1]), state, timestamp)


def _join_keeps_ticket(ticket: bytes, member: bytes, state: StateWriter) -> tuple[Move, ...]:
    """Delete the record that marks a ticket as used (breaks TRE-13)."""
    moves = _join(ticket, member, state)
    state.set(records.SUCCESSOR + ticket, None)
    return moves


def _recovery_never_voided(old: bytes, state: StateReader) -> records.Recovery | None:
    """Return a recovery with the old account's current nonce, so that the old key cannot void it (breaks TRE-15)."""
    recovery = _recovery_of(old, state)
    return recovery and recovery._replace(nonce=records.nonce_of(old, state))


def _check_time_allowing_early_claim(sender: bytes, action: Action, state: StateReader, now: int) -> None:
    """Check a claim as if it were one second later (breaks TRE-16)."""
    rules.check_time(sender, action, state, now + isinstance(action, Claim))


def _bug(id: str, title: str, swap: Swap) -> Mutant:
    bug = mutant(id, ON_ANY_CHAIN, title, source=_SOURCE, invariants=RULES, swaps=(swap,))
    return replace(bug, ledger=Community.name)


MUTANTS: tuple[Mutant, ...] = (
    _bug(
        "M1",
        "a part is skipped in a block without its transactions, so elections see an old height",
        Swap(Part, "execute", _execute_if_addressed),
    ),
    _bug("M2", "a later stamp replaces its author's earlier one", Swap(notary.Notary, "obstacle", _allow_second_stamp)),
    _bug(
        "M3",
        "only the first transaction of a block counts towards its sender's limit",
        Swap(SenderLimit, "charge", _charge_first_only),
    ),
    _bug("M4", "an invitation can be used again", Swap(effects, "_join", _join_keeps_ticket)),
    _bug(
        "M5",
        "a transaction of the old key does not void its recovery",
        Swap(records, "recovery_of", _recovery_never_voided),
    ),
    _bug(
        "M6", "an account can be claimed a second early", Swap(ledger, "check_time", _check_time_allowing_early_claim)
    ),
    # Breaks TRE-4: only an account that is new, or on the list of members, may get a permission.
    _bug("M7", "a ticket or a retired account can get a permission", Swap(rules, "_check_grant", do_nothing)),
)
