"""Tests that no page has an empty section, or a table of figures that were not measured."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
PAGES = sorted({*ROOT.glob("*.md"), *ROOT.glob("spec/*.md"), *ROOT.glob("docs/**/*.md")})
# A table of results with a larger share of empty cells shows what was not measured.
EMPTY_MAX = 0.1
FIGURE = re.compile(r"[\d.,]+ ?(?:ms|s|min|%|[kMG]i?B)\b")


def gaps_in(page):
    """Return the page's empty sections and generated blocks, and its tables of figures with many empty cells."""
    page = re.sub(r"(?ms)^```.*?^```", "code", page)
    found = re.findall(r"<!-- (\w+) -->\s*<!-- /\1 -->", page)
    for heading in re.finditer(r"(?m)^(#+) (.*)\n\s*(?=(#+) |\Z)", page):
        if len(heading[3] or "") <= len(heading[1]):
            found.append(heading[2])
    for table in re.findall(r"(?m)(?:^\|.*\n)+", page):
        head, _, *rows = table.splitlines()
        cells = [cell.strip() for row in rows for cell in row.split("|")[1:-1]]
        filled = [cell for cell in cells if cell]
        has_figures = sum(bool(FIGURE.match(cell)) for cell in filled) > len(filled) / 3
        if has_figures and cells.count("") > EMPTY_MAX * len(cells):
            found.append(head)
    return found


@pytest.mark.slow
def test_pages_have_no_gaps() -> None:
    texts = {str(page.relative_to(ROOT)): page.read_text(encoding="utf-8") for page in PAGES}
    # This section is empty between a release and the next change; see Releases in CONTRIBUTING.md.
    texts["CHANGELOG.md"] = texts["CHANGELOG.md"].replace("## Unreleased\n\n## ", "## ", 1)
    found = [f"{name}: {each}" for name, text in texts.items() for each in gaps_in(text)]
    assert not found, "\n".join(["empty sections or tables with gaps:", *found])


def test_check_finds_gaps() -> None:
    assert gaps_in("# A\n\n## B\n\n## C\n\ntext\n<!-- x -->\n<!-- /x -->\n\n## D\n") == ["x", "B", "D"]
    assert gaps_in("| a | b |\n|---|---|\n| 5 ms | |\n") == ["| a | b |"]
