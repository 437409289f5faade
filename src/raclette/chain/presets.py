"""Preset genesis allocations with publicly known keys, for tests, demos and benchmarks. Never use them for money.

An *allocation* (`alloc`) is the genesis file's map from address to initial account. A *sample account* has a key that
is derived from its index alone, so it is the same on every chain. A preset funds the first few of them, its *owners*.
Balances are in wei, and multiples of ether (10**18 wei), so wallets show round numbers.
"""

from collections.abc import Mapping
from functools import cache, lru_cache
from typing import Any

from raclette.primitives.errors import ConfigError
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import CURVE_ORDER, AccountKey, checksum_address
from raclette.primitives.units import ETHER

# The owners of the preset "bank", and the balance of each. `sample_key` accepts higher indices too.
SAMPLE_ACCOUNTS = 1_000
SAMPLE_BALANCE = 100 * ETHER
# The `extraData` of block 0 in the networks of `raclette up`. It has the same length as the default value, since
# protocols parse this field.
SAMPLE_MARK = b"Test net"
# Total balance of the presets with few, rich owners.
RICH_TOTAL = 1_000_000 * ETHER


@lru_cache(maxsize=2 * SAMPLE_ACCOUNTS)
def sample_key(index: int) -> AccountKey:
    """Return the publicly known key of sample account `index`."""
    seed = keccak256(b"raclette sample account" + index.to_bytes(8))
    # A valid secp256k1 private key lies between 1 and CURVE_ORDER - 1.
    return AccountKey((int.from_bytes(seed) % (CURVE_ORDER - 1) + 1).to_bytes(32))


def is_sample(address: bytes) -> bool:
    """Return whether this is one of the sample accounts that presets fund, whose keys are public."""
    return address in sample_addresses()


@cache
def sample_addresses() -> frozenset[bytes]:
    """Return the addresses of the first `SAMPLE_ACCOUNTS` sample accounts."""
    return frozenset(sample_key(index).address for index in range(SAMPLE_ACCOUNTS))


def sample_name(index: int) -> str:
    """Return the name under which genesis lists sample account `index` in the on-chain directory of names."""
    return f"sample-{index}"


def even_alloc(owners: int, each: int) -> dict[str, Any]:
    """Return an `alloc` with `each` wei for the first `owners` sample accounts.

    It includes names and public keys, so the accounts can receive encrypted memos before their first transaction.
    """
    alloc: dict[str, Any] = {}
    for index in range(owners):
        key = sample_key(index)
        alloc[checksum_address(key.address)] = {
            "balance": str(each),
            "name": sample_name(index),
            "publicKey": "0x" + key.public_key.hex(),
        }
    return alloc


# Name -> (owners, wei of each), the arguments of `even_alloc`. The preset "unequal" does not fit this form.
PRESETS: Mapping[str, tuple[int, int]] = {
    "bank": (SAMPLE_ACCOUNTS, SAMPLE_BALANCE),
    "genic": (1, RICH_TOTAL),
    "10_rich_man": (10, RICH_TOTAL // 10),
    "100_rich_man": (100, RICH_TOTAL // 100),
}
# Percent of RICH_TOTAL in the preset "unequal". Each is below a third, so if votes are weighted by stake, any three
# owners still have a quorum.
_UNEQUAL_PERCENT = (32, 28, 24, 16)


def preset_alloc(name: str) -> dict[str, Any]:
    """Return the `alloc` of a preset. Raises ConfigError for an unknown name."""
    if name == "unequal":
        # The balance 0 is a placeholder. Entries are in index order, so account 0 gets the largest share.
        alloc = even_alloc(len(_UNEQUAL_PERCENT), 0)
        for entry, percent in zip(alloc.values(), _UNEQUAL_PERCENT, strict=True):
            entry["balance"] = str(RICH_TOTAL * percent // 100)
        return alloc
    if name not in PRESETS:
        raise ConfigError(f"no starting chain {name!r}; accepted: {', '.join(PRESETS)}, unequal")
    return even_alloc(*PRESETS[name])
