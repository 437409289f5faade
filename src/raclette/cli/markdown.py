"""Markdown for a terminal. Rich's own rendering centres headings and cuts long words in tables."""

from typing import ClassVar

from rich import markdown
from rich.box import SIMPLE_HEAD
from rich.console import Console, ConsoleOptions, RenderResult
from rich.padding import Padding
from rich.syntax import Syntax
from rich.table import Table
from rich.text import Text

from raclette.cli.tables import column_widths

# The terminal's own colours, which suit light and dark backgrounds.
CODE_THEME = "ansi_dark"
_GAP = 2


class _Heading(markdown.Heading):
    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        yield Text(self.text.plain, style="bold underline" if self.tag in ("h1", "h2") else "bold")


class _Code(markdown.CodeBlock):
    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        """Yield the code with its lines whole, so that a copied command works."""
        code = self.text.plain.rstrip()
        for line in Syntax(code, self.lexer_name, theme=CODE_THEME).highlight(code).split():
            yield from Text.assemble("  ", line).render(console, end="\n")


class _Table(markdown.TableElement):
    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        """Yield a table if its words fit the width, else each row as a paragraph."""
        heads = [cell.content for cell in self.header.row.cells] if self.header and self.header.row else []
        rows = [[cell.content for cell in row.cells] for row in self.body.rows] if self.body else []
        columns = [[cell.plain for cell in column] for column in zip(heads, *rows, strict=True)]
        widths = column_widths(columns, options.max_width - _GAP * (len(heads) - 1))
        if widths is None:
            for first, *others in rows:
                yield Text.assemble(first, style="bold")
                for head, cell in zip(heads[1:], others, strict=True):
                    if cell:
                        yield Padding(Text.assemble((f"{head.plain}: ", "dim"), cell), (0, 0, 0, 2))
            return
        table = Table(box=SIMPLE_HEAD, show_edge=False, pad_edge=False, padding=(0, _GAP - 1, 0, 0))
        for head, width in zip(heads, widths, strict=True):
            table.add_column(head, width=width)
        for row in rows:
            table.add_row(*row)
        yield table


class Markdown(markdown.Markdown):
    """A page of the manual as a renderable. Print it with `crop=False`, or long lines of code are cut."""

    elements: ClassVar = markdown.Markdown.elements | {"heading_open": _Heading, "fence": _Code, "table_open": _Table}
