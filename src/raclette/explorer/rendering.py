"""HTML rendering of explorer pages, with template filters and static files. Templates escape all user input.

A handler in `pages` returns a `PageContent`, and `routes` passes it to `Renderer.draw`. Templates call the
formatting functions as Jinja filters, under the names that `Renderer` gives them: `{{ block.hash | ends }}` calls
`abbreviate`. Search the templates before you rename a filter or a global.
"""

import re
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from hashlib import sha256
from importlib.resources import files
from typing import Any, NamedTuple

from jinja2 import Environment, PackageLoader, StrictUndefined

from raclette.chain.ledger import Ledger
from raclette.explorer.identicons import identicon
from raclette.explorer.reader import Reader
from raclette.ledgers import capabilities_of, traits_of
from raclette.ledgers.permissions import permissions_of
from raclette.ledgers.traits import CONTRACTS, TREASURY
from raclette.primitives.amounts import DECIMALS
from raclette.primitives.keys import checksum_address
from raclette.primitives.spelling import text_in
from raclette.primitives.text import STEERING
from raclette.store.times import ISO_UTC, format_time

_CONTENT_TYPES = {"css": "text/css; charset=utf-8", "js": "text/javascript; charset=utf-8", "svg": "image/svg+xml"}
# The explorer shares the wallet page's font. The path is relative to the package `raclette`.
_FONT = "webapp/static/vendor/fontsource-variable-inter-6.0.3/files/inter-latin-wght-normal.woff2"
# Hex digits shown at the start of an abbreviated hash.
_LEADING_HEX_DIGITS = 6
# A rounded amount keeps this many decimals, or this many significant digits if it is below 1.
_ROUNDED_DIGITS = 4
# (seconds, name) of each time unit, largest first.
_TIME_UNITS = (
    (31_536_000, "year"),
    (2_592_000, "month"),
    (86_400, "day"),
    (3_600, "hour"),
    (60, "minute"),
    (1, "second"),
)
# All of `STEERING` but white space. In users' text, such characters can reverse the words and amounts that follow.
_CONTROLS = re.compile(f"{STEERING.pattern}(?<![\t\n\r])")


@dataclass(frozen=True, slots=True)
class PageContent:
    """A handler's result: a `download` if that is set, else a redirect if `moved` is set, else a page."""

    template: str  # the template's file name; "" for a download or redirect
    title: str = ""
    values: Mapping[str, Any] = field(default_factory=dict)  # the template's variables, besides those of `draw`
    status: int = 200
    # The target of a redirect, relative to the explorer's root. "" is the front page.
    moved: str | None = None
    # A session token that the redirect stores in the browser's cookie, or "".
    visitor: str = ""
    # Name and content of a CSV file that is sent in place of a page.
    download: tuple[str, bytes] | None = None


def _navigation(ledger: Ledger) -> tuple[tuple[str, str], ...]:
    """Return the navigation bar's entries (path, label), which depend on the `ledger`, the chain's state machine."""
    traits = traits_of(ledger.name)  # `traits.pages` are the entries that only this kind of ledger has
    contracts = (("/tokens", "Tokens"), ("/contracts", "Contracts")) if CONTRACTS in capabilities_of(ledger) else ()
    chain = (("", "Overview"), ("/blocks", "Blocks"), ("/txs", "Transactions"))
    permissions = (("/permissions", "Permissions"),) if permissions_of(ledger) else ()
    ledger_pages = (("/treasury", "Treasury"), *traits.pages) if TREASURY in capabilities_of(ledger) else traits.pages
    return *chain, *contracts, *ledger_pages, ("/consensus", "Consensus"), ("/network", "Network"), *permissions


class File(NamedTuple):
    """A static file and its content type."""

    content: bytes
    kind: str


def _load_static_files() -> dict[str, File]:
    """Load the static files, keyed by a name that contains their content hash or version."""
    static_files = {}
    for entry in sorted((files("raclette.explorer") / "static").iterdir(), key=lambda entry: entry.name):
        stem, _, suffix = entry.name.partition(".")
        if suffix in _CONTENT_TYPES:
            content = entry.read_bytes()
            static_files[f"{stem}-{sha256(content).hexdigest()[:8]}.{suffix}"] = File(content, _CONTENT_TYPES[suffix])
    static_files["inter-6.0.3.woff2"] = File((files("raclette") / _FONT).read_bytes(), "font/woff2")
    return static_files


# Read once, at import. A key such as "style-1a2b3c4d.css" changes with the content, so no browser uses a stale copy.
FILES = _load_static_files()


def text_of(name: str) -> str:
    """Return the text of a static file such as "style.css", for self-contained pages."""
    stem, suffix = name.split(".")
    hashed_name = next(key for key in FILES if key.rpartition("-")[0] == stem and key.endswith(f".{suffix}"))
    return FILES[hashed_name].content.decode()


def make_environment() -> Environment:
    """Return a Jinja environment that escapes values and raises on undefined ones."""
    return Environment(
        loader=PackageLoader("raclette.explorer"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )


class Renderer:
    """Renderer of the pages below the URL prefix `path`."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._environment = make_environment()
        # Templates get a static file's URL by its bare stem, as in `files.style`, so stems must be unique.
        names = {name.rsplit("-", 1)[0]: name for name in FILES}
        self._environment.globals |= {
            "base": path,
            "places": _navigation,
            "files": {stem: f"{path}/files/{name}" for stem, name in names.items()},
        }
        self._environment.filters |= {
            "scaled": scaled,
            "count": count,
            "ends": abbreviate,
            "bytes": lambda text: bytes.fromhex(text[2:]),  # from 0x-hex
            "hex": lambda data: f"0x{data.hex()}",
            "text": text_in,  # bytes as text, or "" if they do not look like text
            "address": checksum_address,
            "clock": format_timestamp,
            "machine_time": _machine_time,
            "span": format_duration,
            "hue": hue,
            "identicon": identicon,  # the SVG shapes of an address's avatar
            "chance": chance,
            "percent": percent,
        }

    def compile(self) -> None:
        """Cache all templates, so that no request has to compile one (about 10 ms). Safe to call from any thread."""
        for name in self._environment.list_templates():
            self._environment.get_template(name)

    def address(self, page_path: str) -> str:
        """Return the URL path of a page."""
        return f"{self._path}/{page_path}".rstrip("/")

    def draw(self, content: PageContent, reader: Reader) -> bytes:
        """Render a page as HTML, with control characters as visible escapes."""
        template = self._environment.get_template(content.template)
        # Templates query the chain through this request's `reader`, and through `view`, the node's read interface.
        page = {"title": content.title, "reader": reader, "view": reader.view, "now": int(time.time())}
        html = template.render(**page, **content.values)
        return _CONTROLS.sub(lambda match: f"\\u{ord(match[0]):04x}", html).encode()


def format_coins(wei: int) -> str:
    """Format an amount of wei as coins, rounded as by `scaled`."""
    return scaled(wei, DECIMALS, exact=False)


def scaled(number: int, decimals: int, *, exact: bool = True) -> str:
    """Format `number` / 10**`decimals`. Unless `exact`, round it half up, and prefix "≈" if that changes its value.

    With 6 decimals, 1_234_567 is rounded to "≈1.2346", and 12_345 to "≈0.01235".
    """
    # The `min` counts all decimals of an amount from 1 up, but only the significant digits of a smaller one.
    dropped_digits = 0 if exact else max(0, min(decimals, len(str(number))) - _ROUNDED_DIGITS)
    step = 10**dropped_digits
    rounded = (number + step // 2) // step * step
    whole, rest = divmod(rounded, 10**decimals)
    fraction = f".{rest:0{decimals}d}".rstrip("0") if rest else ""
    return f"{'' if rounded == number else '≈'}{whole:,}{fraction}"


def count(number: float) -> str:
    """Format a number with thousands separators; fractions below 100 get one decimal."""
    return f"{number:,.0f}" if number == int(number) or number >= 100 else f"{number:,.1f}"


def abbreviate(data: bytes) -> str:
    """Abbreviate a hash, or an address (20 bytes), to its first six and last four digits."""
    text = checksum_address(data)[2:] if len(data) == 20 else data.hex()
    return f"0x{text[:_LEADING_HEX_DIGITS]}…{text[-_LEADING_HEX_DIGITS // 2 - 1 :]}"  # the last index is -4


def _machine_time(timestamp: int) -> str:
    """Format a timestamp as ISO 8601 for the page's scripts. Times after the year 9999 are clamped."""
    return format_time(min(timestamp, 253_402_300_799), ISO_UTC)


def format_timestamp(timestamp: int) -> str:
    """Format a Unix timestamp as UTC date and time."""
    return format_time(timestamp)


def format_duration(seconds: float) -> str:
    """Format a duration in its largest unit, rounded down: 119 is "1 minute". Below a second, show tenths."""
    if 0 < seconds < 0.1:
        return "under 0.1 seconds"
    size, unit = next((each for each in _TIME_UNITS if seconds >= each[0]), _TIME_UNITS[-1])
    number = int(seconds // size) if seconds >= 1 or not seconds else round(seconds, 1)
    return f"{number} {unit}{'' if number == 1 else 's'}"


def hue(data: bytes, pair_index: int = 0) -> int:
    """Derive a hue in degrees from an address or node id. `pair_index` selects which two bytes of its hash are used."""
    return int.from_bytes(sha256(data).digest()[2 * pair_index : 2 * pair_index + 2]) % 360


def percent(share: float) -> str:
    """Format `share`, which is already in percent (50 is a half), with at most two decimals."""
    return "under 0.01 %" if 0 < share < 0.01 else f"{round(share, 2):g} %"


def chance(probability: float) -> str:
    """Format a probability as a percentage, or as "1 in N" if it is small."""
    if probability > 0.01:
        return f"{100 * probability:.0f} %"
    return f"1 in {count(round(1 / probability))}" if probability > 1e-12 else "next to none"
