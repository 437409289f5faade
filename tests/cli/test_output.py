"""Tests of table layout: columns wrap between words, never within them, and only on a terminal."""

from io import StringIO

import pytest

from raclette.cli import output, tables
from raclette.cli.tables import PHRASES, column_widths

NAMES = ["name", "ballot-double-spenders"]
WORDS = ["what it shows", "The same money in both halves of a divided vote"]


def test_columns_wrap_between_words_and_long_texts_get_the_room() -> None:
    assert column_widths([NAMES, WORDS], 100) == [22, 47]
    assert column_widths([NAMES, WORDS], 50) == [22, 28]
    assert column_widths([NAMES, ["会議の名前"]], 40) == [22, 10]  # wide characters take two columns
    assert column_widths([NAMES, WORDS], 25) is None
    counts = ["held", "20 of 20"]
    assert column_widths([counts, WORDS], 15) == [5, 10]
    assert column_widths([counts, WORDS], 15, PHRASES) == [8, 7]


def table(monkeypatch: pytest.MonkeyPatch, columns: str) -> list[str]:
    """Render a table for a terminal of `columns` columns, or for a pipe if that is empty."""
    monkeypatch.delenv("COLUMNS", raising=False)
    if columns:
        monkeypatch.setenv("COLUMNS", columns)
    out = StringIO()
    monkeypatch.setattr(output, "console", type(output.console)(file=out))
    monkeypatch.setattr(tables, "console", output.console)
    tables.print_table("", ("name", "what it shows"), [(NAMES[1], WORDS[1] + " [red]" + " and more" * 20)])
    return out.getvalue().splitlines()


def test_a_table_is_whole_at_any_width(monkeypatch: pytest.MonkeyPatch) -> None:
    assert len(table(monkeypatch, "")) == 3  # one line per row in a pipe
    folded, listed = table(monkeypatch, "50"), table(monkeypatch, "20")
    assert max(map(len, folded)) <= 50
    assert listed[0].startswith("name")
    for lines in (folded, listed):
        text = " ".join(" ".join(lines).split())
        assert NAMES[1] in text
        assert "[red]" in text
