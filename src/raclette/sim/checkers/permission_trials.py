"""Differential tests of a ledger's permissions against `permission_model`, run by the checker `permissions`.

In a simulation, honest mempools keep most forbidden transactions out of blocks, so the ledger's own checks would rarely
be tested. `Trials` therefore offers it such transactions directly, also in *trial blocks* whose writes are discarded.

- The *lists* are the model's state: a set of (permission, *subject*). The subject of "admin", "send" and "deploy" is an
  account, and that of "connect" a node. Everyone has the permissions that genesis does not restrict.
- A *change* is an administrator's transaction with a line of text, such as "grant send,deploy 0x12... 0x34...".
- *Members* are the numbered test accounts. An *attempt* is a random transaction of one, permitted or not.
- An *entry* is a transaction of a ledger without nonces. A salt makes it unique.
- A refusal is given as its reason, such as "not-permitted"; "" means no refusal.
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

# A permission is stored under the key `_PREFIX + name + "/" + subject`. An account's key, its bare address, may begin
# with the same byte, and is recognised by its length.
_PREFIX = b"\x0e"
# Sets the size of a trial block. Each draw gives a change, and one or two attempts by one of its subjects.
_DRAWS_PER_BLOCK = 3
# Salts start here, so that trial entries differ from those of the simulated run.
_FIRST_SALT = 1 << 32
# The most subjects that one change may name.
_SUBJECTS_MAX = 200


def wrong_lists(state: StateReader, lists: Lists) -> Iterator[str]:
    """Yield the differences between the state's keys and the lists."""
    stored = {key for key in state.keys(_PREFIX) if len(key) != ADDRESS_BYTES}
    # The lists also hold the `ROLES` of an on-chain election (voter, trustee), which the ledger stores elsewhere.
    expected = {_PREFIX + name.encode() + b"/" + subject for name, subject in lists if name not in ROLES}
    for key in sorted(stored ^ expected):
        name, _, subject = key[1:].partition(b"/")
        yield f"the state {'has' if key in stored else 'lacks'} {name.decode('latin-1')} for 0x{subject.hex()}"


def _borderline_changes(name: str, own: str, other: str) -> Iterator[str]:
    """Yield barely valid and barely invalid lines that change the permission `name`.

    `own` is the sender's address, and `other` a subject, both in hex. An administrator may not revoke its own "admin".
    """
    for subjects in ([], [own], [other, own], [own, other], [other] * _SUBJECTS_MAX, [other] * (_SUBJECTS_MAX + 1)):
        yield from (" ".join((verb, name, *subjects)) for verb in ("grant", "revoke"))
    # Subjects that are too short, too long, without "0x", with a capital, not hexadecimal, or empty.
    for malformed in (other[:-2], other + "00", "00" + other[2:], other[:-1] + "A", other[:-1] + "g", ""):
        yield from (f"grant {name} {malformed} {other}", f"grant {name} {other} {malformed}")
    # Lists of several permissions, and "revoked", which is a mark on nodes and no permission.
    for names in (f"{name},{name}", f"{name},", f"{name},connect", f"admin,{name}", f"{name},deploy", "revoked"):
        yield from (f"revoke {names} {subject}" for subject in (own, other))
    yield f"allow {name} {other}"  # an unknown verb


def replay_refusal(ledger: Ledger, state: StateReader, transaction: Transaction) -> str:
    """Return the refusal reason if the nonce or entry is already used, else "".

    A ledger gives this reason in preference to a missing permission (REP-8 in spec/repetition.md).
    """
    if transaction.nonce is None:
        # `detail` is the decoded entry, and `Past` the entries that the state has recorded.
        return "duplicate" if transaction.detail in Past(state) else ""
    return "nonce-too-low" if transaction.nonce < ledger.query("nonce", [transaction.sender], state) else ""


class Trials:
    """Tests of a ledger on `state`, whose permissions should be `lists`; `context` is that of the next block.

    Each public method is a generator that describes each difference from the model; a correct ledger yields nothing.
    """

    def __init__(
        self, genesis: Genesis, ledger: Ledger, state: StateReader, context: BlockContext, lists: Lists
    ) -> None:
        self._genesis = genesis
        self._ledger = ledger
        self._state = state
        self._lists = lists
        # The run's own gas limit might not fit all transactions of a trial block.
        self._context = replace(context, gas_limit=GAS_LIMIT_DEFAULT)
        self._model = PermissionModel(genesis)  # its `names` are the permissions that genesis restricts
        # The ledger's own implementation of permissions. Its `check` and `check_change` raise Refused, or pass.
        self._rules: Any = optional_members(ledger).permission_rules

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
        # Ask for accounts, then for nodes. `subject_text` gives "0x" and the member's address or node id, whichever can
        # hold the given permission.
        for applicable in (("admin", "send", "deploy"), ("connect",)):
            for text in (subject_text(member, applicable[0]) for member in range(MEMBERS)):
                subject = bytes.fromhex(text[2:])
                expected = [name for name in model.names if name in applicable and model.allows(lists, name, subject)]
                if (answer := self._ledger.query("permissions", [text], self._state)) != expected:
                    yield f"the query gives {text} the permissions {answer}; expected {expected}"

    def forms(self, random: Random) -> Iterator[str]:
        """Test the syntax of changes. The lines go straight to `_rules`, so no administrator's key is needed."""
        name = random.choice(self._model.names)
        sender = random.choice(sorted(subject for permission, subject in self._lists if permission == "admin"))
        lines = _borderline_changes(name, own="0x" + sender.hex(), other=subject_text(MEMBERS - 1, name))
        for line in map(str.encode, lines):
            expected = self._model.refusal_of_change(self._lists, sender, line, value=0)  # it carries no money
            answer = ""
            try:
                self._rules.check_change(sender, line, value=0, state=self._state)
            except Refused as refusal:
                answer = refusal.reason
            if answer != expected:
                yield f"the change {line!r:.120} of {len(line)} bytes gets {answer!r}; expected {expected!r}"

    def admission(self, transactions: Sequence[Transaction]) -> Iterator[str]:
        """Offer each transaction to the ledger's `admit` and to the permission rules' `check`.

        A mempool calls `admit` on arrival, and `check` to drop what a later change has forbidden. Only refusals for
        permissions (`REASONS`) are compared; any other counts as "".
        """
        for transaction, check in product(transactions, (self._ledger.admit, self._rules.check)):
            expected = self._model.refusal(self._lists, transaction)
            answer = ""
            # `admit` refuses a replay before it looks at permissions.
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
        context = self._context
        journal = StateJournal(self._state)  # an overlay that takes all writes
        # With `strict=False` the ledger builds a block and skips refused transactions; with True it validates one.
        built = self._ledger.execute(context, offered, journal, strict=False)
        if (built.included, built.refused) != (permitted, forbidden):
            refused = [reason for _, reason in built.refused]
            yield f"a trial block takes {len(built.included)} and refuses {refused}; expected {reasons}"
        # A permitted transaction can still fail, as when an earlier one in the block has revoked its sender's "admin".
        # `succeeds` has the expected outcome by hash, only where it depends on a permission.
        lists, succeeds = self._model.execute(self._lists, permitted)
        yield from (f"after a trial block {difference}" for difference in wrong_lists(journal, lists))
        for transaction, receipt in zip(built.included, built.receipts, strict=True):
            if transaction.hash in succeeds and succeeds[transaction.hash] != receipt.succeeded:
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
        genesis = self._genesis
        permitted_counts = Counter[int]()  # by member
        offered: list[Transaction] = []
        for _ in range(_DRAWS_PER_BLOCK):
            for attempt in draw_attempts(random, restricted, at=0, node=0):  # never sent, so time and node are unused
                if has_nonces(genesis.ledger):
                    base = self._ledger.query("nonce", [member_key(attempt.member).address], self._state)
                else:
                    base = _FIRST_SALT + len(offered)
                nonce_or_salt = base + permitted_counts[attempt.member]
                transaction = self._ledger.decode(sign_attempt(attempt, genesis, nonce_or_salt))
                offered.append(transaction)
                if not self._model.refusal(self._lists, transaction):
                    permitted_counts[attempt.member] += 1
        return offered
