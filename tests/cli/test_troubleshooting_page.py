"""Tests that the product prints every message that docs/operate/troubleshooting.md quotes."""

import ast
import re
import socket
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from cli.pages import ROOT
from cli.shell import Shell, up_here

PAGE = (ROOT / "docs/operate/troubleshooting.md").read_text("utf-8")


def quoted(header: str, column: int) -> list[str]:
    """Return the code spans in one column of the tables whose header begins with `header`."""
    tables = re.findall(rf"(?m)^\| {header} .*\n.*\n((?:\|.*\n)+)", PAGE)
    cells = [row.split("|")[column] for table in tables for row in table.splitlines()]
    return [span for cell in cells for span in re.findall(r"`([^`]+)`", cell)]


def is_in(quote: str, message: str) -> bool:
    return bool(re.search(".*".join(map(re.escape, quote.split("…"))), message))


def strings_of_source(quote: str, sources: list[str]) -> Iterator[str]:
    """Yield the string literals, without docstrings, of the files that have all words of the quote."""
    words = re.findall(r"\w+", quote)
    for source in sources:
        if all(word in source for word in words):
            yield from strings_in(source)


@cache
def strings_in(source: str) -> list[str]:
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    joined = [node.values for node in nodes if isinstance(node, ast.JoinedStr)]
    plain = [str(node.value) for node in nodes if isinstance(node, ast.Constant) and node not in docstrings]
    return plain + ["".join(str(getattr(part, "value", "")) for part in parts) for parts in joined]


def provoked(shell: Shell, folder: Path) -> list[str]:
    """Return the errors of common mistakes."""
    with up_here("bank", folder / "bank", shell):
        shell("wallet", "new", "own", RACLETTE_PASSPHRASE="private")
        found = [
            shell.refusal(2, "send", "bobb", "1"),
            shell.refusal(2, "send", "bob", "1", "--from", "own", RACLETTE_PASSPHRASE="wrong"),
            shell("send", "bob", "1", "--from", "own", RACLETTE_PASSPHRASE=None).err,
            shell.refusal(5, "send", "bob", "1000"),
            shell.refusal(2, "send", "bob", "1", RACLETTE_WALLET=str(folder / "empty")),
        ]
    with up_here("evm", folder / "evm", shell):
        deployed = shell("contract", "deploy", "Token", "Brie", "BRI", "--json")
        assert deployed.code == 0, (deployed.out, deployed.err)
        token = deployed.json["address"]
        found.append(shell.refusal(5, "contract", "call", token, "mint(address,uint256)", "bob", "1", "--from", "bob"))
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        found.append(shell.refusal(4, "status", "--rpc", f"http://127.0.0.1:{unused.getsockname()[1]}"))
    key = folder / "data" / "node.key"
    (folder / "node.toml").write_text("")
    assert shell("node", "--id", "--config", str(folder / "node.toml")).code == 0
    key.chmod(0o644)
    return [*found, shell.refusal(2, "node", "--id", "--config", str(folder / "node.toml"))]


@pytest.mark.slow
def test_quoted_messages_are_provoked_or_in_the_source(shell: Shell, tmp_path: Path) -> None:
    quotes = quoted("message", 1)
    assert len(quotes) > 30
    errors = provoked(shell, tmp_path)
    assert [error for error in errors if not any(is_in(quote, error) for quote in quotes)] == []
    sources = [file.read_text("utf-8") for file in (ROOT / "src/raclette").rglob("*.py")]
    others = [quote for quote in quotes if not any(is_in(quote, error) for error in errors)]
    missing = [quote for quote in others if not any(is_in(quote, text) for text in strings_of_source(quote, sources))]
    assert missing == []
