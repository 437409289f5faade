"""The block of a server's pages in a Caddyfile, and its renewal. It works with Caddy 2.6 and later.

Calls and documents go straight to the node, whose queue is fair between addresses. Caddy serves the fixed files from
an export. Only those that it lacks wait in Caddy's own queue, where a slow client would hold up the others.
"""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from raclette.primitives.errors import ConfigError

USUAL_SITES = Path("/etc/caddy/Caddyfile")
_INDENT = "    "
# Idle connections end before the node's own timeout, since a request that crosses the node's close is lost.
_PROXY = """\
reverse_proxy {listen} {{
    transport http {{
        keepalive 90s
        keepalive_idle_conns_per_host {idle}
    }}
}}
"""
# Workers are left to the node: their content security policy changes with the release.
# `defer` keeps the headers off an error, such as the 404 of a Caddy without free files, which browsers would cache.
_FILES = """\
encode gzip {{
    minimum_length 4096
}}
@raclette_files {{
    method GET HEAD
    path_regexp ^/(v|vendor)/[^/]+/
    not path *-worker.js
}}
route @raclette_files {{
    root * "{export}"
    @exported file
    route @exported {{
        header {{
            defer
            Cache-Control "max-age=31536000, immutable"
            Content-Security-Policy "default-src 'none'"
            Referrer-Policy no-referrer
            X-Content-Type-Options nosniff
        }}
        file_server {{
            precompressed gzip
        }}
    }}
    reverse_proxy {listen} {{
        transport http {{
            keepalive 90s
            keepalive_idle_conns_per_host 256
            max_conns_per_host 256
        }}
    }}
}}
"""


class _Entry(NamedTuple):
    """A site or a directive: its lines `start` to `end` (exclusive), and its words without comments."""

    start: int
    end: int
    words: tuple[str, ...]

    @property
    def name(self) -> tuple[str, ...]:
        """A directive's name, with its matcher if it has one."""
        return self.words[0], *(word for word in self.words[1:2] if word.startswith(("@", "/")))


def export_folder(sites: Path, host: str) -> Path:
    """Return where Caddy finds the fixed files: beside its configuration, which it can read, unlike a home folder."""
    return sites.absolute().with_name(f"raclette-{host}")


def new_site(host: str, listen: str) -> str:
    """Return the block for the pages of a node at `listen`."""
    lines = _directives(listen, export_folder(USUAL_SITES, host))
    return f"\n{host} {{\n{''.join(_INDENT + line for line in lines)}}}\n"


def has_site(text: str, host: str) -> bool:
    """Return whether a Caddyfile has a block for this host."""
    return _find_site(text.splitlines(keepends=True), host) is not None


def renewed(text: str, host: str, export: Path) -> str:
    """Return a Caddyfile whose block for `host` has today's directives. Raises ConfigError.

    It adds the missing ones, and replaces those that a release wrote. All other lines stay as they are.
    """
    lines = text.splitlines(keepends=True)
    if (site := _find_site(lines, host)) is None:
        raise ConfigError(f"it has no block for {host}")
    body = lines[site.start + 1 : site.end - 1]
    present = {one.name: one for one in _entries(body)}
    proxy = present.get(("reverse_proxy",))
    listen = "".join(proxy.words[1:2]) if proxy else ""
    written = _written_by_releases(listen, export_folder(USUAL_SITES, host)) | _written_by_releases(listen, export)
    if proxy is None or proxy.words not in written or any("#" in line for line in body[proxy.start : proxy.end]):
        if "@raclette_files" in site.words:  # the operator has merged them
            return text
        raise ConfigError(f"the block of {host} lacks the directive reverse_proxy as Raclette wrote it")
    today = _directives(listen, export)
    for new in _entries(today):
        old = next((one for one in _entries(body) if one.name == new.name), None)
        new_lines = [_INDENT + line for line in today[new.start : new.end]]
        if old is None:
            body += new_lines
        elif old.words != new.words and old.words in written:
            body[old.start : old.end] = new_lines
    return "".join([*lines[: site.start + 1], *body, *lines[site.end - 1 :]])


def _directives(listen: str, export: Path) -> list[str]:
    text = _FILES.format(listen=listen, export=export) + _PROXY.format(listen=listen, idle=2048)
    return text.splitlines(keepends=True)


def _written_by_releases(listen: str, export: Path) -> set[tuple[str, ...]]:
    """Return the words of the directives of all releases since 0.17. A release that changes one adds it here."""
    earlier = f"reverse_proxy {listen}\n" + _PROXY.format(listen=listen, idle=256)
    earlier += _FILES.format(listen=listen, export=export).replace("defer\n", "\n")
    return {one.words for one in _entries([*earlier.splitlines(), *_directives(listen, export)])}


def _find_site(lines: Sequence[str], host: str) -> _Entry | None:
    address = re.compile(rf"(https://)?{re.escape(host)}(:443)?,?", re.IGNORECASE)
    blocks = (one for one in _entries(lines) if one.end - one.start > 1)
    return next((one for one in blocks if any(map(address.fullmatch, _words(lines[one.start])))), None)


def _entries(lines: Sequence[str]) -> Iterator[_Entry]:
    """Yield each outermost line with the block that it opens."""
    start, depth, words = 0, 0, list[str]()
    for number, line in enumerate(lines):
        if not depth:
            start, words = number, []
        own = _words(line)
        words += own
        depth += own.count("{") - own.count("}")
        if words and not depth:
            yield _Entry(start, number + 1, tuple(words))


def _words(line: str) -> list[str]:
    return [word for word in re.findall(r'"(?:\\.|[^"\\])*"|`[^`]*`|#.*|\S+', line) if not word.startswith("#")]
