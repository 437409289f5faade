"""Payment of a table, such that repeating it pays exactly the missing rows, from any wallet with the key.

`reconciliation` decides which rows those are, and decides again before each *window* of transactions. Each transaction
is logged before it is sent. On a UTXO ledger, the rows under a table's id share transactions.
"""

from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import batched, count
from pathlib import Path
from typing import Literal, NamedTuple

from raclette.chain.transaction import enough_gas, sign_transaction
from raclette.ledgers.coins.wallet import pay_several, payment_gas
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import AccountKey
from raclette.store.unique_signer import UniqueSigner
from raclette.wallet import coins, operations
from raclette.wallet.account_past import AccountPast
from raclette.wallet.account_transactions import Earlier
from raclette.wallet.client import RpcClient
from raclette.wallet.names import Recipient
from raclette.wallet.payment_ids import (
    ROWS_PER_SPEND,
    Rounds,
    command_id,
    mark_of,
    name_in,
    table_id,
    table_of_old_row,
)
from raclette.wallet.payment_tables import Payment
from raclette.wallet.pending_transactions import INCLUSION_TIMEOUT_S, Sent, condition_in
from raclette.wallet.pruned_nodes import first_in, pruning_note
from raclette.wallet.reconciliation import Ids, Paid, Purpose, Row, reconcile
from raclette.wallet.rpc_errors import RpcError, Unreachable
from raclette.wallet.rpc_retries import SEND, is_refusal
from raclette.wallet.send_records import Record, Request, stored_ids, transactions_in
from raclette.wallet.sending import Outcome, fee_bid, is_known, refuse_high_fee
from raclette.wallet.submission import NONCE_TRIES, has_rival, submit

# The transactions that are sent before the command waits for their blocks. A mempool takes ten times as many.
WINDOW = 250
# The command waits for every so many of them, so that a slow chain has `INCLUSION_TIMEOUT_S` for each such part.
_AWAITED_STRIDE = 50

type LineState = Literal["not paid", "doubtful", "id taken", "skipped", "pending", "failed", "paid", "paid before"]
IN_DOUBT: tuple[LineState, ...] = ("doubtful", "id taken")
DONE: tuple[LineState, ...] = ("paid", "paid before", "skipped")


@dataclass
class Line:
    """A row of the table, with the account that it pays. `earlier` is the payment that explains its state."""

    payment: Payment
    to: Recipient
    state: LineState = "not paid"
    earlier: Paid | None = None


class Answers(NamedTuple):
    """The user's word on doubtful rows: those in the `skipped` lines are paid, and with `again` no others are."""

    again: bool = False
    skipped: Container[int] = ()


class TablePayer:
    """One table's payment from one account. Call `plan`, then `pay` unless a line is in doubt, and `note_reported`."""

    def __init__(
        self, client: RpcClient, key: AccountKey, wallet: Path, chain: Request, lines: Sequence[Line], price: int
    ) -> None:
        """`chain` is a request of the account without contents, and `price` is in wei per gas."""
        self._client, self._key, self._wallet, self._chain, self._price = client, key, wallet, chain, price
        self.past = AccountPast(client, key, wallet, chain)
        self._log = self.past.log
        # Wallets that pay at once must give a row the same nonce, however their tables are sorted.
        self.lines = sorted(
            lines, key=lambda one: (one.payment.id, one.to.address, one.payment.wei, one.payment.message)
        )
        self.was_paid = False  # whether `plan` has found nothing left to pay or to answer
        self.waits = ""  # why `pay` has given up waiting
        self.sent: list[str] = []  # the hashes of this run's transactions
        self._kind: Ids = "rows"
        self._name = self._old_name = ""  # of a table whose rows have no ids of their own
        self._is_next_round = False  # whether `again` repeats a finished table without ids
        self._planned_height = 0  # of the account's last transaction before `plan`
        self._rows: list[Row] = []
        self._payments: list[Paid] = []
        self._searched: set[str] = set()  # the transactions whose marks are tested
        self._awaited: set[str] = set()  # those that this run has sent, or found pending
        self._skipped: dict[int, Paid] = {}  # by line
        self._repeated: set[int] = set()  # the doubtful lines that the user pays
        self._dismissed: set[str] = set()  # the payments that were for something else than those lines

    @property
    def has_ids(self) -> bool:
        """Whether the user has given the ids."""
        return self._kind != "none"

    @property
    def _has_coins(self) -> bool:
        return self.past.sent.next_nonce is None

    @property
    def _rows_per_spend(self) -> int:
        return ROWS_PER_SPEND if self._name else 1

    def in_state(self, *states: LineState) -> list[Line]:
        """Return the lines with one of these states."""
        return [line for line in self.lines if line.state in states]

    def is_done(self) -> bool:
        """Return whether blocks have the payments of all lines."""
        return len(self.in_state(*DONE)) == len(self.lines) and not self._unsettled_transactions()

    # Planning

    async def plan(self, name: str | None, answers: Answers) -> None:
        """Give each line its state under the table's normalised id, if it has one. Raises Refused and ConfigError.

        For a finished table without ids, `answers.again` begins the next round.
        """
        await self.past.refresh()
        records = stored_ids(self._wallet, self._chain.genesis)
        if self.lines[0].payment.id:
            await self._begin_under("", "", records)
        elif name is not None:
            self._kind = "table"
            await self._begin_under(name, name, records)
        else:
            self._kind = "none"
            await self._begin_round(records, again=answers.again)
        if self.has_ids:
            self.past.refuse_other_accounts({row.id for row in self._rows})
        self._planned_height = max((one.block or 0 for one in self.past.transactions.values()), default=0)
        self.was_paid = self.is_done()
        self._answer(answers)
        if self.in_state("not paid") and not self.in_state(*IN_DOUBT):
            self.past.require_whole(again=answers.again)

    async def _begin_round(self, records: dict[str, Path], *, again: bool) -> None:
        rounds = Rounds((line.to.address, line.payment.wei, line.payment.message) for line in self.lines)
        number = max(self._last_round(rounds), 1)
        await self._begin_under(rounds.name(number), rounds.old_name(number), records)
        if not again or not self.is_done():
            return
        reported_by_old_release = any(table_of_old_row(one) == self._old_name for one in self._log.reported)
        if self.finished_at() is None and not reported_by_old_release:
            raise Refused(
                "repeated-late",
                f"the table was paid up to block {self.last_block():,}, perhaps by an interrupted run of this command. "
                "Nothing was sent now. Omit --again to see those payments; after that, --again pays them once more",
            )
        self._is_next_round = True
        await self._begin_under(rounds.name(number + 1), rounds.old_name(number + 1), records)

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
        self._rows = list(map(Row, purposes, ids, strict=True))
        own = {line.payment.id: one for line, one in zip(self.lines, ids, strict=True)}
        for recorded, path in records.items():
            payment_id = (ids[0] if table_of_old_row(recorded) == old_name else None) if name else own.get(recorded)
            if payment_id is not None and (sent := transactions_in(path).get(0)) is not None:
                self.past.add_recorded(sent, payment_id)
        await self._update()

    async def _update(self) -> None:
        """Read the node again, and give each line its state."""
        past = self.past
        await past.refresh({row.id for row in self._rows})
        rows = [
            row._replace(purpose=row.purpose._replace(payee=past.person_of(row.purpose.payee))) for row in self._rows
        ]
        payees = {row.purpose.payee for row in rows}
        new = [one for one in past.unidentified() if one.sent["hash"] not in self._searched]
        self._searched.update(one.sent["hash"] for one in new)
        if self._name:
            relevant = [one for one in new if any(past.person_of(purpose.payee) in payees for purpose in one.purposes)]
            past.found |= past.marks.of_table(self._name, self._old_name, new if self._has_coins else relevant)
        else:
            past.search_rows(rows, new)
        self._payments = past.payments_for(rows, failures=self._awaited)
        verdicts = reconcile(rows, self._payments, self._kind, self._begun_at())
        for line, row, (state, payment) in zip(self.lines, rows, verdicts, strict=True):
            number, line.earlier = line.payment.line, payment
            if payment is not None and state == "paid":
                line.state = self._progress_of(past.transactions[payment.hash])
            elif number in self._skipped:
                line.state, line.earlier = "skipped", self._skipped[number]
            elif payment is not None and (payment.reference, row.id, row.purpose.wei) in self._log.skipped:
                line.state, self._skipped[number] = "skipped", payment
            elif payment is None or (number in self._repeated and payment.reference in self._dismissed):
                line.state, line.earlier = "not paid", None
            else:
                line.state = "id taken" if state == "taken" else "doubtful"

    def _begun_at(self) -> int | None:
        """Return the number of payments before the table, if this wallet has it as unfinished."""
        heights = [self._log.unfinished[row.id] for row in self._rows if row.id in self._log.unfinished]
        if not heights:
            return None
        height, earlier = min(heights), (self.past.transactions[one.hash] for one in self._payments)
        return sum(one.succeeded and one.block is not None and one.block <= height for one in earlier)

    def _progress_of(self, earlier: Earlier) -> LineState:
        if earlier.block is None:
            self._awaited.add(earlier.sent["hash"])
            return "pending"
        return "failed" if not earlier.succeeded else "paid" if earlier.sent["hash"] in self._awaited else "paid before"

    def _answer(self, answers: Answers) -> None:
        """Apply the answers to the lines in doubt. `pay` logs them."""
        for line in self.lines:
            number, earlier = line.payment.line, line.earlier
            if earlier is None or line.state not in IN_DOUBT:
                continue
            if number in answers.skipped:
                line.state, self._skipped[number] = "skipped", earlier
            elif answers.again and line.state == "doubtful" and self._is_answerable(earlier):
                line.state = "not paid"
                self._repeated.add(number)
                self._dismissed.add(earlier.reference)
        # Further payments of unfinished tables would raise the same doubt about these lines.
        shown = {line.earlier for line in self.lines}
        payees = {line.earlier.purpose.payee for line in self.lines if line.earlier and line.state == "not paid"}
        ids = {row.id for row in self._rows}
        self._dismissed.update(
            one.reference
            for one in self._payments
            if one.purpose.payee in payees and one not in shown
            if one.origin == "unfinished" or not ids.isdisjoint(one.ids)
        )

    def _is_answerable(self, earlier: Paid) -> bool:
        """Return whether `again` can be meant for this payment, which it can always once the user has seen it.

        Before that, the option may be left over from an interrupted command, or only ask for the table's next round.
        """
        needs_listing = earlier.origin == "unfinished" or (earlier.origin == "foreign" and self._is_next_round)
        return not needs_listing or earlier.reference in self._log.listed

    def note_listed(self) -> None:
        """Remember that the user has seen the doubts, so that `again` is an answer to them."""
        doubts = (line.earlier for line in self.in_state("doubtful"))
        self._log.append(listed=[one.reference for one in doubts if one is not None])

    def last_block(self) -> int:
        """Return the highest block with a payment of the table; 0 if there is none."""
        paid = (line.earlier for line in self.in_state(*DONE))
        return max((self.past.transactions[one.hash].block or 0 for one in paid if one is not None), default=0)

    def finished_at(self) -> float | None:
        """Return the time of the table's last payment, if this wallet has reported it as finished."""
        return None if self._rows[0].id in self._log.unfinished else self._log.finished.get(self._rows[0].id)

    def fees(self) -> list[int]:
        """Return each missing transaction's fee in wei; on a UTXO ledger, if it spends one coin. Raises Refused."""
        missing = self.in_state("not paid")
        if not self._has_coins:
            return [self._price * enough_gas(self._memo(line)(0)) for line in missing]
        parts = batched(missing, self._rows_per_spend, strict=False)
        return [self._price * payment_gas(inputs=1, receivers=len(part)) for part in parts]

    def _memo(self, line: Line) -> Callable[[int], bytes]:
        return operations.memo_encryptor(self._key, line.to, self._chain.chain_id, line.payment.message)

    # Paying

    async def pay(self, wait: Outcome, fee_max: int, on_progress: Callable[[], None]) -> None:
        """Send the unpaid rows, and wait for their blocks. It stops at a doubt, a failure, or a wait in vain.

        Raises Refused, RpcError and Unreachable; the lines then have their last known states.
        """
        self._log_begun()
        fruitless = 0
        while fruitless < NONCE_TRIES:
            with Record(self._wallet, self._chain, None) as record:
                async with record.lock_account():
                    await self._update()
                    on_progress()
                    self.waits = self.waits or condition_in(self.past.status, ("disk-hung",)) or ""
                    if self.waits or self.in_state(*IN_DOUBT, "failed") or self.is_done():
                        return
                    if await self._resend_lost():
                        awaited = []
                    elif self.in_state("not paid"):
                        awaited = await self._send_window(fee_max)
                    else:
                        awaited = [one.sent for one in self._unsettled_transactions()]
            fruitless = 0 if awaited else fruitless + 1
            for sent in (*awaited[_AWAITED_STRIDE - 1 : -1 : _AWAITED_STRIDE], *awaited[-1:]):
                if "block" not in (outcome := await wait(sent)):
                    self.waits = outcome.get("waits", "its transactions wait for a block")
                    if "unanswered" in outcome:
                        return
                    break
        self.waits = "other programs keep using the account"

    def _unsettled_transactions(self) -> list[Earlier]:
        """Return the transactions without a block that count for a line, by nonce."""
        hashes = {line.earlier.hash for line in self.in_state("pending", "skipped") if line.earlier}
        waiting = (one for key in hashes if (one := self.past.transactions.get(key)) and one.block is None)
        return sorted(waiting, key=lambda one: one.age)

    def _log_begun(self) -> None:
        """Log the table as unfinished, with the payments that count for it and the user's answers."""
        adopted, skipped = [], []
        for line, row in zip(self.lines, self._rows, strict=True):
            if (one := line.earlier) is None or line.state == "not paid":
                continue
            if one.purpose != row.purpose:
                skipped.append((one.reference, row.id, row.purpose.wei))
            elif one.ids[-1:] != (row.id,) or one.origin == "foreign":
                adopted.append((one.reference, row.id))
        dismissed = self._dismissed - {one.reference for one in self._skipped.values()}
        ids, height = sorted({row.id for row in self._rows}), self._planned_height
        self._log.append(begun=ids, height=height, adopted=adopted, skipped=skipped, dismissed=sorted(dismissed))

    def note_reported(self, paid_at: float) -> None:
        """Remember that the user has seen the table paid, so that its payments raise no doubt under another id."""
        self._log_begun()
        self._log.append(finished=sorted({row.id for row in self._rows}), at=paid_at)

    async def _resend_lost(self) -> bool:
        """Send the same bytes again for the lines whose transactions the node lacks; return whether there were any."""
        lost = [one.sent for one in self._unsettled_transactions() if one.sent["hash"] in self.past.lost]
        for sent in lost:
            try:
                await self._client.call(SEND, "0x" + sent.raw.hex())
            except RpcError as error:
                if await is_known(self._client, sent):
                    continue
                if self._has_coins or has_rival(error) or not is_refusal(error):
                    raise Refused(
                        "outcome-unknown",
                        f"an earlier attempt has sent {sent['hash']}, which this node lacks and refuses for now "
                        f"({str(error).partition(':')[0]}). It may be paid: repeat the command when the node has "
                        f"caught up, and its blocks are final{pruning_note(first_in(self.past.status))}",
                    ) from None
                self._log.append(abandoned=sent["hash"])  # its nonce is free, and the next transaction competes for it
        return bool(lost)

    async def _send_window(self, fee_max: int) -> list[Sent]:
        """Send unpaid rows until another transaction has the nonce or coins, and return what the node has taken."""
        missing = [(line, row) for line, row in zip(self.lines, self._rows, strict=True) if line.state == "not paid"]
        if self.past.sent.next_nonce is None:
            lines, rows = zip(*missing[: self._rows_per_spend], strict=True)
            spend = await self._sign_spend(rows)
            return [spend] if spend and await self._send(spend, lines, rows[0].id, fee_max) else []
        queued = {one.sent["nonce"] for one in self.past.sent.known.values() if one.block is None}
        contested = {sent["nonce"] for sent in self._log.signed.values()}
        taken, signers = list[Sent](), cache(lambda payment_id: UniqueSigner(self._key, mark_of(payment_id)))
        for nonce, (line, row) in zip(count(self.past.sent.next_nonce), missing[:WINDOW]):
            if nonce in queued:
                break
            raw = sign_transaction(
                signers(row.id),
                chain_id=self._chain.chain_id,
                nonce=nonce,
                to=line.to.address,
                value=line.payment.wei,
                data=self._memo(line)(nonce),
                max_fee=self._price,
            )
            if not await self._send(sent := Sent(raw, nonce), [line], row.id, fee_max):
                break
            taken.append(sent)
            if nonce in contested:  # another node may execute the wallet's older transaction, which may pay a later row
                break
        return taken

    async def _sign_spend(self, rows: Sequence[Row]) -> Sent | None:
        """Sign for the rows; None if the account has sent something since the plan, whose change this may spend."""
        signer, outputs = UniqueSigner(self._key, mark_of(rows[0].id)), [row.purpose[:2] for row in rows]
        raw = await coins.sign_with_available_coins(
            self._client,
            self._key.address,
            lambda held: pay_several(signer, self._chain.chain_id, held, outputs, self._price),
            INCLUSION_TIMEOUT_S,
        )
        planned = set(self.past.sent.known)
        await self.past.refresh({row.id for row in self._rows})
        return Sent(raw, nonce=None) if planned == self.past.sent.known.keys() else None

    async def _send(self, sent: Sent, lines: Sequence[Line], payment_id: str, fee_max: int) -> bool:
        """Log and submit a transaction. Returns False if a rival has won its nonce or coins."""
        refuse_high_fee(fee_bid(sent, self._chain.chain_id), fee_max)
        try:
            self._log.note_signed(sent, payment_id, is_row=True)
        except OSError as error:
            raise ConfigError(
                f"cannot record a payment in {self._wallet} ({error.strerror}), so it is not sent"
            ) from None
        try:
            await submit(self._client, sent, self._key.address)
        except RpcError as error:
            if is_refusal(error):
                self._log.append(abandoned=sent["hash"])
            if has_rival(error) and not error.is_of_repetition:
                return False
            raise
        except Unreachable as lost:
            if not lost.may_have_arrived:
                self._log.append(abandoned=sent["hash"])
            raise
        self.sent.append(sent["hash"])
        self._awaited.add(sent["hash"])
        for line in lines:
            line.state = "pending"
        return True
