"""Reset files: the changes of validators that a node's operator has ordered without a vote (TERM-41).

A *term* is the period of one validator set. It normally begins at a `Border`: a certified block with the `record` of
the new term, which has its number and validators. A *reset* is a border without a certificate, and replaces a quorum
that is lost for good. TERM-n are rules of spec/terms.md.

The files lie beside the database, so that they outlast it and commands can read them while the node runs.
"""

import json
from collections.abc import Collection
from pathlib import Path

from raclette.node.node import Node
from raclette.primitives.errors import GIVE_UP_DATABASE, ConfigError, DecodeError, Refused
from raclette.protocols.terms import Border
from raclette.store.contract import Batch, Table
from raclette.store.files import make_folder, write_file
from raclette.store.text_files import read_json

# The subfolder of the data folder that has the reset files, and the version of their format.
FOLDER, FORMAT = "resets", 1
EARLIER_FIRST = "apply the earlier reset first, with `raclette validators reset --file FILE --config node.toml`"


def write_reset(data_dir: Path, genesis_hash: bytes, reset: Border) -> Path:
    """Store a reset in a node's data folder and return the file. Raises OSError."""
    file = data_dir / FOLDER / f"term-{reset.record.number}.json"
    make_folder(file.parent)
    content = {"format": FORMAT, "genesis": "0x" + genesis_hash.hex(), "reset": "0x" + reset.encode().hex()}
    write_file(file, json.dumps(content, indent=1) + "\n")
    return file


def read_reset(file: Path, genesis_hash: bytes) -> Border:
    """Read a reset of the chain with this block 0. Raises ConfigError, OSError."""
    content = read_json(file)
    try:
        is_valid, file_genesis = content["format"] == FORMAT, content["genesis"]
        reset = Border.decode(bytes.fromhex(content["reset"].removeprefix("0x")))
    except DecodeError, LookupError, TypeError, ValueError, AttributeError:
        is_valid = False
    if not is_valid or not reset.is_reset:
        raise ConfigError(f"{file} is not a reset file; use {FOLDER}/term-N.json from `raclette validators reset`")
    if file_genesis != "0x" + genesis_hash.hex():
        raise ConfigError(
            f"{file} is a reset of another chain, whose block 0 is {file_genesis!s:.66}; ask an operator of your chain "
            "for the file that `raclette validators reset` wrote there"
        )
    return reset


def stored_resets(data_dir: Path, genesis_hash: bytes) -> dict[Path, Border]:
    """Return the resets in a node's data folder by file, oldest first. Raises as `read_reset`."""
    resets = {file: read_reset(file, genesis_hash) for file in (data_dir / FOLDER).glob("term-*.json")}
    return dict(sorted(resets.items(), key=lambda item: item[1].record.number))  # by term number


def withdraw_resets(node: Node, kept: Collection[Border]) -> None:
    """Delete the resets whose terms have not begun, except `kept`, from a node that has not started (TERM-43)."""
    # `terms` is None if the protocol cannot change validators. `forget_resets` drops the resets from memory, and
    # returns their keys in the database.
    if node.terms is not None and (keys := node.terms.engine.forget_resets(kept)):
        batch = Batch()
        for key in keys:
            batch.delete(Table.CONSENSUS, key)
        node.store.write(batch)


def follow_resets(node: Node, data_dir: Path, *, allows_gap: bool = False) -> list[Border]:
    """Give a node that has not started the resets of its data folder and no others, and return them.

    Raises ConfigError. `allows_gap` tolerates a reset whose predecessor is missing, so that the caller can add that.
    """
    resets = stored_resets(data_dir, node.chain.genesis.hash)
    withdraw_resets(node, resets.values())
    for file, reset in resets.items():
        try:
            node.reset_validators(0, reset)  # 0 is the time: the node has not started
        except Refused as refused:
            if refused.reason != "reset-skips":  # that reason means that an earlier reset is missing
                remedy = f"delete this file to keep this node's history; to follow the reset, {GIVE_UP_DATABASE}"
                raise ConfigError(f"{file}: {refused.detail}; {remedy}") from None
            if not allows_gap:
                raise ConfigError(f"{file}: {refused.detail}; {EARLIER_FIRST}") from None
    return list(resets.values())
