"""What a data folder remembers of its node, beside the key and the database that can be lost or replaced.

A small file that may be deleted: then nothing is remembered. One that cannot be read or written counts as none, for it
only serves to warn.
"""

from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import orjson

from raclette.store.files import write_file

FILE = "past.json"


class NodePast(NamedTuple):
    """Whose folder it is (and was, if that node's vote was lost), of which chain, and a height that was final."""

    node_id: bytes
    genesis_hash: bytes
    final: int = 0
    former_id: bytes = b""


def read_past(folder: Path, genesis_hash: bytes) -> NodePast | None:
    """What the folder remembers of this chain, if anything."""
    try:
        said = orjson.loads((folder / FILE).read_bytes())
        past = NodePast(
            bytes.fromhex(said["node_id"]),
            bytes.fromhex(said["genesis_hash"]),
            int(said["final"]),
            bytes.fromhex(said["former_id"]),
        )
    except (OSError, ValueError, TypeError, KeyError):
        return None
    return past if past.genesis_hash == genesis_hash else None


def write_past(folder: Path, past: NodePast) -> None:
    """Replace what was remembered, in one step."""
    said = {
        "node_id": past.node_id.hex(),
        "genesis_hash": past.genesis_hash.hex(),
        "final": past.final,
        "former_id": past.former_id.hex(),
    }
    with suppress(OSError):
        # A running node writes it every few seconds between two events, which must not wait for the disk.
        write_file(folder / FILE, orjson.dumps(said, option=orjson.OPT_INDENT_2), is_durable=False)
