"""Chooses the folder and ports for `raclette join`, avoiding those of the nodes that this machine already has.

A *sample chain* is a test chain of `raclette up`. Each run without a folder starts a new one, with the same chain id
but another *fingerprint* (the hash of block 0). A user follows only one of them at a time. So the next chain that the
user joins gets a separate folder, but reuses the sample chain's ports, where commands look for a node by default.
"""

import os
import re
from contextlib import suppress
from pathlib import Path

from raclette.chain.presets import SAMPLE_MARK
from raclette.live.addresses import parse_host_port
from raclette.live.open_database import read_genesis
from raclette.live.transport.contract import ChainIdentity
from raclette.primitives.errors import ConfigError, RacletteError, StoreRefused
from raclette.store.database import open_existing
from raclette.store.files import visible
from raclette.store.text_files import read_toml
from raclette.system.locks import lock_holder, process_called

GENESIS, CONFIG, DATA = "genesis.json", "node.toml", "data"
# In the wallet's folder: the folders that `join` has made, one a line. It only serves to choose unused ports.
JOINED = "joined"
# Digits of the fingerprint in a folder's name.
_FINGERPRINT_DIGITS = 8
_DEFAULT_FOLDER = re.compile(rf"chain-(?P<id>[0-9]+)(-[0-9a-f]{{{_FINGERPRINT_DIGITS}}})?")


def default_folder(chain: ChainIdentity) -> Path:
    """Return `chain-ID`, with the start of the fingerprint if another sample chain has that folder.

    Raises StoreRefused if the node of such a chain still runs, since commands would reach it instead.
    """
    plain = Path(f"chain-{chain.chain_id}")
    with_fingerprint = Path(f"{plain}-{chain.genesis_hash.hex()[:_FINGERPRINT_DIGITS]}")
    # A chain that already has a folder with its fingerprint keeps that folder.
    if not with_fingerprint.exists() and not _has_other_sample(plain, chain):
        return plain
    for folder in _default_folders(Path(), chain.chain_id):
        if (process := lock_holder(folder / DATA / "db")) and _has_other_sample(folder, chain):
            raise StoreRefused(
                f"the node in {folder} still runs on another sample chain, as {process_called(process)}; stop it with "
                "Ctrl-C and repeat this command, or name another folder with --folder to run both"
            )
    return with_fingerprint


def reserved_ports(wallet: Path, new_folder: Path, successor: ChainIdentity | None) -> set[int]:
    """Return the ports that other nodes have configured, even if these nodes are stopped now.

    This covers the nodes beside `new_folder`, and all that were joined with this wallet. `successor`, if given, is the
    chain being joined. It may reuse the ports of other sample chains in default folders beside `new_folder`.
    """
    files, ports = set(visible(new_folder.parent, f"*/{CONFIG}")), set()
    with suppress(OSError):
        files |= {Path(os.fsdecode(line), CONFIG) for line in (wallet / JOINED).read_bytes().splitlines()}
    if successor is not None:
        folders = _default_folders(new_folder.parent)
        files -= {folder / CONFIG for folder in folders if _has_other_sample(folder, successor)}
    for file in files:
        with suppress(OSError, ValueError, ConfigError):
            if file.is_file():
                # Collect the port of `listen = "HOST:PORT"` from every section of the file.
                tables = [table for table in read_toml(file).values() if isinstance(table, dict)]
                ports |= {parse_host_port(str(table["listen"]))[1] for table in tables if table.get("listen")}
    return ports


def _default_folders(parent: Path, chain_id: int | None = None) -> list[Path]:
    """Return the folders that `default_folder` may have chosen for chains with this id, or with any."""
    matches = (_DEFAULT_FOLDER.fullmatch(folder.name) for folder in visible(parent, "chain-*"))
    return [parent / match[0] for match in matches if match and chain_id in (None, int(match["id"]))]


def _has_other_sample(folder: Path, chain: ChainIdentity) -> bool:
    """Return whether `join` has made this folder for a sample chain other than `chain`; False if it is unreadable."""
    try:
        store, identity = open_existing(folder / DATA / "db")
        store.close()
        return identity.genesis_hash != chain.genesis_hash and read_genesis(folder / GENESIS).extra_data == SAMPLE_MARK
    except RacletteError, OSError:
        return False
