"""The nodes that a machine already has, and the folder and ports that they leave to a new one.

Each `raclette up` without a folder starts another sample chain with the same id. A laptop follows one at a time, so
their nodes get separate folders but the same ports, at which commands look by default. The next chain that
the laptop joins gets these ports too, whether or not it is a sample chain.
"""

import os
import re
from contextlib import suppress
from pathlib import Path

from raclette.live.addresses import parse_host_port
from raclette.live.open_database import read_genesis
from raclette.live.transport.contract import ChainIdentity
from raclette.primitives.errors import ConfigError, RacletteError, StoreRefused
from raclette.store.database import open_existing
from raclette.store.files import visible
from raclette.store.text_files import read_toml
from raclette.system.locks import lock_holder, process_called
from raclette.wallet.chain_facts import SAMPLE_MARK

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
    usual = Path(f"chain-{chain.chain_id}")
    own = Path(f"{usual}-{chain.genesis_hash.hex()[:_FINGERPRINT_DIGITS]}")
    if not own.exists() and not _has_other_sample(usual, chain):
        return usual
    for folder in _default_folders(Path(), chain.chain_id):
        if (process := lock_holder(folder / DATA / "db")) and _has_other_sample(folder, chain):
            raise StoreRefused(
                f"the node in {folder} still runs on another sample chain, as {process_called(process)}; stop it with "
                "Ctrl-C and repeat this command, or name another folder with --folder to run both"
            )
    return own


def reserved_ports(wallet: Path, place: Path, successor: ChainIdentity | None) -> set[int]:
    """Return the ports of nodes that may be stopped now: those beside `place`, and those joined with this wallet.

    Other sample chains in default folders beside `place` leave their ports to a `successor`.
    """
    files, ports = set(visible(place.parent, f"*/{CONFIG}")), set()
    with suppress(OSError):
        files |= {Path(os.fsdecode(line), CONFIG) for line in (wallet / JOINED).read_bytes().splitlines()}
    if successor is not None:
        folders = _default_folders(place.parent)
        files -= {folder / CONFIG for folder in folders if _has_other_sample(folder, successor)}
    for file in files:
        with suppress(OSError, ValueError, ConfigError):
            if file.is_file():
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
        store, found = open_existing(folder / DATA / "db")
        store.close()
        return found.genesis_hash != chain.genesis_hash and read_genesis(folder / GENESIS).extra_data == SAMPLE_MARK
    except (RacletteError, OSError):
        return False
