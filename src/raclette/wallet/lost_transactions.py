"""The transactions that a wallet has signed and its node lacks.

Another node may still execute such a *lost* transaction. So it counts as a payment until a *rival*, which uses its
nonce or one of its coins, is final or makes the same payments.
"""

from collections import Counter
from collections.abc import Container, Iterator, Mapping
from typing import Any

from raclette.ledgers.coins.transaction import Spend
from raclette.wallet.account_transactions import AccountTransactions, Earlier
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import Sent
from raclette.wallet.pruned_nodes import first_in
from raclette.wallet.signing_log import SigningLog

# What no second transaction can use: a nonce, or a coin's outpoint.
type Input = int | bytes | None


class LostTransactions:
    """One address's lost transactions by hash, as of the last `refresh`. The sets have the hashes of some of them."""

    def __init__(self, client: RpcClient, address: bytes, log: SigningLog, sent: AccountTransactions) -> None:
        self._client, self._address, self._log, self._sent = client, address, log, sent
        self.by_hash: dict[str, Earlier] = {}
        self.replaceable: set[str] = set()  # the next transaction can be their rival
        self.displaced: set[str] = set()  # a block that is not final has a rival
        # The rows of other, finished tables whose blocks were pruned before the wallet saw them final; as of block 0.
        self.pruned: dict[str, Earlier] = {}
        self.unconfirmed: set[str] = set()  # they may be in a pruned block; the `pruned` ones are among them
        self.refused: set[str] = set()  # the node does not take them, though they have no rival; the caller adds them

    def __contains__(self, transaction_hash: str) -> bool:
        return transaction_hash in self.by_hash

    async def refresh(self, status: Mapping[str, Any], recorded: Mapping[str, Sent], ids: Container[str]) -> None:
        """Find them among the `recorded` ones, and the rows of tables that are unfinished or have one of the `ids`.

        Other rows count while their nonce is unused, as on another branch. Those with a final rival are abandoned.
        """
        from raclette.wallet.sending import is_superseded

        log, known, next_nonce = self._log, self._sent.known, self._sent.next_nonce
        user_of = {used: one for one in known.values() for used in _inputs_of(one) if used is not None}
        lost, displaced, final_height = {}, set[str](), int(status["finalized"]["number"])
        for key, sent in {**recorded, **log.signed}.items():
            is_ahead = next_nonce is not None and (sent["nonce"] or 0) >= next_nonce
            is_open = is_ahead and key not in log.final
            is_row = key in log.rows and (is_open or log.ids[key] in log.unfinished or log.ids[key] in ids)
            if not (is_row or key in recorded) or key in known or key in log.abandoned:
                continue
            one = self._sent.decoded(sent)
            rivals = [user_of[used] for used in _inputs_of(one) if used in user_of]
            indirect = (user_of[used] for used in self._inputs_of_absent_ancestors(one) if used in user_of)
            blocks = [rival.block for rival in (*rivals, *indirect) if rival.block is not None]
            is_beaten = any(block <= final_height for block in blocks)
            if is_beaten or (not is_ahead and await is_superseded(self._client, self._address, sent)):
                log.append(abandoned=key)
            elif not any(self._pays_the_same(rival, one) for rival in rivals):
                lost[key] = one
                if blocks:
                    displaced.add(key)
        log.read()
        self.by_hash, self.displaced, self.refused = lost, displaced, self.refused & lost.keys()
        others = log.rows - known.keys() - log.abandoned - lost.keys() if first_in(status) else ()
        absent = {key: self._sent.decoded(log.signed[key]) for key in others}
        self.unconfirmed = await self.maybe_pruned(status, lost | absent)
        self.pruned = {key: absent[key]._replace(block=0) for key in sorted(self.unconfirmed - lost.keys())}
        # One transaction rules out only those of one nonce or first coin. The rows of the `ids` come first.
        candidates = {key for key in lost if log.ids.get(key) in ids} or set(lost)
        if len({_inputs_of(lost[key])[0] for key in candidates}) > 1:
            candidates = set()
        free = (key for key in candidates | self.refused if _inputs_of(lost[key])[0] not in user_of)
        self.replaceable = {key for key in free if await self._is_next(lost[key])}

    async def maybe_pruned(self, status: Mapping[str, Any], absent: Mapping[str, Earlier]) -> set[str]:
        """Return the hashes of those whose nonce or first coin was used by a transaction that the node has pruned."""
        if not absent or not first_in(status):
            return set()
        shown = {used for one in self._sent.known.values() for used in _inputs_of(one)}
        return {key for key, one in absent.items() if _inputs_of(one)[0] not in shown and await self._is_used(one)}

    def _inputs_of_absent_ancestors(self, lost: Earlier) -> Iterator[Input]:
        """Yield the coins of this wallet's spends that the node lacks, and whose change a lost one needs."""
        children, visited = [lost], set[str]()
        while children:
            fields = children.pop().fields
            for key in ["0x" + coin.hash.hex() for coin in fields.coins] if isinstance(fields, Spend) else ():
                if key in self._log.signed and key not in self._sent.known and key not in visited:
                    visited.add(key)
                    children.append(parent := self._sent.decoded(self._log.signed[key]))
                    yield from _inputs_of(parent)

    def _pays_the_same(self, rival: Earlier, lost: Earlier) -> bool:
        """Return whether this wallet has signed the rival under the same id, for all payments of the lost one."""
        payments = Counter(purpose for purpose in lost.purposes if purpose.payee != self._address)  # without change
        own_id, rivals_id = (self._log.ids.get(one.sent["hash"]) for one in (lost, rival))
        return own_id is not None and own_id == rivals_id and bool(payments) and payments <= Counter(rival.purposes)

    async def _is_next(self, lost: Earlier) -> bool:
        """Return whether the next transaction can use its nonce, or its first coin."""
        if not isinstance(lost.fields, Spend):
            return bool(lost.sent["nonce"] == self._sent.next_nonce)
        return not await self._is_used(lost)

    async def _is_used(self, lost: Earlier) -> bool:
        """Return whether some transaction has used its nonce, or its first coin."""
        if not isinstance(lost.fields, Spend):
            return bool((lost.sent["nonce"] or 0) < (self._sent.next_nonce or 0))
        outpoint = "0x" + lost.fields.coins[0].outpoint.hex()
        return await self._client.call("raclette_query", "output", [outpoint]) is None


def _inputs_of(transaction: Earlier) -> list[Input]:
    if isinstance(transaction.fields, Spend):
        return [coin.outpoint for coin in transaction.fields.coins]
    return [transaction.sent["nonce"]]
