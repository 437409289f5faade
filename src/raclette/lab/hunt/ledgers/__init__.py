"""The tactic `ledger`: differential testing of each ledger against a reference model, at boundary values.

A *ledger* is the application that executes transactions. One seed's run (`schedule`, `run_schedule`) has three parts:
- *Cases*: a genesis and a few blocks of *orders* (unencoded transactions), run on a ledger and on its `model`.
- *Probes*: single inputs that look for a missing limit (`probes`; unrelated to the tactic of that name).
- *Trials*: random steps on one component, such as the mempool, with assertions (`trials`).
"""

from raclette.lab.hunt.ledgers.run_schedule import play
from raclette.lab.hunt.ledgers.schedule import LedgerSchedule, draw_schedule

__all__ = ["LedgerSchedule", "draw_schedule", "play"]
