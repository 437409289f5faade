"""Signing of a faucet's payments on the ledger `coins`."""

from collections.abc import Iterable, Sequence

from raclette.chain.ledger import StateReader
from raclette.ledgers.coins.records import read_largest
from raclette.ledgers.coins.script import owner_of
from raclette.ledgers.coins.transaction import Coin, Spend, coins_made
from raclette.ledgers.coins.wallet import pay_from, payment_gas
from raclette.node.view import NodeView
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey

# Coins that a payment can choose from, the largest of the account: more than the payments that wait can have claimed.
COINS_MAX = 1_000


class CoinPayer:
    """A `payments.Payer` for coins. It spends the change of pending payments, so that many can wait at once."""

    # A rival that is only pending may still lose on another node.
    overtaken = frozenset({"unknown-output"})

    def __init__(self, view: NodeView, key: AccountKey, paid: Iterable[bytes]) -> None:
        """Resume with the raw payments `paid` before a restart."""
        self._view, self._key = view, key
        self._waiting = {keccak256(raw): raw for raw in paid}

    def fee(self) -> int:
        """Return the fee of a payment from one coin, in wei."""
        return payment_gas(1) * self._view.head.base_fee

    def sign(self, to: bytes, amount: int, state: StateReader) -> bytes:
        """Sign a payment from coins that no pending one spends."""
        raw = pay_from(self._key, self._view.chain_id, self._coins(state), to, amount, self._view.head.base_fee)
        self._waiting[keccak256(raw)] = raw
        return raw

    def _coins(self, state: StateReader) -> Sequence[Coin]:
        """Return the spendable coins, confirmed ones first: a payment from them waits for nothing."""
        self._waiting = {name: raw for name, raw in self._waiting.items() if self._view.pooled(name) is not None}
        spent: set[bytes] = set()
        change: list[Coin] = []
        for name, raw in self._waiting.items():
            spend: Spend = self._view.ledger.decode(raw).detail
            spent |= {coin.outpoint for coin in spend.coins}
            change += [coin for coin in coins_made(name, spend.outputs) if self._is_ours(coin)]
        settled = read_largest(self._key.address, state, COINS_MAX)
        return [coin for coin in (*settled, *change) if coin.outpoint not in spent]

    def _is_ours(self, coin: Coin) -> bool:
        return owner_of(coin.output.lock) == self._key.address
