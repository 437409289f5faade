"""Random input for the treasury's reference model: valid actions, conflicting ones, and boundary values.

Randomised tests give the same genesis (*setting*) and transactions (*orders*) to the ledger and to a model, and compare
the results. Blind input would nearly always be refused. So `_Planner` reads the model's state, draws an order that is
likely to succeed, and often pairs it with one that gets in its way.

The *treasury* (spec/treasury.md) is a community's own money. Its roles are "admin", "issue" (a treasurer) and "send" (a
member). An *action* is a line of text sent to the account RESERVE, which holds the money that is not issued:

- "issue AMOUNT" takes money from the reserve.
- "invite AMOUNT UNTIL TICKET..." registers one-time keys. Such a *ticket* sends "join NEW" to make NEW a member.
- "recover OLD NEW [NOT_BEFORE]" starts a *recovery*, the move of an account to a new key. Once it is due, NEW completes
  it by "claim OLD PUBLIC_KEY". Until then, OLD can "refuse" it, and an administrator can "cancel OLD".

`near` draws one of its arguments, sometimes off by one, and `some` a subset. `chance(a, b)` is true in a of b cases;
these odds only tune the search. Test accounts are numbered: `address` and `text_of` give an address as bytes and text.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any

from raclette.chain.presets import sample_key
from raclette.lab.hunt.ledgers.envelope import Order
from raclette.lab.hunt.ledgers.model import Block, Setting, address, near, some, text_of
from raclette.lab.hunt.ledgers.registers import DIRECTORY, NAMES
from raclette.ledgers.bank.lab.model import TRANSFER, draw_edge_case, intrinsic_gas_of
from raclette.ledgers.community.lab.model import FILES, GAS_STAMP, NOTARY
from raclette.ledgers.community.lab.treasury_model import PERMISSIONS, RESERVE, ROLES, WAIT_MAX_S, TreasuryRules
from raclette.primitives.keys import checksum_address
from raclette.primitives.randomness import Random

# Small changes to an action's text, most of which the ledger must refuse.
_MISSPELLINGS: tuple[Callable[[bytes], bytes], ...] = (
    lambda line: line + b" ",
    lambda line: line + b"\n",
    lambda line: line + b" 1",
    lambda line: line[:-1],
    lambda line: line[:-9] + line[-9:].upper(),
    lambda line: line.replace(b" ", b"  ", 1),
    lambda line: line.replace(b" ", b" 0", 1),
    lambda line: line.replace(b" ", b" -", 1),
    lambda line: line.replace(b"1", "\u0661".encode(), 1),  # the Arabic-Indic digit one
    lambda line: b"",
)


class TreasuryModel(TreasuryRules):
    """The model of `community` with a treasury: the rules of its base class, and the drawing of input.

    The draws read this state of the base class:

    - `listed`: the members, also suspended ones. `holders`: role -> its accounts.
    - `invitations` by ticket, and `recoveries` by old account. `wait`: seconds until one is due; None if disabled.
    - `successors`: *retired* account (a used ticket, or a recovered account) -> the one that replaced it.
    - `balances` (in wei) and `nonces` by address, and the current `block`.
    """

    blocks = (8, 14)  # the fewest and the most blocks of a drawn chain

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._planned: list[Order] = []  # the rest of the current plan, taken from the end

    @classmethod
    def draw_setting(cls, random: Random) -> Setting:
        """Draw a community with two administrators, a treasurer and a small reserve; rarely an invalid one."""
        decimals = random.choice((0, 2, 2, 17, 18))
        unit = 10 ** (18 - decimals)  # wei in the currency's smallest unit; valid amounts are multiples of it
        treasury = {"name": "Town", "currency": "Taler", "symbol": "T", "decimals": decimals}
        if random.chance(9, 10):
            treasury["recoverySeconds"] = random.choice((1, 2, 12, WAIT_MAX_S))
        # Accounts 0 and 1 administer, 2 is the treasurer, 1 to 4 have money, and 3 and 4 have names.
        alloc: dict[str, Any] = {text_of(index): {"balance": unit * near(random, 1, 50)} for index in range(1, 5)}
        for index in (3, 4):
            alloc[text_of(index)] |= {"name": NAMES[index - 1], "publicKey": "0x" + sample_key(index).public_key.hex()}
        alloc[checksum_address(RESERVE)] = {"balance": unit * random.choice((0, 7, 100, 100, 10**30))}
        senders = random.choice(("alloc", [text_of(2), text_of(3), text_of(5)]))  # "alloc": all funded accounts
        roles = {"admin": [text_of(0), text_of(1)], "send": senders, "issue": [text_of(2)]}
        if random.chance(1, 2):
            roles["organise"] = some(random, [text_of(3)])
        # (section of genesis, key, a value at or beyond the limit of validity). Lengths count characters, not bytes.
        edge_cases: tuple[tuple[dict[str, Any], str, Any], ...] = (
            (treasury, "name", "é" * near(random, 1, 64)),
            (treasury, "currency", "é" * near(random, 1, 32)),
            (treasury, "symbol", "é" * near(random, 1, 8)),
            (treasury, "decimals", 19),
            (treasury, "recoverySeconds", random.choice((0, WAIT_MAX_S + 1))),
            (alloc, text_of(1), {"balance": unit + 1}),
            (alloc, checksum_address(NOTARY), {"balance": unit}),
            (roles, "issue", [checksum_address(RESERVE)]),
        )
        if random.chance(1, 8):
            section, key, value = random.choice(edge_cases)
            section[key] = value
        # Sometimes limit the daily gas to about one or two plain transfers, which cost `TRANSFER` each.
        limit = {"gasPerDay": near(random, TRANSFER, 2 * TRANSFER)} if random.chance(1, 3) else {}
        return Setting(parameters={"treasury": treasury, "permissions": roles, **limit}, alloc=alloc)

    def draw_block(self, random: Random) -> Block:
        """Draw a block without reward, often within a second of the next recovery's due time or ticket's expiry."""
        block, now = super().draw_block(random), self.block.timestamp
        due_times = [recovery.due for recovery in self.recoveries.values()]
        expiries = [invitation.until for invitation in self.invitations.values()]
        upcoming = [time for time in due_times + expiries if now < time <= now + WAIT_MAX_S]
        time = near(random, min(upcoming)) if upcoming and random.chance(2, 3) else now + random.below(2)
        return block._replace(timestamp=time, reward=0)

    def draw_order(self, random: Random) -> Order:
        """Take the next planned order, add nonce and gas, and rarely spoil it. Its `data` is its `payload` in hex."""
        if not self._planned:
            self._planned = _Planner(self, random).plan()
        order = self._planned.pop()
        if order.to == RESERVE.hex() and random.chance(1, 20):
            order = replace(order, data=random.choice(_MISSPELLINGS)(order.payload).hex())
        # Intrinsic gas, plus enough for the most expensive kind of order that is drawn here.
        order = replace(order, nonce=self.nonces[order.sender], gas=intrinsic_gas_of(order) + GAS_STAMP)
        # Rarely, offer a maximum fee (`cap`), perhaps with a tip, which is invalid here. Or move another field to a
        # boundary value.
        if random.chance(1, 40):
            return replace(order, cap=1, tip=random.below(2))
        return draw_edge_case(random, order, self) if random.chance(1, 30) else order


class _Planner:
    """Source of orders without nonce and gas.

    The methods from `_payment` to `_refusal` are *scenes*. Each returns a main order, followed by its *rivals*:
    variants, and orders that could make it fail. A scene needs at least one rival, and an entry in `plan`.

    Every account comes from `_draw_account`, which sometimes picks an unsuitable one, or from `_draw_new_address`. So a
    local named `admin` is only probably an administrator, and even a main order may be invalid.
    """

    def __init__(self, model: TreasuryRules, random: Random) -> None:
        self._model, self._random = model, random
        self._addresses = [address(index) for index in range(model.accounts)]

    def plan(self) -> list[Order]:
        """Draw a scene, and return its main order, one of its rivals, or both in either sequence."""
        # A scene that is listed several times is drawn more often.
        scenes = [self._payment, self._issue, self._permission, self._invitation, self._recovery, self._recovery]
        scenes += [self._join] * (5 if self._usable_tickets() else 1)
        scenes += ([self._claim] * 3 + [self._refusal]) if self._model.recoveries else [self._claim]
        # Sometimes send a due claim without a rival, since rivals would otherwise end nearly every recovery.
        if self._random.chance(1, 8) and self._due_accounts():
            return self._claim()[:1]
        order, *rivals = self._random.choice(scenes)()
        rival = self._random.choice(rivals)
        return self._random.choice(([order], [order], [rival], [order, rival], [rival, order]))

    def _payment(self) -> list[Order]:
        payer = self._draw_account(self._model.listed)
        payee = self._draw_account([*self._model.listed, *self._model.successors])
        registration = self._public_key(payer) + self._random.choice(NAMES).encode()
        return [
            self._transfer(payer, payee),
            self._order(payer, DIRECTORY, registration),  # registers a name
            self._order(payer, self._draw_account(self._model.successors)),  # goes to a retired account
            self._transfer(payer, RESERVE),
            self._order(payer, NOTARY, FILES[0]),  # timestamps a file's hash
            self._role_change("revoke", "send", payee),
        ]

    def _issue(self) -> list[Order]:
        treasurer = self._draw_holder("issue")
        return [
            self._action_order(treasurer, "issue", self._draw_amount(RESERVE)),
            self._issue_whole_reserve(),
            self._transfer(treasurer, RESERVE),
            self._transfer(self._draw_account(self._model.listed), RESERVE),
            self._role_change("revoke", self._random.choice(("issue", "send")), treasurer),
        ]

    def _permission(self) -> list[Order]:
        roles = self._random.choice((*ROLES, "admin", "send", "send,issue"))
        grant = self._role_change(
            "grant", roles, *(self._draw_account(self._model.listed) for _ in range(self._random.between(1, 2)))
        )
        return [
            grant,
            self._role_change("revoke", "admin", grant.sender),
            self._role_change("grant", "send", self._draw_new_address()),
        ]

    def _invitation(self) -> list[Order]:
        random, admin = self._random, self._draw_holder("admin")
        tickets = [self._draw_new_address() for _ in range(random.choice((1, 1, 2)))]
        # An invitation may have at most 200 tickets.
        if random.chance(1, 20):
            tickets += [random.bytes(20) for _ in range(near(random, 200) - len(tickets))]
        invite = self._action_order(
            admin, "invite", self._draw_amount(RESERVE, len(tickets)), self._draw_time(), *tickets
        )
        return [invite, self._issue_whole_reserve(), *self._invalidating_orders(admin, tickets[0])]

    def _join(self) -> list[Order]:
        model = self._model
        ticket = self._draw_account(self._usable_tickets() or model.invitations)
        new = self._draw_new_address()
        inviter = model.invitations[ticket].inviter if ticket in model.invitations else ticket  # else any account
        return [
            self._action_order(ticket, "join", new),
            self._action_order(ticket, "join", self._draw_new_address()),
            # The form is "invite AMOUNT UNTIL TICKET...", and UNTIL 0 withdraws the tickets.
            self._action_order(
                self._draw_holder("admin"), "invite", 0, 0, ticket, self._draw_account(model.invitations)
            ),
            self._role_change("grant", "send", ticket),
            self._issue_whole_reserve(),
            *self._invalidating_orders(inviter, new),
        ]

    def _recovery(self) -> list[Order]:
        model, admin = self._model, self._draw_holder("admin")
        new = self._draw_new_address()
        old = self._draw_account(account for account in model.listed if not model.has("issue", account))
        not_before = [self._draw_time()] if self._random.chance(1, 3) else []  # an optional argument
        recover = self._action_order(admin, "recover", old, new, *not_before)
        return [recover, self._transfer(old, admin), self._random.choice(self._invalidating_orders(admin, new))]

    def _claim(self) -> list[Order]:
        old = self._draw_account(self._due_accounts() or self._model.recoveries)
        admin = self._draw_holder("admin")
        recovery = self._model.recoveries.get(old)
        # A draw from one account usually gives that account, but sometimes a wrong one. A draw from none gives any.
        proposer = recovery.proposer if recovery else admin
        new = self._draw_account([recovery.new] if recovery else [])
        return [
            self._action_order(new, "claim", old, self._public_key(self._draw_account([new]))),
            self._transfer(old, admin),
            self._transfer(admin, old),
            self._action_order(old, "refuse"),
            self._action_order(admin, "cancel", old),
            self._action_order(admin, "recover", old, self._random.choice((new, self._draw_new_address()))),
            self._role_change("grant", self._random.choice(ROLES), old),
            self._role_change("revoke", "send", old),
            *self._invalidating_orders(proposer, new),
        ]

    def _refusal(self) -> list[Order]:
        old = self._draw_account(self._model.recoveries)
        cancels = [self._action_order(self._draw_holder(role), "cancel", old) for role in ("admin", "send")]
        return [self._action_order(old, "refuse"), *cancels, self._role_change("revoke", "send", old)]

    def _usable_tickets(self) -> list[bytes]:
        """Return the tickets that are open (neither used nor withdrawn), and expire now or later."""
        model = self._model
        return [
            key
            for key in filter(model.is_open, self._addresses)
            if model.invitations[key].until >= model.block.timestamp
        ]

    def _due_accounts(self) -> list[bytes]:
        """Return the accounts whose recovery is due, and not voided by a later transaction of theirs."""
        model, now = self._model, self._model.block.timestamp
        return [
            old for old, record in model.recoveries.items() if record.due <= now and record.nonce == model.nonces[old]
        ]

    def _invalidating_orders(self, admin: bytes, new: bytes) -> list[Order]:
        """Return orders after which `admin` no longer administers, or the address `new` is no longer unused."""
        as_ticket = self._action_order(self._draw_holder("admin"), "invite", 0, self._draw_time(), new)
        as_member = self._role_change("grant", "send", new)
        return [self._role_change("revoke", "admin", admin), self._random.choice((as_ticket, as_member))]

    def _issue_whole_reserve(self) -> Order:
        return self._action_order(self._draw_holder("admin"), "issue", self._model.balances[RESERVE])

    def _draw_account(self, suitable: Iterable[bytes]) -> bytes:
        """Draw the address of a test account: usually one of `suitable`, and otherwise any."""
        candidates = sorted(set(suitable) & set(self._addresses))
        return self._random.choice(candidates if candidates and self._random.chance(11, 12) else self._addresses)

    def _draw_holder(self, role: str) -> bytes:
        return self._draw_account(self._model.holders[role])

    def _draw_new_address(self) -> bytes:
        """Draw an address, usually one that the community does not know yet."""
        # Addresses that begin with nine zero bytes are reserved, so try both sides of that rule.
        if self._random.chance(1, 20):
            return self._random.choice((RESERVE, bytes(9) + b"\xff" * 11, bytes(8) + b"\x01" * 12))
        return self._draw_account(key for key in self._addresses if self._model.status(key) == "new")

    def _public_key(self, account: bytes) -> bytes:
        return sample_key(self._addresses.index(account)).public_key

    def _draw_amount(self, source: bytes, shares: int = 1) -> int:
        """Draw an amount in wei: a few currency units, or about the balance of `source` divided by `shares`."""
        unit = self._model.unit
        # Rarely, a fraction of a unit, or an amount at the limit of 58 digits.
        if self._random.chance(1, 20):
            return self._random.choice((unit + 1, unit // 10, 10**58 - unit, 10**58))
        return unit * near(self._random, 1, 2, self._model.balances[source] // unit // shares)

    def _draw_time(self) -> int:
        """Draw a time (s): soon, after a recovery's waiting time, or at the limit of 11 digits."""
        now = self._model.block.timestamp
        return near(self._random, now + 1, now + 3, now + 12, now + (self._model.wait or 0), 10**11 - 1)

    def _order(self, sender: bytes, to: bytes, data: bytes = b"", value: int = 0) -> Order:
        return Order(self._addresses.index(sender), to=to.hex(), data=data.hex(), value=value)

    def _transfer(self, sender: bytes, to: bytes) -> Order:
        return self._order(sender, to, value=self._draw_amount(sender))

    def _action_order(self, sender: bytes, *words: str | int | bytes, to: bytes = RESERVE) -> Order:
        line = " ".join("0x" + word.hex() if isinstance(word, bytes) else str(word) for word in words)
        return self._order(sender, to, line.encode())

    def _role_change(self, verb: str, roles: str, *subjects: bytes) -> Order:
        """Return an order that grants or revokes roles, usually from an administrator who is not among the subjects."""
        others = self._model.holders["admin"].difference(subjects) or self._model.holders["admin"]
        return self._action_order(self._draw_account(others), verb, roles, *subjects, to=PERMISSIONS)
