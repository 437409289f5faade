"""The addresses in invitation links: the page with which they begin, and the node that they name."""

import re

import typer

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import bare


def page_of(text: str | None) -> str:
    """Return the address with which links begin. Raises ConfigError."""
    found = re.fullmatch(r"(https?://[^\s/?#@]+[^\s?#]*?)(?:/elections)?/*", bare(text or ""))
    if found is None:
        said = "links need --page" if text is None else f"--page {text!r}"
        raise ConfigError(f"{said}; accepted: the wallet page's address, such as https://vote.example.org")
    return found[1]


def node_of(context: typer.Context, page: str, rpc: str) -> str:
    """Return the node to use: that of a link's `page`, unless the user has chosen `rpc`."""
    source = context.get_parameter_source("rpc")
    return page if source is None or source.name == "DEFAULT" else rpc
