"""The use `settings`: small caches and other local settings, none of which may change what a node decides.

A *use* adds one activity to the config of a randomised simulation (`use.py`).
"""

from collections.abc import Mapping
from dataclasses import replace

from raclette.chain.limits import HISTORY_ALL
from raclette.lab.hunt.operations.use import Use
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import find_protocol
from raclette.protocols.terms import has_terms
from raclette.sim.config import SimConfig
from raclette.sim.settings import ALL_NODES, Setting

Values = Mapping[str, tuple[int, ...]]

# The values to draw from, by path in the node's config. `ChainLimits` and `SyncLimits` document `limits.*` and
# `sync.*`.
VALUES: Values = {
    "history": (HISTORY_ALL,),  # the number of past blocks whose state stays readable
    "gather": (0, 10 * MILLISECOND),  # bounds the wait for more transactions before a proposal
    "listen_first": (0, SECOND // 10),  # how long a starting miner waits for its first peer
    "limits.layers_kept": (1, 2, 4),
    "limits.flush_blocks": (1, 1, 2, 3),
    "limits.flush_keys": (1, 5),
    "limits.undo_depth": (1, 2, 4),
    "limits.side_layers_max": (1, 2),
    "limits.side_keys_max": (1, 8),
    # Side blocks lie outside the canonical chain. They include blocks that wait for votes, so these two limits must
    # leave room for all blocks that a protocol has in flight.
    "limits.side_blocks_max": (32,),
    "limits.side_bytes_max": (1 << 20,),
    "limits.bodies_kept": (1, 2),
    # A leader that equivocates builds several blocks on one parent.
    "limits.built_max": (4,),
    "limits.invalid_max": (1,),
    "limits.trie_nodes_max": (1, 8),
    "sync.bad_max": (1,),
}
# Only protocols with terms (explicit validator sets) may have a short history, since they read no old state. The others
# weigh votes by old state, or return to it in a reorganisation.
_WITH_TERMS: Values = {"history": (1, 3, HISTORY_ALL)}


def _add_settings(config: SimConfig, random: Random) -> SimConfig:
    """Add about half of the settings that no other use has chosen, for all nodes or with values of each node's own."""
    values = {**VALUES, **(_WITH_TERMS if has_terms(find_protocol(config.protocol)) else {})}
    taken = {setting.name for setting in config.settings}
    if "keep_blocks" in taken:
        taken.add("history")  # the node prunes, and its history must not exceed the blocks that it keeps
    names = [name for name in values if random.chance(1, 2) and name not in taken]
    nodes = (ALL_NODES,) if random.chance(2, 3) else sorted(random.sample(range(config.nodes), (config.nodes + 1) // 2))
    drawn = (Setting(name, random.choice(values[name]), node) for node in nodes for name in names)
    return replace(config, settings=(*config.settings, *drawn))


SETTINGS = Use("settings", _add_settings)
