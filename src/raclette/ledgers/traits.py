"""Properties that a ledger declares about itself, so that other packages need not know it by name.

A *ledger* is the application that executes transactions; `bank`, `coins`, `poll` and `data` are built-in ones. Its
*parameters* are the section `config.ledger` of the genesis file. A *capability* is a feature that clients can use.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

# Capabilities, which RPC reports and commands ask for. The first two name a format: Ethereum's transactions with a
# nonce, or spent outputs. `CONTRACTS` is also the parameter of a ledger with `optional_contracts`.
ACCOUNTS, OUTPUTS = "accounts", "outputs"
PAYMENTS, NAMES, MESSAGES, ELECTIONS = "payments", "names", "messages", "elections"
# Entries are arbitrary values appended to the chain; stamps are records of files' hashes.
ENTRIES, STAMPS, CONTRACTS = "entries", "stamps", "contracts"
# A currency of the chain's own. This is also the parameter of a ledger with `optional_treasury`.
TREASURY = "treasury"
_CAPABILITIES_BY_MODEL = {
    "accounts": (ACCOUNTS, PAYMENTS, NAMES, MESSAGES),
    "outputs": (OUTPUTS, PAYMENTS, NAMES),
    "votes": (ACCOUNTS, ELECTIONS),
    "entries": (ENTRIES,),
    "": (),
}


def has_own_entries(capabilities: Collection[str]) -> bool:
    """Return whether entries use the ledger `data`'s own format, without nonces, instead of Ethereum transactions."""
    return ENTRIES in capabilities and ACCOUNTS not in capabilities


@dataclass(frozen=True, slots=True)
class Traits:
    """Value of `traits` in a ledger's module. Optional for a custom ledger."""

    description: str = ""
    # Transaction format that commands and tools may rely on: that of `bank` (Ethereum's transfers, names, encrypted
    # messages), `coins`, `poll` or `data`. Empty for any other.
    model: Literal["accounts", "outputs", "votes", "entries", ""] = ""
    # The ledger runs EVM contracts.
    contracts: bool = False
    # Accounts without stake may enter the validator registry. The ledger then has the parameter `rollByStake`, with
    # which a higher stake displaces the lowest one from a full registry.
    open_registry: bool = False
    # Parameters that are written into each new genesis. They cannot be defaults, since an absent parameter must keep
    # the rule that existing chains follow.
    recommended: Mapping[str, Any] = field(default_factory=dict)
    # Keys of `recommended` that simulations omit. No workload needs them, and adding them to the simulated genesis
    # would change the run that each seed gives.
    unsimulated: tuple[str, ...] = ()
    # Return one line per risk of the given parameters: what can happen, and which value is safe.
    cautions: Callable[[Mapping[str, Any]], Iterable[str]] = lambda parameters: ()
    # Relative frequency with which the hunt (randomised testing with faults) picks this built-in ledger for runs of
    # whole nodes. With 0, only `raclette hunt --ledger` uses it.
    hunt_weight: int = 1
    # Plural noun for its transactions in reports.
    noun: str = "transactions"
    # For each command that the ledger does not support: the reason, and the command to use instead.
    unsupported: Mapping[str, str] = field(default_factory=dict)
    # Path and title of its own explorer pages.
    pages: tuple[tuple[str, str], ...] = ()
    # Return the example commands that `raclette up` prints, given the parameters and one or two account names.
    examples: Callable[[Mapping[str, Any], Sequence[str]], list[str]] | None = None
    # Capabilities beyond those of its `model`.
    also: tuple[str, ...] = ()
    # The parameter `contracts` decides whether it runs contracts: see `ledgers.traits_of`.
    optional_contracts: bool = False
    # Further `recommended` parameters for a chain that chooses those contracts.
    recommended_with_contracts: Mapping[str, Any] = field(default_factory=dict)
    # The parameter `treasury` gives it a currency of its own (`spec/treasury.md`).
    optional_treasury: bool = False

    @property
    def capabilities(self) -> tuple[str, ...]:
        """What clients can do on the ledger."""
        return *_CAPABILITIES_BY_MODEL[self.model], *self.also, *([CONTRACTS] if self.contracts else [])

    @property
    def has_wallet_page(self) -> bool:
        """Whether the wallet page works: it needs payments between accounts, and names."""
        return {ACCOUNTS, PAYMENTS, NAMES} <= {*self.capabilities}

    @property
    def has_pages(self) -> bool:
        """Whether a node's web app has anything to serve: the wallet page, or the pages of secret elections."""
        return self.has_wallet_page or ELECTIONS in self.capabilities

    @property
    def has_payments(self) -> bool:
        """Whether transactions move money."""
        return PAYMENTS in self.capabilities

    @property
    def has_transfers(self) -> bool:
        """Whether payments are Ethereum's transfers between accounts."""
        return self.has_payments and ACCOUNTS in self.capabilities
