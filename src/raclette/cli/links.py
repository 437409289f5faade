"""URLs for the links that invite a member to a community or a voter to an election.

Such a link begins with the URL of the *wallet page*, a web app that a node serves. That URL also answers JSON-RPC.
"""

import re

import typer

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import bare


def page_of(text: str | None) -> str:
    """Return the wallet page's URL from --page, without a trailing "/elections" or slash. Raises ConfigError."""
    match = re.fullmatch(r"(https?://[^\s/?#@]+[^\s?#]*?)(?:/elections)?/*", bare(text or ""))
    if match is None:
        problem = "links need --page" if text is None else f"--page {text!r} is not a valid page address"
        raise ConfigError(f"{problem}; give the URL of the wallet page, such as https://vote.example.org")
    return match[1]


def node_of(context: typer.Context, page: str, rpc: str) -> str:
    """Return the node to use: that of a link's `page`, unless the user has chosen `rpc`."""
    source = context.get_parameter_source("rpc")
    return page if source is None or source.name == "DEFAULT" else rpc
