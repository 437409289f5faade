"""State changes of the treasury's actions, which `actions` defines and `rules` checks (spec/treasury.md).

The *treasury* gives the ledger `community` its own currency; the *reserve* is the account with the unissued money. A
*ticket* is the address of an invitation's single-use key. A *recovery* moves an account to a new key. A `SUCCESSOR`
record *retires* a ticket or an old account, so that it can neither send nor receive.
"""

from typing import assert_never

from raclette.chain.ledger import StateWriter
from raclette.chain.receipt import TRANSFER, Move
from raclette.ledgers.bank import directory
from raclette.ledgers.bank.account import decode_account, encode_account
from raclette.ledgers.community.treasury import records
from raclette.ledgers.community.treasury.actions import (
    RESERVE,
    Action,
    Cancel,
    Claim,
    Invite,
    Issue,
    Join,
    Recover,
    Refuse,
)
from raclette.ledgers.community.treasury.rules import is_withdrawable, require_open_invitation
from raclette.ledgers.permissions import SEND, set_grant


def apply(sender: bytes, action: Action, state: StateWriter, due: int) -> tuple[Move, ...]:
    """Apply an action that `rules` accepts, and return the transfers that it made.

    `due` is the earliest time, in seconds since 1970, at which a recovery that is proposed now can be claimed.
    """
    match action:
        case Issue(amount):
            return _move(RESERVE, sender, amount, state)
        case Invite(amount, until, tickets):
            for ticket in tickets:
                # `until` 0 withdraws invitations, and skips tickets that are unknown, used or already withdrawn.
                if until or is_withdrawable(ticket, state):
                    state.set(records.TICKET + ticket, records.Invitation(sender, until, amount).encode())
        case Join(member):  # sent by the ticket
            return _join(sender, member, state)
        case Recover(old, new, not_before):
            due = max(due, not_before or 0)
            # The proposal stores the old account's nonce, so that any later transaction of the old key voids it.
            state.set(records.RECOVERY + old, records.Recovery(sender, new, records.nonce_of(old, state), due).encode())
            state.set(records.PREDECESSOR + new, old)  # lets a query find the proposal by the new key
        case Refuse():  # the old key rejects its recovery
            state.set(records.RECOVERY + sender, None)
        case Cancel(old):  # an administrator withdraws a recovery
            state.set(records.RECOVERY + old, None)
        case Claim(old, public_key):  # sent by the new key
            return _claim(old, sender, public_key, state)
        case _:
            assert_never(action)
    return ()


def _join(ticket: bytes, member: bytes, state: StateWriter) -> tuple[Move, ...]:
    """Retire the ticket, admit `member`, and pay it the invitation's amount."""
    amount = require_open_invitation(ticket, state).amount
    state.set(records.SUCCESSOR + ticket, member)
    # Membership is an entry in the list of members, and the permission `SEND` to send transactions.
    records.add_member(member, state)
    set_grant(SEND, member, granted=True, state=state)
    return _move(RESERVE, member, amount, state)


def _claim(old: bytes, new: bytes, public_key: bytes, state: StateWriter) -> tuple[Move, ...]:
    """Complete a recovery: retire `old`, and give `new` its membership, name and balance."""
    state.set(records.RECOVERY + old, None)
    state.set(records.SUCCESSOR + old, new)
    records.replace_member(old, new, state)
    set_grant(SEND, old, granted=False, state=state)
    set_grant(SEND, new, granted=True, state=state)
    # The directory of names has two records for an account: address -> name and public key, and name -> address.
    if entry := directory.read_entry(old, state):
        state.set(directory.record_key(old), None)
        state.set(directory.record_key(new), directory.encode_entry(entry._replace(public_key=public_key)))
        state.set(directory.name_key(entry.name), new)
    return _move(old, new, records.balance_of(old, state), state)


def _move(sender: bytes, receiver: bytes, amount: int, state: StateWriter) -> tuple[Move, ...]:
    """Transfer `amount` wei, and return the transfer for the receipt. An account that becomes empty is deleted."""
    if not amount:
        return ()
    for account, change in ((sender, -amount), (receiver, amount)):
        nonce, balance = decode_account(state.get(account))
        state.set(account, encode_account(nonce, balance + change) if nonce or balance + change else None)
    return (Move(TRANSFER, sender, receiver, amount),)
