"""Workloads: pre-signed transfers between sample accounts, for demos, benchmarks and tests.

The *sample accounts* have publicly known keys, derived from their index, and are funded by the sample genesis.
"""

from collections.abc import Sequence

from raclette.chain.genesis import Genesis, sample_key
from raclette.chain.presets import SAMPLE_ACCOUNTS
from raclette.chain.transaction import sign_transfer
from raclette.ledgers.samples import Demand, payers_of
from raclette.primitives.randomness import Random


def sample_transfers(
    count: int,
    seed: int,
    chain_id: int,
    *,
    accounts: int = SAMPLE_ACCOUNTS,
    first_account: int = 0,
    first_nonce: int = 0,
    value_max: int = 1_000,
    fee: int = 0,
    values: Sequence[int] = (),
    payers: Sequence[int] = (),
) -> list[bytes]:
    """Sign `count` transfers of 1 to `value_max` wei (or of `values`), executable in order on the sample genesis.

    The sample accounts from `first_account` on, or only the `payers` among them, send in turn, with nonces from
    `first_nonce`; receivers are drawn from `seed`. Takes about 30 us each.
    Raises ValueError if `accounts` is less than 1.
    """
    random = Random(seed)
    keys = [sample_key(first_account + index) for index in range(accounts)]
    senders = [keys[index] for index in payers] or keys
    transfers = []
    for index in range(count):
        receiver = keys[random.below(accounts)].address
        value = values[index] if values else 1 + random.below(value_max)
        transfers.append(
            sign_transfer(
                senders[index % len(senders)],
                chain_id=chain_id,
                nonce=first_nonce + index // len(senders),
                to=receiver,
                value=value,
                fee=fee,
            )
        )
    return transfers


def sample_transactions(genesis: Genesis, demand: Demand) -> list[bytes]:
    """Sign the transfers that `demand` describes by count, seed and amounts. Each pays the genesis' base fee."""
    return sample_transfers(
        demand.count,
        demand.seed,
        genesis.chain_id,
        accounts=demand.accounts,
        value_max=demand.value_max,
        values=demand.values,
        fee=genesis.base_fee,
        payers=payers_of(genesis, demand),
    )
