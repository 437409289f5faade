"""Warnings for a process that had to use another port, because its usual port was taken.

The user needs to know, since a client that connects to the usual port reaches another program.
"""

import json
from collections.abc import Sequence
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from typing import NamedTuple

from raclette.deploy.links import LOOPBACK
from raclette.deploy.running_networks import running_networks

PROBE_TIMEOUT_S, PROBE_BYTES_MAX = 1, 1_024


class MovedPort(NamedTuple):
    """A listener, such as "RPC", that has the port `used` in place of the `wanted` one."""

    listener: str
    wanted: int
    used: int


def port_warnings(moves: Sequence[MovedPort], holder: str = "network") -> list[str]:
    """Return warnings such as "RPC port 8545 is taken by another Raclette network; using 20001".

    Moves of the same kind share a warning. `holder` is the noun after "another Raclette".
    """
    raclette_ports = {port for network in running_networks() for port in network.ports}
    groups: dict[tuple[str, bool], list[MovedPort]] = {}
    for move in moves:
        if move.wanted != move.used:
            is_raclette = move.wanted in raclette_ports or (move.listener == "RPC" and _serves_raclette(move.wanted))
            groups.setdefault((move.listener, is_raclette), []).append(move)
    return [_warning(group, is_raclette, holder) for (_, is_raclette), group in groups.items()]


def _warning(moves: Sequence[MovedPort], is_raclette: bool, holder: str) -> str:
    wanted, used = ", ".join(str(one.wanted) for one in moves), ", ".join(str(one.used) for one in moves)
    ports = f"port {wanted} is" if len(moves) == 1 else f"ports {wanted} are"
    by = f" by another Raclette {holder}" if is_raclette else ""
    return f"{moves[0].listener} {ports} taken{by}; using {used}"


def _serves_raclette(port: int) -> bool:
    """Return whether a node or development chain answers JSON-RPC at this port of loopback."""
    request = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "web3_clientVersion", "params": []})
    with suppress(OSError, HTTPException), closing(HTTPConnection(LOOPBACK, port, timeout=PROBE_TIMEOUT_S)) as probe:
        probe.request("POST", "/", request, {"content-type": "application/json"})
        return b"Raclette/" in probe.getresponse().read(PROBE_BYTES_MAX)
    return False
