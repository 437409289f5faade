"""The description of one check in a conformance exam, for reporting progress."""

from typing import NamedTuple


class Question(NamedTuple):
    """One check of an exam: what it tests, and a hint for when it fails."""

    asks: str
    helps: str


class Skipped(Question):
    """A check that the exam leaves out; `helps` is the reason. It withdraws a preceding question with the same text."""
