"""The node's private key file: an Ed25519 key as PKCS #8 in PEM (RFC 5958, RFC 8410).

It is created at the first start. The key is the node's identity and signs its votes; a lost one cannot be recovered. A
file that other users can read is refused (`system.files.unsafe_mode_reason` has the exact rule).
"""

import os
from pathlib import Path

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from raclette.primitives.errors import ConfigError
from raclette.primitives.text import decode
from raclette.store.files import create_file, make_folder
from raclette.system.files import unsafe_mode_reason

_OWNER_ONLY = 0o600
# A PEM with one Ed25519 key has 119 bytes.
_KEY_FILE_BYTES_MAX = 4_096


def load_or_create_key(path: Path) -> bytes:
    """Return the 32 secret bytes in `path`; create the key if the file is missing. Raises ConfigError."""
    try:
        return load_key(path)
    except FileNotFoundError:
        return create_key(path)


def create_key(path: Path) -> bytes:
    """Create a key in `path`, which must not exist; return its secret bytes. Raises ConfigError."""
    key = Ed25519PrivateKey.generate()
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    try:
        make_folder(path.parent)
        create_file(path, pem, _OWNER_ONLY)
    except OSError as error:
        raise ConfigError(f"key file {path}: cannot be made: {error.strerror}") from error
    return key.private_bytes_raw()


def load_key(path: Path) -> bytes:
    """Return the 32 secret bytes. Raises FileNotFoundError; ConfigError if readable by others or no Ed25519 key."""
    try:
        with path.open("rb") as file:
            mode_problem = unsafe_mode_reason(path, os.fstat(file.fileno()))
            pem = file.read(_KEY_FILE_BYTES_MAX)
    except FileNotFoundError:
        raise
    except OSError as error:
        raise ConfigError(f"key file {path}: cannot be read: {error.strerror}") from error
    if mode_problem:
        raise ConfigError(f"key file {path}: {mode_problem}")
    if b"ENCRYPTED" in pem:
        raise ConfigError(
            f"key file {path}: is encrypted, but a node cannot ask for a passphrase; write an unencrypted copy with "
            f"`openssl pkey -in {path} -out NEW`, give it mode 0600, and use that file"
        )
    try:
        # Re-encode as plain UTF-8, in case an editor has saved the file with a byte order mark.
        key = load_pem_private_key(decode(pem).encode(), password=None)
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise ConfigError(f"key file {path}: not a private key in PEM") from error
    if not isinstance(key, Ed25519PrivateKey):
        raise ConfigError(f"key file {path}: the key's type is {type(key).__name__}, but it must be Ed25519")
    return key.private_bytes_raw()
