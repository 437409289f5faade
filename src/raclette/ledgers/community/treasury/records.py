"""State records of the treasury, which gives the ledger `community` its own currency and a list of members.

A *ticket* is the address of an invitation's single-use key. A *recovery* moves an account to a new key. A used ticket
or a recovered account is *retired*, and its *successor* is the account that replaced it. The *list* holds all members,
also *suspended* ones, which have lost the permission to send; a *place* is an index in it. The byte formats and the
rules TRE-n are in spec/treasury.md.
"""

from typing import NamedTuple

from raclette.chain.ledger import StateReader, StateWriter
from raclette.ledgers.bank.account import decode_account
from raclette.ledgers.community.part import prefix_of
from raclette.primitives.rlp import int_to_bytes

# Key prefixes, with the rest of the key and the value:
#   TICKET + ticket -> `Invitation`              RECOVERY + old account -> `Recovery`
#   SUCCESSOR + retired account -> successor     PREDECESSOR + new key -> old account of its last proposed recovery
#   PLACE + account -> place                     MEMBER + place -> account
#   COUNT -> length of the list                  CEILING -> total supply in wei, fixed by genesis
TICKET, RECOVERY, SUCCESSOR, PREDECESSOR, PLACE, MEMBER, COUNT, CEILING = (
    prefix_of("treasury") + bytes([kind]) for kind in range(8)
)
# Prefix of the addresses of the ledger's services, such as the reserve of unissued money and the directory of names.
# Finding a private key for an address with this prefix takes 2**72 tries.
_RESERVED = bytes(9)


class Invitation(NamedTuple):
    """An offer to join with `amount` wei. It expires at `until`, in seconds since 1970; 0 means withdrawn."""

    inviter: bytes
    until: int
    amount: int

    def encode(self) -> bytes:
        """Return the record."""
        return self.inviter + self.until.to_bytes(8) + int_to_bytes(self.amount)


class Recovery(NamedTuple):
    """A proposal to move an account to `new` from the time `due`, if the account's nonce is then still `nonce`.

    So any transaction of the old key voids it. `due` is in seconds since 1970, and `proposer` is an administrator.
    """

    proposer: bytes
    new: bytes
    nonce: int
    due: int

    def encode(self) -> bytes:
        """Return the record."""
        return self.proposer + self.new + self.nonce.to_bytes(8) + int_to_bytes(self.due)


def invitation_of(ticket: bytes, state: StateReader) -> Invitation | None:
    """Return a ticket's invitation, also a used or withdrawn one."""
    record = state.get(TICKET + ticket)
    if record is None:
        return None
    # The inviter's address has 20 bytes and `until` 8; the amount takes the rest.
    return Invitation(record[:20], int.from_bytes(record[20:28]), int.from_bytes(record[28:]))


def recovery_of(old: bytes, state: StateReader) -> Recovery | None:
    """Return the recovery of an account, also one that a later transaction has voided."""
    record = state.get(RECOVERY + old)
    if record is None:
        return None
    # The two addresses have 20 bytes each and the nonce 8; `due` takes the rest.
    return Recovery(record[:20], record[20:40], int.from_bytes(record[40:48]), int.from_bytes(record[48:]))


def number_at(key: bytes, state: StateReader) -> int:
    """Return the integer stored under a key such as `COUNT` or `CEILING`; 0 if absent."""
    return int.from_bytes(state.get(key) or b"")


def nonce_of(account: bytes, state: StateReader) -> int:
    """Return the account's next nonce."""
    return decode_account(state.get(account))[0]


def balance_of(account: bytes, state: StateReader) -> int:
    """Return the account's balance, in wei."""
    return decode_account(state.get(account))[1]


def is_reserved(account: bytes) -> bool:
    """Return whether the address has no owner, like those of the ledger's services (TRE-4)."""
    return account.startswith(_RESERVED)


def is_on_member_list(account: bytes, state: StateReader) -> bool:
    """Return whether the account is a member, or a suspended one."""
    return state.get(PLACE + account) is not None


def is_new(account: bytes, state: StateReader) -> bool:
    """Return whether the account is neither reserved, listed, retired nor a ticket (TRE-4)."""
    return not is_reserved(account) and all(state.get(kind + account) is None for kind in (PLACE, SUCCESSOR, TICKET))


def add_member(account: bytes, state: StateWriter) -> None:
    """Append the account to the list of members, unless it is there (TRE-3)."""
    if not is_on_member_list(account, state):
        count = number_at(COUNT, state)
        state.set(COUNT, int_to_bytes(count + 1))
        _set_place(account, count, state)


def replace_member(old: bytes, new: bytes, state: StateWriter) -> None:
    """Give `new` the place of the listed account `old`."""
    _set_place(new, number_at(PLACE + old, state), state)
    state.set(PLACE + old, None)


def member_at(place: int, state: StateReader) -> bytes | None:
    """Return the account at a place of the list, counted from 0."""
    return state.get(MEMBER + place.to_bytes(8))


def _set_place(account: bytes, place: int, state: StateWriter) -> None:
    state.set(PLACE + account, place.to_bytes(8))
    state.set(MEMBER + place.to_bytes(8), account)
