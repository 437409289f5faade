"""Reference model of permissions, from docs/reference/permission-rules.md; independent of `ledgers.permissions`.

The checker `permissions` compares nodes with it. The *lists* say which *subject* (an account or a node) holds which
permission. A *change* is an administrator's transaction with a *line* of text such as "grant send,deploy 0x...". An
*entry* is a transaction of a ledger without nonces. `FACTORY` is a test contract that deploys another contract.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple

from raclette.chain.genesis import Genesis
from raclette.chain.ledger import Transaction
from raclette.ledgers.poll.actions import POLL_ADDRESS, decode_action
from raclette.ledgers.poll.secret.actions import Announce, Cast, Contribute, Decrypt, Invite, Publish
from raclette.sim.usage.accounts import FACTORY

# Pairs of (permission, subject). ("revoked", node id) marks a node whose `connect` was revoked. The model also keeps
# the `ROLES` of the secret election here, although the ledger does not store them with the permissions.
type Lists = frozenset[tuple[str, bytes]]
ROLES = ("voter", "trustee")
NOT_PERMITTED, MALFORMED, OWN_ADMIN = REASONS = ("not-permitted", "bad-permission-change", "own-admin")
# The address to which changes are sent.
_CHANGE_ADDRESS = bytes(9) + b"permissions"
# The two forms of a line after its verb. The groups are the permissions and the subjects.
_ACCOUNTS_PATTERN = r"((?:admin|send|deploy)(?:,admin|,send|,deploy)*)((?: 0x[0-9a-f]{40}){1,200})"
_NODES_PATTERN = r"(connect(?:,connect)*)((?: 0x[0-9a-f]{64}){1,200})"
# In an entry, a change follows the address (20 bytes) and a salt (8 bytes).
_ENTRY_PREFIX_BYTES = 28


class _Change(NamedTuple):
    grants: bool  # False: it revokes
    names: list[str]  # of permissions
    subjects: list[bytes]


def change_text(transaction: Transaction) -> bytes | None:
    """Return the text of a change; None for any other transaction."""
    data: bytes = transaction.detail.data  # `detail` has the ledger's own fields
    if transaction.nonce is None:  # an entry
        return data[_ENTRY_PREFIX_BYTES:] if data.startswith(_CHANGE_ADDRESS) else None
    return data if transaction.detail.to == _CHANGE_ADDRESS else None


def _parse(line: bytes) -> _Change | None:
    for pattern in (_ACCOUNTS_PATTERN, _NODES_PATTERN):
        if match := re.fullmatch(f"(grant|revoke) {pattern}", line.decode("latin-1")):
            verb, names, subject_texts = match.groups()
            subjects = [bytes.fromhex(text[2:]) for text in subject_texts.split()]
            return _Change(grants=verb == "grant", names=names.split(","), subjects=subjects)
    return None


def _action_of(transaction: Transaction) -> object:
    """Decode the transaction as an action in an election; None if it is not addressed to elections."""
    is_action = transaction.nonce is not None and transaction.detail.to == POLL_ADDRESS
    return decode_action(transaction.detail.data, transaction.sender) if is_action else None


class PermissionModel:
    """The rules of one genesis. `names` are the permissions that it restricts, and `first` its initial lists."""

    def __init__(self, genesis: Genesis) -> None:
        section = genesis.ledger_parameters["permissions"]
        accounts = [text for text, entry in genesis.alloc.items() if not entry.get("code")]
        self.names = [name for name in ("admin", "send", "deploy", "connect") if name in section]
        # In place of a list of holders, "alloc" stands for all accounts of genesis that are not contracts.
        self.first: Lists = frozenset(
            (name, bytes.fromhex(text.removeprefix("0x")))
            for name, holders in section.items()
            for text in (accounts if holders == "alloc" else holders)
        )

    def allows(self, lists: Lists, name: str, subject: bytes) -> bool:
        """Return whether the subject has a permission. Everyone has the unrestricted ones, and an admin has all."""
        return name not in self.names or (name, subject) in lists or ("admin", subject) in lists

    def refusal(self, lists: Lists, transaction: Transaction) -> str:
        """Return why a block on these lists may not contain the transaction; empty if it may."""
        sender, detail, line = transaction.sender, transaction.detail, change_text(transaction)
        if line is not None:
            return self.refusal_of_change(lists, sender, line, 0 if transaction.nonce is None else detail.value)
        action = _action_of(transaction)
        # A role in the election replaces `send` for that role's own actions. For any other transaction, `role` is "".
        role = "voter" if isinstance(action, Cast) else "trustee" * isinstance(action, Contribute | Decrypt | Publish)
        if not self.allows(lists, "send", sender) and (role, sender) not in lists:
            return NOT_PERMITTED
        # Delegating an account's code (`authorizations`, EIP-7702) counts as deploying.
        deploys = transaction.nonce is not None and (detail.to is None or detail.authorizations)
        return NOT_PERMITTED if deploys and not self.allows(lists, "deploy", sender) else ""

    def refusal_of_change(self, lists: Lists, sender: bytes, line: bytes, value: int) -> str:
        """Return why the sender may not make this change with `value` wei; empty if it may."""
        change = _parse(line)
        if ("admin", sender) not in lists:
            return NOT_PERMITTED
        if change is None or value or not set(change.names) <= set(self.names):
            return MALFORMED
        return OWN_ADMIN if not change.grants and "admin" in change.names and sender in change.subjects else ""

    def execute(self, before: Lists, transactions: Iterable[Transaction]) -> tuple[Lists, dict[bytes, bool]]:
        """Return the lists after a valid block, and the expected outcomes.

        The outcomes map the hash of each change, and of each call of `FACTORY`, to whether that transaction succeeds.
        """
        lists, succeeds = set(before), {}
        for transaction in transactions:
            line, action = change_text(transaction), _action_of(transaction)
            if line is not None:
                # An earlier change in this block may have revoked the sender's `admin`.
                succeeds[transaction.hash] = ("admin", transaction.sender) in lists
                if succeeds[transaction.hash] and (change := _parse(line)) is not None:
                    _apply(change, lists)
            elif isinstance(action, Announce):
                lists |= {("trustee", address) for _, address in action.trustees}
            elif isinstance(action, Invite):
                lists |= {("voter", address) for address, _ in action.voters}
            elif transaction.nonce is not None and transaction.detail.to == FACTORY:
                # Changes within this block do not yet affect `deploy`.
                succeeds[transaction.hash] = self.allows(before, "deploy", transaction.sender)
        return frozenset(lists), succeeds


def _apply(change: _Change, lists: set[tuple[str, bytes]]) -> None:
    pairs = {(name, subject) for name in change.names for subject in change.subjects}
    revoked = {("revoked", subject) for name, subject in pairs if name == "connect"}
    lists -= revoked if change.grants else pairs
    lists |= pairs if change.grants else revoked
