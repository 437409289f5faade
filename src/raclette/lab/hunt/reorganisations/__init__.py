"""The tactic `undo`: a whole node with a scripted engine is driven through reorganisations and restarts.

Its protocol-independent checks are in `exams.ledger.branches` and `exams.ledger.equivalence`.
"""
