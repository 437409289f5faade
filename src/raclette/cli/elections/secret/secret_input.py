"""Input of links and secrets that keeps them out of the process list."""

import sys
from contextlib import suppress
from pathlib import Path

import typer

from raclette.cli import prompts
from raclette.primitives.errors import ConfigError, Misuse
from raclette.store.text_files import read_text
from raclette.wallet.secret_elections.links import TRUSTEE, Link, parse_link, read_secret


def ask(what: str, *, is_hidden: bool = False) -> str:
    """Prompt on a terminal, or else read a line of standard input. Raises ConfigError at its end."""
    if prompts.is_terminal():
        return str(typer.prompt(what, hide_input=is_hidden, err=True))
    if not (line := sys.stdin.readline(4096)):
        raise ConfigError(f"{what}: missing; accepted: a line on standard input")
    return line.strip()


def read_link(context: typer.Context, text: str, role: str, rpc: str) -> tuple[str, Link]:
    """Return the node to use, which is the link's unless --rpc names one, and the link; `-` asks for it."""
    node, link = parse_link(ask("Link", is_hidden=True) if text == "-" else text)
    if link.role != role:
        whose, command = ("trustee", "ceremony") if link.role == TRUSTEE else ("voter", "vote")
        raise ConfigError(f"this is a {whose}'s link; use: raclette election {command} LINK")
    source = context.get_parameter_source("rpc")
    return node if source is None or source.name == "DEFAULT" else rpc, link


def secret_in(path: Path, what: str) -> str:
    """Return the secret that stands on a line of its own in a file; `-` asks for it. Raises Misuse, OSError."""
    if str(path) == "-":
        return read_secret(ask(what.capitalize(), is_hidden=True), f"the {what}")
    found = set()
    for line in read_text(path).splitlines():
        with suppress(Misuse):
            if not any(len(word) < 4 for word in line.split()[:-1]):  # a sentence can have 22 letters too
                found.add(read_secret(line, what))
    if len(found) != 1:
        raise ConfigError(f"{path} has {len(found)} secrets; accepted: the {what} on a line of its own")
    return found.pop()
