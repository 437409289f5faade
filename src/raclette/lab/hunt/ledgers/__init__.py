"""The tactic `ledger`: differential testing of each ledger against a reference model, at boundary values."""

from raclette.lab.hunt.ledgers.case import LedgerSchedule, draw_schedule
from raclette.lab.hunt.ledgers.run_schedule import play

__all__ = ["LedgerSchedule", "draw_schedule", "play"]
