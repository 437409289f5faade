"""Parsing of host lists: one host per line, a table with a header, /etc/hosts or an Ansible inventory."""

import re
from collections.abc import Iterator
from ipaddress import ip_address

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import bare
from raclette.primitives.text import TextError, written_lines

_SECTION = re.compile(r"\[([\w.-]+)(?::(\w+))?\]")
_VARIABLE = re.compile(r"""([\w.-]+)\s*=\s*["']?([^"'\s]+)["']?""")
# Headers of the column that has the machines, the best first.
_COLUMNS = ("ip", "ip address", "address", "host", "hostname", "server", "machine")
# 10.0.0.1-4 as people write it, node[01:12] as Ansible does, node{1..4} as shells do.
_RANGES = (
    re.compile(r"(?P<before>(?:.*@)?(?:\d+\.){3})(?P<low>\d+)-(?:(?:\d+\.){3})?(?P<high>\d+)(?P<after>(?::\d+)?)"),
    re.compile(r"(?P<before>.*)\[(?P<low>\d+)[:-](?P<high>\d+)\](?P<after>.*)"),
    re.compile(r"(?P<before>.*)\{(?P<low>\d+)\.\.(?P<high>\d+)\}(?P<after>.*)"),
)
_RANGE_MAX = 1_000


def hosts_in(text: str) -> list[str]:
    """Return the hosts in a file's text as user@host:port, as far as given. Raises TextError with the line."""
    variables: dict[str, str] = {}
    found: list[dict[str, str]] = []
    column, kind, mark = -1, "", ""
    for number, written in written_lines(text):
        line = re.sub(r"(?:^|\s);.*", "", written)
        if section := _SECTION.fullmatch(line):
            kind = section[2] or ""
        elif kind == "vars":
            variables |= dict(_VARIABLE.findall(line))
        elif kind != "children":
            own = dict(_VARIABLE.findall(line))
            parts = re.split(mark or _mark_of(line), _VARIABLE.sub("", line))
            cells = [cell for cell in map(_bare_cell, parts) if cell or mark]
            if not found and column < 0 and (names := [name for name in _COLUMNS if name in map(str.lower, cells)]):
                column, mark = [cell.lower() for cell in cells].index(names[0]), _mark_of(line)
                continue
            found += [{"host": host} | own for cell in _hosts_of(cells, column, number) for host in expanded(cell)]
    if not found:
        raise TextError("has no hosts; accepted: one a line")
    return list(dict.fromkeys(_login({**variables, **one}) for one in found))


def expanded(word: str) -> Iterator[str]:
    """Expand a range such as 10.0.0.1-4; yield other words unchanged. Raises ConfigError for an invalid range."""
    found = next(filter(None, (form.fullmatch(word) for form in _RANGES)), None)
    if found is None:
        yield word
        return
    low, high = int(found["low"]), int(found["high"])
    if not low <= high < low + _RANGE_MAX:
        raise ConfigError(f"{word!r}: accepted: a range from the lower to the higher number, as 10.0.0.1-4")
    width = len(found["low"]) if found["low"].startswith("0") else 0
    for number in range(low, high + 1):
        yield from expanded(f"{found['before']}{number:0{width}}{found['after']}")


def is_wrong_address(host: str) -> bool:
    """Return whether this is a malformed IP address; no host name ends in a numeric label (RFC 3696)."""
    return not _is_address(host) and re.fullmatch(r"[\d-]+", host.rpartition(".")[2]) is not None and ":" not in host


def has_inventory(text: str) -> bool:
    """Return whether the text is a testbed inventory in TOML rather than a plain list."""
    return re.search(r"^\s*(?:(?:control|hosts)\s*=|\[\[hosts\]\])", text, re.MULTILINE) is not None


def _bare_cell(cell: str) -> str:
    return bare(cell).strip("\"'")


def _mark_of(line: str) -> str:
    return next((mark for mark in ";\t," if mark in line), r"\s+")


def _hosts_of(cells: list[str], column: int, number: int) -> list[str]:
    """Return a line's host cells: the host column, all cells, or the one address among names."""
    if column >= 0:
        return cells[column : column + 1]
    addresses = [cell for cell in cells if _is_address(cell)]
    if len(addresses) == len(cells) or len(cells) == 1:
        return cells
    if len(addresses) == 1:
        return addresses
    raise TextError(f"{len(cells)} names; accepted: one host a line", number)


def _is_address(cell: str) -> bool:
    try:
        ip_address(cell.rpartition("@")[2].partition(":")[0] if cell.count(":") == 1 else cell.rpartition("@")[2])
    except ValueError:
        return any(form.fullmatch(cell) for form in _RANGES)
    return True


def _login(one: dict[str, str]) -> str:
    """Return the login, using Ansible's address and user if given."""
    host = one.get("ansible_host", one["host"])
    user = one.get("ansible_user", "")
    return f"{user}@{host}" if user and "@" not in host else host
