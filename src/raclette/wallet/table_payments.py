"""Payment of a table's missing rows, such that repeating it pays none twice, from any wallet with the key.

The `table_plan` is brought up to date before each *window* of transactions, and each transaction is logged before it is
sent. On a UTXO ledger, the rows under a table's id share transactions.
"""

from collections.abc import Callable, Sequence
from functools import cache
from itertools import batched, count

from raclette.chain.transaction import enough_gas, sign_transaction
from raclette.ledgers.coins.transaction import Coin, Spend
from raclette.ledgers.coins.wallet import pay_several, payment_gas
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import AccountKey
from raclette.store.unique_signer import UniqueSigner
from raclette.wallet import coins, operations
from raclette.wallet.client import RpcClient
from raclette.wallet.payment_ids import ROWS_PER_SPEND, mark_of
from raclette.wallet.pending_transactions import INCLUSION_TIMEOUT_S, Sent, condition_in
from raclette.wallet.pruned_nodes import first_in, pruning_note
from raclette.wallet.reconciliation import Row
from raclette.wallet.rpc_errors import RpcError, Unreachable
from raclette.wallet.rpc_retries import SEND, is_refusal
from raclette.wallet.send_records import Record
from raclette.wallet.sending import Outcome, fee_bid, is_known, refuse_high_fee
from raclette.wallet.submission import NONCE_TRIES, has_rival, submit
from raclette.wallet.table_plan import IN_DOUBT, Line, TablePlan

# The transactions that are sent before the command waits for their blocks. A mempool takes ten times as many.
WINDOW = 250
# The command waits for every so many of them, so that a slow chain has `INCLUSION_TIMEOUT_S` for each such part.
_AWAITED_STRIDE = 50


class TablePayer:
    """Sends the rows of a plan in which no line is in doubt. `price` is in wei per gas."""

    def __init__(self, client: RpcClient, key: AccountKey, plan: TablePlan, price: int) -> None:
        self._client, self._key, self._plan, self._price = client, key, plan, price
        self._past, self._chain = plan.past, plan.past.chain
        self.waits = ""  # why `pay` has given up waiting
        self.sent: list[str] = []  # the hashes of this run's transactions

    @property
    def _has_coins(self) -> bool:
        return self._past.sent.next_nonce is None

    @property
    def _rows_per_spend(self) -> int:
        return ROWS_PER_SPEND if self._plan.shares_id else 1

    def fees(self) -> list[int]:
        """Return each missing transaction's fee in wei; on a UTXO ledger, if it spends one coin. Raises Refused."""
        missing = self._plan.in_state("not paid")
        if not self._has_coins:
            return [self._price * enough_gas(self._memo(line)(0)) for line in missing]
        parts = batched(missing, self._rows_per_spend, strict=False)
        return [self._price * payment_gas(inputs=1, receivers=len(part)) for part in parts]

    def _memo(self, line: Line) -> Callable[[int], bytes]:
        return operations.memo_encryptor(self._key, line.to, self._chain.chain_id, line.payment.message)

    async def pay(self, wait: Outcome, fee_max: int, on_progress: Callable[[], None]) -> None:
        """Send the unpaid rows, and wait for their blocks. It stops at a doubt, a failure, or a wait in vain.

        Raises Refused, RpcError and Unreachable; the lines then have their last known states.
        """
        self._plan.note_begun()
        fruitless = 0
        while fruitless < NONCE_TRIES:
            with Record(self._past.wallet, self._chain, None) as record:
                async with record.lock_account():
                    await self._plan.update()
                    on_progress()
                    self.waits = self.waits or condition_in(self._past.status, ("disk-hung",)) or ""
                    if self.waits or self._plan.in_state(*IN_DOUBT, "failed") or self._plan.is_done():
                        return
                    if await self._resend_lost():
                        awaited = []
                    elif self._plan.in_state("not paid"):
                        awaited = await self._send_window(fee_max)
                    else:
                        unsettled = [one.sent for one in self._plan.unsettled()]
                        awaited = await self._fill_gap(unsettled[-1]["nonce"], fee_max) or unsettled
            fruitless = 0 if awaited else fruitless + 1
            for sent in (*awaited[_AWAITED_STRIDE - 1 : -1 : _AWAITED_STRIDE], *awaited[-1:]):
                if "block" not in (outcome := await wait(sent)):
                    self.waits = outcome.get("waits", "its transactions wait for a block")
                    if "unanswered" in outcome:
                        return
                    break
        self.waits = "other programs keep using the account"

    async def _resend_lost(self) -> bool:
        """Send the same bytes again for the lines whose transactions the node lacks; return whether there were any."""
        resendable = self._past.lost.by_hash.keys() - self._past.lost.refused
        lost = [one.sent for one in self._plan.unsettled() if one.sent["hash"] in resendable]
        for sent in lost:
            try:
                await self._client.call(SEND, "0x" + sent.raw.hex())
            except RpcError as error:
                if await is_known(self._client, sent):
                    continue
                if sent["hash"] in self._past.lost.displaced:
                    raise self._refusal_of_displaced(sent) from None
                if self._has_coins or has_rival(error) or not is_refusal(error):
                    raise Refused(
                        "outcome-unknown",
                        f"an earlier attempt has sent {sent['hash']}, which this node lacks and refuses for now "
                        f"({str(error).partition(':')[0]}). It may be paid: repeat the command when the node has "
                        f"caught up, and its blocks are final{pruning_note(first_in(self._past.status))}",
                    ) from None
                self._past.lost.refused.add(sent["hash"])
        return bool(lost)

    def _refusal_of_displaced(self, sent: Sent) -> Refused:
        # A script that always passes --again must not give up a row by a mere retry.
        way_out = "run the command once without --again, and then with it"
        if not self._plan.answers.again:
            self._plan.note_displaced()
            way_out = "repeat the command with --again"
        return Refused(
            "outcome-unknown",
            f"an earlier attempt has sent {sent['hash']}, and a block that is not final has given its nonce or coins "
            "to another transaction, so only a fork can still pay it. Repeat the command once that block is final. On "
            f"a chain without finality, wait until the block is deep enough, and {way_out}, which pays the row anew",
        )

    def _unpaid(self) -> list[tuple[Line, Row]]:
        """Return the unpaid rows in the order of their sending.

        Those that a replaceable transaction pays come first, so that their new one is its rival.
        """
        past, plan = self._past, self._plan
        replaced = {purpose for key in past.lost.replaceable for purpose in past.transactions[key].purposes}
        payees, ids = {one.payee for one in replaced}, {past.log.ids.get(key) for key in past.lost.replaceable}

        def distance(pair: tuple[Line, Row]) -> tuple[bool, bool, bool]:
            purpose, payment_id = pair[1]
            is_other = purpose.payee not in payees
            return is_other, is_other or payment_id not in ids, purpose not in replaced

        unpaid = (pair for pair in zip(plan.lines, plan.rows, strict=True) if pair[0].state == "not paid")
        return sorted(unpaid, key=distance)

    async def _send_window(self, fee_max: int) -> list[Sent]:
        """Send unpaid rows until another transaction has the nonce or coins, and return what the node has taken."""
        missing = self._unpaid()
        if self._past.sent.next_nonce is None:
            lines, rows = zip(*missing[: self._rows_per_spend], strict=True)
            spend = await self._sign_spend(rows)
            return [spend] if spend and await self._send(spend, lines, rows[0].id, fee_max) else []
        # Another wallet may have used a nonce since the plan.
        self._past.require_whole(self._plan.rows[0].id, again=False)
        queued = {one.sent["nonce"] for one in self._past.sent.known.values() if one.block is None}
        contested = {sent["nonce"] for sent in self._past.log.signed.values()}
        contested |= {one.sent["nonce"] for one in self._past.lost.by_hash.values()}
        taken, signers = list[Sent](), cache(lambda payment_id: UniqueSigner(self._key, mark_of(payment_id)))
        reserved = {self._past.transactions[key].sent["nonce"] for key in self._past.lost.refused}
        for nonce, (line, row) in zip(count(self._past.sent.next_nonce), missing[:WINDOW]):
            if nonce in queued or (taken and nonce in reserved):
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

    async def _fill_gap(self, last_nonce: int | None, fee_max: int) -> list[Sent]:
        """If a deleted row has left a nonce unused before the last one, spend it on an empty payment to the payer."""
        if (nonce := self._past.sent.next_nonce) is None or last_nonce is None or nonce >= last_nonce:
            return []
        signer, chain_id = UniqueSigner(self._key), self._chain.chain_id
        raw = sign_transaction(signer, chain_id=chain_id, nonce=nonce, to=signer.address, value=0, max_fee=self._price)
        sent = Sent(raw, nonce)
        return [sent] if await self._send(sent, [], None, fee_max) else []

    async def _sign_spend(self, rows: Sequence[Row]) -> Sent | None:
        """Sign for the rows; None if the account has sent something since the plan, whose change this may spend."""
        signer, outputs = UniqueSigner(self._key, mark_of(rows[0].id)), [row.purpose[:2] for row in rows]
        # The first coin is always spent, so that only one of this and the replaced transaction can be executed.
        replaced = (self._past.transactions[key].fields for key in self._past.lost.replaceable)
        contested = {fields.coins[0].outpoint: fields.coins[0] for fields in replaced if isinstance(fields, Spend)}

        def sign(held: list[Coin]) -> bytes:
            ordered = [*contested.values(), *(coin for coin in held if coin.outpoint not in contested)]
            return pay_several(signer, self._chain.chain_id, ordered, outputs, self._price)

        raw = await coins.sign_with_available_coins(self._client, self._key.address, sign, INCLUSION_TIMEOUT_S)
        planned = set(self._past.sent.known)
        await self._past.refresh({row.id for row in self._plan.rows})
        return Sent(raw, nonce=None) if planned == self._past.sent.known.keys() else None

    async def _send(self, sent: Sent, lines: Sequence[Line], payment_id: str | None, fee_max: int) -> bool:
        """Log and submit a transaction. Returns False if a rival has won its nonce or coins."""
        refuse_high_fee(fee_bid(sent, self._chain.chain_id), fee_max)
        try:
            self._past.log.note_signed(sent, payment_id, is_row=bool(lines))
        except OSError as error:
            raise ConfigError(
                f"cannot record a payment in {self._past.wallet} ({error.strerror}), so it is not sent"
            ) from None
        try:
            await submit(self._client, sent, self._key.address)
        except RpcError as error:
            if is_refusal(error):
                self._past.log.append(abandoned=sent["hash"])
            if has_rival(error) and not error.is_of_repetition:
                return False
            raise
        except Unreachable as lost:
            if not lost.may_have_arrived:
                self._past.log.append(abandoned=sent["hash"])
            raise
        self.sent.append(sent["hash"])
        self._plan.awaited.add(sent["hash"])
        for line in lines:
            line.state = "pending"
        return True
