"""Workload in which new accounts are paid and spend at once at another node.

That node may not have executed the payment yet, and must not reject the spending permanently.
"""

from raclette.chain.genesis import Genesis
from raclette.chain.presets import SAMPLE_ACCOUNTS, sample_key
from raclette.chain.transaction import sign_transfer
from raclette.ledgers import traits_of
from raclette.sim.config import SimConfig

# Of so many transactions one pays a newcomer, and the next is the newcomer's.
PAIR_ONE_IN = 4
# What a transfer uses, generously; a newcomer gets the price of two.
_GAS = 50_000


def count_pairs(config: SimConfig) -> int:
    """Return the number of newcomers in this run."""
    load = config.workload
    # A UTXO payment spends the change of the previous one, so it can be early without newcomers.
    wanted = load.hasty and not load.calls and traits_of(config.ledger).model == "accounts"
    return load.count // PAIR_ONE_IN if wanted else 0


def newcomers(config: SimConfig, genesis: Genesis) -> list[bytes]:
    """Return a payment and a spending for each newcomer. Payers are sample accounts, using their last nonces."""
    pairs, accounts = count_pairs(config), config.accounts
    signed = config.workload.count - 2 * pairs
    raws = []
    for number in range(pairs):
        index = signed + number
        payer, newcomer = sample_key(index % accounts), sample_key(SAMPLE_ACCOUNTS - 1 - number)
        value = 1 + 2 * _GAS * genesis.base_fee
        for key, nonce, to, amount in (
            (payer, index // accounts, newcomer.address, value),
            (newcomer, 0, payer.address, 1),
        ):
            fee = genesis.base_fee
            raws.append(sign_transfer(key, chain_id=genesis.chain_id, nonce=nonce, to=to, value=amount, fee=fee))
    return raws
