"""Workload in which new accounts are paid and spend at once at another node.

That node may not have executed the payment yet, and must not reject the spending permanently.

The simulator adds these pairs of transactions if `Workload.hasty` is set. A *newcomer* is such a new account. All keys
are those of the numbered test accounts (`sample_key`): payers use the first, funded ones, and newcomers the last.
"""

from raclette.chain.genesis import Genesis
from raclette.chain.presets import SAMPLE_ACCOUNTS, sample_key
from raclette.chain.transaction import sign_transfer
from raclette.ledgers import traits_of
from raclette.sim.config import SimConfig

# There is one pair (a payment to a newcomer, and its spending) for every this many transactions of the workload.
PAIR_ONE_IN = 4
# A generous bound on a transfer's gas. A newcomer receives the fees of two transfers, and 1 wei to send back.
_GAS = 50_000


def count_newcomers(config: SimConfig) -> int:
    """Return the number of newcomers in this run."""
    load = config.workload
    # UTXO ledgers need no newcomers: each payment already spends the possibly unconfirmed change of the previous one.
    wanted = load.hasty and not load.calls and traits_of(config.ledger).model == "accounts"
    return load.count // PAIR_ONE_IN if wanted else 0


def newcomers(config: SimConfig, genesis: Genesis) -> list[bytes]:
    """Return two signed transactions for each newcomer: the payment to it, and its spending."""
    pairs, accounts = count_newcomers(config), config.accounts
    # Ordinary transaction i has sender i % accounts and nonce i // accounts. The payments continue that sequence.
    ordinary_count = config.workload.count - 2 * pairs
    raws = []
    for number in range(pairs):
        index = ordinary_count + number
        payer, newcomer = sample_key(index % accounts), sample_key(SAMPLE_ACCOUNTS - 1 - number)
        value = 1 + 2 * _GAS * genesis.base_fee
        for key, nonce, to, amount in (
            (payer, index // accounts, newcomer.address, value),
            (newcomer, 0, payer.address, 1),
        ):
            fee = genesis.base_fee
            raws.append(sign_transfer(key, chain_id=genesis.chain_id, nonce=nonce, to=to, value=amount, fee=fee))
    return raws
