"""The explorer's entry point for the RPC server."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path

from raclette.rpc.http.site import Page, PageRequest

log = logging.getLogger("raclette.explorer")

type RequestHandler = Callable[[PageRequest], Awaitable[Page]]


class Explorer:
    """Implementation of `raclette.rpc.http.site.Site` that loads the explorer on the first request, to save memory."""

    def __init__(
        self,
        path: str = "/explorer",
        *,
        contracts: Sequence[Path] = (),
        keep_in: Path | None = None,
        names: Mapping[bytes, str] | None = None,
    ) -> None:
        """Configure the explorer without loading it.

        `contracts` are folders of compiler artifacts, and verified uploads are saved in `keep_in`. `names` are account
        names by address; other accounts get their names from the chain's directory.
        """
        self.path = path
        self._names = names or {}
        self._folders, self._keep_in = contracts, keep_in
        self._handler: RequestHandler | None = None
        self._loading: asyncio.Future[RequestHandler] | None = None

    async def answer(self, visit: PageRequest) -> Page:
        """Return a page. The first request waits while a worker thread loads the explorer."""
        if self._handler is None:
            if self._loading is None:
                self._loading = asyncio.ensure_future(visit.context.lookup.run_in_helper(self._load))
            try:
                # Concurrent requests share the loading, so one that is cancelled must not cancel it.
                self._handler = await asyncio.shield(self._loading)
            except OSError:  # such as too many open files: the next visitor tries again
                self._loading = None
                text = b"the explorer cannot be loaded now; the node's log has the details\n"
                log.exception("explorer: loading")
                return Page(text, 503, "text/plain")
        return await self._handler(visit)

    def _load(self) -> RequestHandler:
        from raclette.explorer.known_contracts import ArtifactIndex
        from raclette.explorer.routes import Router

        return Router(self.path, ArtifactIndex(self._folders, self._keep_in), self._names).answer
