"""Presentation of an election's counts: ranking, percentages, winners and ties. No consensus rule uses this.

The ledger only counts the votes for each answer. `result_of` turns those counts into a `Result`, and `results_of` does
so for each question in a node's response. A `question` is a mapping:

- "question" and "answers": its text, and the texts to choose from;
- "max" and the optional "min": how many answers a voter chooses. "max" is also the number of *places* to be won;
- "blank", optional: whether a voter may instead cast an explicit blank vote, which has a count of its own.

A counted ballot is *abstaining* if it chooses an answer such as "Abstain", *empty* if it chooses none (a blank vote, or
"min" is 0), and otherwise *decided*. With Yes 6, No 2 and Abstain 2, Yes has a *share* of 60 % of the counted ballots
and 75 % of the decided ones.

`webapp/static/booth/standings.js` does the same for the web pages.
"""

import unicodedata
from collections.abc import Iterator, Mapping, Sequence
from itertools import count as count_from
from typing import Any, NamedTuple

# Answers that count as abstentions, as in `webapp/static/booth/motions.js`.
ABSTENTIONS = {
    "English": ["Abstain", "Abstention", "I abstain"],
    "German": ["Enthaltung", "Stimmenthaltung", "Enthalten", "Ich enthalte mich"],
    "French": ["Abstention", "Je m'abstiens"],
    "Spanish": ["Abstención", "Me abstengo"],
}
_EMPTY_UNKNOWN = "Empty ballots are allowed, but not counted separately."


class Line(NamedTuple):
    """A row of the result: an answer, its votes, and their shares of the counted and of the decided ballots.

    A share is "" if its denominator is 0 or unknown. Abstentions and blank votes have no `decided_share`.
    """

    answer: str
    votes: int
    share: str
    decided_share: str


class Result(NamedTuple):
    """A question's answers, with the most votes first and abstentions last, and what follows from them."""

    question: str
    lines: list[Line]
    places: int
    final: bool  # whether the counts can no longer change; until then the next three lists are empty
    # With 3 places and the votes A 5, B 5, C 2, D 2, the `winners` are A and B, and C and D are `tied` for the place
    # that is left. `ties` has a sentence for each of the two pairs.
    winners: list[str]
    tied: list[str]
    ties: list[str]
    unit: str  # "heads" if each ballot counts once, "weights" if voters have weights
    ballots: int  # the number of counted ballots
    counted: int  # decided + abstaining + empty, all in `unit`
    decided: int | None  # None, like `empty`, if the number of empty ballots is unknown (`_hides_empty`)
    abstaining: int
    empty: int | None
    replaced: int  # ballots that do not count because their voters voted again
    unrevealed: int  # in a commit-reveal poll, ballots that do not count because they are still only a hash

    @property
    def has_abstentions(self) -> bool:
        """Whether some ballots are decided and others abstaining or empty, so that the two shares differ."""
        return 0 < (self.decided or 0) < self.counted

    @property
    def verdict(self) -> list[str]:
        """The sentences that name the winners and a tie for the last place; none while the count can change."""
        tie = [f"Tie for place {len(self.winners) + 1}: {_join_names(self.tied)}."] if self.tied else []
        if not self.winners:
            return tie or (["There is no winner."] if self.final else [])
        names = _join_names(self.winners)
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
            decided_base = f"; without abstentions, of {self.decided:,}" if self.has_abstentions else ""
            notes.append(f"Shares are of {self.counted:,}{decided_base}.")
        if self.replaced:
            notes.append(f"Replaced by a later ballot, and not counted: {self.replaced:,}.")
        if self.unrevealed:
            state = "Never revealed" if self.final else "Still sealed"
            notes.append(f"{state}, and not counted: {self.unrevealed:,}.")
        return notes

    def as_json(self) -> dict[str, Any]:
        """Return the fields, with an object for each line."""
        return self._asdict() | {"lines": [line._asdict() for line in self.lines]}


def _join_names(names: Sequence[str]) -> str:
    """Join one or more names, as in "Jon, Kim and Lea"."""
    *others, last = names
    return f"{', '.join(others)} and {last}" if others else last


def _normalise(text: str) -> str:
    """Return the text in lower case, without accents, spaces and punctuation."""
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", text).lower()))


_ABSTAINING = {_normalise(word) for words in ABSTENTIONS.values() for word in words}


def abstentions_of(question: Mapping[str, Any]) -> list[str]:
    """Return the answers that abstain; none if a voter may choose several."""
    return [answer for answer in question["answers"] if question["max"] == 1 and _normalise(answer) in _ABSTAINING]


def _allows_empty(question: Mapping[str, Any]) -> bool:
    return bool(question.get("blank")) or question.get("min") == 0


def _hides_empty(question: Mapping[str, Any]) -> bool:
    """Return whether empty ballots leave no trace: the ballots {A, B} and {} give the same counts as {A} and {B}."""
    return question.get("min") == 0 and question["max"] > 1 and not question.get("blank")


def abstention_note(question: Mapping[str, Any]) -> str:
    """Return the sentence on what counts as an abstention, for the preview of a new election."""
    if _hides_empty(question):
        return _EMPTY_UNKNOWN
    named = [f'"{answer}"' for answer in abstentions_of(question)]
    if _allows_empty(question):
        named.append("a blank vote")
    return (
        f"Counted as an abstention: {_join_names(named)}." if named else "None of the answers counts as an abstention."
    )


def format_share(count: int, total: int) -> str:
    """Format `count / total` as a percentage; "" if `total` is 0.

    It has one decimal, or more if rounding would falsely show exactly 0, 50 or 100 %.
    """
    if not total:
        return ""
    for decimals in count_from(1):
        scale = 10**decimals
        rounded = (200 * scale * count + total) // (2 * total)  # percent times `scale`, rounded half up
        is_multiple_of_50 = rounded % (50 * scale) == 0
        is_exact = rounded * total == 100 * scale * count
        if not is_multiple_of_50 or is_exact:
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
    """Return the result of a question from the count of each answer.

    `counts` follow the order of "answers", after the count of blank votes if the question has "blank". Without weights,
    `counted` is the number of counted ballots and `ballots` is None. With weights, they are total weight and number.
    """
    answers, places, abstentions = question["answers"], question["max"], abstentions_of(question)
    first_answer = 1 if question.get("blank") else 0
    answer_votes = list(zip(answers, counts[first_answer:], strict=True))
    ranked = sorted((pair for pair in answer_votes if pair[0] not in abstentions), key=lambda pair: -pair[1])
    unranked = [(answer, votes) for answer, votes in answer_votes if answer in abstentions]
    abstaining = sum(votes for _, votes in unranked)
    empty = decided = None
    if not _hides_empty(question):
        blank = counts[0] if question.get("blank") else 0
        # With one vote per ballot, all weight that no answer got is empty. Otherwise only the blank count shows it.
        empty = counted - sum(votes for _, votes in answer_votes) if places == 1 else blank
        decided = counted - abstaining - empty
        if _allows_empty(question):
            unranked.append(("(blank)", empty))
    lines = [
        Line(answer, votes, format_share(votes, counted), format_share(votes, decided or 0)) for answer, votes in ranked
    ]
    lines += [Line(answer, votes, format_share(votes, counted), decided_share="") for answer, votes in unranked]

    # Nobody wins or ties before the result is final, or if no answer has a vote.
    competing = ranked if final and any(votes for _, votes in ranked) else []
    # The runner-up is the best answer beyond the places. A winner needs more votes than it, and at least one.
    votes_by_rank = [votes for _, votes in competing]
    runner_up_votes = votes_by_rank[places] if len(competing) > places else None
    is_last_place_tied = runner_up_votes is not None and votes_by_rank[places - 1] == runner_up_votes
    winners = [answer for answer, votes in competing if votes > (runner_up_votes or 0)]
    tied = [answer for answer, votes in competing if is_last_place_tied and votes == runner_up_votes]
    return Result(
        question=question["question"],
        lines=lines,
        places=places,
        final=final,
        winners=winners,
        tied=tied,
        # Answers with 0 votes win nothing, so their tie is mentioned only if it is the one for the last place.
        ties=list(_ties([(answer, votes) for answer, votes in competing if votes or is_last_place_tied], places)),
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


def results_of(response: Mapping[str, Any]) -> list[Result]:
    """Return each question's result from the response to the ledger's query `tally` or `secret_election`.

    `tally` describes an unencrypted poll with one single-choice question. Only `secret_election` has "questions". Its
    "result" has a list of counts for each of them once they are decrypted; until then this returns [].
    """
    if "questions" not in response:
        question = {"question": response["question"], "answers": response["choices"], "max": 1}
        counts = [response["counts"][choice] for choice in response["choices"]]
        return [result_of(question, counts, sum(counts), unrevealed=response["unrevealed"], final=response["final"])]
    # "voters" and "weight" are the number and total weight of the enrolled voters. Weights are at least 1, so equal
    # totals mean that the election has no weights. "voted" and "voted_weight" cover those who have voted, and "ballots"
    # also counts the ballots that they have replaced.
    ballots = None if response["weight"] == response["voters"] else response["voted"]
    return [
        result_of(
            question,
            counts,
            response["voted_weight"],
            ballots=ballots,
            replaced=response["ballots"] - response["voted"],
        )
        for question, counts in zip(response["questions"], response["result"] or (), strict=False)
    ]


def with_results(response: Mapping[str, Any]) -> dict[str, Any]:
    """Return a query's response with its results (`results_of`) added as JSON.

    If the response has "winners", it is recomputed, since older nodes list abstentions there. Unlike `Result.winners`,
    that key includes the tied answers.
    """
    results = results_of(response)
    winners = {"winners": results[0].winners + results[0].tied} if "winners" in response else {}
    return {**response, **winners, "results": [result.as_json() for result in results]}
