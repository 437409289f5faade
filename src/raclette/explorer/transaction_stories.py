"""Summarise a transaction for the explorer, using its outcome and what the node knows of the called contract.

`transaction_summaries` words the sentence; this module looks up its inputs and corrects it by the outcome. The
sentence is a `Story`: a tuple of strings, accounts and amounts, whose first part is the sender. A transaction's
`detail` is its ledger's decoded form.
"""

from raclette.chain.header import ZERO_ADDRESS
from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.explorer.reader import Reader
from raclette.explorer.tokens import STANDARD_TOKEN_ABI
from raclette.explorer.transaction_outcomes import Outcome
from raclette.explorer.transaction_summaries import (
    AccountRef,
    Quoted,
    Story,
    TokenAmount,
    as_attempt,
    is_token_call,
    only_authorizes,
    summarise,
    summarise_authorizations,
    summarise_treasury,
)
from raclette.ledgers.community.treasury.actions import RESERVE
from raclette.ledgers.evm.abi import Decoded

SELECTOR_BYTES = 4


async def decode_call(reader: Reader, detail: EthereumTransaction) -> Decoded | None:
    """Decode a call with the contract's ABI if known, else with the standard token ABI."""
    if detail.to is None or len(detail.data) < SELECTOR_BYTES:
        return None
    known = await reader.contract(detail.to)
    return (known.interface if known else STANDARD_TOKEN_ABI).asked(detail.data)


async def story_of(reader: Reader, transaction: Transaction, outcome: Outcome | None) -> Story:
    """Summarise a transaction, using the ABI of the contract that it calls. `outcome` is None until it has run."""
    detail = transaction.detail
    call = await decode_call(reader, detail) if isinstance(detail, EthereumTransaction) else None
    token = await reader.token(detail.to) if call and is_token_call(call) else None
    if is_for_reserve(reader, transaction):
        story = summarise_treasury(transaction)
    else:
        story = summarise(transaction, call, token, reader.view.ledger)
    if outcome and outcome.succeeded:
        has_token_amount = any(isinstance(part, TokenAmount) for part in story)
        return _as_logged(story, transaction, call, outcome) if call and has_token_amount else story
    if outcome and isinstance(detail, EthereumTransaction) and only_authorizes(detail):
        # EIP-7702 authorizations stay in effect when the call fails, so do not word them as an attempt.
        return story[0], *summarise_authorizations(detail), "; the transaction's call failed"
    return as_attempt(story, "tried to" if outcome else "submitted a transaction to")


def _as_logged(story: Story, transaction: Transaction, call: Decoded, outcome: Outcome) -> Story:
    """Replace the amount in a token call's summary with the amount that the token's events report.

    A call can succeed and yet move less than it requested, or nothing.
    """
    function, contract = call.entry.name, transaction.detail.to
    *accounts, requested = call.values  # the last account is the recipient, or the spender of an approval
    source = {"mint": ZERO_ADDRESS, "transferFrom": accounts[0]}.get(function, transaction.sender)
    event = "Approval" if function == "approve" else "Transfer"
    # Compare all fields of each `TokenEvent` but the last, which is the amount.
    amounts = [one.amount for one in outcome.events if one[:-1] == (contract, event, source, accounts[-1])]
    if not amounts:
        missing = f"; no {event.lower()} to the named account was logged"
        return story[0], " called ", Quoted(function), " of ", AccountRef(contract), missing
    logged = amounts[-1] if function == "approve" else sum(amounts)
    corrected = tuple(part._replace(amount=logged) if isinstance(part, TokenAmount) else part for part in story)
    return (
        corrected
        if logged == requested
        else (*corrected, "; the call named ", *(one for one in story if isinstance(one, TokenAmount)))
    )


def is_for_reserve(reader: Reader, transaction: Transaction) -> bool:
    """Return whether the transaction is a withdrawal or an action of the chain's treasury.

    Both are sent to the *reserve*, the account that holds the part of a chain's own currency that is not in
    circulation.
    """
    return reader.currency is not None and transaction.detail.to == RESERVE
