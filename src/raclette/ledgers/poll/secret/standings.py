"""A secret election's counts as people read them: sorted, with shares and ties. No rule of the ledger uses this.

`webapp/static/booth/standings.js` does the same for the pages.
"""

import unicodedata
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

# As in `webapp/static/booth/motions.js`.
ABSTENTIONS = {
    "English": ["Abstain", "Abstention", "I abstain"],
    "German": ["Enthaltung", "Stimmenthaltung", "Ich enthalte mich"],
    "French": ["Abstention", "Je m'abstiens"],
    "Spanish": ["Abstención", "Me abstengo"],
}


class Line(NamedTuple):
    """An answer with its count, and its shares of all ballots and of those that do not abstain, by weight."""

    answer: str
    votes: int
    share: str
    decided_share: str


class Standings(NamedTuple):
    """A question's answers, with the most votes first and abstentions last, and a sentence for each tie."""

    question: str
    lines: list[Line]
    ties: list[str]


def _plain(text: str) -> str:
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", text).lower()))


def abstentions_of(question: Mapping[str, Any]) -> list[str]:
    """Return the answers that abstain; none if a voter may choose several."""
    known = {_plain(word) for words in ABSTENTIONS.values() for word in words}
    return [answer for answer in question["answers"] if question["max"] == 1 and _plain(answer) in known]


def abstention_note(question: Mapping[str, Any]) -> str:
    """Return the preview's sentence on what counts as an abstention."""
    named = [f'"{answer}"' for answer in abstentions_of(question)]
    if question.get("blank"):
        named.append("a blank vote")
    return (
        f"Counted as an abstention: {' and '.join(named)}." if named else "None of the answers counts as an abstention."
    )


def standings_of(status: Mapping[str, Any]) -> Iterator[Standings]:
    """Yield each question of the query `secret_election`; none before the result."""
    voted = status["voted_weight"]
    for question, counts in zip(status["questions"], status["result"] or (), strict=False):
        blank = [("(blank)", counts[0])] if question.get("blank") else []
        counted = list(zip(question["answers"], counts[len(blank) :], strict=True))
        abstentions = abstentions_of(question)
        abstaining = [pair for pair in counted if pair[0] in abstentions] + blank
        ranked = sorted((pair for pair in counted if pair[0] not in abstentions), key=lambda pair: -pair[1])
        decided = voted - sum(count for _, count in abstaining)
        lines = [Line(answer, count, _share(count, voted), _share(count, decided)) for answer, count in ranked]
        lines += [Line(answer, count, _share(count, voted), "") for answer, count in abstaining]
        yield Standings(question["question"], lines, list(_ties(ranked, question["max"])))


def _share(count: int, total: int) -> str:
    return f"{(2000 * count + total) // (2 * total) / 10} %" if total else ""


def _ties(ranked: Sequence[tuple[str, int]], places: int) -> Iterator[str]:
    """Describe the ties for the first places."""
    counts = [count for _, count in ranked]
    for count in dict.fromkeys(counts[:places]):
        if len(tied := [answer for answer, votes in ranked if votes == count]) > 1:
            yield f"Tie for place {counts.index(count) + 1}: {' and '.join(tied)}."
