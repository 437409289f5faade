"""The `docs` command: the manual in a terminal."""

import os
import shutil
import sys
from typing import Annotated

import typer
from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text
from rich.theme import Theme

from raclette.cli import manual
from raclette.cli.commands import examples
from raclette.cli.output import VERDICT_FAILED, Json, console, fail, one_line_errors, print_json
from raclette.primitives.errors import Misuse

# Longer lines of prose are hard to read.
WIDTH_MAX = 120
MATCHES_SHOWN = 15


@examples(
    "raclette docs",
    "raclette docs first-network",
    "raclette docs --search 'view change'",
    "raclette docs voting.py > voting.py",
)
@one_line_errors
def docs(
    topic: Annotated[
        str | None,
        typer.Argument(metavar="TOPIC", help="A page, one section as PAGE#SECTION, or an example's file name."),
    ] = None,
    search: Annotated[
        str | None, typer.Option("--search", metavar="WORDS", help="List the sections that contain all these words.")
    ] = None,
    as_json: bool = Json,
) -> None:
    """Read or search the manual, or print an example program.

    Without a topic, it lists the topics. A terminal shows a page in the pager ($PAGER, else less); a pipe gets
    Markdown, or the example's file. A search without a match exits with 1.
    """
    if search is not None:
        if topic is not None:
            raise Misuse(f"got both --search and the topic {topic!r}; quote several words: --search 'WORD WORD'")
        _print_matches(search.split(), as_json)
    elif topic is None:
        _print_contents(as_json)
    else:
        _print_page(topic, as_json)


def _print_contents(as_json: bool) -> None:
    parts = manual.contents()
    if as_json:
        listed = [{"part": part, "topics": [one._asdict() for one in entries]} for part, entries in parts.items()]
        print_json({"folder": str(manual.ROOT), "parts": listed})
        return
    table = Table.grid(padding=(0, 2))
    table.add_column(no_wrap=True)
    for part, entries in parts.items():
        table.add_row(Text(part, style="bold"))
        for entry in entries:
            table.add_row(Text(f"  {entry.topic}", style="cyan"), Text(entry.summary.replace("`", "")))
        table.add_row()
    _show(Group(Text("raclette docs TOPIC shows a page; raclette docs --search WORDS searches all.\n"), table))


def _print_page(topic: str, as_json: bool) -> None:
    file, text = manual.read(topic)
    is_markdown = file.suffix == ".md"
    text = manual.with_topics(file, text) if is_markdown else text  # links become `raclette docs` commands
    if as_json:
        print_json({"topic": manual.topic_of(file), "file": str(file), "text": text})
    elif is_markdown and console.is_terminal:
        from raclette.cli.markdown import Markdown  # slow to import

        _show(Markdown(text, hyperlinks=False))
    elif is_markdown:
        sys.stdout.write(text)
    else:  # as bytes: the file must not depend on the locale
        sys.stdout.buffer.write(file.read_bytes())


def _print_matches(words: list[str], as_json: bool) -> None:
    if not words:
        raise Misuse("--search is empty; expected one or more words")
    matches = manual.search(words)
    if as_json:
        print_json({"matches": [match._asdict() for match in matches]})
    if not matches:
        fail(f"no section of the manual contains {' and '.join(map(repr, words))}", VERDICT_FAILED)
    if as_json:
        return
    lines: list[RenderableType] = []
    for match in matches[:MATCHES_SHOWN]:
        excerpt = Text(match.excerpt)
        excerpt.highlight_words(words, "bold", case_sensitive=False)
        lines += [Text(f"raclette docs {match.topic}", style="cyan"), Padding.indent(excerpt, 2)]
    if len(matches) > MATCHES_SHOWN:
        lines.append(Text(f"\n{MATCHES_SHOWN} of {len(matches)} sections; add a word, or --json for all."))
    _show(Group(*lines))


def _show(content: RenderableType) -> None:
    """Print without trailing spaces; through the pager if the terminal is too short."""
    with console.use_theme(Theme({"markdown.code": "cyan"})), console.capture() as captured:
        console.print(content, width=WIDTH_MAX if console.is_terminal else None, crop=False)
    lines = [line.rstrip() for line in captured.get().rstrip().splitlines()]
    text = "\n".join(lines) + "\n"
    if sys.stdout.isatty() and len(lines) >= console.height and not _lacks_pager():
        import pydoc

        os.environ.setdefault("LESS", "FRX")  # R passes colours
        pydoc.pager(text)
    else:
        sys.stdout.write(text)


def _lacks_pager() -> bool:
    """Return whether the environment names a pager that is not installed; pydoc would then show nothing."""
    words = (os.environ.get("MANPAGER") or os.environ.get("PAGER", "")).split()
    return bool(words) and shutil.which(words[0]) is None
