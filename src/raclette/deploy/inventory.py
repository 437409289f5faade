"""Reads the inventory: the TOML file that lists the machines on which nodes are started over SSH.

    control = "10.0.0.1"
    hosts = ["ann@10.0.0.2", { ssh = "ann@big.example:2222", slots = 4 }]

The file is written by hand and passed as `--hosts`, so it accepts the notations of SSH and shells, and `read_inventory`
rewords pydantic's errors as advice. The module `remote_hosts` starts the nodes where `place_nodes` puts them.
"""

import re
from collections.abc import Sequence
from ipaddress import IPv6Address
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ConfigDict, Field, ValidationError, field_validator, model_validator

from raclette.deploy.host_lists import has_inventory, is_malformed_ip
from raclette.live.addresses import host_and_port, parse_host_port
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.text import TextError
from raclette.protocols.parameters import accepts
from raclette.store.text_files import read_text, read_toml
from raclette.system.shell import quote

# Each node gets consecutive ports for its peers, RPC and metrics.
PORTS_PER_NODE = 3
# `user@host:port`, as ssh's own ssh:// has it; an IPv6 address needs brackets if a port follows. Neither user nor host
# may begin with "-", which ssh would read as an option. The group "user" includes the "@". The alternatives of "host"
# are an address in brackets, a name or IPv4 address, and a bare IPv6 address.
_SSH = re.compile(
    r"(?:ssh://)?(?P<user>[^-@\s][^@\s]*@)?"
    r"(?P<host>\[[^\]\s]+\]|[^-\s:@/\[\]][^\s:@/\[\]]*|[0-9a-fA-F]*:[0-9a-fA-F:.]*:[^\s@/]*)"
    r"(?::(?P<port>\d+))?/?"
)
# A leading $HOME or ${HOME}, the only variable that a remote path may contain.
_HOME = re.compile(r"^\$(?:HOME|\{HOME\})(?=/|$)")


def _ssh_host_name(values: dict[str, Any]) -> str:
    """Return the default of `Host.address`, given the fields that pydantic has validated so far."""
    found = _SSH.fullmatch(values.get("ssh", ""))
    return found["host"] if found else ""


class Host(BaseModel):
    """One machine that runs nodes. A plain string in the file stands for a table with only `ssh`."""

    model_config = ConfigDict(extra="forbid", frozen=True, str_strip_whitespace=True)
    ssh: str  # [user@]host[:port]; must precede `address`, whose default is its host
    # Where the other machines reach this one.
    address: str = Field(default_factory=_ssh_host_name, validate_default=True)
    raclette: str = "raclette"  # the program on that machine: a path, or a name in its PATH
    folder: str = "/tmp/raclette-testbed"  # on that machine; each node gets a subfolder
    first_port: int = Field(default=17_100, ge=1_024, le=60_000)  # of its first node; the other nodes' ports follow
    slots: int = Field(default=1, ge=1, le=1_000)  # the most nodes that it may run

    @model_validator(mode="before")
    @classmethod
    def _accept_bare_string(cls, given: Any) -> Any:
        return {"ssh": given} if isinstance(given, str) else given

    @field_validator("ssh")
    @classmethod
    def _check_ssh(cls, text: str) -> str:
        if not _SSH.fullmatch(text):
            raise ValueError("accepted: user@host or user@host:port; options of ssh go into ~/.ssh/config")
        return text

    @field_validator("address")
    @classmethod
    def _check_address(cls, text: str) -> str:
        return _plain_host(text)

    @field_validator("raclette", "folder")
    @classmethod
    def _check_path(cls, text: str) -> str:
        text = _HOME.sub("~", text)
        # Refuse other variables and "~user": `remote_path` quotes them, so the remote shell would not expand them.
        if not text or "$" in text or (text.startswith("~") and text[1:2] not in ("", "/")):
            raise ValueError("accepted: an absolute path, or one from the home directory, such as ~/raclette")
        return text

    @property
    def ssh_words(self) -> tuple[str, ...]:
        """The arguments for `ssh` that select this host."""
        port = ("-p", self._ssh_parts["port"]) if self._ssh_parts["port"] else ()
        return (*port, (self._ssh_parts["user"] or "") + self._ssh_parts["host"].strip("[]"))

    @property
    def _ssh_parts(self) -> re.Match[str]:
        found = _SSH.fullmatch(self.ssh)
        if found is None:
            raise ConfigError(
                f"{self.ssh}: no host for ssh is found in this value; write HOST, USER@HOST or USER@HOST:PORT"
            )
        return found


class Inventory(BaseModel):
    """The contents of an inventory file."""

    model_config = ConfigDict(extra="forbid", frozen=True, str_strip_whitespace=True)
    control: str  # the address at which the hosts reach this machine, which starts the nodes
    hosts: tuple[Host, ...] = Field(min_length=1)

    @field_validator("hosts", mode="before")
    @classmethod
    def _accept_single_host(cls, given: Any) -> Any:
        return [given] if isinstance(given, (dict, str)) else given

    @field_validator("control")
    @classmethod
    def _check_address(cls, text: str) -> str:
        return _plain_host(text)


def _plain_host(text: str) -> str:
    """Validate a host and strip IPv6 brackets. Raises ValueError."""
    plain = text.strip("[]")
    try:
        if is_malformed_ip(plain):  # such as 10.0.1, which could pass for a host name
            raise ValueError
        if ":" in plain:
            IPv6Address(plain)  # raises for any other use of a colon, such as host:port
        parse_host_port(host_and_port(plain, 0))  # only checks the syntax; the port is a dummy
    except ConfigError, ValueError:
        raise ValueError("accepted: a host name or IP address, without a port") from None
    return plain


def read_inventory(path: Path) -> Inventory:
    """Read an inventory. Raises ConfigError with a line for each mistake, naming file and key."""
    try:
        return Inventory.model_validate(read_toml(path))
    except OSError as error:
        raise ConfigError(f"--hosts {path}: {error.strerror}") from None
    except TextError as error:  # not valid text or TOML
        if not has_inventory(read_text(path)):  # neither key occurs, so take it for a list of host names
            raise ConfigError(
                f"--hosts {path}: a plain list is not enough here; write a TOML file with `control` and `hosts`"
            ) from None
        raise ConfigError(f"--hosts {error}") from None
    except ValidationError as error:
        mistakes = [f"--hosts {path}: {_explain(one)}" for one in error.errors() if not _is_secondary(one)]
        raise ConfigError("\n".join(mistakes)) from None


# What each required key holds, for the error that reports it as missing.
_REQUIRED_KEYS = {
    "control": "the address under which the hosts reach this machine",
    "hosts": "a table [[hosts]] for each machine",
    "ssh": "user@host, as ssh takes it",
}


def _is_secondary(detail: Any) -> bool:
    """Return whether this error only results from another one, such as no address because `ssh` is invalid."""
    # pydantic counts only valid entries, so it also calls a non-empty `hosts` too short if all are invalid.
    all_hosts_invalid = detail["type"] == "too_short" and bool(detail["input"])
    return all_hosts_invalid or detail["type"] == "default_factory_not_called"


def _explain(detail: Any) -> str:
    """Describe one entry of `ValidationError.errors()` for the user, with the keys or values that are accepted."""
    where, key = ".".join(map(str, detail["loc"])), str(detail["loc"][-1])  # such as "hosts.0.ssh" and "ssh"
    if detail["type"] == "missing":
        return f"{where}: missing; add {_REQUIRED_KEYS[key]}"
    if detail["type"] == "extra_forbidden":
        known = list((Inventory if len(detail["loc"]) == 1 else Host).model_fields)
        return f"{where}: unknown key; {did_you_mean(key, known)}accepted: {', '.join(known)}"
    return f"{where}: {detail['input']!r} cannot be used; {accepts(detail)}"


def place_nodes(hosts: Sequence[Host], nodes: int) -> list[tuple[Host, int]]:
    """Return (host, first port) for each node, going round the hosts that have a free slot. Raises ConfigError.

    With 2 slots on A and 1 on B, three nodes get (A, 17100), (B, 17100) and (A, 17103).
    """
    total_slots = sum(host.slots for host in hosts)
    if total_slots < nodes:
        raise ConfigError(
            f"hosts: {total_slots} slots for {nodes} nodes are too few; add hosts, or raise `slots`, the number of "
            "nodes that a host may run"
        )
    placements: list[tuple[Host, int]] = []
    slot = 0
    while len(placements) < nodes:
        free = [host for host in hosts if slot < host.slots]
        placements += [(host, host.first_port + PORTS_PER_NODE * slot) for host in free][: nodes - len(placements)]
        slot += 1
    # Two entries may name the same machine, with overlapping ports.
    taken = [(host.address, port + offset) for host, port in placements for offset in range(PORTS_PER_NODE)]
    if duplicate := next((endpoint for endpoint in taken if taken.count(endpoint) > 1), None):
        raise ConfigError(
            f"hosts: two nodes would listen on {host_and_port(*duplicate)}; give one host another first_port"
        )
    return placements


def remote_path(path: str) -> str:
    """Quote a path for a remote shell; "~/x" and "x" are relative to the home directory."""
    return quote(path) if path.startswith("/") else '"$HOME"/' + quote(path.removeprefix("~").lstrip("/"))


def remote_program(name: str) -> str:
    """Quote a program like `remote_path`; a bare name is looked up in PATH."""
    return remote_path(name) if "/" in name else quote(name)
