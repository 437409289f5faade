"""Independent reference model of `community` with a treasury. TRE-n are the rules of its source, spec/treasury.md.

Randomised tests give the same *orders* (unencoded transactions) to the real ledger and to this model, and compare the
results. The *treasury* is a community's own money, of which the account RESERVE holds all that is not in circulation.
A line of text sent to PERMISSIONS grants or revokes roles. One sent to RESERVE is an *action*:

- `issue AMOUNT` pays the sender from the reserve.
- `invite AMOUNT UNTIL TICKET...` registers one-time accounts (*tickets*). A ticket sends `join NEW` to add a member.
- `recover OLD NEW [NOT_BEFORE]` begins to replace a lost key. After a wait, NEW sends `claim OLD PUBLIC_KEY` and takes
  over the account, unless OLD has sent `refuse` or an administrator `cancel OLD`.

A used ticket and a claimed account are *retired*: they can neither send nor receive.

An order passes `read` (decoding), `admit` (the mempool), `take` (inclusion in a block) and `settle` (the block's end).
`read` and `admit` return None to refuse it. Payments take effect in `take`, by the base class. Role changes and actions
do so in `settle`, where they are checked again and may still fail.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from raclette.chain.presets import sample_key
from raclette.lab.hunt.ledgers.envelope import Order
from raclette.lab.hunt.ledgers.model import REFUSED, Answer, Done, Reading, Sent, Setting, Standing, address
from raclette.ledgers.bank.lab.model import number_of
from raclette.ledgers.community.lab.model import CommunityModel
from raclette.primitives.keys import checksum_address

RESERVE, PERMISSIONS = bytes(13) + b"reserve", bytes(9) + b"permissions"
_RESERVED_PREFIX = bytes(9)  # addresses that begin with this are reserved for the ledger's services
ROLES = ("admin", "issue", "organise")  # the roles that queries list; "send" is plain membership
WAIT_MAX_S = 366 * 86_400  # the longest wait for a recovery that genesis may set
_AMOUNT, _TIME, _ADDRESS = "(0|[1-9][0-9]{0,57})", "(0|[1-9][0-9]{0,10})", "0x[0-9a-f]{40}"
_ACTION_PATTERNS = (
    f"issue (?!0){_AMOUNT}",
    f"invite {_AMOUNT} {_TIME}( {_ADDRESS}){{1,200}}",
    f"join {_ADDRESS}",
    f"recover {_ADDRESS} {_ADDRESS}( {_TIME})?",
    "refuse",
    f"cancel {_ADDRESS}",
    f"claim {_ADDRESS} 0x[0-9a-f]{{66}}",
)
_ROLE_CHANGE_PATTERN = f"(grant|revoke) [a-z,]+( {_ADDRESS}){{1,200}}"
_PREFIX = b"\xc0" + b"treasury".ljust(32, b"\x00")  # of the treasury's keys in the state


class Invitation(NamedTuple):
    """The record of a ticket. `until` is its expiry (s), or 0 once it is withdrawn; the new member gets `amount`."""

    inviter: bytes
    until: int
    amount: int


class Recovery(NamedTuple):
    """The record of an account that is being recovered.

    `nonce` is the old account's nonce when the recovery was proposed; any change of it voids the recovery. The account
    `new` can claim the old one from the time `due`, in seconds.
    """

    proposer: bytes
    new: bytes
    nonce: int
    due: int


def _parse_command(order: Order) -> list[Any]:
    """Return the verb and the parsed arguments of a decodable order.

    For example, "issue 500" gives ["issue", 500]; hex words become bytes. Other orders get a stand-in verb: "pay",
    "withdraw" (a payment to RESERVE), "malformed-change" (to PERMISSIONS), or "other" if they move no money.
    """
    to = bytes.fromhex(order.to)
    if to == PERMISSIONS and (order.value or not re.fullmatch(_ROLE_CHANGE_PATTERN.encode(), order.payload)):
        return ["malformed-change"]
    if to == PERMISSIONS or (to == RESERVE and order.payload):
        words = order.payload.decode().split(" ")
        return [
            bytes.fromhex(word[2:]) if word[:2] == "0x" else int(word) if word.isdigit() else word for word in words
        ]
    if not order.value:
        return ["other"]
    return ["withdraw" if to == RESERVE else "pay"]


def _first_unmet(conditions: Mapping[str, object]) -> str | None:
    return next((name for name, is_met in conditions.items() if not is_met), None)


def _shortest_bytes(number: int) -> bytes:
    return number.to_bytes((number.bit_length() + 7) // 8)


def _address_text(account: bytes | None) -> str | None:
    return None if account is None else checksum_address(account)


class TreasuryRules(CommunityModel):
    """The rules and queries; `treasury_draws` adds the drawing of input.

    The base classes model payments, names and elections. From them come `balances` (wei) and `nonces` by address,
    `supply` (all money, including the reserve), `registers.names` (members' names) and the current `block`.

    For coverage reports, `happened` counts each verb as `done`, `refused` (not included) or `failed` (included).
    """

    accounts = 14  # the number of test accounts

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.treasury_settings = setting.parameters["treasury"]
        self.unit: int = 10 ** max(0, 18 - self.treasury_settings["decimals"])  # wei in the currency's smallest unit
        self.wait: int | None = self.treasury_settings.get("recoverySeconds")  # None: accounts cannot be recovered
        alloc = {bytes.fromhex(text[2:]): number_of(entry.get("balance", 0)) for text, entry in setting.alloc.items()}
        self.balances |= alloc
        self.supply = sum(alloc.values())
        founders = alloc.keys() - {RESERVE}
        # Role -> its accounts. The role "send" makes an account a member. In genesis, "alloc" stands for all founders.
        self.holders = {
            role: set(founders) if granted == "alloc" else {bytes.fromhex(text[2:]) for text in granted}
            for role, granted in setting.parameters.get("permissions", {}).items()
        }
        # The members in the order of the query "members", including *suspended* ones, which lack "send" (TRE-3).
        self.listed = sorted(founders.union(*self.holders.values()))
        self.invitations: dict[bytes, Invitation] = {}  # by ticket
        self.recoveries: dict[bytes, Recovery] = {}  # by old account
        self.successors: dict[bytes, bytes] = {}  # retired account -> the account that replaced it
        self.predecessors: dict[bytes, bytes] = {}  # new account -> old account of the last recovery that named it
        self.included: list[Order] = []  # the orders of the current block
        # The nonces and the reserve's balance after the parent block, by which inclusion is judged (TRE-9). All else
        # that `_unmet_condition` reads changes only in `settle`.
        self.parent_state = dict(self.nonces), self.balances.get(RESERVE, 0)
        # `refuses` means that the ledger must reject this genesis (TRE-1, TRE-2).
        self.refuses |= not (
            RESERVE in alloc
            and self.supply > 0
            and {"admin", "send", "issue"} <= self.holders.keys()
            and 0 <= self.treasury_settings["decimals"] <= 18
            and (self.wait is None or 1 <= self.wait <= WAIT_MAX_S)
            and all(
                0 < len(self.treasury_settings[key]) <= length_max
                for key, length_max in (("name", 64), ("currency", 32), ("symbol", 8))
            )
            and not any(wei % self.unit for wei in alloc.values())
            and not any(account.startswith(_RESERVED_PREFIX) for account in self.listed)
        )

    # Accounts (TRE-3, TRE-4)

    def has(self, role: str, account: bytes) -> bool:
        """Return whether the account holds the role. An administrator holds every role."""
        return account in self.holders[role] | self.holders["admin"]

    def status(self, account: bytes) -> str:
        """Return `member`, `suspended`, `retired`, `reserved` or `new`."""
        if account in self.successors:
            return "retired"
        if account in self.listed:
            return "member" if self.has("send", account) else "suspended"
        return "reserved" if account.startswith(_RESERVED_PREFIX) or account in self.invitations else "new"

    def is_open(self, ticket: bytes) -> bool:
        """Return whether the address is a ticket that is neither used nor withdrawn."""
        return ticket in self.invitations and self.invitations[ticket].until > 0 and ticket not in self.successors

    def _roles(self, account: bytes) -> list[str]:
        return [role for role in ROLES if account in self.holders.get(role, ())]

    # Conditions

    def read(self, order: Order, raw: bytes) -> Reading | None:
        reading = super().read(order, raw)
        # A transaction may have no tip (`bid`), and must move whole units (TRE-5).
        if reading is None or order.bid or order.value % self.unit:
            return None
        if order.to != RESERVE.hex() or not order.payload:
            return reading
        if order.value or not any(re.fullmatch(form.encode(), order.payload) for form in _ACTION_PATTERNS):
            return None
        match _parse_command(order):
            case ["issue" | "invite", amount, *_] if amount % self.unit:
                return None
            case ["claim", _, key] if key != sample_key(order.signer).public_key:
                return None
        return reading

    def _unmet_condition(self, order: Order, time: int | None, nonces: Mapping[bytes, int], reserve: int) -> str | None:
        """Return the name of the first condition that the order does not meet, or None if it meets all.

        `reserve` is the reserve's balance. If `time` is None, expiry and waiting times are not checked.
        In `conditions`, a true value means met. The names only label the rules: callers just test for None.
        """
        sender, to = order.sender, bytes.fromhex(order.to)
        conditions: dict[str, object] = {
            "sender-active": sender not in self.successors,
            "active": to not in self.successors,
        }
        admin = {"admin": self.has("admin", sender)}
        member = {"member": self.has("send", sender)}
        match _parse_command(order):
            case ["pay" | "other"]:
                conditions |= member | {"to-member": not order.value or self.has("send", to)}
            case ["withdraw"]:  # a payment to the reserve, which takes money out of circulation
                conditions |= member | {"treasurer": self.has("issue", sender)}
            case ["issue", amount]:
                conditions |= member | {"treasurer": self.has("issue", sender), "covered": amount <= reserve}
            case ["grant", roles, *subjects]:  # only roles that genesis restricts can be changed
                conditions |= admin | {"restricted": set(roles.split(",")) <= self.holders.keys()}
                conditions["listed-or-new"] = all(
                    subject in self.listed or self.status(subject) == "new" for subject in subjects
                )
            case ["revoke", roles, *subjects]:
                conditions |= admin | {"restricted": set(roles.split(",")) <= self.holders.keys()}
                # No administrator revokes its own role.
                conditions["other-admin"] = "admin" not in roles or sender not in subjects
            case ["invite", _, 0, *tickets]:  # the expiry 0 withdraws tickets (TRE-12)
                conditions |= admin | {"open": any(map(self.is_open, tickets))}
            case ["invite", amount, _, *tickets]:
                conditions |= admin | {"new": all(self.status(ticket) == "new" for ticket in tickets)}
                conditions["covered"] = amount * len(tickets) <= reserve
            case ["join", new] if self.is_open(sender):
                inviter, until, amount = self.invitations[sender]
                conditions |= {"in-time": time is None or time < until, "inviter": self.has("admin", inviter)}
                conditions |= {"new": self.status(new) == "new", "covered": amount <= reserve}
            case ["recover", old, new, *_]:  # "chosen" means that genesis enables recovery
                conditions |= admin | {
                    "chosen": self.wait,
                    "listed": old in self.listed,
                    "new": self.status(new) == "new",
                }
            case ["refuse"]:  # the old key vetoes its account's recovery
                conditions["record"] = sender in self.recoveries
            case ["cancel", old]:
                conditions |= admin | {"record": old in self.recoveries}
            case ["claim", old, _] if old in self.recoveries and self.recoveries[old].new == sender:
                recovery = self.recoveries[old]
                conditions |= {
                    "unused": nonces.get(old, 0) == recovery.nonce,  # the old key has sent nothing since
                    "due": time is None or time >= recovery.due,
                }
                conditions |= self._claim_conditions(old)
            case _:  # a malformed change, or a join or claim without its record
                conditions["record"] = False
        return _first_unmet(conditions)

    def _claim_conditions(self, old: bytes) -> dict[str, bool]:
        """Return the conditions of a claim, True if met. Each key names the failure, as a query's "obstacle" does."""
        recovery = self.recoveries[old]
        return {
            "proposer-revoked": self.has("admin", recovery.proposer),
            "not-new": self.status(recovery.new) == "new",
            "has-a-role": not self._roles(old),
        }

    def admit(self, sent: Sent) -> Standing | None:
        return None if self._unmet_condition(sent.order, None, *self.parent_state) else super().admit(sent)

    # Blocks (TRE-9)

    def is_limited(self, order: Order) -> bool:
        """Return whether the daily gas limit per sender applies to the order."""
        return not self.has("admin", order.sender) and _parse_command(order) != ["refuse"]

    def take(self, sent: Sent) -> Done | str:
        if self._unmet_condition(sent.order, None, *self.parent_state):
            self._count_outcome(sent.order, "refused")
            return REFUSED
        done = super().take(sent)
        if isinstance(done, Done):
            self.included.append(sent.order)
        return done

    def _count_outcome(self, order: Order, result: str) -> None:
        self.happened[f"treasury:{_parse_command(order)[0]}:{result}"] += 1

    def settle(self) -> set[int]:
        """Recheck and apply the block's changes of permissions, then its actions; return the indices that fail."""
        failed = set()
        # Orders to PERMISSIONS sort first (False < True). Within each group, the block's order is kept.
        for index, order in sorted(enumerate(self.included), key=lambda pair: pair[1].to != PERMISSIONS.hex()):
            unmet = None
            if order.to == PERMISSIONS.hex():  # an earlier order of this block may have revoked the sender's role
                unmet = None if self.has("admin", order.sender) else "admin"
            elif order.to == RESERVE.hex() and order.payload:
                unmet = self._unmet_condition(order, self.block.timestamp, self.nonces, self.balances[RESERVE])
            self._count_outcome(order, "failed" if unmet else "done")
            if unmet:
                failed.add(index)
            else:
                self._apply(order)
        self.included = []
        self.parent_state = (dict(self.nonces), self.balances[RESERVE])
        return failed

    def _apply(self, order: Order) -> None:
        """Carry out a role change or an action that has passed its checks; ignore any other order."""
        sender = order.sender
        match _parse_command(order):
            case ["grant", roles, *subjects]:
                for role in roles.split(","):
                    self.holders[role].update(subjects)
                self.listed = list(dict.fromkeys((*self.listed, *subjects)))
            case ["revoke", roles, *subjects]:
                for role in roles.split(","):
                    self.holders[role].difference_update(subjects)
            case ["issue", amount]:
                self._move(RESERVE, sender, amount)
            case ["invite", amount, until, *tickets]:
                # The expiry 0 affects only open tickets.
                changed = [ticket for ticket in tickets if until or self.is_open(ticket)]
                self.invitations |= dict.fromkeys(changed, Invitation(sender, until, amount))
            case ["join", new]:
                self._move(RESERVE, new, self.invitations[sender].amount)
                self.listed.append(new)
                self._retire(sender, new)
            case ["recover", old, new, *not_before]:
                due = max([self.block.timestamp + (self.wait or 0), *not_before])
                self.recoveries[old] = Recovery(sender, new, self.next_nonce(old), due)
                self.predecessors[new] = old
            case ["refuse"]:
                del self.recoveries[sender]
            case ["cancel", old]:
                del self.recoveries[old]
            case ["claim", old, _]:
                del self.recoveries[old]
                self._move(old, sender, self.balances.get(old, 0))
                self.listed[self.listed.index(old)] = sender
                if old in self.registers.names:  # the member's name moves too
                    self.registers.names[sender] = self.registers.names.pop(old)
                self._retire(old, sender)

    def _move(self, source: bytes, target: bytes, amount: int) -> None:
        self.pay(source, -amount)  # `pay` adds to a balance
        self.pay(target, amount)

    def _retire(self, old: bytes, new: bytes) -> None:
        self.successors[old] = new
        self.holders["send"] = self.holders["send"] - {old} | {new}

    # Queries and state

    def answers(self) -> Iterator[Answer]:
        """Yield each query to test, as (name, arguments, expected result)."""
        yield from super().answers()
        reserve, count = self.balances[RESERVE], len(self.listed)
        money = {"ceiling": str(self.supply), "reserve": str(reserve), "circulation": str(self.supply - reserve)}
        yield Answer("treasury", (), {**self.treasury_settings, **money, "members": count})
        known = [RESERVE, *map(address, range(self.accounts))]
        for account in known:
            yield Answer("member", (_address_text(account),), self._member_json(account))
        for start in (0, count - 1, count):  # the query returns pages of 100 members
            members = list(map(self._member_json, self.listed[start : start + 100]))
            yield Answer("members", (start,), {"count": count, "members": members})
        yield Answer("invitations", tuple(map(_address_text, known)), list(map(self._invitation_json, known)))

    def _member_json(self, account: bytes) -> dict[str, Any]:
        return {
            "address": _address_text(account),
            "name": self.registers.names.get(account),
            "status": self.status(account),
            "roles": self._roles(account),
            "balance": str(self.balances.get(account, 0)),
            "successor": _address_text(self.successors.get(account)),
            "recovery": self._recovery_json(account),
        }

    def _recovery_json(self, account: bytes) -> dict[str, Any] | None:
        """Return the field `recovery` of the query "member". A new account shows the last recovery that named it."""
        old = self.predecessors.get(account, account) if self.status(account) == "new" else account
        closed_json = {"open": False, "old": _address_text(old), "name": self.registers.names.get(old)}
        recovery = self.recoveries.get(old)
        # The recovery is closed if it is gone, the old key has been used since, or it now names another new account.
        if recovery is None or recovery.nonce != self.next_nonce(old) or account not in (old, recovery.new):
            return None if account == old else closed_json
        parties = {"new": _address_text(recovery.new), "proposer": _address_text(recovery.proposer)}
        return {
            **closed_json,
            **parties,
            "open": True,
            "due": recovery.due,
            "obstacle": _first_unmet(self._claim_conditions(old)),
        }

    def _invitation_json(self, ticket: bytes) -> dict[str, Any] | None:
        if ticket not in self.invitations:
            return None
        inviter, until, amount = self.invitations[ticket]
        member = self.successors.get(ticket)  # None until the ticket is used
        unused_status = "open" if until and self.has("admin", inviter) else "withdrawn"
        # The member who joined may since have moved to other keys by recoveries.
        current_account = ticket
        while current_account in self.successors:
            current_account = self.successors[current_account]
        return {
            "status": "used" if member else unused_status,
            "inviter": _address_text(inviter),
            "amount": str(amount),
            "until": until,
            "member": _address_text(member),
            "name": member and self.registers.names.get(current_account),
        }

    def records(self) -> Mapping[bytes, bytes | None]:
        """Return the expected entries of the ledger's key-value state."""
        # A table's index is the kind byte of its keys; see "State" in the specification.
        tables: tuple[dict[bytes, bytes], ...] = (
            {
                key: record.inviter + record.until.to_bytes(8) + _shortest_bytes(record.amount)
                for key, record in self.invitations.items()
            },
            {
                old: record.proposer + record.new + record.nonce.to_bytes(8) + _shortest_bytes(record.due)
                for old, record in self.recoveries.items()
            },
            self.successors,
            self.predecessors,
            {account: index.to_bytes(8) for index, account in enumerate(self.listed)},
            {index.to_bytes(8): account for index, account in enumerate(self.listed)},
            {b"": _shortest_bytes(len(self.listed))},
            {b"": _shortest_bytes(self.supply)},
        )
        records = dict(super().records())
        for kind, entries in enumerate(tables):
            # None means that the key must be absent: for an empty value, and for accounts in `nonces` without an entry.
            records |= {_PREFIX + bytes([kind]) + key: entries.get(key) or None for key in (*self.nonces, *entries)}
        return records
