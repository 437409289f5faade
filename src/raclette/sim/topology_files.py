"""Reader for topology files: JSON, TOML, edge lists, tables, GraphML and GML."""

import csv
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import parse_number
from raclette.primitives.text import TextError, parse_json, parse_toml
from raclette.store.text_files import read_text

ACCEPTED = (
    "accepted are pairs of node numbers: a list in JSON, a line each, a table with the columns source and target, "
    "GraphML or GML"
)
# Names that programs give to the ends of a link, in pairs.
_ENDS = (("source", "target"), ("from", "to"), ("node1", "node2"), ("a", "b"), ("u", "v"), ("src", "dst"))
# Excel's separator line is not part of the table; its errors, such as #REF!, are not comments.
_COMMENT = re.compile(r"\s*(?:#(?![A-Z/0]+[!?]|N/A)|%|//|sep=.\s*$)")
_QUOTED = re.compile(r'"[^"]*"')
_GML = re.compile(r"^\s*graph\s*\[", re.MULTILINE)
_GML_PART = re.compile(r"\b(node|edge)\s*\[([^\[\]]*(?:\[[^\[\]]*\][^\[\]]*)*)\]")
_GML_NUMBER = re.compile(r"\b(id|source|target)\s+(\d+)\b")

Pairs = list[tuple[int, int]]


def read_edges(path: Path) -> Pairs:
    """Return the links in a file. Raises ConfigError that names the file."""
    try:
        return _parse(read_text(path), path.suffix.lower())
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}") from None
    except TextError as error:
        raise error.within(str(path)) from None


def _parse(text: str, suffix: str) -> Pairs:
    """Detect the format mainly by content, since file names are unreliable."""
    start = text.lstrip()
    if suffix == ".toml":
        return _from_data(parse_toml(text))
    if suffix == ".json" or start.startswith(("[", "{")):
        return _from_data(parse_json(text))
    if start.startswith("<"):
        return _from_graphml(text)
    if _GML.search(text):
        return _from_gml(text)
    return _from_lines(text)


def _from_data(data: Any) -> Pairs:
    """Read a list of pairs, bare or under `edges`, or networkx's node-link data."""
    if isinstance(data, dict):
        names = [node.get("id") for node in data.get("nodes") or () if isinstance(node, dict)]
        data = data.get("edges", data.get("links"))
        if isinstance(data, list) and all(isinstance(edge, dict) for edge in data):
            return _numbered(names, [(edge.get("source"), edge.get("target")) for edge in data])
    if not isinstance(data, list) or not all(isinstance(edge, list) and len(edge) == 2 for edge in data):
        raise TextError(ACCEPTED)
    return [(_number(a), _number(b)) for a, b in data]


def _from_graphml(text: str) -> Pairs:
    try:
        root = ElementTree.fromstring(text)
    except ElementTree.ParseError as error:
        raise TextError(f"no XML: {error}") from None
    parts = [(part.tag.rpartition("}")[2], part) for part in root.iter()]
    names = [part.get("id") for tag, part in parts if tag == "node"]
    return _numbered(names, [(part.get("source"), part.get("target")) for tag, part in parts if tag == "edge"])


def _from_gml(text: str) -> Pairs:
    parts = [(kind, dict(_GML_NUMBER.findall(inner))) for kind, inner in _GML_PART.findall(text)]
    names = [part.get("id") for kind, part in parts if kind == "node"]
    return _numbered(names, [(part.get("source"), part.get("target")) for kind, part in parts if kind == "edge"])


def _numbered(names: Sequence[Any], edges: Sequence[tuple[Any, Any]]) -> Pairs:
    """Map the listed nodes to numbers from 0 in order, unless their names are exactly these numbers."""
    numbers = {str(name): number for number, name in enumerate(names)}
    if set(numbers) == {str(number) for number in range(len(names))}:
        numbers = {name: int(name) for name in numbers}
    for end in (end for edge in edges for end in edge):
        if str(end) not in numbers:
            raise TextError(f"a link has the end {end!r}, which is no node of this file")
    return _some([(numbers[str(a)], numbers[str(b)]) for a, b in edges])


def _some(found: Pairs) -> Pairs:
    if not found:
        raise TextError("has names, but no links")
    return found


def _from_lines(text: str) -> Pairs:
    rows = list(_cells(text))
    if not rows:
        raise TextError(f"is empty; {ACCEPTED}")
    ends = _ends_of_header(rows[0][1]) if rows else None
    found = []
    for line, cells in rows[ends is not None :]:
        while ends is None and not cells[-1]:  # spreadsheets fill up lines
            cells.pop()
        # Without a header, a third number may be a weight, or another neighbour.
        if len(cells) != 2 if ends is None else len(cells) <= max(ends):
            raise TextError(f"{len(cells)} columns; {ACCEPTED}", line)
        first, second = ends or (0, 1)
        try:
            found.append((_number(cells[first]), _number(cells[second])))
        except TextError as error:
            raise TextError(error.said, line) from None
    return _some(found)


def _cells(text: str) -> Iterator[tuple[int, list[str]]]:
    """Yield the non-empty lines, split at commas, semicolons, tabs or spaces."""
    for line, written in enumerate(text.split("\n"), 1):
        if _COMMENT.match(written) or not written.strip(" \t,;"):
            continue
        if written.rstrip().endswith("}"):  # networkx writes attributes there
            written = written.partition("{")[0]
        written = written.strip(" ")
        bare = _QUOTED.sub("", written)  # with decimal commas, the separator is another character
        mark = next((mark for mark in ";\t," if mark in bare), " ")
        yield line, [cell.strip() for cell in next(csv.reader([written], delimiter=mark, skipinitialspace=True))]


def _ends_of_header(cells: Sequence[str]) -> tuple[int, int] | None:
    """Return the columns of both ends, or None if the line is not a header."""
    names = [cell.lower() for cell in cells]
    known = next((pair for pair in _ENDS if pair[0] in names and pair[1] in names), None)
    return (names.index(known[0]), names.index(known[1])) if known else None


def _number(end: Any) -> int:
    """Parse a node number; spreadsheets may write 1.0 for 1."""
    number = parse_number(end) if isinstance(end, str) else end
    if isinstance(number, (int, float)) and not isinstance(number, bool) and number == number // 1:
        return int(number)
    raise TextError(f"{str(end)[:40]!r} is not a node number; {ACCEPTED}")
