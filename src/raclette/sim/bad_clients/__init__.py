"""Malicious clients that run beside the workload, with accounts of their own.

An *attack* is a short series of submissions to a few nodes: a double spend, a transaction for another chain, a replay,
a tampered transaction. Each ledger defines its attacks in `lab.adversary`. The run does not wait for them to execute,
though valid ones may. Submissions are decoded like any client's. `lawful` marks those that were signed for this chain;
no other may appear in a block.
"""

from raclette.sim.bad_clients.attack import (
    ACCOUNTS_PER_ATTACK,
    STEP_NS,
    AttackAccounts,
    Attempt,
    ClientAttack,
    accounts_of,
)
from raclette.sim.bad_clients.run_schedule import BadClients, attacks_of, prepare

__all__ = [
    "ACCOUNTS_PER_ATTACK",
    "STEP_NS",
    "AttackAccounts",
    "Attempt",
    "BadClients",
    "ClientAttack",
    "accounts_of",
    "attacks_of",
    "prepare",
]
