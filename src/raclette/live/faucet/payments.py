"""Signing of a faucet's payments, for ledgers with accounts and with coins."""

from collections.abc import Iterable, Sequence
from typing import Protocol

from raclette.chain.ledger import StateReader
from raclette.chain.next_block_fees import lasting_fee
from raclette.chain.transaction import GAS_PER_TRANSACTION, sign_transfer
from raclette.ledgers import ledgers_with, traits_of
from raclette.ledgers.coins.records import read_largest
from raclette.ledgers.coins.script import owner_of
from raclette.ledgers.coins.transaction import Coin, Spend, coins_made
from raclette.ledgers.coins.wallet import pay_from, payment_gas
from raclette.node.view import NodeView
from raclette.primitives.errors import ConfigError
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey

# Coins that a payment can choose from, the largest of the account: more than the payments that wait can have claimed.
COINS_MAX = 1_000


class Payer(Protocol):
    """Signer of one account's payments. `overtaken` are the refusals that mean its nonce or coin is spent."""

    overtaken: frozenset[str]

    def fee(self) -> int:
        """Return the fee of a payment, in wei."""

    def sign(self, to: bytes, amount: int, state: StateReader) -> bytes:
        """Sign a payment that can execute after the pending ones. Raises Refused."""


class AccountPayer:
    """A `Payer` for an account with a nonce."""

    overtaken = frozenset({"nonce-too-low"})

    def __init__(self, view: NodeView, key: AccountKey) -> None:
        self._view, self._key = view, key

    def fee(self) -> int:
        """Return the fee of one transfer, in wei."""
        return GAS_PER_TRANSACTION * lasting_fee(self._view.ledger, self._view.head)

    def sign(self, to: bytes, amount: int, state: StateReader) -> bytes:
        """Sign a transfer with the next nonce."""
        view, key = self._view, self._key
        nonce, fee = view.next_nonce(key.address), lasting_fee(view.ledger, view.head)
        return sign_transfer(key, chain_id=view.chain_id, nonce=nonce, to=to, value=amount, fee=fee)


class CoinPayer:
    """A `Payer` for coins. It spends the change of pending payments, so that many can wait at once."""

    overtaken = frozenset({"unknown-output", "conflict", "replacement-underpriced"})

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


def make_payer(view: NodeView, key: AccountKey, paid: Iterable[bytes]) -> Payer:
    """Return the `Payer` for the chain's ledger. Raises ConfigError if it has no payments."""
    match traits_of(view.ledger.name).model:
        case "accounts":
            return AccountPayer(view, key)
        case "outputs":
            return CoinPayer(view, key, paid)
    able = ledgers_with(lambda traits: traits.has_payments)
    raise ConfigError(f"faucet: the ledger {view.ledger.name!r} has no accounts to fund; accepted: {able}")
