"""Tests that the hunt varies every setting of a node and of a run, or that a reason says why it does not."""

from dataclasses import fields
from itertools import product

import pytest

from raclette.lab.hunt.tactics import TACTICS
from raclette.node.config import NodeConfig
from raclette.sim.config import SimConfig
from raclette.sim.settings import setting_names

# Settings that no seed draws, by the reason.
FIXED = {
    "the simulator derives it from the run": (
        *("genesis", "signer", "beneficiary", "active", "seal_check", "ledger", "first_block", "first_state"),
        *("decode", "verifier", "byzantine", "seeks_unknown_votes", "results_may_differ"),
    ),
    "the use `trust` sets it during a run, since it needs a block's hash": ("trusted",),
    "it has no effect, and exists for stored replay files": ("SimConfig.patient",),
    "a node without it ends at an injected error": ("restarts_engine",),
    "only RPC and health checks use it, which simulated nodes do not run": (
        *("mines_on_request", "joined", "limits.proof_rows_max"),
    ),
    "it refuses, drops or passes over transactions that the checker `liveness` expects in the chain": (
        *("mempool.fee_min", "mempool.age_max", "mempool.sample", "mempool.keep"),
    ),
    "the bounds of the checkers assume this timing and these retries of sync": (
        *("sync.deadline", "sync.tick", "sync.patience_max", "sync.overtake_ticks", "sync.slow_rest", "sync.slow"),
        *("sync.unheard_ticks", "sync.backoff_first", "sync.backoff_max", "sync.untaken_rest", "sync.turn_time"),
        *("sync.fetch_peers_max", "sync.rounds_max", "sync.bad_age"),
    ),
    "below the length of a branch, it keeps a node from ever fetching that branch": ("sync.notes_max",),
    "it only spreads the first pruning of a long mined chain over more steps": ("limits.retention.final_ahead",),
    "it selects how a run is judged or ends, not what nodes do": (
        *("SimConfig.checkers", "SimConfig.final_blocks", "SimConfig.limit", "SimConfig.beyond"),
    ),
    "real signatures cost CPU time and change no decision": ("SimConfig.real_keys",),
    "only scenarios give their own stakes and contracts": ("SimConfig.balances", "SimConfig.contracts"),
}
SEEDS = range(100)


def all_names() -> set[str]:
    names = set(setting_names())
    names |= {field.name for field in fields(NodeConfig)} - {name.partition(".")[0] for name in names}
    return names | {f"SimConfig.{field.name}" for field in fields(SimConfig)}


def varied_in(config: SimConfig) -> set[str]:
    default = SimConfig()
    changed = [field.name for field in fields(config) if getattr(config, field.name) != getattr(default, field.name)]
    return {f"SimConfig.{name}" for name in changed} | {setting.name for setting in config.settings}


@pytest.mark.slow
def test_every_setting_is_either_drawn_or_listed_as_fixed() -> None:
    drawn: set[str] = set()
    for tactic, protocol in product(("operations", "nodes", "routines"), ("pbft", "nakamoto")):
        if TACTICS[tactic].applies(protocol):
            drawn = drawn.union(*(varied_in(TACTICS[tactic].draw(protocol, seed).config) for seed in SEEDS))
    assert all_names() - drawn == {name for names in FIXED.values() for name in names}
