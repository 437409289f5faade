"""UTXO ledger: unspent outputs, locked by a stack script with two operations.

The registry in `raclette.ledgers` reads `make_ledger` and `traits`; simulations use `sample_transactions`.
"""

from raclette.ledgers.coins.coins import RECOMMENDED_PARAMETERS, Coins, cautions
from raclette.ledgers.coins.samples import sample_payments, sample_transactions, sign_payment, sign_split
from raclette.ledgers.coins.script import lock_to, owner_of
from raclette.ledgers.coins.transaction import Coin, Output, sign_spend
from raclette.ledgers.traits import Traits

make_ledger = Coins
traits = Traits(
    "unspent outputs with a small script, as in Bitcoin",
    model="outputs",  # the transaction format that commands and tools may rely on
    hunt_weight=2,  # relative frequency in randomised tests
    open_registry=True,  # even accounts without stake can register a validator's node
    recommended=RECOMMENDED_PARAMETERS,  # the parameters of a new genesis
    cautions=cautions,  # yields warnings about risky parameters
    noun="payments",
    unsupported={"inbox": "it carries no messages: raclette balance shows received payments"},
    # Commands that `raclette up` suggests, given the genesis parameters and one or two account names.
    examples=lambda _, people: [f"raclette send {people[-1]} 1", f"raclette balance {people[-1]}"],
)

__all__ = [
    "Coin",
    "Coins",
    "Output",
    "lock_to",
    "owner_of",
    "sample_payments",
    "sample_transactions",
    "sign_payment",
    "sign_spend",
    "sign_split",
]
