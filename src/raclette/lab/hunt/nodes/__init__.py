"""The tactic `nodes`: whole nodes in the simulator, with its network models, faults, liars and checkers."""

from raclette.lab.hunt.nodes.draw import draw_config, with_faults
from raclette.lab.hunt.nodes.run_schedule import play
from raclette.lab.hunt.nodes.schedule import NodeSchedule

__all__ = ["NodeSchedule", "draw_config", "play", "with_faults"]
