"""Signing of a faucet's payments on the ledger `coins`.

The faucet funds new users from the operator's account. On this ledger money consists of *coins*, unspent transaction
outputs (UTXOs): a payment spends whole coins, and returns the change as a new one.
"""

from collections.abc import Iterable, Sequence

from raclette.chain.ledger import StateReader
from raclette.ledgers.coins.records import read_largest
from raclette.ledgers.coins.script import owner_of
from raclette.ledgers.coins.transaction import Coin, Spend, coins_made
from raclette.ledgers.coins.wallet import pay_from, payment_gas
from raclette.node.view import NodeView
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey

# A payment chooses among this many of the account's largest coins: more than pending payments can have claimed.
COINS_MAX = 1_000


class CoinPayer:
    """A `payments.Payer` for coins. It spends the change of pending payments, so that many can wait at once."""

    # The reasons for a refusal which mean that another transaction has spent the payment's coin. A conflict with a
    # transaction that is only pending is not among them, since that one may still lose on another node.
    already_spent_reasons = frozenset({"unknown-output"})

    def __init__(self, view: NodeView, key: AccountKey, paid: Iterable[bytes]) -> None:
        """Pay from the account of `key`. `paid` are the encoded payments of earlier runs, perhaps still pending."""
        self._view, self._key = view, key
        # Transaction hash -> signed payment that may be pending. `_coins` drops those that are not in the mempool.
        self._waiting = {keccak256(raw): raw for raw in paid}

    def fee(self) -> int:
        """Return the fee of a payment from one coin, in wei."""
        return payment_gas(inputs=1) * self._view.head.base_fee

    def sign(self, to: bytes, amount: int, state: StateReader) -> bytes:
        """Sign a payment from coins that no pending one spends."""
        raw = pay_from(self._key, self._view.chain_id, self._coins(state), to, amount, self._view.head.base_fee)
        self._waiting[keccak256(raw)] = raw
        return raw

    def _coins(self, state: StateReader) -> Sequence[Coin]:
        """Return the spendable coins. Confirmed ones come first, since spending them depends on no pending payment."""
        self._waiting = {txid: raw for txid, raw in self._waiting.items() if self._view.pooled(txid) is not None}
        spent: set[bytes] = set()
        change: list[Coin] = []
        for txid, raw in self._waiting.items():
            spend: Spend = self._view.ledger.decode(raw).detail  # its inputs (`coins`) and its `outputs`
            spent |= {coin.outpoint for coin in spend.coins}
            change += [coin for coin in coins_made(txid, spend.outputs) if self._is_ours(coin)]
        confirmed = read_largest(self._key.address, state, COINS_MAX)
        return [coin for coin in (*confirmed, *change) if coin.outpoint not in spent]

    def _is_ours(self, coin: Coin) -> bool:
        return owner_of(coin.output.lock) == self._key.address  # `lock` is the output's locking script
