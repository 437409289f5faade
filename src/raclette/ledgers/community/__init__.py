"""Ledger for a community: payments, names, elections, entries and stamps with one account, one nonce and no fees.

It combines the ledgers `bank` (or `evm`, with contracts), `poll` (elections) and `data` (*entries*: values appended to
the chain). A *stamp* records a file's hash. The optional *treasury* gives the community its own currency. The registry
in `raclette.ledgers` reads `make_ledger` and `traits`.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.chain.genesis import GAS_LIMIT_DEFAULT
from raclette.ledgers import bank, data, evm, poll
from raclette.ledgers.accounts import read_flag
from raclette.ledgers.bank.bank import FREE_GAS
from raclette.ledgers.community.community import ASSUMED, Community
from raclette.ledgers.community.samples import sample_parameters, sample_transactions
from raclette.ledgers.community.sender_limit import GAS_PER_DAY, GAS_PER_DAY_DEFAULT
from raclette.ledgers.traits import CONTRACTS, ELECTIONS, ENTRIES, STAMPS, TREASURY, Traits


def make_ledger(
    chain_id: int, *, base_fee: int = 0, gas_limit: int = GAS_LIMIT_DEFAULT, parameters: Mapping[str, Any] | None = None
) -> Community:
    """Create the ledger that the parameters `treasury` and `contracts` select. Raises ConfigError."""
    ledger_class = Community
    if TREASURY in (parameters or {}):
        from raclette.ledgers.community.treasury.ledger import TreasuryCommunity

        ledger_class = TreasuryCommunity
    elif read_flag(parameters or {}, CONTRACTS):
        from raclette.ledgers.community.contracts import ContractCommunity

        ledger_class = ContractCommunity
    return ledger_class(chain_id, base_fee=base_fee, gas_limit=gas_limit, parameters=parameters)


def _examples(parameters: Mapping[str, Any], people: Sequence[str]) -> list[str]:
    """Return the first example command of each combined ledger, for `raclette up`. `people` are account names."""
    ledgers = (bank.traits.examples, poll.traits.examples, data.traits.examples)
    return [examples(parameters, people)[0] for examples in ledgers if examples is not None]


traits = Traits(
    "payments, names, elections, entries and a notary on one chain, without fees; contracts are optional",
    model="accounts",  # the transaction format: Ethereum's
    also=(ELECTIONS, ENTRIES, STAMPS),  # features beyond payments, names and messages
    optional_contracts=True,
    optional_treasury=True,
    open_registry=True,  # even accounts without stake can register a validator's node
    # The parameters of a new genesis. Simulations omit those that `unsimulated` names.
    recommended={FREE_GAS: True, GAS_PER_DAY: GAS_PER_DAY_DEFAULT, **poll.traits.recommended},
    recommended_with_contracts={"fork": evm.traits.recommended["fork"]},
    unsimulated=evm.traits.unsimulated,
    # Warnings about risky parameters. `ASSUMED` has this ledger's values for absent ones.
    cautions=lambda parameters: poll.traits.cautions({**ASSUMED, **parameters}),
    hunt_weight=0,  # randomised tests use this ledger only on request
    pages=(*poll.traits.pages, *data.traits.pages),  # pages of the block explorer
    examples=_examples,
)

__all__ = ["Community", "make_ledger", "sample_parameters", "sample_transactions"]
