"""Summaries of transactions that need the chain: the called contract's ABI and unit, or the treasury."""

from raclette.chain.header import ZERO_ADDRESS
from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.explorer.reader import Reader
from raclette.explorer.tokens import STANDARD
from raclette.explorer.transaction_outcomes import Outcome
from raclette.explorer.transaction_summaries import (
    AccountRef,
    Quoted,
    Story,
    Tokens,
    as_attempt,
    is_move,
    only_authorizes,
    tell,
    tell_authorizations,
    tell_treasury,
)
from raclette.ledgers.community.treasury.actions import RESERVE
from raclette.ledgers.evm.abi import Decoded

SELECTOR_BYTES = 4


async def call_of(reader: Reader, detail: EthereumTransaction) -> Decoded | None:
    """Decode a call with the contract's ABI if known, else with the standard token ABI."""
    if detail.to is None or len(detail.data) < SELECTOR_BYTES:
        return None
    known = await reader.contract(detail.to)
    return (known.interface if known else STANDARD).asked(detail.data)


async def story_of(reader: Reader, transaction: Transaction, outcome: Outcome | None) -> Story:
    """Summarise a transaction, using the ABI of the contract that it calls. `outcome` is None until it has run."""
    detail = transaction.detail
    asked = await call_of(reader, detail) if isinstance(detail, EthereumTransaction) else None
    token = await reader.token(detail.to) if asked and is_move(asked) else None
    if is_for_reserve(reader, transaction):
        story = tell_treasury(transaction)
    else:
        story = tell(transaction, asked, token, reader.view.ledger)
    if outcome and outcome.succeeded:
        is_told_as_move = any(isinstance(part, Tokens) for part in story)
        return _as_logged(story, transaction, asked, outcome) if asked and is_told_as_move else story
    if outcome and isinstance(detail, EthereumTransaction) and only_authorizes(detail):
        # A failed call does not undo authorizations, so they were more than an attempt.
        return story[0], *tell_authorizations(detail), "; the transaction's call failed"
    return as_attempt(story, "tried to" if outcome else "submitted a transaction to")


def _as_logged(story: Story, transaction: Transaction, asked: Decoded, outcome: Outcome) -> Story:
    """Give a token call's summary the amount of the token's events: a call can succeed and move less, or nothing."""
    function, contract = asked.entry.name, transaction.detail.to
    *accounts, named = asked.values
    first = {"mint": ZERO_ADDRESS, "transferFrom": accounts[0]}.get(function, transaction.sender)
    event = "Approval" if function == "approve" else "Transfer"
    amounts = [one.amount for one in outcome.events if one[:-1] == (contract, event, first, accounts[-1])]
    if not amounts:
        missing = f"; no {event.lower()} to the named account was logged"
        return story[0], " called ", Quoted(function), " of ", AccountRef(contract), missing
    logged = amounts[-1] if function == "approve" else sum(amounts)
    told = tuple(part._replace(amount=logged) if isinstance(part, Tokens) else part for part in story)
    return told if logged == named else (*told, "; the call named ", *(one for one in story if isinstance(one, Tokens)))


def is_for_reserve(reader: Reader, transaction: Transaction) -> bool:
    """Return whether the transaction is a withdrawal or an action of the chain's treasury."""
    return reader.currency is not None and transaction.detail.to == RESERVE
