"""Signing of a faucet's payments: the interface, and the signer for ledgers with accounts.

The faucet funds new users from the operator's account. coin_payments.py has the signer for unspent outputs (UTXOs).
"""

from collections.abc import Iterable
from typing import Protocol

from raclette.chain.ledger import StateReader
from raclette.chain.next_block_fees import lasting_fee
from raclette.chain.transaction import GAS_PER_TRANSACTION, sign_transfer
from raclette.ledgers import ledgers_with, traits_of
from raclette.node.view import NodeView
from raclette.primitives.errors import ConfigError
from raclette.primitives.keys import AccountKey


class Payer(Protocol):
    """Signer of one account's payments."""

    # The values of `Refused.reason` which mean that a submitted payment's nonce or coin is already spent.
    already_spent_reasons: frozenset[str]

    def fee(self) -> int:
        """Return the fee of a payment, in wei."""

    def sign(self, to: bytes, amount: int, state: StateReader) -> bytes:
        """Sign a payment that can execute after the pending ones. Raises Refused."""


class AccountPayer:
    """A `Payer` for an account with a nonce.

    It offers `lasting_fee` per gas: the base fee as it would be after several more full blocks.
    """

    already_spent_reasons = frozenset({"nonce-too-low"})

    def __init__(self, view: NodeView, key: AccountKey) -> None:
        self._view, self._key = view, key

    def fee(self) -> int:
        """Return the fee of one transfer, in wei."""
        return GAS_PER_TRANSACTION * lasting_fee(self._view.ledger, self._view.head)

    def sign(self, to: bytes, amount: int, state: StateReader) -> bytes:
        """Sign a transfer with the next nonce."""
        view, key = self._view, self._key
        # `next_nonce` counts the account's transactions in the mempool too, so `state` is not needed.
        nonce, fee = view.next_nonce(key.address), lasting_fee(view.ledger, view.head)
        return sign_transfer(key, chain_id=view.chain_id, nonce=nonce, to=to, value=amount, fee=fee)


def make_payer(view: NodeView, key: AccountKey, paid: Iterable[bytes]) -> Payer:
    """Return the `Payer` for the chain's ledger. Raises ConfigError if it has no payments.

    `paid` are the signed transactions from before a restart, some of which may still be pending.
    """
    # The ledger is the chain's application. Its `model` says whether it keeps money in accounts or in UTXOs.
    match traits_of(view.ledger.name).model:
        case "accounts":
            return AccountPayer(view, key)
        case "outputs":
            from raclette.live.faucet.coin_payments import CoinPayer  # loads the ledger `coins`

            return CoinPayer(view, key, paid)
    supported = ledgers_with(lambda traits: traits.has_payments)
    raise ConfigError(f"faucet: the ledger {view.ledger.name!r} has no accounts to fund; use one of: {supported}")
