"""The result of a question in an open, sealed or secret election. No rule of the ledger uses this.

`webapp/static/booth/standings.js` does the same for the pages.
"""

import unicodedata
from collections.abc import Iterator, Mapping, Sequence
from itertools import count as count_from
from typing import Any, NamedTuple

# As in `webapp/static/booth/motions.js`.
ABSTENTIONS = {
    "English": ["Abstain", "Abstention", "I abstain"],
    "German": ["Enthaltung", "Stimmenthaltung", "Enthalten", "Ich enthalte mich"],
    "French": ["Abstention", "Je m'abstiens"],
    "Spanish": ["Abstención", "Me abstengo"],
}
_EMPTY_UNKNOWN = "Empty ballots are allowed, but not counted separately."


class Line(NamedTuple):
    """An answer with its count, and its shares of the counted and of the decided ballots; "" without a base."""

    answer: str
    votes: int
    share: str
    decided_share: str


class Result(NamedTuple):
    """A question's answers, with the most votes first and abstentions last, and what follows from them.

    `counted` is `decided` + `abstaining` + `empty`, in the `unit` "heads" or "weights"; `decided` and `empty` are None
    if the counts do not determine them. `ballots`, `replaced` and `unrevealed` are numbers of ballots; the last two are
    not counted. `winners` hold one of the `places`, and `tied` answers share the last one. Both are empty until
    the result is `final`. `ties` has a sentence for each tie for a place, also among winners.
    """

    question: str
    lines: list[Line]
    places: int
    final: bool
    winners: list[str]
    tied: list[str]
    ties: list[str]
    unit: str
    ballots: int
    counted: int
    decided: int | None
    abstaining: int
    empty: int | None
    replaced: int
    unrevealed: int

    @property
    def has_abstentions(self) -> bool:
        """Whether the shares of the decided ballots exist, and differ from those of the counted ones."""
        return 0 < (self.decided or 0) < self.counted

    @property
    def verdict(self) -> list[str]:
        """The sentences that name the winners and a tie for the last place; none while the count can change."""
        tie = [f"Tie for place {len(self.winners) + 1}: {_list_of(self.tied)}."] if self.tied else []
        if not self.winners:
            return tie or ["There is no winner."] * self.final
        names = _list_of(self.winners)
        return [f"{names} has won." if self.places == 1 else f"Most votes: {names}.", *tie]

    @property
    def notes(self) -> list[str]:
        """The sentences that give the unit, the kinds of ballots and the base of each share."""
        notes = [f"Counted ballots: {self.ballots:,}."]
        if self.unit == "weights":
            notes.append(f"Counts and shares are by weight, which totals {self.counted:,}.")
        if self.decided is None:
            notes.append(_EMPTY_UNKNOWN)
        elif self.counted:
            notes.append(f"Decided: {self.decided:,}; abstaining: {self.abstaining:,}; empty: {self.empty:,}.")
        if self.counted:
            second = f"; without abstentions, of {self.decided:,}" if self.has_abstentions else ""
            notes.append(f"Shares are of {self.counted:,}{second}.")
        if self.replaced:
            notes.append(f"Replaced by a later ballot, and not counted: {self.replaced:,}.")
        if self.unrevealed:
            state = "Never revealed" if self.final else "Still sealed"
            notes.append(f"{state}, and not counted: {self.unrevealed:,}.")
        return notes

    def as_json(self) -> dict[str, Any]:
        """Return the fields, with an object for each line."""
        return self._asdict() | {"lines": [line._asdict() for line in self.lines]}


def _list_of(names: Sequence[str]) -> str:
    """Join one or more names, as in "Jon, Kim and Lea"."""
    *others, last = names
    return f"{', '.join(others)} and {last}" if others else last


def _plain(text: str) -> str:
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", text).lower()))


_ABSTAINING = {_plain(word) for words in ABSTENTIONS.values() for word in words}


def abstentions_of(question: Mapping[str, Any]) -> list[str]:
    """Return the answers that abstain; none if a voter may choose several."""
    return [answer for answer in question["answers"] if question["max"] == 1 and _plain(answer) in _ABSTAINING]


def _allows_empty(question: Mapping[str, Any]) -> bool:
    return bool(question.get("blank")) or question.get("min") == 0


def _hides_empty(question: Mapping[str, Any]) -> bool:
    """Return whether a ballot can be empty without a trace in the counts."""
    return question.get("min") == 0 and question["max"] > 1 and not question.get("blank")


def abstention_note(question: Mapping[str, Any]) -> str:
    """Return the preview's sentence on what counts as an abstention."""
    if _hides_empty(question):
        return _EMPTY_UNKNOWN
    named = [f'"{answer}"' for answer in abstentions_of(question)] + ["a blank vote"] * _allows_empty(question)
    return f"Counted as an abstention: {_list_of(named)}." if named else "None of the answers counts as an abstention."


def format_share(count: int, total: int) -> str:
    """Format a percentage with one decimal, or as many as keep it from a false 0, 50 or 100; "" if `total` is 0."""
    if not total:
        return ""
    for decimals in count_from(1):
        scale = 10**decimals
        rounded = (200 * scale * count + total) // (2 * total)
        if rounded % (50 * scale) or rounded * total == 100 * scale * count:
            break
    return f"{rounded // scale}.{rounded % scale:0{decimals}} %"


def result_of(
    question: Mapping[str, Any],
    counts: Sequence[int],
    counted: int,
    *,
    ballots: int | None = None,
    replaced: int = 0,
    unrevealed: int = 0,
    final: bool = True,
) -> Result:
    """Return the result of a question in the form of `Question.as_json`.

    `counts` begin with the blank votes if the question has them. `counted` is the weight of all counted ballots, and
    `ballots` their number if voters have weights.
    """
    answers, places, abstentions = question["answers"], question["max"], abstentions_of(question)
    pairs = list(zip(answers, counts[bool(question.get("blank")) :], strict=True))
    ranked = sorted((pair for pair in pairs if pair[0] not in abstentions), key=lambda pair: -pair[1])
    undecided = [pair for pair in pairs if pair[0] in abstentions]
    abstaining = sum(votes for _, votes in undecided)
    empty = decided = None
    if not _hides_empty(question):
        blank = counts[0] if question.get("blank") else 0
        empty = counted - sum(votes for _, votes in pairs) if places == 1 else blank
        decided = counted - abstaining - empty
        undecided += [("(blank)", empty)] * _allows_empty(question)
    lines = [Line(*pair, format_share(pair[1], counted), format_share(pair[1], decided or 0)) for pair in ranked]
    lines += [Line(*pair, format_share(pair[1], counted), "") for pair in undecided]

    competing = ranked if final and any(votes for _, votes in ranked) else []
    unplaced = competing[places][1] if len(competing) > places else None
    is_tied = unplaced is not None and competing[places - 1][1] == unplaced
    winners = [answer for answer, votes in competing if votes > (unplaced or 0)]
    tied = [answer for answer, votes in competing if is_tied and votes == unplaced]
    return Result(
        question=question["question"],
        lines=lines,
        places=places,
        final=final,
        winners=winners,
        tied=tied,
        ties=list(_ties([(answer, votes) for answer, votes in competing if votes or is_tied], places)),
        unit="heads" if ballots is None else "weights",
        ballots=counted if ballots is None else ballots,
        counted=counted,
        decided=decided,
        abstaining=abstaining,
        empty=empty,
        replaced=replaced,
        unrevealed=unrevealed,
    )


def _ties(ranked: Sequence[tuple[str, int]], places: int) -> Iterator[str]:
    """Describe the ties for the first places. Programs read these sentences in JSON, so their words are fixed."""
    counts = [count for _, count in ranked]
    for count in dict.fromkeys(counts[:places]):
        if len(tied := [answer for answer, votes in ranked if votes == count]) > 1:
            yield f"Tie for place {counts.index(count) + 1}: {' and '.join(tied)}."


def results_of(found: Mapping[str, Any]) -> list[Result]:
    """Return each question's result from the query `tally` or `secret_election`; none before the decryption."""
    if "questions" not in found:
        question = {"question": found["question"], "answers": found["choices"], "max": 1}
        counts = [found["counts"][choice] for choice in found["choices"]]
        return [result_of(question, counts, sum(counts), unrevealed=found["unrevealed"], final=found["final"])]
    ballots = None if found["weight"] == found["voters"] else found["voted"]
    return [
        result_of(question, counts, found["voted_weight"], ballots=ballots, replaced=found["ballots"] - found["voted"])
        for question, counts in zip(found["questions"], found["result"] or (), strict=False)
    ]


def with_results(found: Mapping[str, Any]) -> dict[str, Any]:
    """Add `results_of` a query's answer to it, as JSON. Replace `winners`, where older nodes list abstentions."""
    results = results_of(found)
    winners = {"winners": results[0].winners + results[0].tied} if "winners" in found else {}
    return {**found, **winners, "results": [result.as_json() for result in results]}
