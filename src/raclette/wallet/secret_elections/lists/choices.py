"""Applies a command's options to a spreadsheet of voters, and finds what the organiser must still decide.

Organisers bring member lists of any shape, and a wrong guess would give or deny someone a vote. So what is uncertain
goes back to them. The caller adds each answer to the `Choices` and calls `apply_choices` again. That has two stages:

1. Settle the sheet and its *layout*: the header's line, and each column's *role*. A role is one of the strings NAME,
   ADDRESS (email), WEIGHT (number of votes) and UNUSED, with `?` appended if it is an uncertain guess. Two columns that
   may hold the addresses give a `Question` with answers such as `[{"emails": "Home"}, {"emails": "Work"}]`.
2. Read each row as an `Entry`: a voter with *doubts*, which are warnings of a kind such as "sum" or "same-name". The
   organiser accepts or skips such rows, by line or by kind. A doubt that `is_fault` cannot be accepted.

Options count columns from 1, and the code from 0. `same_text` and `column_name` normalise a text for comparison.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import quoted, same_text
from raclette.primitives.tables import column_name, listing
from raclette.store.workbooks import Sheet
from raclette.wallet.secret_elections.lists.doubts import KINDS, Entry
from raclette.wallet.secret_elections.lists.entries import read_entries
from raclette.wallet.secret_elections.lists.layout import (
    ADDRESS,
    NAME,
    UNUSED,
    WEIGHT,
    Layout,
    guess_header,
    guess_layout,
    likely_sheets,
    repeats_names,
    titles_of,
)
from raclette.wallet.secret_elections.members import COLUMNS, Member

NONE = "none"  # the option value for "no header" or "no such column"
_OPTIONS = {NAME: "names", ADDRESS: "emails", WEIGHT: "weights"}  # the field of `Choices` for each role


class Choices(NamedTuple):
    """The options as the user typed them. None leaves a choice to the guess, unlike the text `NONE`."""

    sheet: str | None = None
    header: str | None = None  # a line number
    names: str | None = None  # this and the next two: a column's title or number
    emails: str | None = None
    weights: str | None = None
    accept_lines: str = ""  # lines and kinds of doubt, as in "4,9-12,same-name"
    skip_lines: str = ""  # likewise; a line overrides a kind, and otherwise skipping overrides accepting

    def with_answer(self, **answer: str) -> Choices:
        """Return a copy with these options set. `accept_lines` and `skip_lines` are extended instead of replaced."""
        for option in answer.keys() & {"accept_lines", "skip_lines"}:
            answer[option] = f"{getattr(self, option)},{answer[option]}".lstrip(",")
        return self._replace(**answer)

    def options_beyond(self, earlier: Choices) -> list[str]:
        """Return the command-line arguments for the options that differ from `earlier`."""
        changed = ((name, value) for name, value in self._asdict().items() if value != getattr(earlier, name))
        return [word for name, value in changed for word in ("--" + name.replace("_", "-"), value)]


class Question(NamedTuple):
    """An open choice of sheet, header or column. Each of the `answers` has the arguments for `Choices.with_answer`."""

    line: int  # the line that it is about; 0 for the choice of a sheet
    text: str
    answers: list[dict[str, str]]


class Listed(NamedTuple):
    """A sheet's rows in three groups: the voters, the rows that are left out, and those that await a decision."""

    sheet: Sheet
    layout: Layout
    kept: list[Entry]
    skipped: list[Entry]
    undecided: list[Entry]

    def members(self) -> list[Member]:
        """Return the kept rows as members, with their extra columns.

        Extra columns are the unused ones, and the parts of a name that spans several. They are copied to the file from
        which the organiser mails each voter a link. A title that is empty, repeated or among that file's fixed
        `COLUMNS` gets the column's number added.
        """
        titles = titles_of(self.sheet.rows, self.layout.header)
        name_columns = self.layout.columns(NAME)
        name_parts = name_columns if len(name_columns) > 1 else []
        normalised = list(map(column_name, titles))
        extra_columns = {}
        for column in sorted(self.layout.columns(UNUSED) + name_parts):
            needs_number = normalised[column] in ("", *COLUMNS, *normalised[:column])
            unique_title = f"{titles[column]} ({column + 1})".strip() if needs_number else titles[column]
            extra_columns[unique_title] = column
        return [
            Member(
                one.name,
                one.email,
                one.weight,
                tuple((title, one.row.at(index)) for title, index in extra_columns.items()),
            )
            for one in self.kept
        ]


def apply_choices(sheets: Sequence[Sheet], choices: Choices) -> Listed | Question:
    """Read the list, or return the first question about its layout. Raises ConfigError for an unusable option."""
    sheet = _choose_sheet(sheets, choices.sheet)
    if isinstance(sheet, Question):
        return sheet
    accepted, accepted_kinds = parse_lines_option("--accept-lines", choices.accept_lines, sheet.rows[-1].line)
    skipped, skipped_kinds = parse_lines_option("--skip-lines", choices.skip_lines, sheet.rows[-1].line)
    layout = _choose_layout(sheet, choices, accepted)
    if isinstance(layout, Question):
        return layout
    # Turn the skipped kinds of doubt into skipped lines. Duplicates ("same-...") wait for a second pass, since a row is
    # not a duplicate if the earlier row is skipped for another reason. `read_entries` takes `skipped` only to tell
    # that; it returns the skipped rows too.
    kinds_without_duplicates = {kind for kind in skipped_kinds if not kind.startswith("same-")}
    for kinds in (kinds_without_duplicates, skipped_kinds):
        if not kinds:
            continue
        for entry in read_entries(sheet.rows, layout, skipped):
            if entry.row.line not in accepted and any(doubt.kind in kinds for doubt in entry.doubts):
                skipped.add(entry.row.line)
    listed = Listed(sheet, layout, kept=[], skipped=[], undecided=[])
    for entry in read_entries(sheet.rows, layout, skipped):
        is_accepted = entry.row.line in accepted
        if entry.row.line in skipped:
            listed.skipped.append(entry)
        # A row is kept if each of its doubts is accepted, by line or by kind.
        elif all(not doubt.is_fault and (is_accepted or doubt.kind in accepted_kinds) for doubt in entry.doubts):
            listed.kept.append(entry)
        else:
            listed.undecided.append(entry)
    return listed


def _choose_sheet(sheets: Sequence[Sheet], name: str | None) -> Sheet | Question:
    found = likely_sheets(sheets) if name is None else [one for one in sheets if same_text(one.name) == same_text(name)]
    if not found:
        accepted = listing(quoted(one.name) for one in sheets if one.name) or "no --sheet for a text file"
        raise ConfigError(f"--sheet: there is no sheet {quoted(name)}; accepted: {accepted}")
    if len(found) == 1:
        return found[0]
    prompt = f"the sheets {listing(quoted(one.name) for one in found)} could each hold the voters"
    return Question(line=0, text=prompt, answers=[{"sheet": one.name} for one in found])


def parse_lines_option(option: str, text: str, last_line: int) -> tuple[set[int], set[str]]:
    """Return the lines and the kinds of doubt that an option names. Raises ConfigError."""
    lines, kinds = set[int](), set()
    for word in text.replace(",", " ").split():
        line_range = re.fullmatch(r"([0-9]{1,9})(?:-([0-9]{1,9}))?", word)
        if word in KINDS:
            kinds.add(word)
        elif line_range and (first := int(line_range[1])) <= (last := int(line_range[2] or line_range[1])):
            lines.update(range(first, min(last, last_line) + 1))
        else:
            raise ConfigError(f"{option} {quoted(word)}: accepted: lines such as 4,9-12, or any of {', '.join(KINDS)}")
    return lines, kinds


def _choose_layout(sheet: Sheet, choices: Choices, accepted_lines: set[int]) -> Layout | Question:
    """Settle the header, and then each role. Return a question about the first of them that remains uncertain."""
    header, is_sure = guess_header(sheet.rows)  # a line number, or 0 if there is no header
    if choices.header is not None:
        if choices.header not in (NONE, *(str(row.line) for row in sheet.rows)):
            raise ConfigError(f"--header {quoted(choices.header)}: accepted: the number of a line with values, or none")
        header = 0 if choices.header == NONE else int(choices.header)
        is_sure = True
    titles = titles_of(sheet.rows, header)
    top_line = header or sheet.rows[0].line  # questions about columns are reported at this line
    if not is_sure and header not in accepted_lines:  # accepting the guessed line confirms it as the header
        prompt = f"{quoted(' '.join(titles).strip())} may be the header, or a voter"
        return Question(header, prompt, [{"header": str(header)}, {"header": NONE}])
    layout = _with_columns(guess_layout(sheet.rows, header), titles, choices)
    # Several columns with a title such as "Name" may belong to separate lists.
    if repeats_names(layout, titles) and (lists := _side_by_side_lists(layout)):
        return Question(
            top_line, "lists stand side by side; take one, and add the other with `election add-voters`", lists
        )
    for role, option in _OPTIONS.items():
        columns = layout.columns(f"{role}?")
        if columns:
            answers = [label_of(titles, column) for column in columns]
            prompt = f"column {' or '.join(map(quoted, answers))} could hold the {role}"
            if role == WEIGHT and any(re.match(r"[0-9]+ ?/", row.at(one)) for row in sheet.rows for one in columns):
                prompt += " (to weigh by shares such as 120/10000, give them one denominator and write only the 120)"
            # Offer "no such column" for weights, and for names unless the titles show that there are names.
            if role == NAME and not repeats_names(layout, titles):
                if len(columns) > 1:  # they may be a first and a last name
                    answers.append(",".join(str(column + 1) for column in columns[:2]))
                answers.append(NONE)
            if role == WEIGHT:
                answers.append(NONE)
            return Question(top_line, prompt, [{option: one} for one in answers])
    return layout


def _side_by_side_lists(layout: Layout) -> list[dict[str, str]]:
    """Return one answer for each of the lists that stand side by side, assuming one address column per list."""
    # The titles Name, Mail, Name, Mail give [{"names": "1", "emails": "2"}, {"names": "3", "emails": "4"}].
    list_count = len(layout.columns(f"{ADDRESS}?"))
    lists: list[dict[str, str]] = [{} for _ in range(list_count)]
    for role, option in _OPTIONS.items():
        numbers = [str(column + 1) for column in layout.columns(f"{role}?")]
        if not list_count or not numbers:
            continue
        # Deal the columns out from left to right, if each list gets one, or for names equally many.
        if len(numbers) == list_count or (role == NAME and len(numbers) % list_count == 0):
            per_list = len(numbers) // list_count
            for index, answer in enumerate(lists):
                answer[option] = ",".join(numbers[index * per_list : (index + 1) * per_list])
    return lists


def _with_columns(guessed: Layout, titles: Sequence[str], choices: Choices) -> Layout:
    """Replace the guessed columns of each role for which an option is given. Raises ConfigError."""
    typed = {role: text for role, option in _OPTIONS.items() if (text := getattr(choices, option)) is not None}
    roles = [UNUSED if role.removesuffix("?") in typed else role for role in guessed.roles]
    for role, text in typed.items():
        # Only the name can span several columns, which the option separates by commas. A title may have a comma too.
        words = text.split(",") if role == NAME and text not in titles else [text]
        for word in [] if text == NONE else words:
            column = _find_column(f"--{_OPTIONS[role]}", word.strip(), titles)
            if roles[column] in typed:  # guesses of these roles were cleared above, so an option has set it
                raise ConfigError(
                    f"column {quoted(word)} is chosen twice; give it to only one of --names, --emails and --weights"
                )
            roles[column] = role
    return guessed._replace(roles=tuple(roles))


def _find_column(option: str, word: str, titles: Sequence[str]) -> int:
    """Return the index of the column that `word` names, by number or else by title. Raises ConfigError."""
    found = [at for at in range(len(titles)) if word == str(at + 1)]
    found = found or [at for at, title in enumerate(titles) if title and column_name(title) == column_name(word)]
    if len(found) != 1:
        accepted = listing(quoted(label_of(titles, column)) for column in range(len(titles)))
        count = "more than one" if found else "no"
        raise ConfigError(f"{option}: there is {count} column {quoted(word)}; accepted: {accepted}, or none")
    return found[0]


def label_of(titles: Sequence[str], column: int) -> str:
    """Return the word by which an option names a column: its title if that is unambiguous, else its number."""
    name = column_name(titles[column])
    # The title must not be mistakable for a column number, for `NONE`, or for another title.
    is_clear = name[:1].isalpha() and name != NONE and list(map(column_name, titles)).count(name) == 1
    return titles[column] if is_clear and titles[column].isprintable() else str(column + 1)
