"""Parsing of Ansible inventories in INI format: each host's address, user and SSH port.

`host_lists` calls this module if the file given to `--hosts` looks like an inventory.
Host lines are shell words, not INI, so `configparser` reads only the sections of variables.
"""

import configparser
import re
import shlex
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

from raclette.primitives.spelling import bare, quoted
from raclette.primitives.tables import at_line, listing
from raclette.primitives.text import TextError

_SECTION = re.compile(r"\[([\w.-]+)(?::([a-z]+))?\]")
_COMMENT = re.compile(r"(?:^|\s)[#;].*")
# HOST:PORT. A colon inside brackets belongs to an IPv6 address or to a range such as `web[1:3]`.
_WITH_PORT = re.compile(r"(?:\[[0-9a-fA-F:.]+\]|(?:[^:\[]|\[[^\]]*\])+):(\d+)")
_USED_VARIABLES = ("ansible_host", "ansible_user", "ansible_port")


class InventoryHost(NamedTuple):
    """A host and the first line that names it. `user` and `ssh_port` may be empty."""

    line: int
    address: str
    user: str
    ssh_port: str


@dataclass
class _Host:
    line: int
    groups: set[str] = field(default_factory=set)
    variables: dict[str, str] = field(default_factory=dict)


def is_ansible(text: str) -> bool:
    """Return whether any line looks like Ansible's: `[section]`, or a host followed by `NAME=VALUE`."""
    lines = (bare(_COMMENT.sub("", line)) for line in text.split("\n"))
    return any(_SECTION.fullmatch(line) or re.match(r'[^\s,;"]+\s+\w+\s*=', line) for line in lines)


def parse_inventory(text: str, expand: Callable[[str], Iterable[str]]) -> tuple[list[InventoryHost], list[str]]:
    """Return the hosts of all groups, each once, and notes for the summary. Raises TextError.

    `expand` expands ranges. As in Ansible, a host's variables override its groups', and a group's its parents'.
    """
    hosts: dict[str, _Host] = {}
    parents: dict[str, set[str]] = defaultdict(set)
    variables: dict[str, dict[str, str]] = defaultdict(dict)
    group, kind = "ungrouped", "hosts"
    for number, raw_line in enumerate(text.split("\n"), 1):
        line = bare(_COMMENT.sub("", raw_line))
        with at_line(number):
            if section := _SECTION.fullmatch(line):
                group, kind = section[1], section[2] or "hosts"
                if kind not in ("hosts", "vars", "children"):
                    raise TextError(f"unknown section {quoted(line)}; accepted: [GROUP], :vars and :children")
            elif line and kind == "vars":
                variables[group] |= _parse_group_variable(line)
            elif line and kind == "children":
                parents[line].add(group)
            elif line:
                pattern, host_variables = _parse_host_line(bare(raw_line))
                for name in expand(pattern):
                    _add_to_group(hosts.setdefault(name, _Host(number)), name, group, host_variables)
    resolved, unread = [], set[str]()
    for name, host in hosts.items():
        with at_line(host.line):
            merged = _inherited_variables(host.groups, parents, variables) | host.variables
            if merged.get("ansible_connection") == "local" and len(hosts) > 1:
                raise TextError(f"{quoted(name)} is Ansible's own machine; list only the hosts that should run a node")
        unread |= merged.keys() - _USED_VARIABLES
        address, user, port = (merged.get(key, "") for key in _USED_VARIABLES)
        resolved.append(InventoryHost(host.line, address or name, user, port))
    groups = sorted({group for host in hosts.values() for group in host.groups})
    notes = [f"groups read, each host once: {listing(groups)}", "the folders group_vars and host_vars are not read"]
    return resolved, notes + [f"variables not read: {listing(sorted(unread))}"] * bool(unread)


def _current_name(name: str) -> str:
    """Return a variable's current name: `ansible_ssh_host` is an older name of `ansible_host`, and so on."""
    return re.sub(r"^ansible_ssh_(host|user|port)$", r"ansible_\1", name)


def _parse_group_variable(line: str) -> dict[str, str]:
    parser = configparser.ConfigParser(delimiters=("=",), interpolation=None)
    try:
        parser.read_string(f"[vars]\n{line}")
    except configparser.Error:
        raise TextError(f"{quoted(line)} does not set a variable; write NAME=VALUE") from None
    return {_current_name(name): value.strip("\"'") for name, value in parser["vars"].items()}


def _parse_host_line(line: str) -> tuple[str, dict[str, str]]:
    """Return a line's host or range, and its variables."""
    # Join `NAME = VALUE` into one word. A word that begins with ";" starts a comment.
    words = shlex.split(re.sub(r"\s*=\s*(?=[^\s=]+(?:\s|$))", "=", line), comments=True)
    name, *pairs = words[: next((index for index, word in enumerate(words) if word.startswith(";")), None)]
    if "=" in name or any("=" not in pair for pair in pairs):
        raise TextError(f"{quoted(line)} is not a valid host line; write one host, followed by NAME=VALUE pairs")
    if with_port := _WITH_PORT.fullmatch(name):  # the SSH port in Ansible, but the peer port in a plain host list
        advice = f"write ansible_port={with_port[1]} for SSH; for a peer port, use a plain list or a table of hosts"
        raise TextError(f"the port of {quoted(name)} is ambiguous; {advice}")
    return name, {_current_name(key): value for key, _, value in (pair.partition("=") for pair in pairs)}


def _add_to_group(host: _Host, name: str, group: str, variables: dict[str, str]) -> None:
    """Record a line that lists `host` in `group`. Raises TextError if it contradicts an earlier line."""
    for key in _USED_VARIABLES:
        if key in variables and host.variables.get(key, variables[key]) != variables[key]:
            raise TextError(f"{quoted(name)} has another {key} in an earlier line; keep only one of the two values")
    host.groups.add(group)
    host.variables |= variables


def _inherited_variables(
    groups: set[str], parents: dict[str, set[str]], variables: dict[str, dict[str, str]]
) -> dict[str, str]:
    """Merge the variables of groups and their ancestors in Ansible's order: by depth, priority and name."""
    depths = {"all": 0}

    def depth(group: str, descendants: tuple[str, ...]) -> int:
        """Add the group and its ancestors to `depths`. `descendants` is the path so far, which reveals a cycle."""
        if group in descendants or len(descendants) > 100:
            raise TextError(f"the group {quoted(group)} contains itself; remove the cycle in the :children sections")
        if group not in depths:
            depths[group] = 1 + max((depth(parent, (*descendants, group)) for parent in parents[group]), default=0)
        return depths[group]

    for group in sorted(groups):
        depth(group, ())
    order = sorted(depths, key=lambda name: (depths[name], int(variables[name].get("ansible_group_priority", 1)), name))
    return {key: value for group in order for key, value in variables[group].items()}
