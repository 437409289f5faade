"""Chooses the account for the faucet (the service that funds new accounts) of a node that joins `raclette up --open`.

That network's own faucet answers only on its machine. But its genesis has *sample accounts*, numbered test accounts
whose private keys everyone knows, so each joined node pays its users from one of them.
"""

from collections.abc import Mapping
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.presets import SAMPLE_MARK, sample_key, sample_name
from raclette.ledgers import traits_of
from raclette.ledgers.permissions import PERMISSIONS, SEND
from raclette.primitives.keys import AccountKey

# The wallet of `raclette up` holds this many sample accounts, starting with the first.
_ACCOUNTS_IN_WALLET = 4


def sample_payer(genesis: Genesis, owner: bytes) -> AccountKey | None:
    """Return the key for the faucet of `owner`'s node; None unless this is a test chain on which anyone may pay.

    The choice depends on the address `owner`, which spreads the nodes over the accounts. If possible, it avoids the
    accounts in the wallet of `raclette up`, and validators' accounts, whose entries have the key "node".
    """
    anyone_may_pay = traits_of(genesis.ledger).has_payments and SEND not in genesis.ledger_parameters.get(
        PERMISSIONS, ()
    )
    if genesis.extra_data != SAMPLE_MARK or not anyone_may_pay:
        return None
    by_name: Mapping[str, Any] = {entry.get("name", ""): entry for entry in genesis.alloc.values()}
    samples = [index for index in range(len(by_name)) if sample_name(index) in by_name]
    candidates = [
        index for index in samples[_ACCOUNTS_IN_WALLET:] if "node" not in by_name[sample_name(index)]
    ] or samples
    return sample_key(candidates[int.from_bytes(owner) % len(candidates)]) if candidates else None
