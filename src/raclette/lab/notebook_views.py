"""HTML for notebooks: the sentences and figures of the reports, without scripts or style sheets. Text is escaped.

`lab.tables` calls these functions to display results. An `Outcome` is the result of one simulated run: its `report` has
the totals, its optional `record` the timeline that figures are drawn from, and its `course` an analysis of that
timeline. `summarise_runs` turns these into sentences. A `Row` is a run flattened into columns, and an `Axis` is a
setting that a sweep varies.
"""

from base64 import b64encode
from collections.abc import Iterable, Sequence
from html import escape
from importlib.util import find_spec
from typing import Any

from raclette.lab.figures import Figure
from raclette.lab.figures.amounts import digits
from raclette.lab.figures.html_table import rows_html
from raclette.lab.figures.picture import to_svg
from raclette.lab.report.run import Run, main_figures
from raclette.lab.report.run_summary import summarise_runs
from raclette.lab.report.sweep import sweep_overview, usual_metrics
from raclette.lab.scenario import Outcome, Scenario
from raclette.lab.scenario.idle_settings import seed_notes
from raclette.lab.scenario.summary import summarise
from raclette.lab.sweep.axes import Axis
from raclette.lab.sweep.results import Row
from raclette.store.installation import install_command

ROWS_SHOWN = 10


def render_run(title: str, scenario: Scenario, outcome: Outcome, notes: Sequence[str] = ()) -> str:
    """Render one run: its summary, `notes`, figures and metrics."""
    figures = main_figures(Run(outcome.report, outcome.record)) if outcome.record is not None else []
    metrics = rows_html(("metric", "value"), list(outcome.metrics.items()))
    sentences = [*summarise_runs([outcome.report], [outcome.course], scenario), *notes]
    return _page(
        f"{title}, seed {outcome.seed}", sentences, figures, f"<details><summary>Metrics</summary>{metrics}</details>"
    )


def render_seeds(title: str, scenario: Scenario, outcomes: Sequence[Outcome], rows: Sequence[Row]) -> str:
    """Render runs of one scenario: their summary, the figures if their records were kept, and estimates."""
    sentences = summarise_runs([each.report for each in outcomes], [each.course for each in outcomes], scenario)
    sentences += seed_notes(scenario, rows)  # on settings that had no effect
    runs = [Run(each.report, each.record) for each in outcomes if each.record is not None]
    estimates = [
        (name, *("-" if entry[key] is None else entry[key] for key in ("mean", "low", "high")), entry["unit"])
        for name, entry in summarise([each.metrics for each in outcomes]).items()
    ]
    table = rows_html(("metric", "mean", "95 % from", "to", "unit"), estimates)
    return _page(title, sentences, main_figures(*runs) if runs else [], table + _excerpt_html((), rows))


def render_sweep(title: str, axes: Sequence[Axis], rows: Sequence[Row], notes: Sequence[str] = ()) -> str:
    """Render a sweep: its summary, `notes`, and a figure for each default metric (`usual_metrics`) that varies."""
    sentences, figures = sweep_overview(rows, axes)
    return _page(title, [*sentences, *notes], figures, _excerpt_html(axes, rows))


def as_text(axes: Sequence[Axis], rows: Sequence[Row]) -> str:
    """Return the first rows as aligned text."""
    header, first_rows = _excerpt(axes, rows)
    cells = [header, *([digits(cell) if isinstance(cell, float) else str(cell) for cell in row] for row in first_rows)]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    return "\n".join([*("  ".join(map(str.rjust, row, widths, strict=True)) for row in cells), _size_note(rows)])


def _excerpt(axes: Sequence[Axis], rows: Sequence[Row]) -> tuple[list[str], list[list[Any]]]:
    """Return the column names and the cells of the first `ROWS_SHOWN` rows."""
    header = [*(key for axis in axes for key in axis.keys), "seed", *usual_metrics(rows)]
    return header, [["-" if row.get(name) is None else row[name] for name in header] for row in rows[:ROWS_SHOWN]]


def _size_note(rows: Sequence[Row]) -> str:
    return (
        f"{len(rows):,} rows of {len({name for row in rows for name in row})} columns; pandas.DataFrame(table) has all."
    )


def _excerpt_html(axes: Sequence[Axis], rows: Sequence[Row]) -> str:
    return f"{rows_html(*_excerpt(axes, rows))}<p>{_size_note(rows)}</p>"


def _page(title: str, sentences: Iterable[str], figures: Sequence[Figure], tables: str) -> str:
    """Assemble the HTML fragment. `tables` is HTML already, and is not escaped."""
    if figures and find_spec("matplotlib") is None:
        sentences, figures = [*sentences, f"Figures need matplotlib: {install_command('lab')}"], []
    parts = [f"<h4>{escape(title)}</h4>", *(f"<p>{escape(sentence)}</p>" for sentence in sentences)]
    for figure in figures:
        source = f"data:image/svg+xml;base64,{b64encode(to_svg(figure)).decode()}"
        picture = f'<img src="{source}" alt="{escape(figure.title)}" style="max-width:100%">'
        parts.append(f"<figure>{picture}<figcaption>{escape(figure.caption)}</figcaption></figure>")
    # The classes keep MathJax from typesetting text between dollar signs.
    return f'<div class="tex2jax_ignore mathjax_ignore">{"".join(parts)}{tables}</div>'
