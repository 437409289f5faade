"""Download of shared files: GET /files/HASH returns the file with that SHA-256."""

import asyncio
from collections.abc import AsyncGenerator
from pathlib import Path

from raclette.primitives.units import KIBIBYTE
from raclette.rpc.http.site import Page, PageRequest
from raclette.store.shared_folder import SharedFolder

# Bytes read and sent at a time: the event loop is busy with a piece for half a millisecond, and with smaller ones for
# twice as long in all.
PIECE_BYTES = 256 * KIBIBYTE
_PLAIN = "text/plain"
# A browser saves the file and never runs it: it comes from the address that answers JSON-RPC.
_SAVED = (b"content-disposition", b"attachment")


class Files:
    """Implements `raclette.rpc.http.site.Site` for one folder. There is no list of the files."""

    path = "/files"

    def __init__(self, folder: SharedFolder) -> None:
        self._folder = folder

    async def answer(self, visit: PageRequest) -> Page:
        """Stream the file, read in a thread."""
        if visit.method == "POST":
            return Page(b"method not allowed: files accept GET and HEAD\n", 405, _PLAIN)
        try:
            path = await asyncio.to_thread(self._folder.find, visit.path)
            size = path.stat().st_size if path is not None else 0
        except OSError:  # deleted meanwhile, or not for this user to read
            path = None
        if path is None:
            return Page(b"this node has no such file\n", 404, _PLAIN)
        length = (b"content-length", str(size).encode())
        pieces = _pieces(path, 0 if visit.method == "HEAD" else size)
        return Page(b"", kind="application/octet-stream", headers=(length, _SAVED), more=pieces)


async def _pieces(path: Path, size: int) -> AsyncGenerator[bytes, None]:
    if not size:
        return
    with await asyncio.to_thread(path.open, "rb") as file:
        while piece := await asyncio.to_thread(file.read, PIECE_BYTES):
            yield piece
