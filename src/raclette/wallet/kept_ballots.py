"""Stores what `raclette election reveal` needs to open a sealed vote.

A *sealed vote* uses commit and reveal: the voter first publishes a salted hash of the vote, the *commitment*. The salt
is a hash of the voter's signature over the chain id, the election and a random seed. The wallet stores the seed in
`ballots/COMMITMENT`. Opening a vote therefore needs both that file and the key. The seed also gives new salts when a
chain starts again from the same genesis file, for example after a rehearsal.
"""

import re
import secrets
from collections.abc import Iterator
from pathlib import Path

from raclette.primitives.errors import ConfigError
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey
from raclette.primitives.signing import digest_of
from raclette.store.files import create_file, make_folder
from raclette.store.text_files import read_text

SEED_BYTES = 32
_DOMAIN = "raclette/poll-salt"


def new_seed() -> bytes:
    """Return random bytes for one vote."""
    return secrets.token_bytes(SEED_BYTES)


def make_salt(key: AccountKey, chain_id: int, election: bytes, seed: bytes) -> bytes:
    """Return a vote's 32-byte salt, derived from key and seed. An empty seed gives the salt of older versions."""
    parts = (election, seed) if seed else (election,)
    return keccak256(key.sign_compact(digest_of(_DOMAIN, chain_id, *parts)))


def keep_seed(folder: Path, commitment: bytes, seed: bytes) -> None:
    """Write the seed of a vote into the wallet's folder. It survives a power cut when this returns. Raises OSError."""
    path = _path(folder, commitment)
    make_folder(path.parent)
    create_file(path, seed.hex() + "\n")


def read_salts(folder: Path, key: AccountKey, chain_id: int, election: bytes, commitment: bytes) -> Iterator[bytes]:
    """Yield the salts that may open a commitment: that of the stored seed, then that of older versions.

    Raises OSError or ConfigError if the seed exists but cannot be read: the vote is not lost then.
    """
    path = _path(folder, commitment)
    if path.exists():
        text = read_text(path).strip()
        if not re.fullmatch(f"[0-9a-f]{{{2 * SEED_BYTES}}}", text):
            raise ConfigError(f"{path}: damaged; it must have {2 * SEED_BYTES} hex digits. Restore it from a backup")
        yield make_salt(key, chain_id, election, bytes.fromhex(text))
    yield make_salt(key, chain_id, election, b"")


def _path(folder: Path, commitment: bytes) -> Path:
    return folder / "ballots" / commitment.hex()
