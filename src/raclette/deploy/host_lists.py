"""Parsing of host lists: one host per line, a table with a header, /etc/hosts or an Ansible inventory.

`raclette new network --hosts FILE` takes whatever list of machines the user has, so `hosts_in` must guess the format.
Each row becomes one or more `ListedHost`s. This table gives "ann@10.0.0.1:9000" and "ann@10.0.0.2:9000":

    ip,user,peer port
    10.0.0.1-2,ann,9000

The *peer port* is where a host's node listens for other nodes. `primitives.tables` does the generic work: `ItemColumn`
splits the text and finds the column of hosts. `collect` merges repeated hosts, rejects conflicting ones, and returns a
`Reading`: the hosts, their line numbers, and a summary that tells the user how the file was understood.
"""

import re
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import NamedTuple

from raclette.deploy.ansible_inventory import is_ansible, parse_inventory
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import quoted
from raclette.primitives.tables import ItemColumn, Reading, Row, Table, at_line, collect, listing
from raclette.primitives.text import TextError

# Accepted headers, in the normalised spelling of `Table.names`. For the column of hosts, earlier ones are preferred.
_IP_COLUMNS = ("ip", "ip address", "ansible host", "address")
_NAME_COLUMNS = ("host", "hostname", "host name", "server", "machine")
_USER_COLUMNS = ("user", "username", "user name", "login", "ssh user", "ansible user")
_SSH_PORT_COLUMNS = ("ssh port", "ansible port")
# Unsupported formats that could be mistaken for a list of hosts, each with its name for the error message.
_OTHER_FORMATS = (
    (re.compile(r"^[ ]+hosts:", re.MULTILINE), "YAML"),
    (
        re.compile(r"^[ \t]*Host[ ]+\S+\n\s*(?:HostName|User|Port)[ ]", re.MULTILINE | re.IGNORECASE),
        "an SSH configuration",
    ),
)
# 10.0.0.1-4 as people write it, node[01:12] as Ansible does, node{1..4} as shells do. The numbers from `low` to `high`
# go between `before` and `after`. The first form also matches 10.0.0.1-10.0.0.4, where `end_network` is "10.0.0.".
_RANGES = (
    re.compile(
        r"(?P<before>(?:.*@)?(?P<network>(?:\d+\.){3}))(?P<low>\d+)"
        r"-(?P<end_network>(?:\d+\.){3})?(?P<high>\d+)(?P<after>(?::\d+)?)"
    ),
    re.compile(r"(?P<before>.*)\[(?P<low>\d+)[:-](?P<high>\d+)\](?P<after>.*)"),
    re.compile(r"(?P<before>.*)\{(?P<low>\d+)\.\.(?P<high>\d+)\}(?P<after>.*)"),
)
_RANGE_MAX = 1_000


class ListedHost(NamedTuple):
    """A machine from a list. `word` is `[user@]host[:peer port]`, as in `--hosts`. `ssh_port` 0 means the default."""

    word: str
    ssh_port: int = 0

    def __str__(self) -> str:
        return f"{self.word} (SSH port {self.ssh_port})" if self.ssh_port else self.word


# (line number, key by which `collect` detects duplicates, host)
_Entry = tuple[int, str, ListedHost]


def hosts_in(text: str) -> Reading[ListedHost]:
    """Return the distinct machines in a file's text. Raises TextError with the line."""
    for pattern, name in _OTHER_FORMATS:
        if match := pattern.search(text):
            message = f"this is {name}; accepted: one host a line, a table, or an Ansible inventory in INI format"
            raise TextError(message, text.count("\n", 0, match.start()) + 1)
    if is_ansible(text):
        hosts, notes = parse_inventory(text, expand_range)
        entries = (entry for host in hosts for entry in _entries(host.line, host.address, host.user, host.ssh_port))
        return collect("host", entries, lambda: notes)
    # The header "hosts" counts only if no column has addresses or one of the other headers.
    column = ItemColumn("host", names=(*_IP_COLUMNS, *_NAME_COLUMNS), vague_names=("hosts",), is_item=_is_address)
    # Lines that begin with "; " are comments. Turn them into the parser's "#" comments, which keeps line numbers.
    table = column.parse(re.sub(r"^[ ]*;[ ].*", "#", text, flags=re.MULTILINE))
    if table.header is None and table.delimiter in " \t":  # this may be /etc/hosts
        _drop_system_entries(table)
    # `table.remarks` reports which columns were read, so `collect` calls it only after it has exhausted the generator.
    return collect("host", _from_table(table, column), table.remarks)


def _from_table(table: Table, column: ItemColumn) -> Iterator[_Entry]:
    """Yield the hosts of all rows, with the user and ports from their other columns. Raises TextError."""
    if "port" in table.names:
        raise table.error("column 'port' is ambiguous; accepted: 'ssh port' or 'peer port'")
    cells = column.cells(table)  # (row, text) in the column of hosts
    # In a column of IP addresses, a word without a dot, such as "tbd", is a mistake, unless the header announces host
    # names. `table.used` has the indexes of the columns read so far, which is at most the column of hosts.
    needs_address = (
        table.width > 1  # a plain list may mix names and addresses
        and any(_is_address(cell) for _, cell in cells)
        and not any(table.names[index] in _NAME_COLUMNS for index in table.used if table.header)
    )
    extra_columns = [table.column(names) for names in (_USER_COLUMNS, _SSH_PORT_COLUMNS, ("peer port",))]
    for row, cell in cells:
        if needs_address and not _is_address(cell) and "." not in cell:
            raise TextError(f"{quoted(cell)} is not an address; accepted: an IP address or a full host name", row.line)
        user, ssh_port, peer_port = (
            "" if index is None else table.cell(row, index, optional=True) for index in extra_columns
        )
        if peer_port:
            cell = f"[{cell}]:{peer_port}" if isinstance(_parse_ip(cell), IPv6Address) else f"{cell}:{peer_port}"
        yield from _entries(row.line, cell, user, ssh_port)


def _entries(line: int, host: str, user: str, ssh_port: str) -> list[_Entry]:
    """Return the machines of one row: several for a range. `user` and `ssh_port` are "" if the row has none."""
    if ssh_port and not (re.fullmatch(r"[0-9]{1,5}", ssh_port) and 0 < int(ssh_port) < 2**16):
        raise TextError(f"{quoted(ssh_port)} is not an SSH port; accepted: 1 to 65535", line)
    if user and "@" in host and not host.startswith(f"{user}@"):
        raise TextError(f"{quoted(host)} also has the user {quoted(user)}; name only one user per host", line)
    login = f"{user}@{host}" if user and "@" not in host else host
    with at_line(line):  # adds the line number to errors
        words = list(expand_range(login))
    if re.search(r"[\s,;{}#]", words[0]):  # the other words differ only in their numbers
        raise TextError(f"{quoted(login)} is not one host; accepted: an address or user@address", line)
    # Duplicates are detected regardless of user and letter case.
    return [(line, word.rpartition("@")[2].lower(), ListedHost(word, int(ssh_port or 0))) for word in words]


def _drop_system_entries(table: Table) -> None:
    """Leave out the lines of /etc/hosts that name no other machine. Raises TextError for a name with IPv4 and IPv6."""
    ip_rows = [(row, address) for row in table.rows if len(row.cells) > 1 and (address := _parse_ip(row.cells[0]))]
    dropped = {
        row.line for row, address in ip_rows if address.is_multicast or address.is_unspecified or address.is_reserved
    }
    # Drop the loopback lines too, unless no host would remain: then they are the hosts that the user means.
    loopback = {row.line for row, address in ip_rows if address.is_loopback}
    has_other_hosts = len(dropped | loopback) < len(table.rows)
    if has_other_hosts:
        dropped |= loopback
    else:
        dropped -= loopback  # ::1 is in `dropped`, since `ipaddress` also counts it as reserved
    if dropped:
        table.rows = [row for row in table.rows if row.line not in dropped]
        table.notes.append(f"loopback and reserved addresses are not read: lines {listing(sorted(dropped))}")
    # One name with both an IPv4 and an IPv6 line would make one machine count as two hosts.
    seen: dict[str, tuple[Row, int]] = {}  # host name -> (its first row, IP version)
    for row, address in ip_rows:
        if row.line in dropped:
            continue
        for name in " ".join(row.cells[1:]).split():  # one cell may hold several aliases
            first, version = seen.setdefault(name, (row, address.version))
            if version != address.version:
                raise TextError(f"{quoted(name)} has an address in line {first.line} too; keep one per host", row.line)


def _parse_ip(text: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(text)
    except ValueError:
        return None


def expand_range(word: str, hosts_max: int = _RANGE_MAX) -> Iterator[str]:
    """Expand a range such as 10.0.0.1-4; yield other words unchanged. Raises ConfigError for an invalid range."""
    match = next(filter(None, (pattern.fullmatch(word) for pattern in _RANGES)), None)
    if match is None:
        yield word
        return
    if (end_network := match.groupdict().get("end_network")) and end_network != match["network"]:
        raise ConfigError(f"{word!r}: the ends of a range may differ only in their last number; write several ranges")
    low, high = int(match["low"]), int(match["high"])
    if not low <= high < low + hosts_max:
        raise ConfigError(
            f"{word!r}: a range must go from the lower to the higher number, as in 10.0.0.1-4, "
            f"and have at most {_RANGE_MAX:,} hosts, counting all its combinations with other ranges in the name"
        )
    width = len(match["low"]) if match["low"].startswith("0") else 0  # keeps leading zeros
    for number in range(low, high + 1):
        # The word may contain further ranges, whose sizes multiply. So each number gets its share of `hosts_max`.
        yield from expand_range(f"{match['before']}{number:0{width}}{match['after']}", hosts_max // (high - low + 1))


def is_malformed_ip(host: str) -> bool:
    """Return whether this is a mistyped IPv4 address, like 10.0.1. No host name ends in a numeric label (RFC 3696)."""
    is_range = any(form.fullmatch(host) for form in _RANGES)
    if _parse_ip(host) or is_range or ":" in host:  # IPv6 addresses and ports are not judged here
        return False
    last_label = host.rpartition(".")[2]
    return re.fullmatch(r"[\d-]+", last_label) is not None


def has_inventory(text: str) -> bool:
    """Return whether the text is Raclette's own inventory of machines, in TOML, rather than a plain list."""
    return re.search(r"^\s*(?:(?:control|hosts)\s*=|\[\[hosts\]\])", text, re.MULTILINE) is not None


def _is_address(cell: str) -> bool:
    """Return whether a cell is an IP address, even a mistyped one, or a range; with or without user and port."""
    host = cell.rpartition("@")[2]
    # Remove the port from HOST:PORT, or the brackets and any port from [IPV6]:PORT.
    host = host.partition(":")[0] if host.count(":") == 1 else re.sub(r"^\[(.*)\](?::\d+)?$", r"\1", host)
    looks_like_address = re.fullmatch(r"\d+(?:\.\d+){3}", host) or any(form.fullmatch(cell) for form in _RANGES)
    return " " not in cell and bool(looks_like_address or _parse_ip(host))
