"""Parser for the commands and files shown in the README and the pages under docs.

A command begins with "$ " in a code block. A remark after "  # " is ignored except for a duration ("about 3 minutes";
default: a second or two) and an expected "exit code 1". A block whose first line is "# mine.toml" is that file.
On the pages of PASTED, a command has no such comment: its remark is the paragraph before its block.
The lines below a command are its whole output: a line "..." stands for omitted lines, and "…" for omitted text.
"""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from raclette.cli.app import load
from raclette.cli.commands import below, find
from raclette.cli.design_options import with_own_options

ROOT = Path(__file__).parents[2]
PAGES = (ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md")))
# The pages whose commands a newcomer pastes into any shell. An interactive zsh passes a comment on as arguments.
PASTED = (ROOT / "README.md", *sorted((ROOT / "docs/start").glob("*.md")))
BLOCK = re.compile(r"^```.*\n((?:.*\n)*?)```$", re.MULTILINE)
# Words at which a shell ends a simple command.
OPERATORS = frozenset({"|", ">", ">>", "<", "&&"})
SECONDS = {"second": 1, "minute": 60, "hour": 3600}

# The commands that test_pages_run.py does not run: a pattern for the start of "PAGE: COMMAND", and the reason.
NOT_RUN = {
    r"[\w-]+: (pip|pipx|uv tool|python3\.14 -m venv|source) ": "changes the installation under test",
    r"[\w-]+: make ": "needs a clone; test_pages.py checks the target",
    r"backup-and-upgrade: ": "needs a node's folder; test_backup.py runs it in one",
    r"create-a-network: |upgrade: ssh |join-and-tracker: raclette join 10\.": (
        "needs several machines; test_new_network.py runs it with folders for machines"
    ),
    r"change-validators: ": "needs several machines; test_validators_page.py runs it with folders for machines",
    r"coming-from-clique-goquorum-besu: ": "needs geth's dump; test_moving_page.py runs it with one and a node",
    r"ethereum-tools: (vault=\$\(forge|cast|npm|npx) ": "needs Foundry or Node.js; `make clients` runs it",
    r"development-chain: (read -rs|raclette dev --fork)": "needs a node of a public chain; tests/dev forks a local one",
    r"(secret-elections|election-commands): ": "needs several people; a long test of test_secret_elections.py runs it",
    r"own-currency: ": "needs a server; test_currency_recipe.py runs its recipes on loopback",
    r"server-backups: |upgrade: (~|systemctl)": "needs a server; test_server_backups.py and `make server` run it",
    r"backups: raclette node restore ": "needs backups of two histories; server_lives.py makes and restores them",
    r"invitations-by-mail: ": "needs a mail server; test_election_mail.py runs the command with its own",
    r"five-designs: ": "starts a table's network, or sweeps; test_five_designs.py runs it",
    r"explorer: docker ": "needs Docker",
    r"rpc: curl ": "shows the format of a request, with a sample answer",
    r"[\w-]+: raclette (?!new network).* --(hosts|scheduler) ": "needs other machines or a cluster",
    r"commands: ": "usage lines and the examples of --help, which test_cli_reference.py checks",
}
# What differs between two runs of a network or a tool, and its replacement in a comparison.
VARYING = {
    r"0x[0-9a-fA-F]{6,}…?": "0x",
    r"127\.0\.0\.1:\d+": "127.0.0.1",
    r"\b(block|chain|final|height) +\d+": r"\1",
    r"\b[\d.]+ ?m?s\b": "s",
}


class Line(NamedTuple):
    """A command shown on a page."""

    place: str
    text: str
    remark: str
    output: tuple[str, ...] = ()

    @property
    def why_not_run(self) -> str:
        """The reason for which the command is not run; "" if it is."""
        return next((reason for pattern, reason in NOT_RUN.items() if self.matches(pattern)), "")

    def matches(self, pattern: str) -> bool:
        """Return whether a pattern of NOT_RUN applies."""
        return bool(re.match(pattern, f"{Path(self.place.partition(':')[0]).stem}: {self.text}"))

    def shows(self, printed: str, varying: bool = False) -> bool:
        """Return whether the page shows this output or none. Ignores spacing, and with `varying` also VARYING."""

        def plain(text: str) -> str:
            for pattern, replacement in VARYING.items() if varying else ():
                text = re.sub(pattern, replacement, text)
            return re.sub(r"─+", "─", "".join(text.split()))

        shown = plain("\n".join("…" if line.strip() == "..." else line for line in self.output))
        return not shown or bool(re.fullmatch(".*?".join(map(re.escape, shown.split("…"))), plain(printed)))

    @property
    def words(self) -> list[str]:
        return shlex.split(self.text)

    @property
    def seconds(self) -> int:
        """The stated duration in seconds; 0 if none is stated."""
        told = re.search(r"\babout (\d+) (second|minute|hour)s?\b", self.remark)
        return int(told[1]) * SECONDS[told[2]] if told else 0

    @property
    def exit_code(self) -> int:
        told = re.search(r"\bexit code (\d+)", self.remark)
        return int(told[1]) if told else 0


def typed(page: Path) -> Iterator[Line]:
    """Yield the commands in a page's code blocks, in order."""
    text = page.read_text(encoding="utf-8")
    for block in BLOCK.finditer(text):
        number = text.count("\n", 0, block.start(1)) + 1
        paragraph = " ".join(text[: block.start()].rstrip().rpartition("\n\n")[2].split())
        for line in re.finditer(r"^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)", block[1], re.MULTILINE):
            command, remark = line[1].replace("\\\n", ""), paragraph
            if page not in PASTED:
                command, _, remark = command.partition("  # ")
            place = f"{page.relative_to(ROOT)}:{number + block[1].count(chr(10), 0, line.start())}"
            yield Line(place, command.strip(), remark, tuple(line[2].splitlines()))


def unmarked(page: Path) -> Iterator[Line]:
    """Yield the commands in code blocks that lack "$ ", and so are not run."""
    for block in BLOCK.findall(page.read_text(encoding="utf-8")):
        for text in re.findall(r"(?m)^raclette [a-z].*", block.partition("$ ")[0]):
            yield Line(f"{page.relative_to(ROOT)}:", text, "")


def mentioned(page: Path) -> Iterator[Line]:
    """Yield the commands with arguments that a page mentions in text and tables."""
    text = page.read_text(encoding="utf-8")
    prose = BLOCK.sub(lambda block: "\n" * block[0].count("\n"), text)
    for found in re.finditer(r"`(raclette [a-z][^`…]* [^`…]+)`", prose):
        yield Line(f"{page.relative_to(ROOT)}:{prose.count(chr(10), 0, found.start()) + 1}", found[1], "")


def write_files(page: Path, folder: Path) -> None:
    """Write the files that the page shows into `folder`."""
    for block in BLOCK.finditer(page.read_text(encoding="utf-8")):
        if named := re.match(r"# ([\w-]+\.\w+)\b", block[1]):
            (folder / named[1]).write_text(block[1], encoding="utf-8")


def parse(words: list[str]) -> tuple[tuple[str, ...], dict[str, Any]]:
    """Return the command's path, in today's spelling, and its parameters by name. Raises its usage errors."""
    path, rest = find(words)
    command = load(path)
    if below(path) and rest and not rest[0].startswith("-"):
        raise LookupError(f"no command {rest[0]}")
    return path, command.make_context(" ".join(path), with_own_options(path, rest)).params
