"""The faucet of a node that joins an open network of `raclette up`.

That network's own faucet answers only on its machine. The keys of its sample accounts are public, so each joined node
pays its users from one of them.
"""

from collections.abc import Mapping
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.presets import sample_key, sample_name
from raclette.ledgers import traits_of
from raclette.ledgers.permissions import PERMISSIONS, SEND
from raclette.primitives.keys import AccountKey
from raclette.wallet.chain_facts import SAMPLE_MARK

# The sample accounts that the wallet of `raclette up` has.
_IN_WALLET = 4


def sample_payer(genesis: Genesis, owner: bytes) -> AccountKey | None:
    """Return the sample key with which this owner's node pays; None unless the chain has test money for all.

    Nodes spread over the accounts, and leave those of the sample wallet and of validators alone if there are others.
    """
    is_free = traits_of(genesis.ledger).has_payments and SEND not in genesis.ledger_parameters.get(PERMISSIONS, ())
    if genesis.extra_data != SAMPLE_MARK or not is_free:
        return None
    named: Mapping[str, Any] = {entry.get("name", ""): entry for entry in genesis.alloc.values()}
    samples = [index for index in range(len(named)) if sample_name(index) in named]
    choice = [index for index in samples[_IN_WALLET:] if "node" not in named[sample_name(index)]] or samples
    return sample_key(choice[int.from_bytes(owner) % len(choice)]) if choice else None
