"""Download of shared files: GET /files/HASH returns the file with that SHA-256."""

import asyncio
from collections.abc import AsyncGenerator
from pathlib import Path

from raclette.primitives.units import KIBIBYTE
from raclette.rpc.http.site import Page, PageRequest
from raclette.store.shared_folder import SharedFolder

# Bytes read and sent at a time. One piece occupies the event loop for half a millisecond; smaller pieces would double
# the total time.
PIECE_BYTES = 256 * KIBIBYTE
_PLAIN = "text/plain"
# Make browsers save the file instead of showing it. A script in it would have the same origin as JSON-RPC.
_AS_ATTACHMENT = (b"content-disposition", b"attachment")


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
        return Page(b"", kind="application/octet-stream", headers=(length, _AS_ATTACHMENT), more=pieces)


async def _pieces(path: Path, size: int) -> AsyncGenerator[bytes]:
    if not size:
        return
    with await asyncio.to_thread(path.open, "rb") as file:
        while piece := await asyncio.to_thread(file.read, PIECE_BYTES):
            yield piece
