"""The lock of a folder that only one command may use at a time."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from raclette.primitives.errors import StoreRefused
from raclette.system.locks import lock, lockable_folder


@contextmanager
def folder_locked(folder: Path, refusal: str) -> Iterator[None]:
    """Hold the lock of an existing folder. Raises StoreRefused with the text `refusal` if it is taken; OSError."""
    with lockable_folder(folder) as fd:
        try:
            lock(fd)
        except BlockingIOError:
            raise StoreRefused(f"{folder}: {refusal}") from None
        yield
