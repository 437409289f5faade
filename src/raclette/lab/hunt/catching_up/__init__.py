"""The tactic `catching-up`: whole nodes, one of which is late again and again, and told something wrong each time."""

from raclette.lab.hunt.catching_up.draw import draw_late
from raclette.lab.hunt.catching_up.run_schedule import play
from raclette.lab.hunt.catching_up.schedule import LateSchedule, read_schedule

__all__ = ["LateSchedule", "draw_late", "play", "read_schedule"]
