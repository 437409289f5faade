"""Wallets of the audited nodes: find spendable funds and sign payments.

Each transaction model (`Traits.model`) that moves money has an entry in `WALLETS`.

Node n pays with `sample_key(n)`, a well-known test key that the simulation's genesis funds.
"""

from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple, Protocol

from raclette.chain.ledger import Ledger, StateReader
from raclette.chain.presets import sample_key
from raclette.chain.transaction import GAS_PER_TRANSACTION, sign_transfer
from raclette.ledgers import ledgers_with, traits_of
from raclette.ledgers.coins.samples import sign_payment
from raclette.ledgers.coins.transaction import Coin
from raclette.ledgers.coins.wallet import read_coin
from raclette.primitives.errors import ConfigError

# What a payment uses up: an account's nonce, or the outpoint (identifier) of an unspent output. Of two payments of one
# payer with the same key, a ledger may execute only one.
type Key = int | bytes


class Payment(NamedTuple):
    """A signed payment's content. Payer and receiver are node numbers; amounts are in the smallest unit."""

    payer: int
    receiver: int
    amount: int
    fee: int
    spends: Key


class Funds(NamedTuple):
    """The nonce or output that a payer spends next, and the amount available."""

    spends: Key
    amount: int
    coin: Coin | None = None  # the unspent output; None on ledgers with accounts


class Wallet(Protocol):
    """One node's wallet."""

    def funds(self, state: StateReader, signed: Collection[Key]) -> Funds | None:
        """Return the funds for the next payment, or None if there are none.

        `signed` has the keys for which the node has already signed payments. One that is still unspent comes first, so
        that the caller resubmits that payment before it makes a new one.
        """

    def sign(self, funds: Funds, to: int, amount: int, fee: int) -> bytes:
        """Sign a payment to node `to`. `fee` must be a multiple of GAS_PER_TRANSACTION."""


class AccountWallet:
    """Wallet for ledgers with Ethereum's accounts."""

    def __init__(self, ledger: Ledger, chain_id: int, node: int) -> None:
        self._ledger, self._chain_id, self._key = ledger, chain_id, sample_key(node)

    def funds(self, state: StateReader, signed: Collection[Key]) -> Funds | None:
        """Return the account's next nonce and its balance."""
        nonce, balance = (self._ledger.query(path, [self._key.address], state) for path in ("nonce", "balance"))
        return Funds(nonce, balance) if balance else None

    def sign(self, funds: Funds, to: int, amount: int, fee: int) -> bytes:
        """Sign a transfer."""
        assert isinstance(funds.spends, int)
        return sign_transfer(
            self._key,
            chain_id=self._chain_id,
            nonce=funds.spends,
            to=sample_key(to).address,
            value=amount,
            fee=fee // GAS_PER_TRANSACTION,
        )


class CoinWallet:
    """Wallet for the ledger `coins`; each payment spends the largest output."""

    def __init__(self, ledger: Ledger, chain_id: int, node: int) -> None:
        self._ledger, self._chain_id, self._key = ledger, chain_id, sample_key(node)

    def funds(self, state: StateReader, signed: Collection[Key]) -> Funds | None:
        """Return the largest unspent output among those in `signed`, or else the largest of all."""
        coins = [read_coin(output_json) for output_json in self._ledger.query("outputs", [self._key.address], state)]
        coins.sort(key=lambda coin: (coin.outpoint not in signed, -coin.output.amount, coin.outpoint))
        return Funds(coins[0].outpoint, coins[0].output.amount, coins[0]) if coins else None

    def sign(self, funds: Funds, to: int, amount: int, fee: int) -> bytes:
        """Sign a payment that returns the change to the payer."""
        assert funds.coin is not None
        raw, _change = sign_payment(self._key, self._chain_id, [funds.coin], sample_key(to).address, amount, fee)
        return raw


# Constructors by transaction model. They take (ledger, chain id, node number).
WALLETS: Mapping[str, Callable[[Ledger, int, int], Wallet]] = {"accounts": AccountWallet, "outputs": CoinWallet}


def check_ledger(name: str) -> None:
    """Raise ConfigError if the ledger's transactions move no money."""
    if traits_of(name).model not in WALLETS:
        supported = ledgers_with(lambda traits: traits.model in WALLETS)
        raise ConfigError(f"ledger: {name!r} has no payments to audit; accepted are {supported}")
