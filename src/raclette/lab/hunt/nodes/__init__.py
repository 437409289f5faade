"""The tactic `nodes`: whole nodes in the simulator, with its network models, faults, liars and checkers.

A *tactic* is one of the hunt's kinds of randomised run, and *liars* are Byzantine nodes. Unlike in `engines`, gossip,
sync, mempool, ledger and disk all take part. `draw` turns a seed into a `NodeSchedule` (`schedule`), with faults from
`faults`, `machines` and `engine_errors`, and `run_schedule` runs it.
"""

from raclette.lab.hunt.nodes.draw import draw_config, with_faults
from raclette.lab.hunt.nodes.run_schedule import play
from raclette.lab.hunt.nodes.schedule import NodeSchedule

__all__ = ["NodeSchedule", "draw_config", "play", "with_faults"]
