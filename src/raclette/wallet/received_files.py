"""Writes a downloaded file to disk for `raclette file get`: verification, decryption and an atomic move.

The *record* (`SharedFile`) is the file's description on the chain. Its size and hash refer to the bytes as they are
served, which may be encrypted. An encrypted file has its name at the start of the plaintext.
"""

import os
from hashlib import sha256
from pathlib import Path

from raclette.primitives.errors import ConfigError, DecodeError
from raclette.primitives.shared_file import NAME_BYTES_MAX, PieceCipher, SharedFile, split_name
from raclette.primitives.text import STEERING
from raclette.store.files import check_replaceable, follow_link, move_file, private, temporary_in
from raclette.system.files import delete, is_special_name, sync_file
from raclette.wallet.download import NotFetched


class Destination:
    """Target of a download: the file or folder `out`, else the current folder.

    A symbolic link is followed only if it is `out` itself, since the file's untrusted author chooses the name within a
    folder. Raises ConfigError if the folder is missing, OSError if `out` is a pipe or device.
    """

    def __init__(self, out: Path | None, *, overwrites: bool) -> None:
        self._file = None if out is None or out.is_dir() else follow_link(out)
        self._overwrites = overwrites
        self.folder = (out or Path()) if self._file is None else self._file.parent
        if not self.folder.is_dir():
            raise ConfigError(f"there is no folder {self.folder}")

    def path_for(self, name: str) -> Path:
        """Return the target path. Raises ConfigError if it may not be overwritten, OSError if it is no regular file."""
        path = self._file or self.folder / name
        check_replaceable(path)
        if os.path.lexists(path) and not self._overwrites:
            raise _exists_error(path)
        return path

    def move(self, temporary: Path, path: Path) -> None:
        """Move the file into place. Raises ConfigError as `path_for`."""
        try:
            move_file(temporary, path, replaces=self._overwrites)
        except FileExistsError:
            raise _exists_error(path) from None


class Incoming:
    """A download in progress; as a context manager it deletes an unfinished file. `key` decrypts it."""

    def __init__(self, record: SharedFile, key: bytes | None, destination: Destination) -> None:
        self._record, self._destination = record, destination
        self._cipher = None if key is None else PieceCipher(key, decrypts=True)
        # For an encrypted file, the path is None until `_write_plaintext` has read the name.
        self._path = None if self._cipher else destination.path_for(safe_file_name(record.name, record))
        self._digest, self._size = sha256(), 0
        self._decryption_error: DecodeError | None = None
        self._temporary = temporary_in(destination.folder)
        # A decrypted file is accessible only to its owner.
        self._file = open(self._temporary, "xb", opener=private if key else None)  # noqa: SIM115

    def __enter__(self) -> Incoming:
        return self

    def __exit__(self, *_: object) -> None:
        self._file.close()
        delete(self._temporary)

    def write(self, data: bytes) -> None:
        """Process the next downloaded bytes. Raises NotFetched if there are too many, ConfigError as `Destination`."""
        self._size += len(data)
        if self._size > self._record.size:
            raise NotFetched(f"more than the {self._record.size:,} bytes that its record on the chain says")
        self._digest.update(data)
        if self._cipher is None:
            self._file.write(data)
        elif self._decryption_error is None:
            try:
                self._write_plaintext(self._cipher.feed(data))
            except DecodeError as error:  # `finish` checks the hash first, to tell damage from a wrong key
                self._decryption_error = error

    def finish(self) -> Path:
        """Check size and hash, move the file into place and return its path.

        Raises NotFetched on a mismatch, DecodeError if decryption fails, ConfigError as `Destination`.
        """
        record, digest = self._record, self._digest.hexdigest()
        if self._size != record.size:
            raise NotFetched(f"{self._size:,} bytes, but its record on the chain says {record.size:,}")
        if digest != record.sha256:
            raise NotFetched(f"changed or damaged: SHA-256 {digest}, but its record on the chain says {record.sha256}")
        if self._decryption_error is not None:
            raise self._decryption_error
        if self._cipher is not None:
            self._write_plaintext(self._cipher.finish())
        if self._path is None:
            raise DecodeError("bad-shared-file", "the encrypted file has no name")
        self._file.flush()
        sync_file(self._file.fileno())
        self._file.close()
        self._destination.move(self._temporary, self._path)
        return self._path

    def _write_plaintext(self, data: bytes) -> None:
        if data and self._path is None:
            name, data = split_name(data)
            self._path = self._destination.path_for(safe_file_name(name, self._record))
        self._file.write(data)


def safe_file_name(name: str, record: SharedFile) -> str:
    """Return the untrusted `name` if it is safe, else the file's hash.

    Unsafe names lead to another folder or a device, are hidden files (which programs read automatically) or
    look like options.
    """
    # STEERING matches control characters, and `is_special_name` the names of devices on Windows.
    is_ordinary = name and name[0] not in ".-~" and "/" not in name and "\\" not in name and not STEERING.search(name)
    is_short = len(name.encode()) <= NAME_BYTES_MAX  # replacing invalid UTF-8 can have made the name longer
    return name if is_ordinary and is_short and not is_special_name(name) else record.sha256


def _exists_error(path: Path) -> ConfigError:
    return ConfigError(f"{path} exists: name another file with -o, or overwrite it with --force")
