"""The tactic `catching-up`: one whole node repeatedly falls behind, and gets a faulty sync response each time."""

from raclette.lab.hunt.catching_up.draw import draw_late
from raclette.lab.hunt.catching_up.run_schedule import play
from raclette.lab.hunt.catching_up.schedule import LateSchedule

__all__ = ["LateSchedule", "draw_late", "play"]
