"""The treasury's actions: lines of text in the data of a transaction to the reserve (TRE-8).

The *treasury* gives the ledger `community` its own currency. A *ticket* is the address of a single-use key that an
invitation's link carries. A *recovery* moves a member's account to a new key: an administrator proposes it, the old key
can refuse during a waiting time, and the new key then claims it. TRE-n are rules of spec/treasury.md.
"""

import re
from dataclasses import dataclass
from typing import assert_never, cast

from raclette.chain.transaction import EthereumTransaction
from raclette.primitives.errors import Refused
from raclette.primitives.spelling import quoted

# An address without a known private key. It holds the money that is not in circulation.
RESERVE = bytes(13) + b"reserve"
# Maximum tickets in one `Invite`.
TICKETS_MAX = 200


# The actions are dataclasses because named tuples compare as tuples: the empty `Refuse()` would be falsy, and a `Join`
# would equal a `Cancel` with the same address.
@dataclass(frozen=True)
class Issue:
    """A move of `amount` wei from the reserve to the sender."""

    amount: int


@dataclass(frozen=True)
class Invite:
    """One invitation for each ticket, which pays the new member `amount` wei from the reserve.

    They expire at `until`, in seconds since 1970. An `until` of 0 withdraws the tickets' invitations instead.
    """

    amount: int
    until: int
    tickets: tuple[bytes, ...]


@dataclass(frozen=True)
class Join:
    """The admission of a member, sent by an invitation's ticket."""

    member: bytes


@dataclass(frozen=True)
class Recover:
    """A proposal to move the account `old` to `new`. `not_before` (seconds since 1970) can extend the waiting time."""

    old: bytes
    new: bytes
    not_before: int | None = None


@dataclass(frozen=True)
class Refuse:
    """The rejection of a proposed recovery, sent by the account's old key."""


@dataclass(frozen=True)
class Cancel:
    """The cancellation of the proposed recovery of `old`, sent by an administrator."""

    old: bytes


@dataclass(frozen=True)
class Claim:
    """The completion of the recovery of `old`, sent by the new account, whose compressed key is `public_key`."""

    old: bytes
    public_key: bytes


Action = Issue | Invite | Join | Recover | Refuse | Cancel | Claim

# Patterns of the arguments, each with its leading space. Numbers have no leading zeros; an amount has up to 58 digits,
# like the maximum supply of 2**192 wei.
_ADDRESS, _KEY = " 0x[0-9a-f]{40}", " 0x[0-9a-f]{66}"
_AMOUNT, _TIME = " (0|[1-9][0-9]{0,57})", " (0|[1-9][0-9]{0,10})"
# Usage text for error messages -> pattern of the line. The lookahead forbids issuing 0.
_FORMS = {
    "issue AMOUNT": f"issue(?! 0){_AMOUNT}",
    "invite AMOUNT UNTIL TICKET...": f"invite{_AMOUNT}{_TIME}({_ADDRESS}){{1,{TICKETS_MAX}}}",
    "join ADDRESS": f"join{_ADDRESS}",
    "recover OLD NEW [NOT_BEFORE]": f"recover{_ADDRESS}{_ADDRESS}({_TIME})?",
    "refuse": "refuse",
    "cancel OLD": f"cancel{_ADDRESS}",
    "claim OLD PUBLIC_KEY": f"claim{_ADDRESS}{_KEY}",
}
_LINE = re.compile("|".join(_FORMS.values()).encode())


def words_of(action: Action) -> tuple[str, *tuple[int | bytes, ...]]:
    """Return the verb and the arguments of an action's line, for `encode_action`."""
    match action:
        case Issue(amount):
            return "issue", amount
        case Invite(amount, until, tickets):
            arguments: tuple[int | bytes, ...] = (amount, until, *tickets)
            return "invite", *arguments
        case Join(member):
            return "join", member
        case Recover(old, new, not_before):
            return ("recover", old, new) if not_before is None else ("recover", old, new, not_before)
        case Refuse():
            return ("refuse",)
        case Cancel(old):
            return "cancel", old
        case Claim(old, public_key):
            return "claim", old, public_key
        case _:
            assert_never(action)


def verb_of(action: Action) -> str:
    """Return the first word of an action's line."""
    return words_of(action)[0]


def encode_action(verb: str, *arguments: int | bytes) -> bytes:
    """Return the data of an action's transaction."""
    words = ("0x" + argument.hex() if isinstance(argument, bytes) else str(argument) for argument in arguments)
    return " ".join((verb, *words)).encode()


def parse_action(data: bytes) -> Action:
    """Parse the output of `encode_action`. Raises Refused."""
    if not _LINE.fullmatch(data):
        raise _unreadable(data)
    verb, *words = data.decode().split(" ")
    arguments = [bytes.fromhex(word[2:]) if word.startswith("0x") else int(word) for word in words]
    match verb, *arguments:
        case "issue", int(amount):
            return Issue(amount)
        case "invite", int(amount), int(until), *tickets:
            return Invite(amount, until, tuple(cast(list[bytes], tickets)))
        case "join", bytes(member):
            return Join(member)
        case "recover", bytes(old), bytes(new):
            return Recover(old, new)
        case "recover", bytes(old), bytes(new), int(not_before):
            return Recover(old, new, not_before)
        case ("refuse",):
            return Refuse()
        case "cancel", bytes(old):
            return Cancel(old)
        case "claim", bytes(old), bytes(public_key):
            return Claim(old, public_key)
        case _:
            raise _unreadable(data)


def _unreadable(data: bytes) -> Refused:
    return Refused(
        "bad-action",
        f"the data {quoted(data)} is not a valid command for the treasury's reserve account; "
        f"accepted: {', '.join(_FORMS)}",
    )


def action_of(detail: EthereumTransaction) -> Action | None:
    """Return a transaction's action; None unless it has data for the reserve. Raises Refused."""
    return parse_action(detail.data) if detail.to == RESERVE and detail.data else None
