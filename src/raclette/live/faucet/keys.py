"""Loading of the private key of the faucet, the operator's account that funds new users.

The key file holds 64 hex digits, or an encrypted keystore whose passphrase is in a second file. A file is refused if
its permissions expose it to other users (`system.files.unsafe_mode_reason`).
"""

import os
from pathlib import Path

from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.keys import SECRET_BYTES, AccountKey
from raclette.primitives.text import TextError, decode
from raclette.store.files import create_file
from raclette.system.files import unsafe_mode_reason

_OWNER_ONLY = 0o600
# Keystores of all wallets have under a kilobyte.
_FILE_BYTES_MAX = 64 * 1024


def load_account_key(path: Path, passphrase_file: Path | None = None) -> AccountKey:
    """Load the key in `path`. Raises ConfigError, which quotes nothing of the file."""
    # Imported here so that a node without a faucet does not load the keystore code.
    from raclette.primitives.key_import import read_key
    from raclette.primitives.keystore import WrongPassphrase

    def passphrase() -> str:
        if passphrase_file is None:
            raise ConfigError(f"{path} is a keystore: set faucet.passphrase_file to a file with its passphrase")
        return _read_private(passphrase_file).removesuffix("\n")

    text = _read_private(path)
    try:
        return read_key(text, passphrase)  # calls `passphrase` only for a keystore
    except TextError as error:
        # Add the key file's path, unless the error already names a file, such as the passphrase file.
        raise error if error.file else error.within(str(path)) from None
    except ConfigError:
        raise
    except WrongPassphrase:
        raise ConfigError(f"{path}: wrong passphrase in {passphrase_file}") from None
    except Misuse as error:  # the text is no valid key or keystore
        raise ConfigError(f"{path}: {error}") from None


def load_or_create_account_key(path: Path) -> AccountKey:
    """Load a key without a passphrase; create it if the file is missing. Raises ConfigError."""
    if not path.exists():
        key = AccountKey.from_entropy(os.urandom(2 * SECRET_BYTES))
        try:
            create_file(path, f"{key.secret.hex()}\n".encode(), _OWNER_ONLY)
        except OSError as error:
            raise ConfigError(f"{path}: cannot be made: {error.strerror}") from None
    return load_account_key(path)


def _read_private(path: Path) -> str:
    """Return a secret file's text. Raises ConfigError if it is unreadable or has unsafe permissions."""
    try:
        with path.open("rb") as file:
            permission_problem = unsafe_mode_reason(path, os.fstat(file.fileno()))
            data = file.read(_FILE_BYTES_MAX)
    except OSError as error:
        raise ConfigError(f"{path}: cannot be read: {error.strerror}") from None
    if permission_problem:
        raise ConfigError(f"{path}: {permission_problem}")
    try:
        return decode(data)
    except TextError as error:
        raise error.within(str(path)) from None
