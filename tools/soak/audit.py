"""The audit: a comparison of what clients were told with what the nodes hold and have logged at the end."""

import json
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

# Log events that no honest network has. So are errors and bans.
FORBIDDEN = frozenset({"evidence", "engine-restarted"})


@dataclass
class Transfer:
    """A signed transfer of `value` wei. `acknowledged_by` names the node that returned its hash, if any did."""

    receiver: str
    value: int
    acknowledged_by: str = ""
    acknowledged_at: float = 0.0


@dataclass
class History:
    """The clients' transfers by hash, and by number the hashes of all blocks that a node has called final.

    `blocks` has each final block's `hash`, `parentHash` and `transactions`, for the audit of nodes that have pruned it.
    """

    transfers: dict[str, Transfer] = field(default_factory=dict)
    finals: dict[int, set[str]] = field(default_factory=dict)
    blocks: dict[int, Mapping[str, Any]] = field(default_factory=dict)


class Holdings(NamedTuple):
    """A node's final blocks from number `first`, as RPC shows them, and the receivers' balances after the last."""

    blocks: Sequence[Mapping[str, Any]]
    balances: Mapping[str, int]
    first: int = 0


def _ancestors(history: History, held: Holdings) -> list[Mapping[str, Any]] | None:
    """Return the recorded blocks below a node's first one; None unless their hashes lead up to it."""
    found = [held.blocks[0]]
    for number in reversed(range(held.first)):
        block = history.blocks.get(number)
        if block is None or block["hash"] != found[-1]["parentHash"]:
            return None
        found.append(block)
    return found[:0:-1]


def audit_chains(history: History, nodes: Mapping[str, Holdings]) -> Iterator[str]:
    """Yield each problem of these nodes, by name. All were read up to the same height."""
    transfers = history.transfers
    acknowledged = [name for name, transfer in transfers.items() if transfer.acknowledged_by]
    if not acknowledged:
        yield "no transfer was acknowledged"
    if len({held.blocks[-1]["hash"] for held in nodes.values()}) != 1:
        yield f"the nodes end in different blocks: { {node: held.blocks[-1]['hash'] for node, held in nodes.items()} }"
    for node, held in nodes.items():
        if (pruned := _ancestors(history, held)) is None:
            yield f"{node}: its first block {held.first} does not continue the blocks that were final"
            continue
        blocks, balances = [*pruned, *held.blocks], held.balances
        counts = Counter(name for block in blocks for name in block["transactions"])
        due = Counter[str]()
        for name in counts.keys() & transfers.keys():
            due[transfers[name].receiver] += transfers[name].value
        hashes = {number: {block["hash"]} for number, block in enumerate(blocks)}
        problems = {
            "lost transfers": [f"{one} of {transfers[one].acknowledged_by}" for one in acknowledged if not counts[one]],
            "doubled transfers": [name for name, count in counts.items() if count > 1],
            "changed final blocks": [number for number, seen in history.finals.items() if seen != hashes.get(number)],
            "wrong balances": [address for address, balance in balances.items() if balance != due[address]],
        }
        yield from (f"{node}: {what}: {len(found)}, first {found[0]}" for what, found in problems.items() if found)


def read_log(text: str) -> list[dict[str, Any]]:
    """Return the JSON lines of a log. A traceback between them is an error event."""
    events = []
    for line in text.splitlines():
        try:
            events.append(dict(json.loads(line)))
        except ValueError, TypeError:
            events.append({"event": line, "level": "error" if "Traceback" in line else "info"})
    return events


def audit_log(node: str, events: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield the first ban, accusation or error in a node's log, with their number."""
    bad = [
        one for one in events if one["event"] in FORBIDDEN or one["level"] in ("error", "critical") or one.get("ban_s")
    ]
    if bad:
        yield f"{node}: bans, accusations or errors in its log: {len(bad)}, first {bad[0]}"
