"""The state of each row of a table: `reconciliation` applied to the account's past, and the user's answers."""

import math
import time
from collections import Counter, defaultdict
from collections.abc import Container, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, NamedTuple

from raclette.primitives.errors import Refused
from raclette.wallet.account_past import AccountPast
from raclette.wallet.account_transactions import Earlier
from raclette.wallet.horizons import horizon_in
from raclette.wallet.names import Recipient
from raclette.wallet.payment_ids import Rounds, command_id, name_in, table_id, table_of_old_row
from raclette.wallet.payment_tables import Payment
from raclette.wallet.reconciliation import Ids, Paid, Purpose, Question, Row, reconcile, related_ids
from raclette.wallet.send_records import RETRIES_S, stored_ids, transactions_in

type LineState = Literal[
    "not paid", "doubtful", "id taken", "unconfirmed", "skipped", "pending", "failed", "paid", "paid before"
]
IN_DOUBT: tuple[LineState, ...] = ("doubtful", "id taken", "unconfirmed")
DONE: tuple[LineState, ...] = ("paid", "paid before", "skipped")
# What the user's options mean for a line in doubt:
# - answered: it was listed before, and the options skip or pay it.
# - bygone: its payment is of a past table, so that `again` pays it, or a skip that answers the listing of `again`.
# - moved: it was listed under another number than it has now.
# - open: it must be listed, or listed again.
type Reply = Literal["answered", "bygone", "moved", "open"]


@dataclass
class Line:
    """A row of the table, with the account that it pays. `earlier` and `suspects` are those of its `Verdict`."""

    payment: Payment
    to: Recipient
    state: LineState = "not paid"
    earlier: Paid | None = None
    suspects: Sequence[Paid] = ()


class Answers(NamedTuple):
    """The user's word on doubtful rows: those in the `skipped` lines are paid, and with `again` no others are."""

    again: bool = False
    skipped: Container[int] = ()
    names_lines: bool = False  # whether `skipped` has line numbers from a listing, and not all lines
    drops: bool = False  # whether the unfinished tables of the payments that `again` answers will not be continued


def _give_own_payments(lines: Sequence[Line], skipped: Container[int]) -> bool:
    """Give each skipped line an equal payment of its own. Return False, and change none, if there are too few."""
    groups = dict[Purpose, list[tuple[Line, Paid]]]()
    for line in sorted(lines, key=lambda line: line.payment.line not in skipped):
        one = line.earlier
        if one and line.state == "doubtful" and not line.suspects and one.purpose.wei == line.payment.wei:
            groups.setdefault(one.purpose, []).append((line, one))
    given = list[tuple[Line, Paid]]()
    for group in groups.values():
        payments = list(dict.fromkeys(one for _, one in group))
        if sum(line.payment.line in skipped for line, _ in group) > len(payments):
            return False
        given += zip((line for line, _ in group), payments, strict=False)
    for line, payment in given:
        line.earlier = payment
    return True


class TablePlan:
    """What one account has paid of a table. Call `make` first, and `note_reported` once the user has seen it paid."""

    def __init__(self, past: AccountPast, lines: Sequence[Line]) -> None:
        self.past, self._log = past, past.log
        # Wallets that pay at once must give a row the same nonce, however their tables are sorted.
        self.lines = sorted(
            lines, key=lambda one: (one.payment.id, one.to.address, one.payment.wei, one.payment.message)
        )
        self.answers = Answers()
        self.was_paid = False  # whether `make` has found nothing left to pay or to answer
        # A table without ids that was partly paid long ago, so that `again` may mean its rows or its next round.
        self.is_stale = False
        # Why the skips were not applied: the rows were listed with other lines, or outnumber their equal payments.
        self.objection: Literal["moved", "surplus"] | None = None
        self._kind: Ids = "rows"
        self._name = self._old_name = ""  # of a table whose rows have no ids of their own
        self._repeated_round = ""  # the id of the finished table without ids that `again` repeats
        self._planned_height = 0  # of the account's last transaction before `make`
        self.rows: list[Row] = []
        self._payments: list[Paid] = []
        self._searched: set[str] = set()  # the transactions whose marks are tested
        self.awaited: set[str] = set()  # those that this run has sent, or found pending
        self._skipped: dict[int, Paid] = {}  # by line
        self._repeated: set[int] = set()  # the doubtful lines that the user pays
        self._dropped: set[str] = set()  # the ids of other tables
        self._dismissed: set[str] = set()  # the payments that were for something else than those lines

    @property
    def has_ids(self) -> bool:
        """Whether the user has given the ids."""
        return self._kind != "none"

    @property
    def shares_id(self) -> bool:
        """Whether all rows carry the table's id."""
        return bool(self._name)

    def in_state(self, *states: LineState) -> list[Line]:
        """Return the lines with one of these states."""
        return [line for line in self.lines if line.state in states]

    def suspects(self, *states: LineState) -> list[Paid]:
        """Return the suspects of the lines with one of these states, each once."""
        by_person = {line.suspects[0].purpose.payee: line.suspects for line in self.in_state(*states) if line.suspects}
        return [one for suspects in by_person.values() for one in suspects]

    def is_done(self) -> bool:
        """Return whether blocks have the payments of all lines."""
        return len(self.in_state(*DONE)) == len(self.lines) and not self.unsettled()

    async def make(self, name: str | None, answers: Answers) -> None:
        """Give each line its state under the table's normalised id, if it has one. Raises Refused and ConfigError.

        For a finished table without ids, `answers.again` begins the next round.
        """
        self.answers = answers
        await self.past.refresh()
        records = stored_ids(self.past.wallet, self.past.chain.genesis)
        if self.lines[0].payment.id:
            await self._begin_under("", "", records)
        elif name is not None:
            self._kind = "table"
            await self._begin_under(name, name, records)
        else:
            self._kind = "none"
            await self._begin_round(records, again=answers.again)
        if self.has_ids:
            self.past.refuse_other_accounts(self.rows)
        if answers.again:
            await self._give_up_displaced()
        self._planned_height = max((one.block or 0 for one in self.past.transactions.values()), default=0)
        self.was_paid = self.is_done()
        if not self.has_ids and self.in_state(*IN_DOUBT) and (paid := self.in_state("paid before")):
            blocks = (self.past.transactions[line.earlier.hash].block or 0 for line in paid if line.earlier)
            self.is_stale = not await self.past.is_recent(min(blocks))
        if self.in_state(*IN_DOUBT) and (answers.again or answers.skipped):
            self._answer(await self._of_past_tables())
        if (missing := self.in_state("not paid")) and not self.in_state(*IN_DOUBT):
            self.past.require_current(self.rows[0].id, transactions=len(missing), again=answers.again)
            self.past.require_whole(self.rows[0].id, again=answers.again)

    async def _begin_round(self, records: dict[str, Path], *, again: bool) -> None:
        rounds = Rounds((line.to.address, line.payment.wei, line.payment.message) for line in self.lines)
        number = max(self._last_round(rounds), 1)
        await self._begin_under(rounds.name(number), rounds.old_name(number), records)
        note = horizon_in(self.past.status).note
        if note and self.finished_at() is not None and not self.is_done():
            raise Refused(
                "past-unknown",
                f"this wallet has paid the table before, in blocks that the node lacks. {note} Nothing was sent now. "
                "Wait until it has caught up, or use another node",
            )
        was_reported = self.finished_at() is not None or self._old_name in map(table_of_old_row, self._log.reported)
        # A skip alone answers the doubts that `again` has raised about the next round, and must not be overlooked.
        next_id = table_id(rounds.name(number + 1))
        is_next_listed = any(question.id == next_id for question in self._log.listed)
        if not (again or (is_next_listed and self.answers.skipped and was_reported)) or not self.is_done():
            if is_next_listed:  # this round's report advises `again`, which the user will not mean as an answer
                self._log.append(withdrawn=next_id)
            return
        if not was_reported:
            raise Refused(
                "repeated-late",
                f"the table was paid up to block {self.last_block():,}, perhaps by an interrupted run of this command. "
                "Nothing was sent now. Omit --again to see those payments; after that, --again pays them once more",
            )
        self._repeated_round = self.rows[0].id
        await self._begin_under(rounds.name(number + 1), rounds.old_name(number + 1), records)

    async def _give_up_displaced(self) -> None:
        """Abandon the transactions of which `note_displaced` has told the user."""
        if keys := sorted(key for key in self.past.lost.displaced if self._warning_of(key) in self._log.warned):
            for key in keys:
                self._log.append(abandoned=key)
            await self.update()

    def note_displaced(self) -> None:
        """Remember that the user knows of the lines' displaced transactions, so that `again` gives them up."""
        for one in self.unsettled():
            if one.sent["hash"] in self.past.lost.displaced:
                self._log.append(warned=self._warning_of(one.sent["hash"]))

    def _warning_of(self, transaction_hash: str) -> str:
        return f"displaced {transaction_hash} {self.rows[0].id}"

    def _last_round(self, rounds: Rounds) -> int:
        """Return the number of the last round that has begun; 0 if none has."""
        log, purposes = self._log, {Purpose(line.to.address, line.payment.wei) for line in self.lines}
        number, foreign = 0, {one.sent["hash"] for one in self.past.unidentified() if one.purposes[0] in purposes}
        for one in sorted(self.past.transactions.values(), key=lambda one: one.age):
            if one.sent["hash"] in log.rows:
                number = max(number, rounds.number_in(name_in(log.ids[one.sent["hash"]])))
            elif one.sent["hash"] in foreign:
                number += self.past.marks.begins(one, rounds.name(number + 1), rounds.old_name(number + 1))
        return max([number, *(rounds.number_in(name_in(one)) for one in (*log.unfinished, *log.finished))])

    async def _begin_under(self, name: str, old_name: str, records: dict[str, Path]) -> None:
        """Give the rows their ids, and reconcile them. `records` are the files of commands' ids."""
        self._name, self._old_name, self._searched, self._skipped = name, old_name, set(), {}
        ids = [table_id(name) if name else command_id(line.payment.id) for line in self.lines]
        purposes = (Purpose(line.to.address, line.payment.wei) for line in self.lines)
        self.rows = list(map(Row, purposes, ids, strict=True))
        own = {line.payment.id: one for line, one in zip(self.lines, ids, strict=True)}
        for recorded, path in records.items():
            payment_id = (ids[0] if table_of_old_row(recorded) == old_name else None) if name else own.get(recorded)
            if payment_id is not None and (sent := transactions_in(path).get(0)) is not None:
                self.past.add_recorded(sent, payment_id)
        await self.update()

    async def update(self) -> None:
        """Read the node again, and give each line its state."""
        past = self.past
        await past.refresh({row.id for row in self.rows})
        rows = [
            row._replace(purpose=row.purpose._replace(payee=past.person_of(row.purpose.payee))) for row in self.rows
        ]
        payees = {row.purpose.payee for row in rows}
        new = [one for one in past.unidentified() if one.sent["hash"] not in self._searched]
        self._searched.update(one.sent["hash"] for one in new)
        if self._name:
            relevant = [one for one in new if any(past.person_of(purpose.payee) in payees for purpose in one.purposes)]
            past.found |= past.marks.of_table(
                self._name, self._old_name, new if past.sent.next_nonce is None else relevant
            )
        else:
            past.search_rows(rows, new)
        payments = past.payments_for(rows, failures=self.awaited)
        self._payments = [one for one in payments if one.hash not in past.lost.replaceable]
        # A payment that has failed, or that no node will execute, is no longer a reason to skip a row.
        alive = {one.reference for one in self._payments if past.transactions[one.hash].succeeded}
        self._skipped = {number: one for number, one in self._skipped.items() if one.reference in alive}
        skips = self._log.skipped.copy()  # an answer holds for as many rows as it was given for
        skipped_rows = {(question.id, question.wei) for question in skips}
        # Among equal rows, a skip and its payment belong to the lines for which the user has given it.
        given_for = set(self._skipped) or self._log.skipped_lines.get(self.rows[0].id, set())
        pairs = sorted(zip(self.lines, rows, strict=True), key=lambda pair: pair[0].payment.line not in given_for)
        verdicts = reconcile([row for _, row in pairs], self._payments, self._kind, self._begun_at())
        for (line, row), (state, payment, suspects) in zip(pairs, verdicts, strict=True):
            if state == "doubtful" and (row.id, row.purpose.wei) in skipped_rows:  # a newer suspect undoes no skip
                payment = next((one for one in suspects if skips[one.question(row)] > 0), payment)
            number, line.earlier, line.suspects = line.payment.line, payment, suspects
            if payment is not None and state == "paid" and payment.hash not in past.lost.unconfirmed:
                line.state = self._progress_of(past.transactions[payment.hash])
            elif number in self._skipped:
                line.state, line.earlier = "skipped", self._skipped[number]
                skips[line.earlier.question(row)] -= 1
            elif payment is not None and skips[payment.question(row)] > 0:
                skips[payment.question(row)] -= 1
                line.state, self._skipped[number] = "skipped", payment
            elif state == "paid":
                line.state = "unconfirmed"
            elif payment is None or (number in self._repeated and payment.reference in self._dismissed):
                line.state, line.earlier = "not paid", None
            else:
                line.state = "id taken" if state == "taken" else "doubtful"

    def _begun_at(self) -> int | None:
        """Return the number of payments before the table, if this wallet has it as unfinished under any ids."""
        ids = related_ids(self.rows, (one for one in self._payments if one.origin == "unfinished"))
        heights = [height for one, height in self._log.unfinished.items() if one in ids]
        if not heights:
            return None
        height, earlier = min(heights), (self.past.transactions[one.hash] for one in self._payments)
        return sum(one.succeeded and one.block is not None and one.block <= height for one in earlier)

    def _progress_of(self, earlier: Earlier) -> LineState:
        if earlier.block is None:
            self.awaited.add(earlier.sent["hash"])
            return "pending"
        return "failed" if not earlier.succeeded else "paid" if earlier.sent["hash"] in self.awaited else "paid before"

    async def _of_past_tables(self) -> set[Paid]:
        """Return the payments of past tables, which `again` repeats for a table without ids before any listing.

        They precede this table, and this wallet has reported them as paid: in the last round, or over `RETRIES_S` ago.
        """
        if self.has_ids:
            return set()
        recent_ids = await self.past.recent_ids(self._payments)  # this computer's clock may be wrong, or have been

        def is_old(payment_id: str) -> bool:
            age_s = time.time() - self._log.finished.get(payment_id, math.inf)
            return age_s > RETRIES_S and payment_id not in recent_ids

        settled = (one for one in self._payments[: self._begun_at()] if one.origin == "settled" and one.ids)
        return {one for one in settled if self._repeated_round in one.ids or is_old(one.ids[-1])}

    def _lines_by_reply(self, of_past_tables: Container[Paid]) -> dict[Reply, list[Line]]:
        """Group the lines in doubt by what the answers mean for them."""
        answers, log, lines = self.answers, self._log, defaultdict[Reply, list[Line]](list)
        unanswered = log.listed - Counter(question for question, _ in self._questions("skipped"))
        # An answer covers a person's suspects too, so the user must have seen them.
        unseen = (one for one in self.suspects(*IN_DOUBT) if one.reference not in log.shown_suspects)
        unasked_payees = {one.purpose.payee for one in unseen if one not in of_past_tables}
        for line, row in zip(self.lines, self.rows, strict=True):
            if (earlier := line.earlier) is None or line.state not in IN_DOUBT:
                continue
            # An option that precedes its question may be left over from an earlier command.
            question, number = earlier.question(row), line.payment.line
            was_asked = unanswered[question] > 0 and (bool(answers.skipped) or row.id not in log.withdrawn)
            unanswered[question] -= 1
            may_repeat = answers.again and line.state == "doubtful" and not self.is_stale
            if answers.names_lines and was_asked and number not in log.listed_lines[question]:
                lines["moved"].append(line)
            elif earlier.purpose.payee in unasked_payees:
                lines["open"].append(line)
            elif was_asked and (may_repeat or number in answers.skipped):
                lines["answered"].append(line)
            elif earlier in of_past_tables and (may_repeat or (question in log.passed and not self.is_stale)):
                lines["bygone"].append(line)
            else:
                lines["open"].append(line)
        return lines

    def _answer(self, of_past_tables: Container[Paid]) -> None:
        """Apply the answers to the lines in doubt. `note_begun` logs them.

        While one line lacks its answer, the listed ones stay in doubt too: the next command's options reach them again.
        """
        lines, skipped = self._lines_by_reply(of_past_tables), self.answers.skipped
        if skipped and not any(line.payment.line in skipped for line in lines["answered"]):
            lines["open"] += lines.pop(
                "bygone", []
            )  # a skip that answers nothing shows that both options are left over
        for line in lines["bygone"]:
            self._settle(line, skip=False)
        if lines["moved"]:
            self.objection = "moved"
        elif not lines["open"]:
            # A stale table has no other answer than to skip, and its rest is paid separately.
            if self.is_stale or _give_own_payments(lines["answered"], skipped):
                for line in lines["answered"]:
                    self._settle(line, skip=line.payment.line in skipped)
            else:
                self.objection = "surplus"
        self._dismissed.update(one.reference for one in self.suspects("not paid"))
        if self.answers.drops:
            dismissed = (one for one in self._payments if one.reference in self._dismissed)
            tables = {one.ids[-1] for one in dismissed if one.origin == "unfinished" and one.ids}
            self._dropped = tables - {row.id for row in self.rows}

    def _settle(self, line: Line, *, skip: bool) -> None:
        """Count a doubtful line's payment for it, or else dismiss the payment, so that the line gets paid."""
        assert line.earlier is not None
        if skip:
            line.state, self._skipped[line.payment.line] = "skipped", line.earlier
        else:
            line.state = "not paid"
            self._repeated.add(line.payment.line)
            self._dismissed.add(line.earlier.reference)

    def note_listed(self) -> None:
        """Remember that the user has seen the doubts, so that the next command's options answer them."""
        lines = dict[Question, list[int]]()  # equal rows share a question
        for question, number in self._questions(*IN_DOUBT, "skipped"):
            lines.setdefault(question, []).append(number)
        self._log.append(
            listed=list(lines.items()),
            suspects=[one.reference for one in self.suspects(*IN_DOUBT)],
            passed=[question for question, _ in self._questions("not paid")],
        )

    def _questions(self, *states: LineState) -> list[tuple[Question, int]]:
        """Return the question and the number of each line with one of these states."""
        return [
            (line.earlier.question(row), line.payment.line)
            for line, row in zip(self.lines, self.rows, strict=True)
            if line.state in states and line.earlier
        ]

    def last_block(self) -> int:
        """Return the highest block with a payment of the table; 0 if there is none."""
        paid = (line.earlier for line in self.in_state(*DONE))
        return max((self.past.transactions[one.hash].block or 0 for one in paid if one is not None), default=0)

    def finished_at(self) -> float | None:
        """Return the time of the table's last payment, if this wallet has reported it as finished."""
        return None if self.rows[0].id in self._log.unfinished else self._log.finished.get(self.rows[0].id)

    def reported_at(self) -> float | None:
        """Return the last `finished_at`, also if the table has been begun again since."""
        return self._log.finished.get(self.rows[0].id)

    def unsettled(self) -> list[Earlier]:
        """Return the transactions without a block that count for a line, by nonce."""
        hashes = {line.earlier.hash for line in self.in_state("pending", "skipped") if line.earlier}
        hashes -= self.past.lost.unconfirmed
        waiting = (one for key in hashes if (one := self.past.transactions.get(key)) and one.block is None)
        return sorted(waiting, key=lambda one: one.age)

    def note_begun(self) -> None:
        """Log the table as unfinished, with the payments that count for it and the user's answers."""
        adopted, skipped = [], []
        for line, row in zip(self.lines, self.rows, strict=True):
            if (one := line.earlier) is None or line.state == "not paid":
                continue
            if one.purpose != row.purpose or one.hash in self.past.lost.unconfirmed:
                skipped.append(one.question(row))
            if one.ids[-1:] != (row.id,) or (one.origin == "foreign" and one.reference not in self._log.adopted):
                adopted.append((one.reference, row.id))
        references = self._dismissed - {one.reference for one in self._skipped.values()}
        repeated = (row for line, row in zip(self.lines, self.rows, strict=True) if line.payment.line in self._repeated)
        id_of = {self.past.person_of(row.purpose.payee): row.id for row in repeated}
        dismissed = [(one.reference, id_of[one.purpose.payee]) for one in self._payments if one.reference in references]
        ids, height = sorted({row.id for row in self.rows}), self._planned_height
        self._log.append(
            begun=ids,
            height=height,
            adopted=adopted,
            skipped=skipped,
            dismissed=dismissed,
            skipped_lines=sorted(self._skipped),
        )
        if self._dropped:
            self._log.append(finished=sorted(self._dropped), at=0)

    def note_reported(self, paid_at: float) -> None:
        """Remember that the user has seen the table paid, so that its payments raise no doubt under another id."""
        self.note_begun()
        self._log.append(finished=sorted({row.id for row in self.rows}), at=paid_at)
