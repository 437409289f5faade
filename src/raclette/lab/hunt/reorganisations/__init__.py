"""Whole nodes whose engine is the hunt: it makes them follow branches that come and go, and restarts them on the way.

What must hold does not depend on the protocol: `exams.ledger.branches` and `exams.ledger.equivalence` say it.
"""
