"""The conditions of payments, grants and the treasury's actions. `effects` applies an action that meets them.

The *treasury* gives the ledger `community` a currency that only members can be paid in. The account `RESERVE` holds the
unissued money, and an *action* is a command in a transaction to that account:

- `Issue` moves money from the reserve to its sender.
- `Invite` registers *tickets*, the addresses of single-use keys. An invitee signs `Join` with such a key.
- `Recover` proposes to move an account whose key is lost. During a waiting time, the old key can `Refuse` and an
  administrator can `Cancel`. After it, the new key sends `Claim`.

`check_form` runs at decoding, and `check` on the parent block's state; if either fails, the block must not include the
transaction. `check_action` and `check_time` run at execution, where a failure only marks the receipt as failed. Time is
left out of `check` so that a transaction in the mempool cannot become invalid without a new block (TRE-18).

A *grant* gives accounts a permission. A member that has lost `send` is *suspended*, but stays on the member list. A
used ticket or a recovered account is *retired*. TRE-n are rules of spec/treasury.md.
"""

from collections.abc import Sequence
from typing import assert_never

from raclette.chain.ledger import StateReader, Transaction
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
    action_of,
    verb_of,
)
from raclette.ledgers.community.treasury.settings import Settings
from raclette.ledgers.permissions import ADMIN, CONNECT, ISSUE, ORGANISE, SEND, Change, Permissions, has_grant
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.keys import address_of, checksum_address

# The permissions of administrators, of treasurers (who issue money) and of organisers of elections.
ROLES = (ADMIN, ISSUE, ORGANISE)
_ASK_AGAIN = "ask an administrator for a new one"


def roles_of(account: bytes, state: StateReader) -> list[str]:
    """Return the permissions beyond `send` that the account was granted."""
    return [role for role in ROLES if has_grant(role, account, state)]


class Rules:
    """The checks of one chain. Each raises Refused, and writes nothing."""

    def __init__(self, settings: Settings, permissions: Permissions) -> None:
        self._settings = settings
        # Its `allows` and `require` let `admin` imply every permission, whereas `has_grant` tests for the exact one.
        self._permissions = permissions

    def check_form(self, transaction: Transaction) -> None:
        """Run the stateless checks: no tip, no excess decimals, and a well-formed action (TRE-5, TRE-8)."""
        detail = transaction.detail  # the decoded Ethereum transaction
        if detail.max_priority_fee:
            raise Refused("no-tips", f"this chain has no fees; the tip is {detail.max_priority_fee} wei, and must be 0")
        self._check_decimals(detail.value)
        action = action_of(detail)  # None unless the transaction has a command for the reserve
        if action is not None and detail.value:
            raise Refused(
                "bad-action",
                f"the action {verb_of(action)} cannot be sent with money; set the transaction's value to 0",
            )
        match action:
            case Issue(amount) | Invite(amount):
                self._check_decimals(amount)
            case Claim(_, public_key):
                if not _is_key_of(transaction.sender, public_key):
                    raise Refused(
                        "bad-action",
                        "the request to claim a recovered account must contain its sender's public key, "
                        "but contains another",
                    )
            case Join() | Recover() | Refuse() | Cancel() | None:
                pass
            case _:
                assert_never(action)

    def _check_decimals(self, amount: int) -> None:
        currency = self._settings.currency
        if amount % currency.step:  # `step` is the currency's smallest amount, in wei
            message = f"{currency.show(amount)} has too many decimals; {currency.name} has {currency.decimals}"
            raise Refused("too-many-decimals", message)

    def check(self, transaction: Transaction, state: StateReader) -> None:
        """Check the conditions for inclusion in the block after `state`, none of which depends on time (TRE-9)."""
        sender, detail = transaction.sender, transaction.detail
        _check_not_retired(sender, state)
        _check_not_retired(detail.to, state)
        if (action := action_of(detail)) is not None:
            self.check_action(sender, action, state)
        elif (data := self._permissions.data_of(transaction)) is not None:  # a grant or revocation
            _check_grant(Change.decode(data), state)
        elif detail.value and detail.to == RESERVE:
            self._permissions.require(ISSUE, sender, state)  # TRE-7: this takes money out of circulation
        elif detail.value and not self._permissions.allows(SEND, detail.to, state):  # TRE-6
            status = "is suspended" if records.is_on_member_list(detail.to, state) else "is not a member"
            raise Refused("not-a-member", f"{checksum_address(detail.to)} {status}; only members can be paid")

    def check_action(self, sender: bytes, action: Action, state: StateReader) -> None:
        """Check an action's conditions, except those of `check_time`."""
        match action:
            case Issue(amount):  # TRE-10
                self._permissions.require(SEND, sender, state)
                self._permissions.require(ISSUE, sender, state)
                self._check_reserve(amount, state)
            case Invite(amount, until, tickets):
                self._permissions.require(ADMIN, sender, state)
                self._check_invite(amount, until, tickets, state)
            case Join(member):  # TRE-13
                # The sender is the ticket. The reserve pays the invitation's amount to the new member.
                self._check_reserve(require_open_invitation(sender, state).amount, state)
                _check_unused_address(member, state)
            case Recover(old, new):
                self._permissions.require(ADMIN, sender, state)
                self._check_recover(old, new, state)
            case Refuse():  # TRE-15
                # The sender is the old key, which rejects the recovery of its own account.
                _require_recovery(sender, state)
            case Cancel(old):
                self._permissions.require(ADMIN, sender, state)
                _require_recovery(old, state)
            case Claim(old):
                check_claim(old, sender, state)
            case _:
                assert_never(action)

    def _check_reserve(self, amount: int, state: StateReader) -> None:
        balance, show = records.balance_of(RESERVE, state), self._settings.currency.show
        if amount > balance:
            raise Refused(
                "reserve-empty",
                f"this transaction needs {show(amount)}, but the treasury's reserve holds only {show(balance)}",
            )

    def _check_invite(self, amount: int, until: int, tickets: Sequence[bytes], state: StateReader) -> None:
        """Check invitations that pay `amount` each and expire at the time `until`; if that is 0, their withdrawal."""
        if until:  # TRE-11
            # Nothing is set aside, so `Join` checks the reserve again.
            self._check_reserve(amount * len(tickets), state)
            for ticket in tickets:
                _check_unused_address(ticket, state)
        elif not any(is_withdrawable(ticket, state) for ticket in tickets):  # TRE-12
            raise Refused("no-invitation", "no invitation is left to withdraw: each is unknown, used or withdrawn")

    def _check_recover(self, old: bytes, new: bytes, state: StateReader) -> None:
        """Check that the chain allows recovery, `old` is on the member list and `new` is unused (TRE-14)."""
        if self._settings.recovery_seconds is None:
            raise Refused(
                "recovery-off",
                "this community was founded without recovery of lost keys; restore the key from a backup",
            )
        _check_not_retired(old, state)
        if not records.is_on_member_list(old, state):
            raise Refused("not-a-member", f"{checksum_address(old)} is not a member, so it has nothing to recover")
        _check_unused_address(new, state)


def check_time(sender: bytes, action: Action, state: StateReader, now: int) -> None:
    """Raise Refused for an expired invitation (TRE-13) or an early claim (TRE-16); `now` is in seconds since 1970."""
    match action:
        case Join():
            # An `until` of 0 marks a withdrawn invitation, which `require_open_invitation` refuses.
            if (invitation := records.invitation_of(sender, state)) and 0 < invitation.until <= now:
                message = f"the invitation expired {now - invitation.until:,} s ago; {_ASK_AGAIN}"
                raise Refused("invitation-expired", message)
        case Claim(old):
            if (recovery := records.recovery_of(old, state)) and now < recovery.due:
                raise Refused("too-early", f"the waiting time ends in {recovery.due - now:,} s; claim the account then")
        case Issue() | Invite() | Recover() | Refuse() | Cancel():
            pass
        case _:
            assert_never(action)


def is_withdrawable(ticket: bytes, state: StateReader) -> bool:
    """Return whether the ticket has an invitation that is neither used nor withdrawn."""
    invitation = records.invitation_of(ticket, state)
    # Withdrawal sets `until` to 0. Use writes a `SUCCESSOR` record, which names the member that joined.
    return invitation is not None and invitation.until > 0 and state.get(records.SUCCESSOR + ticket) is None


def require_open_invitation(ticket: bytes, state: StateReader) -> records.Invitation:
    """Return a ticket's invitation if it is still open; `check_time` checks its expiry. Raises Refused."""
    invitation = records.invitation_of(ticket, state)
    if invitation is None:
        raise Refused("no-invitation", f"this chain has no such invitation; {_ASK_AGAIN}")
    _check_not_retired(ticket, state)
    if not invitation.until:
        raise Refused("invitation-withdrawn", f"the invitation was withdrawn; {_ASK_AGAIN}")
    if not has_grant(ADMIN, invitation.inviter, state):
        raise Refused("invitation-withdrawn", f"the invitation's author is no longer an administrator; {_ASK_AGAIN}")
    return invitation


def check_claim(old: bytes, new: bytes, state: StateReader) -> None:
    """Raise Refused unless `new` can take over `old` when the waiting time has ended (TRE-16)."""
    _check_not_retired(old, state)
    recovery, old_address = _require_recovery(old, state), checksum_address(old)
    if recovery.new != new:
        raise Refused(
            "no-recovery", f"the recovery of {old_address} is for another key, {checksum_address(recovery.new)}"
        )
    if records.nonce_of(old, state) != recovery.nonce:  # the nonce that `old` had at the proposal
        raise Refused(
            "old-key-in-use",
            f"the key of {old_address} has sent a transaction since the recovery was proposed; that key is not lost, "
            "so the recovery is no longer valid",
        )
    if not has_grant(ADMIN, recovery.proposer, state):
        raise Refused(
            "proposer-revoked",
            "the person who proposed this recovery is no longer an administrator; "
            "ask an administrator to propose it again",
        )
    _check_unused_address(new, state)
    if roles := roles_of(old, state):
        raise Refused(
            "has-a-role",
            f"{old_address} still has a role, so it cannot be recovered; "
            f"an administrator must first revoke {','.join(roles)}",
        )


def _require_recovery(old: bytes, state: StateReader) -> records.Recovery:
    recovery = records.recovery_of(old, state)
    if recovery is None:
        raise Refused(
            "no-recovery",
            f"{checksum_address(old)} has no recovery of a lost key in progress: none was proposed, or it has ended",
        )
    return recovery


def _check_unused_address(account: bytes, state: StateReader) -> None:
    """Raise Refused if the address is on the member list, retired, a ticket, or reserved for the ledger's services."""
    if not records.is_new(account, state):
        raise Refused("not-new", f"{checksum_address(account)} is already in use on this chain; make a new account")


def _check_not_retired(account: bytes, state: StateReader) -> None:
    """Raise Refused for a used ticket, or an account that a recovery has moved (TRE-17)."""
    successor = state.get(records.SUCCESSOR + account)  # the member that joined, or the account's new address
    if successor is None:
        return
    if records.invitation_of(account, state) is not None:  # only a ticket has an invitation
        raise Refused("invitation-used", f"the invitation was already used, for {checksum_address(successor)}")
    message = f"{checksum_address(account)} is retired: a recovery has moved it to {checksum_address(successor)}"
    raise Refused("account-moved", message)


def _check_grant(change: Change, state: StateReader) -> None:
    """Check that each account that gets a permission is on the member list or unused (TRE-4)."""
    for account in grantees_of(change):
        _check_not_retired(account, state)
        if not records.is_on_member_list(account, state):
            _check_unused_address(account, state)


def grantees_of(change: Change) -> tuple[bytes, ...]:
    """Return the accounts that get a permission; none for a revocation, or for `connect`, which is given to nodes."""
    # A change grants (or else revokes) the permissions `names` for its `subjects`.
    return change.subjects if change.grants and CONNECT not in change.names else ()


def _is_key_of(account: bytes, public_key: bytes) -> bool:
    try:
        return address_of(public_key) == account
    except DecodeError:
        return False
