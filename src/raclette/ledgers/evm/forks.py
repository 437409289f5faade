"""Ethereum's hard forks, in order.

A genesis names one (`"fork": "osaka"`), which disables the rules of all later ones. Forks without effect on contracts
(difficulty bomb delays) are not listed. Source: ethereum/execution-specs, network upgrades.
"""

from enum import IntEnum


class Fork(IntEnum):
    """A hard fork. Ordered, so that a rule can test `fork >= Fork.BERLIN`."""

    FRONTIER = 0
    HOMESTEAD = 1
    TANGERINE = 2  # EIP-150: what state access costs, and 63/64 of the gas for a call
    SPURIOUS = 3  # EIP-155, 158, 160, 161, 170
    BYZANTIUM = 4
    CONSTANTINOPLE = 5  # with EIP-1283, which Petersburg removed
    PETERSBURG = 6
    ISTANBUL = 7
    BERLIN = 8
    LONDON = 9
    PARIS = 10  # the merge: PREVRANDAO in place of DIFFICULTY
    SHANGHAI = 11
    CANCUN = 12
    PRAGUE = 13
    OSAKA = 14


# The fork that a new genesis names. No rule of an existing chain may depend on it.
NEWEST = Fork.OSAKA
# The fork of a genesis that names none. It never changes, because existing chains rely on it.
ASSUMED_FORK = Fork.OSAKA
