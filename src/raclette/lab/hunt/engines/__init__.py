"""Tactics that run consensus engines alone, on in-memory chains without execution, with control over every message.

All share one kind of schedule (`schedule`), a list of faults and transactions called *steps* (`steps`). It is drawn by
`draw` (tactics `engines` and `twins`), `phases`, `conflicting_locks` (`rivals`), `steady_load` (`calm`) or `steady`.
`run_schedule` applies the steps, *heals* the simulated network by ending its faults, and then requires progress. Only
`steady` never heals.

- A *place* is the index of an engine instance: first the committee's members, then *twins* (second instances with the
  key of a Byzantine member), then observers.
- A *liar* is a Byzantine replica. A *lie* replaces one of its messages, a *retort* answers one that it receives, and a
  *plan* delays or withholds its messages by a stateful strategy.
- A *phase* is a message kind that belongs to a round, such as PREPARE.
- A *unit* is the protocol's natural time, such as its view timeout, and a *hop* is the delay of one message.
"""
