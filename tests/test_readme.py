"""Tests that README and the overview of protocols match the code and the measurements, and of the metadata."""

import re
from pathlib import Path

import pytest

from raclette.ledgers import LEDGERS
from raclette.protocols import PROTOCOLS

ROOT = Path(__file__).parents[1]
README = (ROOT / "README.md").read_text()
OVERVIEW = (ROOT / "docs/concepts/protocols.md").read_text()
COUNTS = dict(enumerate(["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten"]))


def rows_of(text: str, heading: str) -> list[list[str]]:
    """Return the cells of the table whose header begins with `heading`."""
    table = text.partition(f"\n| {heading} |")[2].partition("\n\n")[0]
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in table.splitlines()[2:]]


def names_in(rows: list[list[str]]) -> list[str]:
    return [re.findall(r"`(\w+)`", row[0])[0] for row in rows]


@pytest.mark.parametrize(
    ("heading", "known", "phrase"),
    [("protocol", PROTOCOLS, "consensus protocols"), ("ledger", LEDGERS, "ledgers")],
)
def test_readme_lists_and_counts_what_is_built_in(heading: str, known: dict[str, object], phrase: str) -> None:
    assert sorted(names_in(rows_of(README, heading))) == sorted(known)
    assert sorted(names_in(rows_of((ROOT / f"docs/concepts/{heading}s.md").read_text(), heading))) == sorted(known)
    assert re.findall(rf"(\w+) {phrase} \(", README) == [COUNTS[len(known)]]


@pytest.mark.parametrize("name", PROTOCOLS)
def test_overview_explains_each_protocol(name: str) -> None:
    section = OVERVIEW.partition(f"\n## {name}\n")[2].partition("\n## ")[0]
    for part in ("**Final**", "**Tolerates**", "**Choose it**", f"img/{name}.svg)", f"spec/{name}.md)"):
        assert part in section


def test_overview_marks_the_protocols_that_declare_a_research_design() -> None:
    rows = rows_of(OVERVIEW, "protocol")
    marked = {name: row[2] for name, row in zip(names_in(rows), rows, strict=True)}
    assert marked == {name: "research" if one.declared.research else "proven" for name, one in PROTOCOLS.items()}


def test_every_documented_make_target_is_phony() -> None:
    makefile = (ROOT / "Makefile").read_text()
    phony = {name for line in re.findall(r"(?m)^\.PHONY: (.*)", makefile) for name in line.split()}
    assert set(re.findall(r"(?m)^([\w-]+):.*## ", makefile)) <= phony


# Packages whose module has another name than the package.
MODULES = {"protobuf": "google", "pycryptodome": "Crypto", "pynacl": "nacl", "safe-pysha3": "sha3"}


@pytest.mark.slow
def test_every_requirement_of_a_node_is_imported() -> None:
    lines = (ROOT / "requirements/run.in").read_text().splitlines()
    required = {re.split(r"[<>=]", line)[0].lower() for line in lines if line and not line.startswith("#")}
    source = "\n".join(file.read_text() for file in (ROOT / "src").rglob("*.py"))
    # uvicorn.protocols.http.httptools_impl, whose classes `rpc` extends, needs httptools.
    # openpyxl uses defusedxml if it is installed, zoneinfo uses tzdata, and httpx uses sniffio.
    imported = {"httptools", "defusedxml", "tzdata", "sniffio", *re.findall(r"(?m)^ *(?:from|import) (\w+)", source)}
    assert {MODULES.get(name, name.replace("-", "_")) for name in required} <= imported
