"""Workloads: data that sample accounts sign, for demos, benchmarks and tests.

The *sample accounts* have publicly known keys, derived from their index. An *entry* is a transaction of `data`.
"""

from raclette.chain.genesis import Genesis, sample_key
from raclette.ledgers.data.entry import sign_entry
from raclette.ledgers.samples import Demand
from raclette.primitives.randomness import Random


def sample_entries(count: int, seed: int, chain_id: int, *, accounts: int) -> list[bytes]:
    """Sign `count` distinct entries with the first `accounts` sample accounts in turn."""
    random = Random(seed)
    return [
        sign_entry(
            sample_key(index % accounts), chain_id=chain_id, data=b"sample %d: %d" % (index, random.below(1_000_000))
        )
        for index in range(count)
    ]


def sample_transactions(genesis: Genesis, demand: Demand) -> list[bytes]:
    """Sign entries for this genesis, with the count, seed and number of accounts in `demand`."""
    return sample_entries(demand.count, demand.seed, genesis.chain_id, accounts=demand.accounts)
