"""Wallets of nodes that pay each other: what a node's state lets them spend, and signed payments.

Each transaction model (`Traits.model`) that moves money has an entry in `WALLETS`.
"""

from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple, Protocol, TypeAlias

from raclette.chain.ledger import Ledger, StateReader
from raclette.chain.presets import sample_key
from raclette.chain.transaction import GAS_PER_TRANSACTION, sign_transfer
from raclette.ledgers import ledgers_with, traits_of
from raclette.ledgers.coins.samples import sign_payment
from raclette.ledgers.coins.transaction import Coin
from raclette.ledgers.coins.wallet import read_coin
from raclette.primitives.errors import ConfigError

# A nonce, or the outpoint of an output: of two payments that use up the same one, a ledger may execute one.
Key: TypeAlias = int | bytes


class Payment(NamedTuple):
    """What a signed payment says. Payer and receiver are numbers of nodes, amounts are in the smallest unit."""

    payer: int
    receiver: int
    amount: int
    fee: int
    spends: Key


class Funds(NamedTuple):
    """What a payer can spend next, and how much money that is."""

    spends: Key
    amount: int
    coin: Coin | None = None


class Wallet(Protocol):
    """The money of one node."""

    def funds(self, state: StateReader, signed: Collection[Key]) -> Funds | None:
        """What the next payment spends; what has been `signed` for already and is still there comes first. None
        without money."""

    def sign(self, funds: Funds, to: int, amount: int, fee: int) -> bytes:
        """A payment to the node number `to`. `fee` is a multiple of GAS_PER_TRANSACTION."""


class AccountWallet:
    """Of a ledger with Ethereum's accounts."""

    def __init__(self, ledger: Ledger, chain_id: int, node: int) -> None:
        self._ledger, self._chain_id, self._key = ledger, chain_id, sample_key(node)

    def funds(self, state: StateReader, signed: Collection[Key]) -> Funds | None:
        """The account's next nonce, and its balance."""
        nonce, balance = (self._ledger.query(path, [self._key.address], state) for path in ("nonce", "balance"))
        return Funds(nonce, balance) if balance else None

    def sign(self, funds: Funds, to: int, amount: int, fee: int) -> bytes:
        """A transfer."""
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
    """Of the ledger `coins`: each payment spends one output, the largest."""

    def __init__(self, ledger: Ledger, chain_id: int, node: int) -> None:
        self._ledger, self._chain_id, self._key = ledger, chain_id, sample_key(node)

    def funds(self, state: StateReader, signed: Collection[Key]) -> Funds | None:
        """An unspent output."""
        coins = [read_coin(shown) for shown in self._ledger.query("outputs", [self._key.address], state)]
        coins.sort(key=lambda coin: (coin.outpoint not in signed, -coin.output.amount, coin.outpoint))
        return Funds(coins[0].outpoint, coins[0].output.amount, coins[0]) if coins else None

    def sign(self, funds: Funds, to: int, amount: int, fee: int) -> bytes:
        """A payment whose change goes back to the payer."""
        assert funds.coin is not None
        return sign_payment(self._key, self._chain_id, [funds.coin], sample_key(to).address, amount, fee)[0]


WALLETS: Mapping[str, Callable[[Ledger, int, int], Wallet]] = {"accounts": AccountWallet, "outputs": CoinWallet}


def check_ledger(name: str) -> None:
    """Raises ConfigError for a ledger whose transactions move no money."""
    if traits_of(name).model not in WALLETS:
        able = ledgers_with(lambda traits: traits.model in WALLETS)
        raise ConfigError(f"ledger: {name!r} has no payments to audit; accepted are {able}")
