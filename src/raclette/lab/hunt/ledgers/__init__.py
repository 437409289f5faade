"""The tactic `ledger`: differential testing of each ledger against a reference model, at boundary values."""

from raclette.lab.hunt.ledgers.run_schedule import play
from raclette.lab.hunt.ledgers.schedule import LedgerSchedule, draw_schedule

__all__ = ["LedgerSchedule", "draw_schedule", "play"]
