"""Tests that pages and the program's texts describe the current product: only the changelog has history."""

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
SOURCE = ROOT / "src/raclette"
CHANGELOG = {ROOT / "CHANGELOG.md", ROOT / "docs/project/older-releases.md"}
PAGES = sorted({*ROOT.glob("*.md"), *ROOT.glob("spec/*.md"), *ROOT.glob("docs/**/*.md")} - CHANGELOG)
# A reference to a commit.
HISTORY = re.compile(r"\b(?:commit|up to|since) `?(?=\d*[a-f])(?=[a-f]*\d)[0-9a-f]{7,12}\b", re.IGNORECASE)
# A table of results with a larger share of empty cells shows what was not measured.
EMPTY_MAX = 0.1
FIGURE = re.compile(r"[\d.,]+ ?(?:ms|s|min|%|[kMG]i?B)\b")


def history_in(text):
    return HISTORY.findall(" ".join(text.split()))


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


def texts_of(file):
    """Return what a source file can show to a user: its strings, with docstrings only where they may be help."""
    text = file.read_text(encoding="utf-8")
    if file.suffix != ".py":
        return [text]
    # Parsing every file would take seconds. Without quotes, a phrase that is split over two literals is whole.
    if not re.search(r"commit |up to |since ", text):
        return []
    if not history_in(re.sub(r"""["']\s+f?["']|\\\n""", "", text)):
        return []
    nodes = list(ast.walk(ast.parse(text)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr) and SOURCE / "cli" not in file.parents}
    constants = [node for node in nodes if isinstance(node, ast.Constant) and node not in docstrings]
    return [node.value for node in constants if isinstance(node.value, str)]


@pytest.mark.slow
def test_pages_have_no_history_and_no_gaps() -> None:
    texts = {str(page.relative_to(ROOT)): page.read_text(encoding="utf-8") for page in PAGES}
    found = [f"{name}: {each}" for name, text in texts.items() for each in history_in(text) + gaps_in(text)]
    assert not found, "\n".join(["history, empty sections or tables with gaps:", *found])


@pytest.mark.slow
def test_program_texts_have_no_history() -> None:
    files = [file for file in SOURCE.rglob("*") if file.suffix in (".py", ".toml", ".html", ".js")]
    assert [(file.name, found) for file in files for text in texts_of(file) for found in history_in(text)] == []


def test_checks_find_history_and_gaps(tmp_path: Path) -> None:
    assert history_in("measured at commit\n32228be8") == ["commit 32228be8"]
    assert not history_in("commit 1000000 blocks up to 0x32228be8")
    assert gaps_in("# A\n\n## B\n\n## C\n\ntext\n<!-- x -->\n<!-- /x -->\n\n## D\n") == ["x", "B", "D"]
    assert gaps_in("| a | b |\n|---|---|\n| 5 ms | |\n") == ["| a | b |"]
    file = tmp_path / "notes.py"
    file.write_text('"""Since 40a32a59."""\nNOTE = ("as at commit "\n    "32228be8")\n')
    assert texts_of(file) == ["as at commit 32228be8"]
