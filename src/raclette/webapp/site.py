"""Serves the wallet and election pages from `static`, under a content security policy that allows no other source.

`static/NAME.html` is served at `/NAME`, and the home page at `/`. `elections.html`, with its scripts in `static/booth`,
also serves the routes below `/elections`. These placeholders in the HTML files are filled in:

- `<!--scripts-->`: the import map, and the loader `start.js`, which loads the page's modules.
- `<!--preloads-->`: preload links for the modules and fonts that the route needs.
- `data-languages=""`: the codes of the translations in `texts/*.json`.
- `/v/0/` in URLs: `/v/DIGEST/`. The digest covers all files, so browsers may cache these URLs forever.

Each response has the digest in the header DIGEST_HEADER, from which open pages learn of an upgrade.
"""

import base64
import gzip
import json
import re
from pathlib import Path

from raclette.primitives.hashing import sha256
from raclette.rpc.http.site import HTML, Page, PageRequest
from raclette.store.files import visible
from raclette.webapp.catalogues import page_catalogues
from raclette.webapp.imports import IMPORT_MAP, fonts_of, modules_of

STATIC = Path(__file__).parent / "static"
DIGEST_HEADER = "raclette-pages"
_IMPORT_MAP = json.dumps({"imports": IMPORT_MAP}).encode()
# The loader is sent again on every visit, so its whole-line comments are removed.
_COMMENTS = re.compile(r"^ *(//.*|/\*([^*]|\*(?!/))*\*/)\n", re.MULTILINE)
_LOADER = _COMMENTS.sub("", (STATIC / "start.js").read_text("utf-8")).encode()
# Both scripts are inline: browsers accept only inline import maps, and the loader must run even when a busy server
# refuses other files, since it does the retrying. The policy allows the two by their hashes.
_SCRIPTS = b'<script type="importmap">%b</script>\n<script>%b</script>' % (_IMPORT_MAP, _LOADER)
_HASHES = " ".join(f"'sha256-{base64.b64encode(sha256(script)).decode()}'" for script in (_IMPORT_MAP, _LOADER))
POLICY = (
    f"default-src 'none'; script-src 'self' {_HASHES}; "
    "style-src 'self'; img-src 'self'; font-src 'self'; connect-src 'self'; worker-src 'self'; form-action 'none'; "
    "base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types worker"
)
_CONTENT_TYPES = {
    ".html": HTML,
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".json": "application/json",
    ".svg": "image/svg+xml",
    ".woff2": "font/woff2",
}
# The entry module of each HTML file.
_MAINS = {"index.html": "wallet/main.js", "elections.html": "booth/main.js"}
# Role in an election's route -> its *view*, the module that `booth/main.js` imports for that role.
_VIEWS = {"vote": "voter", "trustee": "trustee", "organiser": "organiser", None: "public"}
_ELECTION = re.compile(r"elections/[a-z0-9-]+(?:/(vote|trustee|organiser))?")
# Some mail programs encode the `#` of a link.
_ENCODED_LINK = re.compile(r"elections/[a-z0-9-]+/(vote|trustee)#.*")
# Splits a path into the digest (empty if there is none) and the file's name.
_VERSIONED = re.compile(r"(?:v/([0-9a-f]+)/)?(.*)", re.DOTALL)
# Only documents and workers take their policy from their own response. The others get a short, stricter one.
_WITH_POLICY = (".html", "-worker.js")
_TEXT = "text/plain; charset=utf-8"


class StaticSite:
    """Implementation of `raclette.rpc.http.site.Site` for the root path. It reads all files (1 MiB) at its creation."""

    path = ""

    def __init__(self, home: str = "index") -> None:
        """Serve the page `home` at `/`."""
        self._home = f"{home}.html"
        # Cached responses by (file name, view, is immutable, accepts gzip).
        self._pages: dict[tuple[str, str, bool, bool], Page] = {}
        files = [file for file in visible(STATIC, "**/*") if file.is_file()]  # sorted, without dotfiles
        self._files = {file.relative_to(STATIC).as_posix(): file.read_bytes() for file in files}
        self.digest = sha256(b"".join(self._files.values()))[:6].hex()
        self._files |= page_catalogues(self._files)  # adds each page's subset of the translations
        languages = " ".join(file.stem for file in files if file.match("texts/*.json"))
        for name, body in self._files.items():
            if name.endswith(".html"):
                mapped = body.replace(b"<!--scripts-->", _SCRIPTS)
                mapped = mapped.replace(b'data-languages=""', f'data-languages="{languages}"'.encode())
                self._files[name] = mapped.replace(b'"/v/0/', f'"/v/{self.digest}/'.encode())

    async def answer(self, visit: PageRequest) -> Page:
        """Return the file at the request's path. A path with an outdated digest gets the current file."""
        election = _ELECTION.fullmatch(visit.path) or _ENCODED_LINK.fullmatch(visit.path)
        digest, name = _VERSIONED.findall("elections" if election else visit.path)[0]
        if name.startswith("#/"):  # a wallet link whose `#` was encoded; the home page's script repairs it
            name = ""
        if name not in self._files:
            name = f"{name}.html" if name else self._home
        if name not in self._files:
            return Page(b"not found: the wallet page is at /\n", 404, _TEXT)
        is_immutable = _is_vendored(name) or digest == self.digest
        view = _VIEWS[election[1]] if election else ""  # group 1 is the role
        key = name, view, is_immutable, visit.accepts_gzip
        if key not in self._pages:
            self._pages[key] = self._build_response(
                name, view, is_immutable=is_immutable, accepts_gzip=visit.accepts_gzip
            )
        return self._pages[key]

    def fixed_files(self) -> dict[str, bytes]:
        """Return the immutable files by URL path, for a proxy. All but fonts also have a compressed `PATH.gz`."""
        files = {
            self._url_path(name): body
            for name, body in self._files.items()
            if Path(name).suffix in _CONTENT_TYPES and not name.endswith(_WITH_POLICY)
        }
        compressed = {
            f"{path}.gz": gzip.compress(body, mtime=0) for path, body in files.items() if not path.endswith(".woff2")
        }
        return files | compressed

    def _url_path(self, name: str) -> str:
        return name if _is_vendored(name) else f"v/{self.digest}/{name}"

    def _document(self, name: str, view: str) -> bytes:
        """Return a document with its preloads. `view` is empty unless the route names an election."""
        entries = [_MAINS[name], f"booth/{view}.js"] if view else [_MAINS[name]]
        modules = modules_of(entries, self._files)
        fonts = fonts_of(self._files["style.css"])
        links = [f'<link rel="modulepreload" href="/{self._url_path(module)}">' for module in modules]
        links += [f'<link rel="preload" href="/{font}" as="font" crossorigin>' for font in fonts]
        body = self._files[name].replace(b"<!--preloads-->", "\n".join(links).encode())
        # Voters get a smaller translation catalogue (see `catalogues`).
        return body.replace(b'data-texts="booth"', b'data-texts="voter"') if view == "voter" else body

    def _build_response(self, name: str, view: str, *, is_immutable: bool, accepts_gzip: bool) -> Page:
        policy = POLICY if name.endswith(_WITH_POLICY) else "default-src 'none'"
        headers = [
            (b"content-security-policy", policy.encode()),
            (b"cache-control", b"max-age=31536000, immutable" if is_immutable else b"no-cache"),
            (b"referrer-policy", b"no-referrer"),
            (b"vary", b"accept-encoding"),
        ]
        body = self._document(name, view) if name in _MAINS else self._files[name]
        if accepts_gzip and not name.endswith(".woff2"):
            body = gzip.compress(body, mtime=0)
            headers.append((b"content-encoding", b"gzip"))
        return Page(body, kind=_CONTENT_TYPES.get(Path(name).suffix, _TEXT), headers=tuple(headers))


def _is_vendored(name: str) -> bool:
    """Return whether the file belongs to a third-party library, whose folder name has its version already."""
    return name.startswith("vendor/") and name.count("/") > 1
