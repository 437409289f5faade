"""URL routing and error pages of the explorer."""

import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from urllib.parse import quote

from raclette.explorer.known_contracts import ArtifactIndex
from raclette.explorer.live import LiveUpdates
from raclette.explorer.pages import (
    accounts,
    blocks,
    consensus,
    contracts,
    elections,
    entries,
    exports,
    network,
    overview,
    pending,
    permissions,
    search,
    tokens,
    transactions,
    treasury,
)
from raclette.explorer.reader import NotFound, Reader, ReaderCaches
from raclette.explorer.rendering import FILES, PageContent, Renderer
from raclette.primitives.errors import Pruned
from raclette.rpc.errors import RpcError
from raclette.rpc.http.site import Page, PageRequest

log = logging.getLogger("raclette.explorer")

# A page handler; it takes the reader and the path segments after the first.
type PageHandler = Callable[..., Awaitable[PageContent]]
# Handlers by first path segment and number of further segments. `block`, `tx`, `address` and `token` are EIP-3091's.
_PAGES: dict[tuple[str, int], PageHandler] = {
    ("", 0): overview.show,
    ("blocks", 0): blocks.show_many,
    ("block", 1): blocks.show_one,
    ("txs", 0): transactions.show_many,
    ("tx", 1): transactions.show_one,
    ("pending", 0): pending.show,
    ("address", 1): accounts.show,
    ("tokens", 0): tokens.show_many,
    ("token", 1): accounts.show,
    ("contracts", 0): contracts.show_many,
    ("consensus", 0): consensus.show,
    ("elections", 0): elections.show_many,
    ("election", 1): elections.show_one,
    ("history.csv", 1): exports.history,
    ("tally.csv", 1): exports.tally,
    ("entries", 0): entries.show,
    ("network", 0): network.show,
    ("permissions", 0): permissions.show,
    ("treasury", 0): treasury.show,
    ("search", 0): search.show,
}
# First segments of earlier releases, which saved links contain.
_ALIASES = {"transaction": "tx", "account": "address", "waiting": "pending"}
# Static files are cached for a year: their URL changes with their content.
_CACHE_FOREVER = (b"cache-control", b"public, max-age=31536000, immutable")
_NO_CACHE = (b"cache-control", b"no-store")
_READ_ONLY = (b"allow", b"GET, HEAD")


class Router:
    """Request router for one chain's explorer."""

    def __init__(self, path: str, artifacts: ArtifactIndex, names: Mapping[bytes, str]) -> None:
        self._renderer = Renderer(path)
        self._renderer.compile()
        self._caches = ReaderCaches(artifacts, names)
        self._live = LiveUpdates(self._renderer, self._caches)

    async def answer(self, request: PageRequest) -> Page:
        """Return the requested page, or an error page if its handler raises."""
        first, *rest = request.path.split("/")
        # The only POST is the upload on the page of contracts.
        if request.method == "POST" and request.path != "contracts":
            return Page(b"method not allowed: this page accepts GET and HEAD\n", 405, "text/plain", (_READ_ONLY,))
        if first == "files" and len(rest) == 1:
            return _static_file(rest[0])
        if first == "live" and not rest:
            return self._live.page(request.context)
        # `static/presence.js` polls this path to learn whether the node still answers.
        if first == "presence" and not rest:
            return Page(b"the node answers\n", kind="text/plain", headers=(_NO_CACHE,))
        reader = Reader(request, self._caches)
        try:
            return await self._dispatch(reader, first, rest)
        except NotFound as missing:
            error_page = PageContent("wrong.html", "Not found", {"text": str(missing)}, status=404)
        except Pruned as error:
            text = f"This node has pruned {error.what}. A node that keeps older blocks can show this page."
            error_page = PageContent("wrong.html", "Pruned", {"text": text}, status=410)
        except RpcError as error:
            error_page = PageContent("wrong.html", "Not available", {"text": f"The node says: {error}."}, status=503)
        except Exception:
            log.exception("explorer: %s", request.path)
            error_page = PageContent(
                "wrong.html", "Something went wrong", {"text": "The node's log has the details."}, status=500
            )
        return Page(self._renderer.draw(error_page, reader), error_page.status, headers=(_NO_CACHE,))

    async def _dispatch(self, reader: Reader, first: str, rest: Sequence[str]) -> Page:
        """Run the page's handler, and turn its result into a download, a redirect or HTML."""
        handler = (
            contracts.handle_upload
            if reader.visit.method == "POST"
            else _PAGES.get((_ALIASES.get(first, first), len(rest)))
        )
        if handler is None:
            raise NotFound("There is no such page.")
        result = await handler(reader, *rest)
        if result.download is not None:
            name, content = result.download
            disposition = (b"content-disposition", f'attachment; filename="{quote(name)}"'.encode())
            return Page(content, kind="text/csv; charset=utf-8", headers=(_NO_CACHE, disposition))
        if result.moved is not None:
            location = (b"location", self._renderer.address(result.moved).encode())
            return Page(b"", 303, headers=(location,), visitor=result.visitor)
        return Page(self._renderer.draw(result, reader), result.status, headers=(_NO_CACHE,))


def _static_file(name: str) -> Page:
    file = FILES.get(name)
    if file is None:
        return Page(b"no such file\n", 404, "text/plain")
    return Page(file.content, kind=file.kind, headers=(_CACHE_FOREVER,))
