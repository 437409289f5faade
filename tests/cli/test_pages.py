"""Tests that the commands, names and links in README and docs exist, and that a newcomer's commands suit zsh."""

import re
from itertools import takewhile
from pathlib import Path
from typing import Any

import pytest

from cli.pages import OPERATORS, PAGES, PASTED, ROOT, Line, mentioned, parse, typed, write_files
from cli.shell import Shell
from raclette.cli.app import load
from raclette.lab.experiments import find
from raclette.lab.hunt import HuntConfig
from raclette.ledgers import unknown_ledger
from raclette.primitives.errors import ConfigError
from raclette.protocols import unknown_protocol

each_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)


def find_named(path: tuple[str, ...], said: dict[str, Any], shell: Shell) -> None:
    """Look up the scenario, experiment, protocol and ledger of a command. Raises ConfigError for unknown ones."""
    match path:
        case ("sim" | "sweep",) | ("lab", "testbed") if said["file"]:
            find_scenario(said, shell)
        case ("lab", "run"):
            find(said["experiment"]).settings(dict(pair.split("=") for pair in said["chosen"] or ()), seed=1)
        case ("lab", "list") if said["experiment"]:
            find(said["experiment"])
        case ("hunt",):
            HuntConfig(protocol=said["protocol"], seeds=1, mutant=said["mutant"]).validate()
    for kind, unknown in {"protocol": unknown_protocol, "ledger": unknown_ledger}.items():
        if said.get(kind) and (wrong := unknown(said[kind])):
            raise ConfigError(f"{kind}: {wrong}")


def find_scenario(said: dict[str, Any], shell: Shell) -> None:
    """Check the scenario with the values that the command sets; for a sweep, the first value of each axis."""
    first = [re.sub("[:,].*", "", axis) for axis in said.get("over") or ()]
    values = [word for pair in (*(said["put"] or ()), *first) for word in ("--set", pair)]
    checked = shell("scenarios", "check", said["file"], *values, *["--beyond"] * said["beyond"])
    if checked.code:
        raise ConfigError(checked.err)


def mistake_in(line: Line, shell: Shell, is_typed: bool) -> str:
    """Return what is wrong with a command, or "". CAPITALS are placeholders; a mention may omit arguments."""
    words = list(takewhile(lambda word: word not in OPERATORS, line.words))
    if words[0] == "make" and not re.search(rf"^{words[1]}:", (ROOT / "Makefile").read_text(), re.MULTILINE):
        return f"{line.place}: no target {words[1]}"
    if words[0] != "raclette" or words[-1] == "--help":
        return ""
    if words[1].startswith("-"):  # parsing would act on it
        known = {name for parameter in load(()).params for name in parameter.opts}
        return "" if words[1] in known else f"{line.place}: no option {words[1]}"
    try:
        path, said = parse(words[1:])
        if not any(re.search(r"\b[A-Z]{2,}\b", word) for word in words):
            find_named(path, said, shell)
    except Exception as error:
        if not is_typed and type(error).__name__ == "MissingParameter":
            return ""
        return f"{line.place}: {line.text}: {getattr(error, 'message', error)}"
    return ""


def headings(page: Path) -> set[str]:
    """Return the page's headings as link anchors."""
    found = re.findall(r"^#+ (.*)$", page.read_text(encoding="utf-8"), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in found}


@pytest.mark.slow
@each_page
def test_page_references_exist(page: Path, shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Covers commands and their options, scenarios, experiments, protocols, and linked pages and files."""
    monkeypatch.chdir(tmp_path)
    write_files(page, tmp_path)
    for line in typed(page):
        if line.words[:2] == ["raclette", "new"] and line.words[2] in ("protocol", "ledger"):
            assert shell(*line.words[1:]).code == 0
        if line.words[0] == "raclette" and line.words[1] in ("scenarios", "docs") and line.words[-2] == ">":
            Path(line.words[-1]).write_text(shell(*line.words[1:-2]).out, encoding="utf-8")
        if line.words[:3] == ["raclette", "lab", "attack"] and "--save" in line.words:
            assert shell(*line.words[1:], "--depth", "2").code == 0  # scenarios read the policy's file
    wrong = [mistake_in(line, shell, is_typed=True) for line in typed(page)]
    wrong += [mistake_in(line, shell, is_typed=False) for line in mentioned(page)]
    text = page.read_text(encoding="utf-8")
    programs = {Path(file).name for file in re.findall(r"`python (\S+\.py)`", text) if not (ROOT / file).exists()}
    wrong += [f"{page.name}: no {file}" for file in programs if not (ROOT / "examples" / file).exists()]
    prose = re.sub(r"(?s:```.*?```)|`[^`\n]+`", "", text)  # a generic function's signature looks like a link
    for link in re.findall(r"\]\((?!https?:)([^)]+)\)", prose):
        name, _, heading = link.partition("#")
        target = page.parent / name if name else page
        if not target.exists() or (heading and heading not in headings(target)):
            wrong.append(f"{page.name}: no {link}")
    assert not (found := [each for each in wrong if each]), "\n".join(found)


def is_misread_by_zsh(command: str) -> bool:
    """Return whether a command has, outside quotes, a comment or a pattern, which zsh refuses if no file matches."""
    unquoted = re.sub(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*\"""", "_", command)
    return bool(re.search(r"(?:^|\s)#|[\[*?]", unquoted))


@pytest.mark.parametrize("page", PASTED, ids=lambda page: page.stem)
def test_commands_for_newcomers_can_be_pasted_into_zsh(page: Path) -> None:
    lines = (*typed(page), *mentioned(page))
    assert [f"{line.place}: {line.text}" for line in lines if is_misread_by_zsh(line.text)] == []


@pytest.mark.parametrize(
    ("command", "is_misread"),
    [
        ("make demo    # about 2 minutes", True),
        ("make demo #quick", True),
        ("pip install .[lab]", True),
        ("pip install '.[lab]'", False),
        ('raclette send bob 1 --message "invoice #7?"', False),
        ("raclette docs install#extras", False),
    ],
)
def test_zsh_check_finds_comments_and_patterns_outside_quotes(command: str, is_misread: bool) -> None:
    assert is_misread_by_zsh(command) == is_misread
