"""The tactic `ledger`: ledgers alone, each told a story at the borders of its rules, and held against a model."""

from raclette.lab.hunt.ledgers.run_schedule import play
from raclette.lab.hunt.ledgers.story import LedgerSchedule, draw_schedule, read_schedule

__all__ = ["LedgerSchedule", "draw_schedule", "play", "read_schedule"]
