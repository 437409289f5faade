"""Descriptions of the checks in an *exam*, the conformance test suite of a consensus protocol or a ledger.

An exam is a generator that yields a `Question` before it runs each check. The command that drives it can thus print
progress, and knows which check failed when the generator raises InvariantBroken.
"""

from typing import NamedTuple

from raclette.primitives.errors import InvariantBroken


class Question(NamedTuple):
    """One check of an exam. `asks` describes what it tests, and `helps` is the hint to print if it fails."""

    asks: str
    helps: str


class Skipped(Question):
    """A check that the exam leaves out; `helps` is the reason.

    If it directly follows a `Question` with the same `asks`, that check is reported as skipped instead of passed.
    """


class FailedWithHint(InvariantBroken):
    """A failed check with a hint of its own, `helps`, for a cause that the hint of its `Question` does not cover."""

    def __init__(self, message: str, helps: str = "") -> None:
        super().__init__(message)
        self.helps = helps
