"""The treasury's records in the state. `spec/treasury.md` lists their formats."""

from typing import NamedTuple

from raclette.chain.ledger import StateReader, StateWriter
from raclette.ledgers.bank.account import decode_account
from raclette.ledgers.community.part import prefix_of
from raclette.primitives.rlp import int_to_bytes

TICKET, RECOVERY, SUCCESSOR, PREDECESSOR, PLACE, MEMBER, COUNT, CEILING = (
    prefix_of("treasury") + bytes([kind]) for kind in range(8)
)
# The addresses of the reserve, the directory and the other services begin so. Finding such a key takes 2**72 tries.
_RESERVED = bytes(9)


class Invitation(NamedTuple):
    """What a ticket is good for. `until` is 0 after a withdrawal."""

    inviter: bytes
    until: int
    amount: int

    def encode(self) -> bytes:
        """Return the record."""
        return self.inviter + self.until.to_bytes(8) + int_to_bytes(self.amount)


class Recovery(NamedTuple):
    """A proposal to move an account to `new` from the time `due`, if the account's nonce is then still `nonce`."""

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
    return Invitation(record[:20], int.from_bytes(record[20:28]), int.from_bytes(record[28:]))


def recovery_of(old: bytes, state: StateReader) -> Recovery | None:
    """Return the recovery of an account, also one that a later transaction has voided."""
    record = state.get(RECOVERY + old)
    if record is None:
        return None
    return Recovery(record[:20], record[20:40], int.from_bytes(record[40:48]), int.from_bytes(record[48:]))


def number_at(key: bytes, state: StateReader) -> int:
    """Return the value of `COUNT` or `CEILING`."""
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


def is_on_list(account: bytes, state: StateReader) -> bool:
    """Return whether the account is a member, or a suspended one."""
    return state.get(PLACE + account) is not None


def is_new(account: bytes, state: StateReader) -> bool:
    """Return whether the account is neither reserved, listed, retired nor a ticket (TRE-4)."""
    return not is_reserved(account) and all(state.get(kind + account) is None for kind in (PLACE, SUCCESSOR, TICKET))


def add_to_list(account: bytes, state: StateWriter) -> None:
    """Append the account to the list of members, unless it is there (TRE-3)."""
    if not is_on_list(account, state):
        count = number_at(COUNT, state)
        state.set(COUNT, int_to_bytes(count + 1))
        _place(account, count, state)


def replace_on_list(old: bytes, new: bytes, state: StateWriter) -> None:
    """Give `new` the place of the listed account `old`."""
    _place(new, number_at(PLACE + old, state), state)
    state.set(PLACE + old, None)


def member_at(place: int, state: StateReader) -> bytes | None:
    """Return the account at a place of the list, counted from 0."""
    return state.get(MEMBER + place.to_bytes(8))


def _place(account: bytes, place: int, state: StateWriter) -> None:
    state.set(PLACE + account, place.to_bytes(8))
    state.set(MEMBER + place.to_bytes(8), account)
