"""CSV files that are safe to open in a spreadsheet, and the exports of election results and account histories.

Exports contain text that others wrote, such as an election's answers. A spreadsheet would run "=1+1" as a formula, and
turn "007" into 7. A leading apostrophe prevents both. `to_csv` guards every cell against formulas (`as_cell`). It
cannot know which cells are meant as numbers, so callers pass those that must stay text through `as_text`.

The exports take a node's JSON responses: the query `tally` for an ordinary poll, the query `secret_election` for an
election with encrypted ballots, and the RPC method `raclette_history` for an account's transactions. An election's
`results` has one entry per question, whose fields `ledgers.poll.results.Result` defines.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, tzinfo
from itertools import chain
from typing import Any

from raclette.primitives.amounts import format_amount
from raclette.primitives.currency import Currency
from raclette.primitives.text import STEERING
from raclette.store.times import WITHOUT_ZONE, format_time

# Where a spreadsheet may begin a formula: at the start of a cell, and after a semicolon, which is the separator in many
# locales. The signs are "=+-@" and their full-width forms.
_BEFORE_SIGN = r"""(?=[\s"]*[-=+@\uff1d\uff0b\uff0d\uff20])"""
_FORMULA = re.compile(f"(^|;){_BEFORE_SIGN}")
# `_AUTO_CONVERTED` matches text that an English or German spreadsheet may read as a number, date, time or truth value.
# `webapp/static/lib/csv.js` has the same rule.
_MONTH = (
    "jan(uary?)?|feb(ruary?)?|mar(ch)?|märz?|mrz|apr(il)?|ma[iy]|jun[ei]?|jul[iy]?|aug(ust)?|sep(t|tember)?"
    "|(oct|okt)(ober)?|nov(ember)?|de[cz](ember)?"
)
# Any run of digits and of the punctuation in numbers, dates and prices.
_FIGURES = r"[\d\s.,:/%()$€£+-]*"
# Figures, then perhaps a month, an exponent's "e" or an ISO time's "T12:", then perhaps "am" or "pm".
_NUMERIC = rf"{_FIGURES}(({_MONTH}|e|t\d\d:){_FIGURES})?([ap]m{_FIGURES})?"
# The lookahead demands a digit: "jan-2", "1e5" and "3 pm" match, but "May" does not.
_AUTO_CONVERTED = re.compile(rf"true|false|wahr|falsch|(?=\D*\d){_NUMERIC}", re.IGNORECASE)
# The label of the blank votes among a question's answers.
BLANK = "(blank)"
# The fields of a question's result that are repeated in each of its rows. `unit` is "heads" if each of the `ballots`
# counts once, or "weights". In that unit, `counted` is the sum of `abstaining` (chose an answer such as "Abstain"),
# `empty` (chose none) and `decided` (all others). `replaced` counts ballots whose voters voted again.
_TOTAL_FIELDS = ("unit", "ballots", "counted", "decided", "abstaining", "empty", "replaced")
# The fields of a history entry that are exported unchanged.
_COPIED_FIELDS = ("block", "final", "transaction", "succeeded", "kind", "direction", "from", "to")
# `coins` is the amount as a number; `exact` is text, in wei (10**-18 coins) or in a token's smallest units.
# `_history_cells` must yield its cells in this order.
HISTORY_COLUMNS = ("time_utc", *_COPIED_FIELDS, "coins", "exact", "token", "token_id", "note")


class Amount(str):
    """A decimal number as text. `to_csv` writes it with a decimal comma if the separator is a semicolon."""

    __slots__ = ()


def as_cell(value: object) -> str:
    """Return a value as text that no spreadsheet evaluates: a formula gets an apostrophe, controls become U+FFFD."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    # `STEERING` matches control characters and those that change the direction of text.
    return "" if value is None else _FORMULA.sub(r"\1'", STEERING.sub("\ufffd", str(value)))


def from_cell(text: str) -> str:
    """Remove the apostrophes that `as_cell` puts before formulas."""
    return re.sub(f"(^|;)'{_BEFORE_SIGN}", r"\1", text)


def as_text(text: str | None) -> str | None:
    """Keep a spreadsheet from reading a text such as "007" or "jan-2" as a number or date."""
    return f"'{text}" if text and _AUTO_CONVERTED.fullmatch(text) else text


def to_csv(rows: Iterable[Sequence[object]], separator: str = ",", notes: Sequence[str] = ()) -> bytes:
    """Encode rows by RFC 4180, in UTF-8 with the byte order mark that Excel needs.

    `notes` are warnings about data that the table lacks. Each is appended as a row with only its first cell filled.
    """
    lines = (separator.join(_csv_field(value, separator) for value in row) + "\r\n" for row in _with_notes(rows, notes))
    return "".join(lines).encode("utf-8-sig")


def _with_notes(rows: Iterable[Sequence[object]], notes: Sequence[str]) -> Iterator[Sequence[object]]:
    """Yield the rows, and then each note padded to the width of the last row."""
    width = 1
    for row in rows:
        width = len(row)
        yield row
    yield from ((f"note: {note}", *[None] * (width - 1)) for note in notes)


def _csv_field(value: object, separator: str) -> str:
    """Return a value as one CSV field, in quotes if necessary."""
    text = as_cell(value)
    if separator == ";":
        # A spreadsheet may split this file at commas instead, so a formula after a comma gets an apostrophe too.
        text = text.replace(".", ",") if isinstance(value, Amount) else re.sub(f",{_BEFORE_SIGN}", ",'", text)
    # Quote a text with either separator, since LibreOffice by default splits at both commas and semicolons.
    # Line breaks need no quotes: `as_cell` has replaced them.
    return '"' + text.replace('"', '""') + '"' if re.search('[",;]', text) else text


def _result_cells(response: Mapping[str, Any], index: int, answer: str, *, is_blank: bool = False) -> dict[str, object]:
    """Return the result columns of one answer to question `index`; all are empty if the response has no `results`.

    `winner` is True, False or "tie". `share` is the answer's part of all counted ballots, and `decided_share` its part
    of those that are neither empty nor abstentions.
    """
    if not response.get("results"):
        return dict.fromkeys(("winner", "share", "decided_share", *_TOTAL_FIELDS))
    # "lines" has a row per answer. "winners" are certain of a place, and the "tied" compete for the remaining ones.
    result = response["results"][index]
    # Find the blank votes by their position, the last, since a real answer could also be named "(blank)".
    line = result["lines"][-1] if is_blank else next(row for row in result["lines"] if row["answer"] == answer)
    winner = not is_blank and ("tie" if answer in result["tied"] else answer in result["winners"])
    shares = {name: line[name] for name in ("share", "decided_share")}
    return {"winner": winner, **shares, **{name: result[name] for name in _TOTAL_FIELDS}}


def _table_of(rows: Sequence[Mapping[str, object]], notes: Sequence[str]) -> bytes:
    """Encode rows as CSV, with the keys as the header. There must be a row, and all need the same keys in order."""
    return to_csv([list(rows[0]), *(list(row.values()) for row in rows)], notes=notes)


def tally_csv(tally: Mapping[str, Any], notes: Sequence[str] = ()) -> bytes:
    """Encode the answer to the query `tally` with its `results`, one row per choice."""
    # `enrolled` counts the voters, `cast` their ballots, and `unrevealed` the ballots that were committed to but not
    # revealed.
    poll_cells = {name: tally.get(name) for name in ("phase", "final", "height", "enrolled", "cast", "unrevealed")}
    titles = {"election": as_text(tally["id"]), "question": as_text(tally["question"])}
    rows = []
    for choice in tally["choices"]:
        cells = _result_cells(tally, 0, choice)  # an ordinary poll has only one question
        del cells["winner"]  # taken from the tally instead, which names its winners even without `results`
        winner = choice in tally["winners"] and ("tie" if len(tally["winners"]) > 1 else True)
        choice_cells = {"choice": as_text(choice), "votes": tally["counts"][choice], "winner": winner}
        rows.append({**titles, **choice_cells, **poll_cells, **cells})
    return _table_of(rows, notes)


def secret_counts(status: Mapping[str, Any]) -> Iterator[tuple[str, list[tuple[str, int | None]]]]:
    """Yield each question of the query `secret_election` with its answers and counts, None before the result."""
    for index, question in enumerate(status["questions"]):
        has_blank = question.get("blank", False)  # used below as a count, 0 or 1
        answers = [BLANK] * has_blank + question["answers"]
        # `result` has the decrypted counts of each question; `results` has the winners and shares derived from them.
        counts = status["result"][index] if status["result"] else [None] * len(answers)
        rows = list(zip(answers, counts, strict=True))
        # The node counts blank votes first; move them to the end.
        yield question["question"], rows[has_blank:] + rows[:has_blank]


def secret_tally_csv(status: Mapping[str, Any], notes: Sequence[str] = ()) -> bytes:
    """Encode the answer to the query `secret_election` with its `electorate` and `results`, one row per answer."""
    # Cells repeated in every row: how many may vote and have voted, and the total weight of each of these groups.
    shared = {name: status.get(name) for name in ("phase", "voters", "voted", "weight", "voted_weight")}
    electorate = status.get("electorate")
    # The voter list as it was when the election opened, and the corrections since. Empty cells without `electorate`.
    for part in ("opening", "added", "removed"):
        shared |= {f"{part}_{unit}": electorate and electorate[part][unit] for unit in ("voters", "weight")}
    rows = []
    for index, (question, counts) in enumerate(secret_counts(status)):
        for number, (answer, votes) in enumerate(counts):
            texts = {"election": as_text(status["id"]), "question": as_text(question), "choice": as_text(answer)}
            # The blank votes, if allowed, follow the last real answer.
            is_blank = number == len(status["questions"][index]["answers"])
            rows.append({**texts, "votes": votes, **shared, **_result_cells(status, index, answer, is_blank=is_blank)})
    return _table_of(rows, notes)


def note_entry(note: str, block: int, time: int) -> dict[str, Any]:
    """Return a history entry that only carries a warning about missing data, and cannot be mistaken for a payment."""
    empty = dict.fromkeys(("transaction", "succeeded", "direction", "from", "to", "token", "tokenId"))
    return {"time": time, "block": block, "final": True, "kind": "note", "amount": "0", **empty, "note": note}


def history_csv(
    entries: Sequence[Mapping[str, Any]], currency: Currency | None = None, zone: tzinfo = UTC, separator: str = ","
) -> bytes:
    """Encode entries of `raclette_history` in chronological order. `entries` come newest first.

    `currency`, the chain's own name for its coin, adds a column and renames "coins" to "amount". A zone other than
    UTC adds a column with the local time.
    """
    titles = ["amount" if currency and title == "coins" else title for title in HISTORY_COLUMNS]
    if currency:
        titles.append("currency")
    if zone != UTC:
        titles.append(f"time ({zone})")
    rows = (tuple(_history_cells(entry, currency, zone)) for entry in reversed(entries))
    return to_csv(chain([titles], rows), separator)


def _history_cells(entry: Mapping[str, Any], currency: Currency | None, zone: tzinfo) -> Iterator[object]:
    amount, token = int(entry["amount"]), entry["token"]  # the token's contract, or None for the chain's own coin
    yield format_time(entry["time"], WITHOUT_ZONE, UTC)
    yield from (entry[name] for name in _COPIED_FIELDS)
    # The columns `coins` and `exact`. A spreadsheet rounds a number to 15 digits, so the exact amount gets a unit, and
    # the token id a "#", which keep them text.
    yield from (None, f"{amount} units") if token else (Amount(format_amount(amount)), f"{amount} wei")
    yield from (token, entry["tokenId"] and f"#{entry['tokenId']}", entry.get("note"))
    if currency:
        yield currency.symbol
    if zone != UTC:
        yield format_time(entry["time"], WITHOUT_ZONE, zone)
