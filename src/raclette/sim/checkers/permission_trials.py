"""Tests that compare a ledger with `permission_model` on one state, without changing that state.

The checker `permissions` runs them. Honest mempools keep most forbidden transactions out of blocks, so the tests offer
such transactions to the ledger directly, in *trial blocks*.

The *lists* are the model's pairs of (permission, *subject*), a subject being an account or a node. A *change* is an
administrator's transaction with a line of text that grants or revokes permissions. *Members* are the test accounts, and
an *attempt* is a random transaction of one, permitted or not. An *entry* is a transaction of a ledger without nonces;
it has a salt instead. REP-n are rules of spec/repetition.md.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import product
from typing import Any

from raclette.chain.genesis import GAS_LIMIT_DEFAULT, Genesis
from raclette.chain.ledger import BlockContext, Ledger, StateReader, Transaction, optional_members
from raclette.chain.state import StateJournal
from raclette.ledgers.data import Past
from raclette.primitives.errors import InvalidBlock, Refused
from raclette.primitives.keys import ADDRESS_BYTES
from raclette.primitives.randomness import Random
from raclette.sim.checkers.permission_model import REASONS, ROLES, Lists, PermissionModel, change_text
from raclette.sim.usage.accounts import member_key, subject_text
from raclette.sim.usage.attempts import draw_attempts, has_nonces, sign_attempt
from raclette.sim.usage.plan import MEMBERS

# Prefix of the state keys that hold permissions. An account's address may begin with it too.
_PREFIX = b"\x0e"
# Calls of `draw_attempts` for one trial block.
_DRAWS_PER_BLOCK = 3
# Salts start here, so that trial entries differ from those of the simulated run.
_FIRST_SALT = 1 << 32
# The most subjects that one change may name.
_SUBJECTS_MAX = 200


def wrong_lists(state: StateReader, lists: Lists) -> Iterator[str]:
    """Yield the differences between the state's keys and the lists."""
    stored = {key for key in state.keys(_PREFIX) if len(key) != ADDRESS_BYTES}
    # The model's lists also hold an election's `ROLES`, which the ledger does not store with the permissions.
    expected = {_PREFIX + name.encode() + b"/" + subject for name, subject in lists if name not in ROLES}
    for key in sorted(stored ^ expected):
        name, _, subject = key[1:].partition(b"/")
        yield f"the state {'has' if key in stored else 'lacks'} {name.decode('latin-1')} for 0x{subject.hex()}"


def _borderline_changes(name: str, own: str, other: str) -> Iterator[str]:
    """Yield barely valid and barely invalid changes of permission `name`; `own` is the sender, `other` a subject."""
    for subjects in ([], [own], [other, own], [own, other], [other] * _SUBJECTS_MAX, [other] * (_SUBJECTS_MAX + 1)):
        yield from (" ".join((verb, name, *subjects)) for verb in ("grant", "revoke"))
    # Subjects that are too short, too long, without "0x", with a capital, not hexadecimal, or empty.
    for malformed in (other[:-2], other + "00", "00" + other[2:], other[:-1] + "A", other[:-1] + "g", ""):
        yield from (f"grant {name} {malformed} {other}", f"grant {name} {other} {malformed}")
    # Lists of several permissions, and "revoked", which is a mark on nodes and no permission.
    for names in (f"{name},{name}", f"{name},", f"{name},connect", f"admin,{name}", f"{name},deploy", "revoked"):
        yield from (f"revoke {names} {subject}" for subject in (own, other))
    yield f"allow {name} {other}"


def replay_refusal(ledger: Ledger, state: StateReader, transaction: Transaction) -> str:
    """Return the refusal reason if the nonce or entry is already used, else "".

    A ledger gives this reason in preference to a missing permission (REP-8).
    """
    if transaction.nonce is None:
        # `detail` is the decoded entry, and `Past` the entries that the state has recorded.
        return "duplicate" if transaction.detail in Past(state) else ""
    return "nonce-too-low" if transaction.nonce < ledger.query("nonce", [transaction.sender], state) else ""


class Trials:
    """Tests of a ledger on `state`, whose permissions should be `lists`; `context` is that of the next block.

    Each public method yields a description of each difference from the model.
    """

    def __init__(
        self, genesis: Genesis, ledger: Ledger, state: StateReader, context: BlockContext, lists: Lists
    ) -> None:
        self._genesis, self._ledger, self._state, self._lists = genesis, ledger, state, lists
        self._context = replace(context, gas_limit=GAS_LIMIT_DEFAULT)
        self._model = PermissionModel(genesis)
        self._rules: Any = optional_members(ledger).permission_rules  # the ledger's own implementation of permissions

    def queries(self) -> Iterator[str]:
        """Ask for all holders, and for the permissions of each member and its node."""
        model, lists = self._model, self._lists
        listing = self._ledger.query("permissions", [], self._state)
        listed = {name: (row["count"], sorted(map(str.lower, row["holders"]))) for name, row in listing.items()}
        holders = {
            name: sorted("0x" + holder.hex() for permission, holder in lists if permission == name)
            for name in model.names
        }
        if listed != {name: (len(texts), texts) for name, texts in holders.items()}:
            yield f"the query lists {listed!s:.200}; expected {holders!s:.200}"
        # Accounts hold the first three permissions, and nodes the last. `subject_text` gives the matching id in hex.
        for kinds in (("admin", "send", "deploy"), ("connect",)):
            for text in (subject_text(member, kinds[0]) for member in range(MEMBERS)):
                subject = bytes.fromhex(text[2:])
                expected = [name for name in model.names if name in kinds and model.allows(lists, name, subject)]
                if (answer := self._ledger.query("permissions", [text], self._state)) != expected:
                    yield f"the query gives {text} the permissions {answer}; expected {expected}"

    def forms(self, random: Random) -> Iterator[str]:
        """Offer an administrator's changes, most of them malformed, to the rules alone: that needs no signature."""
        name = random.choice(self._model.names)
        sender = random.choice(sorted(subject for permission, subject in self._lists if permission == "admin"))
        for line in map(str.encode, _borderline_changes(name, "0x" + sender.hex(), subject_text(MEMBERS - 1, name))):
            answer, expected = "", self._model.refusal_of_change(self._lists, sender, line, value=0)
            try:
                self._rules.check_change(sender, line, value=0, state=self._state)
            except Refused as refusal:
                answer = refusal.reason
            if answer != expected:
                yield f"the change {line!r:.120} of {len(line)} bytes gets {answer!r}; expected {expected!r}"

    def admission(self, transactions: Sequence[Transaction]) -> Iterator[str]:
        """Offer each transaction to the ledger's `admit` and to the permission rules' `check`.

        A mempool uses the latter to drop transactions that a change has forbidden.
        """
        for transaction, check in product(transactions, (self._ledger.admit, self._rules.check)):
            answer, expected = "", self._model.refusal(self._lists, transaction)
            # Only refusals for permissions (`REASONS`) are compared. Any other, such as that of a replay, counts as "".
            if check == self._ledger.admit and replay_refusal(self._ledger, self._state, transaction):
                expected = ""
            try:
                check(transaction, self._state)
            except Refused as refusal:
                answer = refusal.reason if refusal.reason in REASONS else ""
            if answer != expected:
                yield f"{check.__name__} answers {answer!r} to {transaction.detail!s:.200}; expected {expected!r}"

    def block(self, random: Random, restricted: Sequence[str]) -> Iterator[str]:
        """Check that building a block omits the forbidden attempts, and that validation rejects a block with one.

        `restricted` names the permissions that genesis restricts.
        """
        offered = self._draw_transactions(random, restricted)
        yield from self.admission(offered)
        reasons = [self._model.refusal(self._lists, tx) for tx in offered]
        permitted = [tx for tx, reason in zip(offered, reasons, strict=True) if not reason]
        forbidden = [(tx, reason) for tx, reason in zip(offered, reasons, strict=True) if reason]
        context, journal = self._context, StateJournal(self._state)  # the journal takes all writes
        # With `strict=False` the ledger builds a block and skips refused transactions; with True it validates one.
        built = self._ledger.execute(context, offered, journal, strict=False)
        if (built.included, built.refused) != (permitted, forbidden):
            refused = [reason for _, reason in built.refused]
            yield f"a trial block takes {len(built.included)} and refuses {refused}; expected {reasons}"
        # `succeeds` has the expected outcome by hash, only for transactions whose success depends on a permission.
        lists, succeeds = self._model.execute(self._lists, permitted)
        yield from (f"after a trial block {difference}" for difference in wrong_lists(journal, lists))
        for transaction, receipt in zip(built.included, built.receipts, strict=True):
            if succeeds.get(transaction.hash, receipt.succeeded) != receipt.succeeded:
                yield f"in a trial block, {transaction.detail!s:.200} has succeeded={receipt.succeeded}"
        # No change may be replayed.
        for change in (tx for tx in built.included if change_text(tx) is not None):
            if self._ledger.execute(context, [change], journal, strict=False).included:
                yield f"after a trial block, its change {change.detail!s:.200} is executed again"
        for offender, reason in forbidden:
            # End the body at the offender: a later transaction may reuse its nonce, which would also be invalid.
            body = [*(tx for tx in offered[: offered.index(offender)] if tx in permitted), offender]
            with suppress(InvalidBlock):  # the expected result, which skips the `yield`
                self._ledger.execute(context, body, StateJournal(self._state), strict=True)
                yield f"a trial block is valid although a transaction in it is {reason}"

    def _draw_transactions(self, random: Random, restricted: Sequence[str]) -> list[Transaction]:
        """Sign attempts, each with the nonce that it needs if only the permitted ones before it are executed."""
        genesis, executed_counts, offered = self._genesis, Counter[int](), list[Transaction]()
        for attempt in (
            drawn for _ in range(_DRAWS_PER_BLOCK) for drawn in draw_attempts(random, restricted, at=0, node=0)
        ):
            nonce = _FIRST_SALT + len(offered)
            if has_nonces(genesis.ledger):
                nonce = self._ledger.query("nonce", [member_key(attempt.member).address], self._state)
            offered.append(self._ledger.decode(sign_attempt(attempt, genesis, nonce + executed_counts[attempt.member])))
            executed_counts[attempt.member] += not self._model.refusal(self._lists, offered[-1])
        return offered
