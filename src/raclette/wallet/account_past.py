"""The facts for `reconciliation`: a person's earlier payments, from the wallet's records, the mempool and the chain.

A *recovery* moves a member of a community to a new address. So the payer's payments include those of its earlier keys,
and each payee is named by its present address.
"""

import time
from collections import defaultdict
from collections.abc import Container, Iterable, Sequence
from pathlib import Path
from typing import Any

from raclette.chain.transaction import decode_authored
from raclette.ledgers.coins.transaction import Spend
from raclette.ledgers.traits import TREASURY
from raclette.primitives.errors import Refused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.wallet.account_transactions import AccountTransactions, Earlier
from raclette.wallet.chain_facts import block_times, status_of, time_at
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.horizons import horizon_in
from raclette.wallet.lost_transactions import LostTransactions
from raclette.wallet.payment_ids import MarkSearch, is_round, name_in
from raclette.wallet.pending_transactions import Sent
from raclette.wallet.pruned_nodes import first_in
from raclette.wallet.reconciliation import Origin, Paid, Row, Tie, Verdict, as_resaved, reconcile
from raclette.wallet.send_records import RETRIES_S, Request, has_record_of
from raclette.wallet.signing_log import SigningLog


class SentBefore(Exception):
    """The chain or the mempool already has the transaction of this id."""

    def __init__(self, earlier: Earlier) -> None:
        super().__init__(earlier.sent["hash"])
        self.earlier = earlier


class AccountPast:
    """The payments of one person, as of the last `refresh`.

    `transactions` has all of them by hash, also the `lost` ones. `found` has the ids that the log lacks, by hash.
    """

    def __init__(self, client: RpcClient, key: AccountKey, wallet: Path, chain: Request) -> None:
        self._client, self._address, self.wallet, self.chain = client, key.address, wallet, chain
        self.log, self.marks = SigningLog(wallet, chain.genesis, key.address), MarkSearch(key, chain.chain_id)
        self.sent = AccountTransactions(client, key.address, chain.chain_id, self.log)
        self.status: dict[str, Any] = {}
        self.transactions: dict[str, Earlier] = {}
        self.lost = LostTransactions(client, key.address, self.log, self.sent)
        self.found: dict[str, str] = {}
        self._recorded: dict[str, Sent] = {}
        self._former_keys: list[bytes] = []
        self._of_former_keys: dict[str, Earlier] | None = None  # None until they are read
        self._former_gap = ""
        self._left_open: set[str] = set()  # the rows of tables that an earlier key has not finished
        self._former_tables: dict[str, str] = {}  # by hash, the tables of the earlier keys' rows
        self._persons: dict[bytes, bytes] = {}

    async def refresh(self, ids: Container[str] = ()) -> None:
        """Read what is new. `LostTransactions.refresh` explains the `ids`."""
        self.log.read()
        self.status = await status_of(self._client)
        await self.sent.refresh(self.status, self._recorded)
        await self.lost.refresh(self.status, self._recorded, ids)
        if TREASURY in self.status.get("capabilities", ()):
            await self._follow_recoveries()
        self.transactions = (self._of_former_keys or {}) | self.lost.pruned | self.sent.known | self.lost.by_hash

    async def _follow_recoveries(self) -> None:
        from raclette.wallet.treasury import claimed_by, present_addresses

        if self._of_former_keys is None:
            self._of_former_keys, sent = {}, self.sent
            absent = self.log.signed.keys() - sent.known.keys() - self.log.abandoned
            pruned = await self.lost.maybe_pruned(
                self.status, {key: sent.decoded(self.log.signed[key]) for key in absent}
            )
            executed = [*sent.known.values(), *(sent.decoded(self.log.signed[key])._replace(block=0) for key in pruned)]
            while old := next(filter(None, map(claimed_by, executed)), None):
                log = SigningLog(self.wallet, self.chain.genesis, old)
                log.read()
                sent = AccountTransactions(self._client, old, self.chain.chain_id, log)
                await sent.refresh(self.status, {})
                self._former_keys.append(old)
                executed = list(sent.known.values())
                # The rounds of a table without ids are counted for each key.
                self.found |= {key: one for key, one in log.ids.items() if not is_round(name_in(one))}
                self._of_former_keys |= {key: one for key, one in sent.known.items() if one.block is not None}
                self._left_open |= {key for key in log.rows if log.ids[key] in log.unfinished}
                self._former_tables |= {key: log.tables.get(log.ids[key], "") for key in log.rows}
                self._former_gap = self._former_gap or sent.gap
        sent_all = (self._of_former_keys | self.lost.pruned | self.sent.known | self.lost.by_hash).values()
        payees = {purpose.payee for one in sent_all for purpose in one.purposes} - {b""}
        self._persons |= await present_addresses(self._client, payees - self._persons.keys())

    def person_of(self, address: bytes) -> bytes:
        """Return the present address of one that the account has paid."""
        return self._persons.get(address, address)

    def add_recorded(self, sent: Sent, payment_id: str) -> None:
        """Add a transaction of a command's record, for the next `refresh`. Raises Refused if it is another person's."""
        fields = self.sent.decoded(sent).fields
        if fields is None:
            raise Refused("id-taken", f"the id {name_in(payment_id)} names another command. Nothing was sent now")
        sender = fields.owner if isinstance(fields, Spend) else decode_authored(sent.raw, self.chain.chain_id).sender
        self.found[sent["hash"]] = payment_id
        if sender == self._address:
            self._recorded[sent["hash"]] = sent
        elif sender not in self._former_keys:
            raise _used_by(sender, payment_id)

    def refuse_other_accounts(self, rows: Sequence[Row]) -> None:
        """Raise Refused if this wallet has paid a row's payee under its id, in a table of another person's account."""
        wanted = {(row.id, row.purpose.payee) for row in rows}
        ids = {row.id for row in rows}
        for account in Wallet(self.wallet).accounts():
            if account.address not in (self._address, *self._former_keys):
                log = SigningLog(self.wallet, self.chain.genesis, account.address)
                log.read()
                for key in sorted(key for key in log.rows - log.abandoned if log.ids[key] in ids):
                    if any((log.ids[key], one.payee) in wanted for one in self.sent.decoded(log.signed[key]).purposes):
                        raise _used_by(account.address, log.ids[key])

    def unidentified(self) -> list[Earlier]:
        """Return the transactions of the present key whose ids only their marks can tell, the oldest first."""
        unknown = (one for key, one in self.sent.known.items() if key not in self.log.signed and key not in self.found)
        return sorted((one for one in unknown if one.succeeded and one.purposes), key=lambda one: one.age)

    def search_rows(self, rows: Iterable[Row], candidates: Iterable[Earlier]) -> None:
        """Search the candidates for the ids of the rows that have the same payee."""
        ids, sent_to = defaultdict[bytes, list[str]](list), defaultdict[bytes, list[Earlier]](list)
        for row in rows:
            ids[row.purpose.payee].append(row.id)
        for one in candidates:
            if (person := self.person_of(one.purposes[0].payee)) in ids:
                sent_to[person].append(one)
        self.found |= self.marks.of_rows(ids, sent_to)

    def payments_for(self, rows: Sequence[Row], failures: Container[str] = ()) -> list[Paid]:
        """Return the payments to the rows' payees or under their ids, the oldest first.

        A transaction that has failed counts only for an unchanged row: if it is among the `failures`, or a fork can
        still revive it.
        """
        log, payees, wanted = self.log, {row.purpose.payee for row in rows}, {row.id for row in rows}
        payments, unchanged = [], set(rows)
        resaved = set(map(as_resaved, wanted))
        versions = {name for name, ids in log.table_ids.items() if not resaved.isdisjoint(ids)}
        listed = {question.reference for question in log.listed if question.id in wanted}
        # A row is matched with its first payment, so those that have failed or are lost come last.
        for key, one in sorted(
            self.transactions.items(), key=lambda item: (not item[1].succeeded, item[0] in self.lost, item[1].age)
        ):
            if not (one.succeeded or key in failures or (key in log.rows and key not in log.final)):
                continue
            signed_under = log.ids.get(key) or self.found.get(key)
            for output, purpose in enumerate(one.purposes):
                payee = self.person_of(purpose.payee)
                if not one.succeeded and Row(purpose._replace(payee=payee), signed_under or "") not in unchanged:
                    continue
                if payee in payees or signed_under in wanted:
                    reference = f"{key}:{output}"
                    ids = (*([signed_under] if signed_under else ()), *log.adopted.get(reference, ()))
                    origin = self._origin(key, reference, ids, wanted)
                    table = self._former_tables.get(key) or (log.tables.get(ids[0], "") if ids else "")
                    tie: Tie = "listed" if reference in listed else "version" if table in versions else ""
                    payments.append(Paid(key, output, purpose._replace(payee=payee), ids, origin, table, tie))
        return payments

    def _origin(self, transaction_hash: str, reference: str, ids: Sequence[str], wanted: set[str]) -> Origin:
        # That a payment was not meant for one table says nothing of another, which may be its own under changed ids.
        if not wanted.isdisjoint(self.log.dismissed.get(reference, ())):
            return "dismissed"
        # Another wallet's payment stays foreign to its own table, since that wallet may have skipped other rows.
        is_adopted = reference in self.log.adopted and self.found.get(transaction_hash) not in wanted
        is_own = transaction_hash in self.log.nonces or is_adopted
        is_own = is_own or has_record_of(self.wallet, self.chain, transaction_hash)
        if ids and ids[-1] in self.log.unfinished:
            return "unfinished" if is_own or ids[-1] not in wanted else "foreign"
        if transaction_hash in self._left_open and self.log.finished.keys().isdisjoint(ids):
            return "unfinished"
        return "settled" if is_own else "foreign"

    def place_of(self, transaction_hash: str) -> str:
        """Describe where a transaction is, to follow the word "is"."""
        if transaction_hash in self.lost.unconfirmed:
            return "perhaps in a block that this node has pruned"
        if (block := self.transactions[transaction_hash].block) is not None:
            return f"in block {block:,}"
        return "signed, but unknown to this node" if transaction_hash in self.lost else "pending"

    async def is_recent(self, block: int) -> bool:
        """Return whether the node has a block, and its time is within `RETRIES_S` of this computer's."""
        return abs(time.time() - (await block_times(self._client, [block])).get(block, 0)) <= RETRIES_S

    async def recent_ids(self, payments: Iterable[Paid]) -> set[str]:
        """Return the ids of the payments that are at most `RETRIES_S` old by the node's clock, not this computer's."""
        ids_in = defaultdict[int, set[str]](set)
        for one in payments:
            if (block := self.transactions[one.hash].block) is not None:
                ids_in[block].update(one.ids)
        now, recent = await time_at(self._client), set[str]()
        for block in sorted(ids_in, reverse=True):
            if now - (await block_times(self._client, [block])).get(block, 0) > RETRIES_S:
                break
            recent |= ids_in[block]
        return recent

    async def check(self, sent: Sent, payment_id: str, *, again: bool) -> None:
        """Let a command's newly signed transaction pass if its id is new. Raises SentBefore and Refused.

        It must be called after the nonce is chosen: a transaction that the search misses then competes for that nonce.
        `again` says that an equal payment was for something else.
        """
        state, payment, _ = await self.look_up(sent, payment_id)
        self.refuse_other_accounts([row := self._row_of(sent, payment_id)])
        if payment is not None:
            where = f"{payment.hash}, which is {self.place_of(payment.hash)}"
            if state == "paid":
                raise SentBefore(self.transactions[payment.hash])
            if state == "taken":
                advice = "Nothing was sent now; use another --id only if you want to send one more transaction"
                raise Refused("id-taken", f"--id {name_in(payment_id)} has sent other contents as {where}. {advice}")
            # An earlier key's marks cannot be tested, so `again` may be left over from the command that has paid.
            is_unseen = payment.hash in (self._of_former_keys or ()) and payment.question(row) not in self.log.listed
            if not again or is_unseen:
                self.log.append(listed=[(payment.question(row), [1])])  # as a table of one line
                own = {"unfinished": "for an unfinished table", "settled": "from this wallet"}
                origin = own.get(payment.origin, "and this wallet has no record of it")
                raise Refused(
                    "equal-payment",
                    f"the account has already sent an equal transaction, {where}, {origin}. Nothing was sent now. "
                    f"If that was for something else, {_answer(again)}",
                )
        self.require_current(payment_id, transactions=1, again=again)
        self.require_whole(payment_id, again=again)

    async def look_up(self, sent: Sent, payment_id: str) -> Verdict:
        """Refresh, and reconcile a transaction of the wallet as a table of one row."""
        await self.refresh([payment_id])
        rows = [self._row_of(sent, payment_id)]
        self.search_rows(rows, self.unidentified())
        return reconcile(rows, self.payments_for(rows), "single")[0]

    def _row_of(self, sent: Sent, payment_id: str) -> Row:
        purpose = self.sent.decoded(sent).purposes[0]  # any further output is the change
        return Row(purpose._replace(payee=self.person_of(purpose.payee)), payment_id)

    def require_current(self, payment_id: str, *, transactions: int, again: bool) -> None:
        """Raise Refused if the node may be behind, unless `again` follows such a refusal of this id.

        One transaction with the first nonce after the final blocks is safe there: it competes with the first one that
        the node lacks.
        """
        note, warning = horizon_in(self.status).note, f"behind {payment_id}"
        final_height = int(self.status["finalized"]["number"])
        unsettled = {key for key, one in self.transactions.items() if one.block is None or one.block > final_height}
        is_first = unsettled <= self.lost.replaceable
        is_safe = not note or (transactions == 1 and self.sent.next_nonce is not None and is_first)
        if not is_safe and not (again and warning in self.log.warned):
            self.log.append(warned=warning)
            raise Refused(
                "past-unknown",
                f"another wallet may have paid this in a block that the node lacks. {note} Nothing was sent now. Wait "
                f"until it has caught up, use another node, or {_answer(again)} if it has not been paid",
            )

    def require_whole(self, payment_id: str, *, again: bool) -> None:
        """Raise Refused if the node hides a transaction of the account that this wallet has not signed.

        With `again` after such a refusal of this id, the user vouches for all transactions so far, which the wallet
        remembers. Before the refusal, the option may be left over, or answer another question.
        """
        log, next_nonce = self.log, self.sent.next_nonce
        if not (gap := self.sent.gap or self._former_gap):
            return
        if next_nonce is None:  # without nonces, hidden transactions cannot be counted
            is_whole = bool(log.nonces.keys() - log.abandoned)
        else:
            shown = {one.sent["nonce"] for one in self.sent.known.values()}
            # An own transaction that the node lacks has lost its nonce, unless its block may be pruned.
            unasked = log.nonces.keys() - log.abandoned - (set() if first_in(self.status) else log.signed.keys())
            is_whole = (shown | {log.nonces[key] for key in unasked}).issuperset(range(log.checked, next_nonce))
            is_whole = is_whole and not (self._former_gap and not log.checked)
        if not is_whole and not (again and payment_id in log.warned):
            log.append(warned=payment_id)
            raise Refused(
                "past-unknown",
                f"another wallet may have paid this already, and the node cannot tell: {gap}. Nothing was sent "
                f"now. Use a node with the whole history and its index, or {_answer(again)} if it has not been paid",
            )
        if not is_whole and next_nonce is not None:
            log.append(checked=next_nonce)


def _answer(has_again: bool) -> str:
    return "repeat it with --again" if has_again else "add --again"


def _used_by(account: bytes, payment_id: str) -> Refused:
    return Refused(
        "id-taken",
        f"this wallet has used the id {name_in(payment_id)} for payments from {checksum_address(account)}. Nothing was "
        "sent now. To continue those payments, name that account with --from; for other payments, use another id",
    )
