"""Reads invitation links and secrets from a prompt or a file, which keeps them out of the process list."""

from contextlib import suppress
from pathlib import Path

import typer

from raclette.cli.links import node_of
from raclette.cli.prompts import ask
from raclette.primitives.errors import ConfigError, Misuse
from raclette.store.text_files import read_text
from raclette.wallet.secret_elections.links import TRUSTEE, Link, parse_link, read_secret


def read_link(context: typer.Context, text: str, role: str, rpc: str) -> tuple[str, Link]:
    """Parse an invitation link, or prompt for it if `text` is "-". Return (node URL, link).

    The node is the one in the link, unless --rpc names another.
    """
    node, link = parse_link(ask("Link", is_hidden=True) if text == "-" else text)
    if link.role != role:
        whose, command = ("trustee", "ceremony") if link.role == TRUSTEE else ("voter", "vote")
        raise ConfigError(f"this is a {whose}'s link; use: raclette election {command} LINK")
    return node_of(context, node, rpc), link


def secret_in(path: Path, what: str) -> str:
    """Return the secret that stands on a line of its own in a file; `-` asks for it. Raises Misuse, OSError."""
    if str(path) == "-":
        return read_secret(ask(what.capitalize(), is_hidden=True), f"the {what}")
    secrets = set()
    for line in read_text(path).splitlines():
        with suppress(Misuse):
            # A secret has 22 letters, perhaps in groups. Skip lines with short words, since a sentence can have 22
            # letters too.
            if not any(len(word) < 4 for word in line.split()[:-1]):
                secrets.add(read_secret(line, what))
    if len(secrets) != 1:
        raise ConfigError(f"{path} has {len(secrets)} secrets; it must contain one {what}, on a line of its own")
    return secrets.pop()
