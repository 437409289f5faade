"""Types for a malicious client's attack: its accounts and its timed submissions."""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from raclette.chain.presets import sample_key
from raclette.primitives.keys import AccountKey
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND

# Each attack has its own two accounts, so that attacks do not interfere.
ACCOUNTS_PER_ATTACK = 2
# Delay of an attack's later steps, by which a healthy network has executed the earlier ones.
STEP_NS = 2 * SECOND


class Attempt(NamedTuple):
    """One submission of the encoded transaction `raw` to a node."""

    after: int  # ns from the start of the attack
    place: int  # the receiving node, as an offset from a node that is drawn for the attack
    raw: bytes
    lawful: bool = True  # it is validly signed for this chain; otherwise no block may contain it


class AttackAccounts:
    """The two accounts of attack number `index`. The attacks use the sample accounts from number `first` on."""

    def __init__(self, index: int, first: int, chain_id: int) -> None:
        self.key: AccountKey = sample_key(first + ACCOUNTS_PER_ATTACK * index)
        self.other: AccountKey = sample_key(first + ACCOUNTS_PER_ATTACK * index + 1)
        self.chain_id = chain_id


ClientAttack = Callable[[AttackAccounts, Random], Sequence[Attempt]]


def accounts_of(mischief: int) -> int:
    """Return the number of accounts that a run needs; `mischief` is its number of attacks."""
    return ACCOUNTS_PER_ATTACK * mischief
