"""EVM ledger: Ethereum's smart contracts, run by one of two interpreters with identical results.

`contract` defines the interpreters' interface and `forks` the supported rule sets. `plain` follows the Yellow Paper;
it is the reference, and the fallback where `native` cannot be compiled. The functions here import on call, since many
commands need only a small module of this package.

A *ledger* is the application that executes a chain's transactions; `traits` and these functions are what the rest of
Raclette looks up in a ledger's package. The *sample market* is two tokens and an exchange in genesis (`market`).
"""

from typing import TYPE_CHECKING, Any

from raclette.ledgers.evm.forks import NEWEST
from raclette.ledgers.traits import Traits

if TYPE_CHECKING:
    from raclette.chain.genesis import Genesis
    from raclette.chain.ledger import Ledger
    from raclette.ledgers.samples import Demand

traits = Traits(
    "accounts and names as in bank, and Ethereum's smart contracts",
    model="accounts",  # transactions have the format of `bank`, the ledger with accounts and payments only
    contracts=True,
    open_registry=True,  # accounts without stake may enter the validator registry
    # A new genesis states these parameters: the newest fork, and block headers with that fork's fields.
    recommended={"fork": NEWEST.name.lower(), "forkFields": True},
    unsimulated=("fork",),  # the genesis of a simulation omits this recommended parameter
    # Commands that `raclette up` suggests; `people` are the names of one or two accounts.
    examples=lambda _, people: [
        f"raclette send {people[-1]} 1 --message hi",
        "raclette contract deploy Token Emmental EMM",
    ],
)


def make_ledger(chain_id: int, **options: Any) -> Ledger:
    """Create an `Evm` ledger. Raises ConfigError."""
    from raclette.ledgers.evm.ledger import Evm

    return Evm(chain_id, **options)


def sample_transactions(genesis: Genesis, demand: Demand) -> list[bytes]:
    """Sign a workload: the calls that `demand` lists, or else random transactions on the sample market."""
    from raclette.ledgers.evm import samples

    return samples.sample_transactions(genesis, demand)


def sample_parameters(accounts: int, count: int) -> dict[str, Any]:
    """Return the genesis parameters of a sample market with `accounts` traders, for any `count` of transactions."""
    return {"market": accounts}
