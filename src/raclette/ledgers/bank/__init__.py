"""Account ledger: Ethereum's transfers and fees, encrypted messages, a directory of names and public keys."""

from raclette.ledgers.bank.bank import Bank, gas_for
from raclette.ledgers.bank.directory import DIRECTORY_ADDRESS, registration, sign_registration
from raclette.ledgers.bank.samples import sample_transactions, sample_transfers
from raclette.ledgers.traits import Traits

make_ledger = Bank
traits = Traits(
    "accounts with Ethereum's transactions, fees, encrypted messages and a directory of names",
    model="accounts",
    # Half of all runs: most planted bugs and client tricks target it.
    hunt_weight=6,
    open_registry=True,
    noun="payments",
    examples=lambda _, people: [f"raclette send {people[-1]} 1 --message hi", f"raclette inbox {people[-1]}"],
)

__all__ = [
    "DIRECTORY_ADDRESS",
    "Bank",
    "gas_for",
    "registration",
    "sample_transactions",
    "sample_transfers",
    "sign_registration",
]
