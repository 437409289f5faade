"""Writes and updates a node's site block in the configuration of Caddy (2.6 or later), its HTTPS reverse proxy.

Caddy passes RPC calls and page requests straight to the node, which queues them fairly between client addresses. It
serves static files itself, from the *export* folder that `raclette node publish` fills. Only requests for static files
that the export lacks wait in Caddy's own queue, where a slow client would hold up the others.
"""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from raclette.primitives.errors import ConfigError

USUAL_SITES = Path("/etc/caddy/Caddyfile")
_INDENT = "    "
# Caddy closes idle connections before the node would, since a request is lost if the node closes at the same moment.
_PROXY = """\
reverse_proxy {listen} {{
    transport http {{
        keepalive 90s
        keepalive_idle_conns_per_host {idle}
    }}
}}
"""
# The node serves the scripts of web workers itself: their content security policy changes with the release.
# `defer` keeps the caching headers off error responses, such as the 404 when Caddy is out of file descriptors.
_STATIC_FILES = """\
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
    """Return where Caddy finds the static files: beside its configuration, which it can read, unlike a home folder."""
    return sites.absolute().with_name(f"raclette-{host}")


def new_site(host: str, listen: str) -> str:
    """Return the block for the pages of a node at `listen`."""
    lines = _directives(listen, export_folder(USUAL_SITES, host))
    return f"\n{host} {{\n{''.join(_INDENT + line for line in lines)}}}\n"


def has_site(text: str, host: str) -> bool:
    """Return whether a Caddyfile has a block for this host."""
    return _find_site(text.splitlines(keepends=True), host) is not None


def renewed(text: str, host: str, export: Path) -> str:
    """Return the Caddyfile `text` with this release's directives in the block of `host`. Raises ConfigError.

    Missing directives are added, and those that an earlier release generated are replaced. The operator's own lines
    stay as they are.
    """
    lines = text.splitlines(keepends=True)
    if (site := _find_site(lines, host)) is None:
        raise ConfigError(f"it has no block for {host} (a section of the Caddyfile that begins with this host name)")
    body = lines[site.start + 1 : site.end - 1]
    present = {entry.name: entry for entry in _entries(body)}
    proxy = present.get(("reverse_proxy",))
    listen = "".join(proxy.words[1:2]) if proxy else ""  # the node's address is the directive's first argument
    generated = _written_by_releases(listen, export_folder(USUAL_SITES, host)) | _written_by_releases(listen, export)
    # If the operator has edited the proxy directive, the block cannot be updated safely.
    if proxy is None or proxy.words not in generated or any("#" in line for line in body[proxy.start : proxy.end]):
        if "@raclette_files" in site.words:  # the operator has added our directives by hand
            return text
        raise ConfigError(
            f"the block of {host} lacks the directive reverse_proxy as Raclette wrote it: that line was edited or "
            "removed, so the block cannot be updated safely"
        )
    current = _directives(listen, export)
    for new in _entries(current):
        # Parse the body again each time, since a replacement shifts its line numbers.
        old = next((entry for entry in _entries(body) if entry.name == new.name), None)
        new_lines = [_INDENT + line for line in current[new.start : new.end]]
        if old is None:
            body += new_lines
        elif old.words != new.words and old.words in generated:
            body[old.start : old.end] = new_lines
    return "".join([*lines[: site.start + 1], *body, *lines[site.end - 1 :]])


def _directives(listen: str, export: Path) -> list[str]:
    text = _STATIC_FILES.format(listen=listen, export=export) + _PROXY.format(listen=listen, idle=2048)
    return text.splitlines(keepends=True)


def _written_by_releases(listen: str, export: Path) -> set[tuple[str, ...]]:
    """Return the words of the directives of all releases since 0.17. A release that changes one adds it here."""
    earlier = f"reverse_proxy {listen}\n" + _PROXY.format(listen=listen, idle=256)
    earlier += _STATIC_FILES.format(listen=listen, export=export).replace("defer\n", "\n")
    return {entry.words for entry in _entries([*earlier.splitlines(), *_directives(listen, export)])}


def _find_site(lines: Sequence[str], host: str) -> _Entry | None:
    address = re.compile(rf"(https://)?{re.escape(host)}(:443)?,?", re.IGNORECASE)
    blocks = (entry for entry in _entries(lines) if entry.end - entry.start > 1)
    return next((entry for entry in blocks if any(map(address.fullmatch, _words(lines[entry.start])))), None)


def _entries(lines: Sequence[str]) -> Iterator[_Entry]:
    """Yield each outermost line with the block that it opens."""
    start, depth, words = 0, 0, list[str]()
    for number, line in enumerate(lines):
        if not depth:
            start, words = number, []
        line_words = _words(line)
        words += line_words
        depth += line_words.count("{") - line_words.count("}")
        if words and not depth:
            yield _Entry(start, number + 1, tuple(words))


def _words(line: str) -> list[str]:
    """Split a line into Caddyfile tokens, keeping quoted strings whole and dropping a comment."""
    return [word for word in re.findall(r'"(?:\\.|[^"\\])*"|`[^`]*`|#.*|\S+', line) if not word.startswith("#")]
