"""Compatibility interface to a secret election's ranked result. New code uses `raclette.ledgers.poll.results`."""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from raclette.ledgers.poll.results import ABSTENTIONS, Line, abstention_note, abstentions_of, result_of

__all__ = ["ABSTENTIONS", "Line", "Standings", "abstention_note", "abstentions_of", "standings_of"]


class Standings(NamedTuple):
    """A question's text, a line with the votes and percentages of each answer, and a sentence for each tie."""

    question: str
    lines: list[Line]
    ties: list[str]


def standings_of(status: Mapping[str, Any]) -> Iterator[Standings]:
    """Yield each question's standings from a response to the query `secret_election`; none before it has a result."""
    # "result" has the counts of each question, or is None. "voted_weight", the weight of all counted ballots, is the
    # base of the percentages.
    for question, counts in zip(status["questions"], status["result"] or (), strict=False):
        result = result_of(question, counts, status["voted_weight"])
        yield Standings(result.question, result.lines, result.ties)
