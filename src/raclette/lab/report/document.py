"""Builder of report pages without scripts or external resources. All text is escaped."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from html import escape
from pathlib import Path
from typing import Any, NamedTuple

from raclette.lab.figures import Figure, to_csv
from raclette.lab.figures.html_table import rows_html


class Fact(NamedTuple):
    """A card with one number."""

    name: str
    value: str
    remark: str = ""


class Document:
    """A page, built from top to bottom and then saved by `write`."""

    def __init__(self, title: str, subtitle: str = "") -> None:
        self.title = title
        self.subtitle = subtitle
        self.figures: list[Figure] = []
        self._parts: list[str] = []

    def answer(self, sentences: Sequence[str]) -> None:
        """Add the summary; its first sentence is shown large."""
        self._parts += [f'<p class="answer">{escape(sentence)}</p>' for sentence in sentences]

    def facts(self, facts: Sequence[Fact]) -> None:
        """Add a row of cards."""
        cards = "".join(
            f"<div><dt>{escape(fact.name)}</dt><dd>{escape(fact.value)}"
            f"{f'<small>{escape(fact.remark)}</small>' if fact.remark else ''}</dd></div>"
            for fact in facts
        )
        self._parts += [f'<dl class="facts">{cards}</dl>'] if cards else []

    def section(self, title: str) -> None:
        """Add a heading."""
        self._parts.append(f"<h2>{escape(title)}</h2>")

    def text(self, paragraph: str) -> None:
        """Add a paragraph."""
        self._parts.append(f"<p>{escape(paragraph)}</p>")

    def command(self, what_for: str, command: str) -> None:
        """Add a sentence that ends in a command."""
        self._parts.append(f"<p>{escape(what_for)} <code>{escape(command)}</code></p>")

    def code(self, text: str) -> None:
        """Add preformatted text."""
        self._parts.append(f"<pre>{escape(text)}</pre>")

    def verdict(self, holds: bool, text: str) -> None:
        """Add a notice, in the colour of success if `holds` and otherwise in that of failure."""
        self._parts.append(f'<p class="notice{"" if holds else " failed"}">{escape(text)}</p>')

    def pairs(self, values: Mapping[str, Any]) -> None:
        """Add a list of names and values."""
        rows = "".join(
            f"<div><dt>{escape(name)}</dt><dd>{escape(str(value))}</dd></div>" for name, value in values.items()
        )
        self._parts.append(f'<dl class="rows">{rows}</dl>')

    @contextmanager
    def folded(self, title: str) -> Iterator[None]:
        """Put what the `with` block adds into a collapsed section named `title`; add nothing if it is empty."""
        before, self._parts = self._parts, []
        try:
            yield
        finally:
            inner = "".join(self._parts)
            self._parts = before
            if inner:
                self._parts.append(f"<details><summary>{escape(title)}</summary>{inner}</details>")

    def table(self, head: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
        """Add a table, unless it has no rows."""
        self._parts.append(rows_html(head, rows))

    def figure(self, figure: Figure) -> None:
        """Add a figure with its caption and links to its files."""
        from raclette.lab.figures.page import div

        self._parts.append(div(figure))
        self.linked(figure)

    def drawing(self, svg: str) -> None:
        """Add trusted SVG, unescaped."""
        self._parts.append(f"<figure>{svg}</figure>")

    def linked(self, figure: Figure, title: str = "") -> None:
        """Add links to a figure's files, which `write` will create, without showing the figure."""
        self.figures.append(figure)
        name = f"figures/{escape(figure.name)}"
        files = {"png": "Picture (PNG)", "svg": "SVG", "pdf": "PDF", "csv": "Numbers (CSV)"}
        links = "".join(f'<a href="{name}.{ending}">{text}</a>' for ending, text in files.items())
        self._parts.append(f'<p class="files">{escape(title)} {links}</p>')

    def html(self) -> str:
        """Return the page."""
        from raclette.lab.figures.page import frame

        below = f'<p class="soft">{escape(self.subtitle)}</p>' if self.subtitle else ""
        return frame(self.title, f"<h1>{escape(self.title)}</h1>{below}{''.join(self._parts)}")

    def write(self, directory: Path, name: str = "report.html") -> Path:
        """Write the page and `figures/` into `directory`, creating it; return the page's path. Raises OSError."""
        from raclette.lab.figures.picture import write_pictures

        pictures = directory / "figures"
        pictures.mkdir(parents=True, exist_ok=True)
        for figure in self.figures:
            write_pictures(figure, pictures)
            (pictures / f"{figure.name}.csv").write_text(to_csv(figure), encoding="utf-8", newline="\n")
        path = directory / name
        path.write_text(self.html(), encoding="utf-8", newline="\n")
        return path
