"""HTML tables for reports. A cell's CSS class ("number", "short" or "long") sets its alignment and wrapping."""

import re
from collections.abc import Sequence
from html import escape
from typing import Any

from raclette.lab.figures.amounts import digits

# A cell with a word longer than this may be broken within it: digests, paths.
_WORD_MAX = 24
# A cell of at most this many characters, such as "20 of 20", stays on one line.
_SHORT_MAX = 12
# A number that was already written for people, with its unit.
_NUMBER = re.compile(r"[-+]?[\d,]+(?:\.\d+)?(?:e[-+]?\d+)?(?: (?:µs|ms|s|%|bytes|[kMG]B|min.*))?")


def rows_html(head: Sequence[str], rows: Sequence[Sequence[Any]]) -> str:
    """Render a scrollable table with numbers aligned right; return "" for no rows."""
    if not rows:
        return ""
    numeric = {index for index, column in enumerate(zip(*rows, strict=False)) if _has_numbers(column)}
    top = "".join(_tag("th", "number" if index in numeric else "", cell) for index, cell in enumerate(head))
    body = "".join(
        f"<tr>{''.join(_cell(cell, right=index in numeric) for index, cell in enumerate(row))}</tr>" for row in rows
    )
    return f'<div class="wide"><table>{f"<tr>{top}</tr>" if top else ""}{body}</table></div>'


def _has_numbers(column: Sequence[Any]) -> bool:
    """Return whether the column has numbers and otherwise only dashes."""
    filled = [cell for cell in column if cell != "-"]
    return bool(filled) and all(
        type(cell) in (int, float) or (isinstance(cell, str) and _NUMBER.fullmatch(cell)) for cell in filled
    )


def _cell(value: Any, *, right: bool) -> str:
    if isinstance(value, bool):
        return _tag("td", "short", "yes" if value else "no")
    if isinstance(value, (int, float)):
        return _tag("td", "number", digits(value))
    text = str(value)
    if right:
        return _tag("td", "number", text)
    is_long = any(len(word) > _WORD_MAX for word in text.split())
    return _tag("td", "long" if is_long else "short" if len(text) <= _SHORT_MAX else "", text)


def _tag(name: str, css_class: str, text: str) -> str:
    attribute = f' class="{css_class}"' if css_class else ""
    return f"<{name}{attribute}>{escape(text)}</{name}>"
