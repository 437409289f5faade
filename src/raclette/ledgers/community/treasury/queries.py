"""The treasury's queries. Amounts are decimal texts in wei; no query reads more than a page of records.

The *treasury* gives the ledger `community` its own currency. The *ceiling* is the total supply, and the *reserve* its
unissued part. A *ticket* is the address of an invitation's single-use key. A *recovery* moves an account to a new key,
its *successor*, and leaves the old one *retired*: an administrator proposes it, and the new key *claims* the account
after a waiting time. The constants of `records` are state keys or their prefixes. spec/treasury.md describes each
answer under "Queries".
"""

from collections.abc import Sequence
from typing import Any

from raclette.chain.ledger import StateReader
from raclette.ledgers.accounts import address_argument
from raclette.ledgers.bank import directory
from raclette.ledgers.community.treasury import records
from raclette.ledgers.community.treasury.actions import RESERVE, TICKETS_MAX
from raclette.ledgers.community.treasury.rules import check_claim, require_open_invitation, roles_of
from raclette.ledgers.community.treasury.settings import Settings
from raclette.ledgers.permissions import ADMIN, SEND, has_grant
from raclette.primitives.errors import Misuse, Refused
from raclette.primitives.keys import checksum_address

# Maximum members in one answer.
PAGE = 100
# Query name -> description of its arguments, for error messages.
QUERIES = {
    "treasury": "no argument",
    "member": "an address",
    "members": "the index of the first member to list (0 or more)",
    "invitations": f"1 to {TICKETS_MAX} addresses of tickets",
    "member_tally": "an election's name",
    "earlier_ballot": "an election's name and an address",
}
# Reason code of `require_open_invitation`'s refusal -> the invitation's status.
_STATUS_BY_REASON = {"invitation-used": "used", "invitation-withdrawn": "withdrawn"}


def answer(settings: Settings, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
    """Answer one of `QUERIES`, except those that `voters` answers. Raises Misuse."""
    match path, *arguments:
        case ("treasury",):
            return settings.section() | _totals(state)  # `section` gives the settings as genesis has them
        case "member", account:
            return _member_json(address_argument(account), state)
        case ("members",):
            return _members_page(0, state)
        case "members", int(start) if start >= 0:
            return _members_page(start, state)
        case "invitations", *tickets if 1 <= len(tickets) <= TICKETS_MAX:
            return [_invitation_json(address_argument(ticket), state) for ticket in tickets]
    raise Misuse(f"query {path!r} takes {QUERIES[path]}, not {arguments!r:.60}")


def _totals(state: StateReader) -> dict[str, Any]:
    ceiling, reserve = records.number_at(records.CEILING, state), records.balance_of(RESERVE, state)
    return {
        "ceiling": str(ceiling),
        "reserve": str(reserve),
        "circulation": str(ceiling - reserve),
        "members": records.number_at(records.COUNT, state),
    }


def _members_page(start: int, state: StateReader) -> dict[str, Any]:
    count = records.number_at(records.COUNT, state)
    accounts = (records.member_at(index, state) for index in range(start, min(start + PAGE, count)))
    return {"count": count, "members": [_member_json(account, state) for account in accounts if account]}


def _member_json(account: bytes, state: StateReader) -> dict[str, Any]:
    successor, status = state.get(records.SUCCESSOR + account), _status(account, state)
    return {
        "address": checksum_address(account),
        "name": _name(account, state),
        "status": status,
        "roles": roles_of(account, state),
        "balance": str(records.balance_of(account, state)),
        "successor": successor and checksum_address(successor),
        # An unused address can only be the target of a recovery; for any other, show the recovery away from it.
        "recovery": _recovery_to(account, state) if status == "new" else _recovery_from(account, state),
    }


def _name(account: bytes, state: StateReader) -> str | None:
    entry = directory.read_entry(account, state)
    return None if entry is None else entry.name


def _latest_successor(account: bytes, state: StateReader) -> bytes:
    """Follow an account's recoveries to its current address, but through at most `PAGE` of them."""
    for _ in range(PAGE):
        if (successor := state.get(records.SUCCESSOR + account)) is None:
            break
        account = successor
    return account


def _status(account: bytes, state: StateReader) -> str:
    """Classify an address; "new" means unused.

    A "suspended" account is on the list of members, but has lost the permission to send.
    """
    if has_grant(SEND, account, state) or has_grant(ADMIN, account, state):
        return "member"
    if records.is_on_member_list(account, state):
        return "suspended"
    if state.get(records.SUCCESSOR + account) is not None:
        return "retired"
    # "reserved" covers the addresses of the ledger's services, and unused tickets.
    return "new" if records.is_new(account, state) else "reserved"


def _recovery_from(old: bytes, state: StateReader) -> dict[str, Any] | None:
    """Describe the recovery of `old`; None if it has none, or if a later transaction of `old` has voided it.

    `obstacle` is the reason code with which a claim would be refused after the waiting time, or None.
    """
    recovery, obstacle = records.recovery_of(old, state), None
    if recovery is None or recovery.nonce != records.nonce_of(old, state):
        return None
    try:
        check_claim(old, recovery.new, state)
    except Refused as refusal:
        obstacle = refusal.reason
    return {
        "open": True,
        "old": checksum_address(old),
        "name": _name(old, state),
        "new": checksum_address(recovery.new),
        "proposer": checksum_address(recovery.proposer),
        "due": recovery.due,  # the end of the waiting time, in seconds since 1970
        "obstacle": obstacle,
    }


def _recovery_to(new: bytes, state: StateReader) -> dict[str, Any] | None:
    """Describe the last recovery that was proposed for a new key."""
    old = state.get(records.PREDECESSOR + new)
    if old is None:
        return None
    recovery = _recovery_from(old, state)
    if recovery is not None and recovery["new"] == checksum_address(new):
        return recovery
    return {"open": False, "old": checksum_address(old), "name": _name(old, state)}


def _invitation_json(ticket: bytes, state: StateReader) -> dict[str, Any] | None:
    """Describe an invitation. The state has no clock, so an "open" one may have expired."""
    # The successor of a used ticket is the member that joined with it.
    invitation, member, status = records.invitation_of(ticket, state), state.get(records.SUCCESSOR + ticket), "open"
    if invitation is None:
        return None
    try:
        require_open_invitation(ticket, state)
    except Refused as refusal:
        status = _STATUS_BY_REASON[refusal.reason]
    return {
        "status": status,
        "inviter": checksum_address(invitation.inviter),
        "amount": str(invitation.amount),
        "until": invitation.until,
        "member": member and checksum_address(member),
        "name": member and _name(_latest_successor(member, state), state),
    }
