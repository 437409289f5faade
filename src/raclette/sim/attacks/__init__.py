"""Attacks on proof of work: mining strategies, the pool that follows them, and a fast world to measure them in.

The *pool* is the coalition of attacking miners. It withholds its blocks, and its *strategy* decides when to *show*
(publish) them. A *race* is the contest between its branch (*ours*) and the public one (*theirs*). The *world* is a
simulation without network delays. docs/reference/attack-model.md describes the model.
"""

from raclette.sim.attacks.depth import SAFE_ODDS, safe_depth
from raclette.sim.attacks.instant import AttackReport, InstantWorld, Watcher, run_attack
from raclette.sim.attacks.miner import PoolMiner
from raclette.sim.attacks.pool import Pool
from raclette.sim.attacks.saved_policy import SavedPolicy
from raclette.sim.attacks.strategies import (
    Action,
    Fork,
    Honest,
    Move,
    Policy,
    PrivateChain,
    Race,
    Selfish,
    Strategy,
    Stubborn,
    Withhold,
)

__all__ = [
    "SAFE_ODDS",
    "Action",
    "AttackReport",
    "Fork",
    "Honest",
    "InstantWorld",
    "Move",
    "Policy",
    "Pool",
    "PoolMiner",
    "PrivateChain",
    "Race",
    "SavedPolicy",
    "Selfish",
    "Strategy",
    "Stubborn",
    "Watcher",
    "Withhold",
    "run_attack",
    "safe_depth",
]
