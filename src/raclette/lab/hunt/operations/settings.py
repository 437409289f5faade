"""The use `settings`: small caches and other local settings, none of which may change what a node decides."""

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

VALUES: Values = {
    "history": (HISTORY_ALL,),
    "gather": (0, 10 * MILLISECOND),
    "listen_first": (0, SECOND // 10),
    "limits.layers_kept": (1, 2, 4),
    "limits.flush_blocks": (1, 1, 2, 3),
    "limits.flush_keys": (1, 5),
    "limits.undo_depth": (1, 2, 4),
    "limits.side_layers_max": (1, 2),
    "limits.side_keys_max": (1, 8),
    # Blocks that wait for their votes are side blocks too, so these two must hold a protocol's pipeline.
    "limits.side_blocks_max": (32,),
    "limits.side_bytes_max": (1 << 20,),
    "limits.bodies_kept": (1, 2),
    # A leader that equivocates builds several blocks on one parent.
    "limits.built_max": (4,),
    "limits.invalid_max": (1,),
    "limits.trie_nodes_max": (1, 8),
    "sync.bad_max": (1,),
}
# Protocols with terms read no old state; the others weigh votes by it, or return to it in a reorganisation.
_WITH_TERMS: Values = {"history": (1, 3, HISTORY_ALL)}


def _add_settings(config: SimConfig, random: Random) -> SimConfig:
    """Add about half of the settings that no other use has chosen, for all nodes or with values of each node's own."""
    values = {**VALUES, **(_WITH_TERMS if has_terms(find_protocol(config.protocol)) else {})}
    taken = {setting.name for setting in config.settings}
    if "keep_blocks" in taken:
        taken.add("history")  # it must fit into the blocks that are kept
    names = [name for name in values if random.chance(1, 2) and name not in taken]
    nodes = (ALL_NODES,) if random.chance(2, 3) else sorted(random.sample(range(config.nodes), (config.nodes + 1) // 2))
    drawn = (Setting(name, random.choice(values[name]), node) for node in nodes for name in names)
    return replace(config, settings=(*config.settings, *drawn))


SETTINGS = Use("settings", _add_settings)
