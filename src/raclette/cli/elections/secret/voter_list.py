"""The options for a list of voters. A terminal asks for what they leave open; a script is told the whole command."""

from collections.abc import Iterator, Sequence
from itertools import groupby, islice
from pathlib import Path
from typing import Annotated

import typer

from raclette.cli import prompts
from raclette.cli.summaries import print_notes
from raclette.primitives.spelling import quoted
from raclette.primitives.tables import listing
from raclette.primitives.text import TextError
from raclette.store.text_files import read_bytes
from raclette.store.workbooks import Sheet
from raclette.system.shell import command_line
from raclette.wallet.secret_elections.lists.choices import Choices, Listed, Question, apply_choices, label_of
from raclette.wallet.secret_elections.lists.doubts import Entry
from raclette.wallet.secret_elections.lists.layout import ADDRESS, NAME, UNUSED, WEIGHT, titles_of
from raclette.wallet.secret_elections.lists.sheets import read_sheets
from raclette.wallet.secret_elections.members import Member

SheetName = Annotated[str | None, typer.Option(metavar="NAME", help="With trustees: the workbook's sheet of voters.")]
Header = Annotated[
    str | None, typer.Option(metavar="LINE", help="With trustees: the list's line that names the columns, or none.")
]
Names = Annotated[
    str | None, typer.Option(metavar="COLUMNS", help="With trustees: the columns of a name, such as First,Last or 2,3.")
]
Emails = Annotated[
    str | None, typer.Option(metavar="COLUMN", help="With trustees: the list's column of mail addresses, or none.")
]
Weights = Annotated[
    str | None, typer.Option(metavar="COLUMN", help="With trustees: the list's column of weights, or none.")
]
AcceptLines = Annotated[
    str, typer.Option(metavar="LINES", help="With trustees: marked lines that get links, such as 4,9-12,no-address.")
]
SkipLines = Annotated[
    str, typer.Option(metavar="LINES", help="With trustees: lines to leave out, such as 4,9-12,hidden.")
]
_ROWS_SHOWN_MAX, _COMMANDS_SHOWN_MAX = 20, 6


def read_members(file: Path, choices: Choices, command: str = "") -> list[Member]:
    """Read a list and print how. A refusal adds the missing options to `command`. Raises ConfigError, OSError."""
    try:
        sheets, notes = read_sheets(read_bytes(file))
        if not sheets:
            raise TextError("has no voters; accepted: one a row")
        while isinstance(found := apply_choices(sheets, choices), Question) or found.undecided:
            if not prompts.is_terminal():
                raise _refusal(sheets, choices, found, command)
            choices = _ask_layout(choices, found) if isinstance(found, Question) else _ask_rows(choices, found)
        if not found.kept:
            raise TextError("has no voters that are not left out; accepted: one a row")
    except TextError as error:
        raise error.within(str(file)) from None
    count = f"{len(found.kept)} voter{'s' * (len(found.kept) != 1)}"
    print_notes([f"{file}: {count}", *(f"  {line}" for line in (*_summary(found, len(sheets)), *notes))])
    return found.members()


def _summary(listed: Listed, sheets: int) -> Iterator[str]:
    rows, header = listed.sheet.rows, listed.layout.header
    if sheets > 1:
        yield f"sheet: {quoted(listed.sheet.name)}, of {sheets}"
    for role in (NAME, ADDRESS, WEIGHT, UNUSED):
        if columns := listed.layout.columns(role):
            yield f"{role}: column {listing(quoted(label_of(titles_of(rows, header), one)) for one in columns)}"
    read = {header, *(entry.row.line for entry in (*listed.kept, *listed.skipped))}
    for row in islice((row for row in rows if row.line not in read), _ROWS_SHOWN_MAX):
        yield f"line {row.line} is a title or comment: {quoted(' '.join(row.cells))}"
    if listed.skipped:
        yield f"lines left out: {_ranges(listed.skipped)}"


def _described(entry: Entry) -> str:
    doubts = ", and ".join(f"{doubt.text} [{doubt.kind}]" for doubt in entry.doubts)
    return f"{quoted(entry.name or entry.email or ' '.join(entry.row.cells).strip())} {doubts}"


def _ranges(entries: Sequence[Entry]) -> str:
    """Return the entries' lines, such as 4,9-12."""
    runs = groupby(enumerate(entry.row.line for entry in entries), key=lambda pair: pair[1] - pair[0])
    spans = ([line for _, line in run] for _, run in runs)
    return ",".join(f"{span[0]}-{span[-1]}" if len(span) > 1 else str(span[0]) for span in spans)


def _loss(entries: Sequence[Entry]) -> str:
    """Name the rows that an advised command leaves out."""
    rows = "; ".join(f"row {entry.row.line}, {_described(entry)}" for entry in entries)
    return f" (no link for {rows}; --accept-lines keeps a voter)" if rows else ""


def _refusal(sheets: Sequence[Sheet], choices: Choices, found: Listed | Question, command: str) -> TextError:
    """Return the error for what is open, with the commands that settle it."""
    if isinstance(found, Question) and found.answers[0].keys() == {"names"}:
        # A wrong column, such as the town, would mark most rows as repetitions.
        return TextError(f"{found.text}; add {' or '.join(_answers(found))}", found.line)
    complete = dict(islice(_completions(sheets, choices), _COMMANDS_SHOWN_MAX))
    commands = " or ".join(f"`{command} {command_line(one.options_beyond(choices))}`" for one in complete)
    if isinstance(found, Question):
        ways = [
            f"`{command} {command_line(one.options_beyond(choices))}`{_loss(rows)}" for one, rows in complete.items()
        ]
        return TextError(f"{found.text}; choose {' or '.join(ways or _answers(found))}", found.line)
    first, *others = found.undecided
    said = [_described(first), *(f"line {entry.row.line}: {_described(entry)}" for entry in others)]
    ways = ["correct the list"]
    if possible := [entry for entry in found.undecided if not any(doubt.is_fault for doubt in entry.doubts)]:
        ways.append(f"keep those of --accept-lines {_ranges(possible)} that are voters")
    if commands:
        ways.append(f"run {commands}")
    return TextError("; ".join([*said, ", or ".join(ways)]), first.row.line)


def _completions(
    sheets: Sequence[Sheet], choices: Choices, skipped: Sequence[Entry] = ()
) -> Iterator[tuple[Choices, Sequence[Entry]]]:
    """Yield choices that give voters, and the marked rows that they leave out: a vote cannot be removed later."""
    found = apply_choices(sheets, choices)
    if isinstance(found, Question):
        for answer in found.answers[:-1][: _COMMANDS_SHOWN_MAX - 1] + found.answers[-1:]:
            yield from _completions(sheets, choices.with_answer(**answer))
    elif found.undecided:
        # A repetition may end with the row that it repeats.
        own = [entry for entry in found.undecided if not entry.doubts[0].kind.startswith("same-")] or found.undecided
        yield from _completions(sheets, choices.with_answer(skip_lines=_ranges(own)), [*skipped, *own])
    elif found.kept:
        yield choices, skipped


def _answers(question: Question) -> list[str]:
    return [command_line(Choices(**answer).options_beyond(Choices())) for answer in question.answers]


def _ask_layout(choices: Choices, question: Question) -> Choices:
    print_notes([question.text, *(f"  {number}: {words}" for number, words in enumerate(_answers(question), 1))])
    number = 0
    while not 1 <= number <= len(question.answers):
        number = typer.prompt(f"Choose 1 to {len(question.answers)}", type=int, err=True)
    return choices.with_answer(**question.answers[number - 1])


def _ask_rows(choices: Choices, listed: Listed) -> Choices:
    """Ask about the first undecided row, together with those that have the same kinds of doubt."""
    first = listed.undecided[0]
    kinds = [doubt.kind for doubt in first.doubts]
    alike = [entry for entry in listed.undecided if [doubt.kind for doubt in entry.doubts] == kinds]
    print_notes(f"line {entry.row.line}: {_described(entry)}" for entry in alike)
    if any(doubt.is_fault for doubt in first.doubts):
        typer.confirm("Such a row cannot get a link. Continue without?", err=True, abort=True)
        return choices.with_answer(skip_lines=_ranges(alike))
    is_together = len(alike) == 1 or typer.confirm(f"Decide these {len(alike)} rows together?", True, err=True)
    for entries in [alike] if is_together else [[entry] for entry in alike]:
        gets_link = typer.confirm(f"Give a link to line {_ranges(entries)}?", None, err=True)
        choices = choices.with_answer(**{"accept_lines" if gets_link else "skip_lines": _ranges(entries)})
    return choices
