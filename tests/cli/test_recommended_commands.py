"""Tests that each command and option that a message or a web page recommends exists."""

import ast
import re
from itertools import takewhile
from pathlib import Path

import pytest

import raclette
from raclette.cli.app import load
from raclette.cli.commands import below, find

SOURCE = Path(raclette.__file__).parent
COMMAND = re.compile(r"""(?:`|<code>|["']|[:;] |run )raclette ([a-z][^`<"';,()\n]*)""")


def texts_of(file):
    """Yield a script or template whole, and the strings of a module, with X for each inserted value."""
    text = file.read_text("utf-8")
    if file.suffix != ".py":
        yield text
    elif "raclette " in text:
        for node in ast.walk(ast.parse(text)):
            if isinstance(node, ast.JoinedStr):
                yield "".join(part.value if isinstance(part, ast.Constant) else "X" for part in node.values)
            elif isinstance(node, ast.Constant) and isinstance(node.value, str):
                yield node.value


def unknown_in(command):
    """Return the words of a command line that name no command or option."""
    path, rest = find(list(takewhile(lambda word: word not in ("|", "&&", "#"), command.split())))
    if below(path):
        return [word for word in rest[:1] if re.fullmatch("[a-z][a-z-]*", word)]
    known = {"--help", *(name for one in load(path).params for name in (*one.opts, *one.secondary_opts))}
    return [option for option in re.findall(r"--[a-z][a-z-]*\b", " ".join(rest)) if option not in known]


def test_unknown_commands_and_options_are_noticed():
    assert [unknown_in(one) for one in ("walet new", "wallet nwe", "send X --mesage X", "send X --json")] == [
        ["walet"],
        ["nwe"],
        ["--mesage"],
        [],
    ]


@pytest.mark.slow
def test_recommended_commands_exist():
    files = [
        file for file in SOURCE.rglob("*") if file.suffix in (".py", ".js", ".html") and "vendor" not in file.parts
    ]
    commands = {(file.name, command) for file in files for text in texts_of(file) for command in COMMAND.findall(text)}
    commands.remove(("memos.js", "memo ${purpose}"))  # the label of a derived key
    commands.remove(("kept.js", "unfinished table"))  # likewise
    assert len(commands) > 200
    assert not (wrong := sorted(one for one in commands if unknown_in(one[1]))), "\n".join(map(str, wrong))
