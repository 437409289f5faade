"""The files of `static`, served under a content security policy that allows nothing else.

`static/NAME.html` is served at `/NAME`, and `index.html` at `/`. The import map and `start.js` replace their
`<!--scripts-->`. `elections.html` also serves the routes below `/elections`. Their `data-languages` gets the names of
`texts/*.json`.

Pages name the other files below `/v/DIGEST`, in place of `/v/0`. The digest covers all files, so browsers keep them
without asking again. Each response names it in the header DIGEST_HEADER, from which open pages learn of an upgrade.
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

STATIC = Path(__file__).parent / "static"
DIGEST_HEADER = "raclette-pages"
# Folder in `static/vendor` by the name of its npm package.
PACKAGES = {
    "@noble/ciphers": "noble-ciphers-2.4.0",
    "@noble/curves": "noble-curves-2.4.0",
    "@noble/hashes": "noble-hashes-2.4.0",
    "@scure/base": "scure-base-2.4.0",
    "@scure/bip32": "scure-bip32-2.4.0",
    "@scure/bip39": "scure-bip39-2.4.0",
    "fflate": "fflate-0.8.4",
    "qr": "qr-0.7.2",
    "saxen": "saxen-11.2.0",
}
_IMPORTS = {
    name + end: f"/vendor/{folder}/{file}"
    for name, folder in PACKAGES.items()
    for end, file in (("", "index.js"), ("/", ""))
}
_IMPORT_MAP = json.dumps({"imports": _IMPORTS}).encode()
_LOADER = (STATIC / "start.js").read_text("utf-8").encode()
# Browsers accept only inline import maps, and a refused loader could not repeat itself. The policy names their hashes.
_SCRIPTS = b'<script type="importmap">%b</script>\n<script>%b</script>' % (_IMPORT_MAP, _LOADER)
_HASHES = " ".join(f"'sha256-{base64.b64encode(sha256(script)).decode()}'" for script in (_IMPORT_MAP, _LOADER))
POLICY = (
    f"default-src 'none'; script-src 'self' {_HASHES}; "
    "style-src 'self'; img-src 'self'; font-src 'self'; connect-src 'self'; worker-src 'self'; form-action 'none'; "
    "base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types worker"
)
_KINDS = {
    ".html": HTML,
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".json": "application/json",
    ".svg": "image/svg+xml",
    ".woff2": "font/woff2",
}
_ELECTION = re.compile(r"elections/[a-z0-9-]+(/vote|/trustee|/organiser)?")
# Some mail programs encode the `#` of a link.
_ENCODED_LINK = re.compile(r"elections/[a-z0-9-]+/(vote|trustee)#.*")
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
        self._pages: dict[tuple[str, bool, bool], Page] = {}
        files = [file for file in visible(STATIC, "**/*") if file.is_file()]
        self._files = {file.relative_to(STATIC).as_posix(): file.read_bytes() for file in files}
        self.digest = sha256(b"".join(self._files.values()))[:6].hex()
        self._files |= page_catalogues(self._files)
        languages = " ".join(file.stem for file in files if file.match("texts/*.json"))
        for name, body in self._files.items():
            if name.endswith(".html"):
                mapped = body.replace(b"<!--scripts-->", _SCRIPTS)
                mapped = mapped.replace(b'data-languages=""', f'data-languages="{languages}"'.encode())
                self._files[name] = mapped.replace(b'"/v/0/', f'"/v/{self.digest}/'.encode())

    async def answer(self, visit: PageRequest) -> Page:
        """Return the file at the request's path. A page of an earlier release gets today's files."""
        is_election = _ELECTION.fullmatch(visit.path) or _ENCODED_LINK.fullmatch(visit.path)
        digest, name = _VERSIONED.findall("elections" if is_election else visit.path)[0]
        if name.startswith("#/"):  # an encoded link of the wallet, which its script repairs
            name = ""
        if name not in self._files:
            name = f"{name}.html" if name else self._home
        if name not in self._files:
            return Page(b"not found: the wallet page is at /\n", 404, _TEXT)
        is_fixed = _is_release(name) or digest == self.digest
        key = name, is_fixed, visit.accepts_gzip
        if key not in self._pages:
            self._pages[key] = self._page(name, is_fixed=is_fixed, accepts_gzip=visit.accepts_gzip)
        return self._pages[key]

    def fixed_files(self) -> dict[str, bytes]:
        """Return the files that a proxy may serve by itself, by their paths. Texts also have a compressed `PATH.gz`."""
        files = {
            name if _is_release(name) else f"v/{self.digest}/{name}": body
            for name, body in self._files.items()
            if Path(name).suffix in _KINDS and not name.endswith(_WITH_POLICY)
        }
        packed = {
            f"{path}.gz": gzip.compress(body, mtime=0) for path, body in files.items() if not path.endswith(".woff2")
        }
        return files | packed

    def _page(self, name: str, *, is_fixed: bool, accepts_gzip: bool) -> Page:
        policy = POLICY if name.endswith(_WITH_POLICY) else "default-src 'none'"
        headers = [
            (b"content-security-policy", policy.encode()),
            (b"cache-control", b"max-age=31536000, immutable" if is_fixed else b"no-cache"),
            (b"referrer-policy", b"no-referrer"),
            (b"vary", b"accept-encoding"),
        ]
        body = self._files[name]
        if accepts_gzip and not name.endswith(".woff2"):
            body = gzip.compress(body, mtime=0)
            headers.append((b"content-encoding", b"gzip"))
        return Page(body, kind=_KINDS.get(Path(name).suffix, _TEXT), headers=tuple(headers))


def _is_release(name: str) -> bool:
    """Return whether a file belongs to a library, whose path has its version."""
    return name.startswith("vendor/") and name.count("/") > 1
