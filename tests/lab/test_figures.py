"""Tests that a figure shows the same numbers as HTML, as an image and as CSV."""

import csv
import re
from pathlib import Path

import pytest

from raclette.lab.figures import (
    Axis,
    Bars,
    Dots,
    Figure,
    Graph,
    Heatmap,
    Layer,
    Line,
    Points,
    Spans,
    to_csv,
    write_figure,
)
from raclette.lab.figures.amounts import say
from raclette.lab.figures.html_table import rows_html
from raclette.lab.figures.page import div
from raclette.lab.figures.picture import draw, write_pictures
from raclette.lab.figures.style import cell_text, tick_text
from raclette.primitives.errors import Misuse

LINE = Line("theory", [1, 10, 100], [0.5, 0.25, 0.125], low=[0.4, 0.2, 0.1], high=[0.6, 0.3, 0.2], dashed=True)
POINTS = Points("simulated <b>", [1, 10], [0.51, 0.24], low=[0.5, 0.2], high=[0.52, 0.3], notes=["a", "b"])
BARS = (Bars("sent", ["vote", "block"], [3, 1]), Bars("lost", ["vote", "block"], [1, 0], low=[0, 0], high=[2, 1]))
HEAT = Heatmap("revenue", [0.1, 0.2], [0, 1], [[0.1, 0.2], [0.3, 0.4]])
TREE = Graph("blocks", [0, 1, 1], [0, 0, 1], [(0, 1), (0, 2)], group=["main", "main", "stale"], notes=["g", "a", "b"])

FAULTS = Spans("faults", [2, 20], [5, 60], ["crash", "partition"])


def figure(*layers: Layer, scale: bool = False) -> Figure:
    axis = Axis("interval (s)", "log", (0.5, 200)) if scale else Axis("interval (s)")
    return Figure("stale-rate", "Stale blocks", axis, Axis("share"), layers, caption="What <is> seen")


@pytest.mark.slow
@pytest.mark.parametrize("layers", [(LINE, POINTS), BARS, (HEAT,), (TREE,), (FAULTS, LINE)])
def test_every_kind_of_layer_becomes_a_page_a_picture_and_a_table(tmp_path: Path, layers: tuple[Layer, ...]) -> None:
    html, png, table = write_figure(figure(*layers, scale=layers[0] is LINE), tmp_path / "new")
    assert png.read_bytes().startswith(b"\x89PNG")
    assert png.stat().st_size > 10_000
    page = html.read_text()
    assert "What &lt;is&gt; seen" in page
    assert not re.search(r'<script|(src|href)="(?!data:)', page), "the page needs nothing but itself"
    rows = list(csv.DictReader(table.read_text().splitlines()))
    assert {row["layer"] for row in rows} == {layer.name for layer in layers}


def test_the_table_holds_every_number() -> None:
    rows = list(csv.DictReader(to_csv(figure(LINE, POINTS)).splitlines()))
    assert [(row["x"], row["y"], row["low"], row["note"]) for row in rows] == [
        ("1", "0.5", "0.4", ""),
        ("10", "0.25", "0.2", ""),
        ("100", "0.125", "0.1", ""),
        ("1", "0.51", "0.5", "a"),
        ("10", "0.24", "0.2", "b"),
    ]


def test_html_positions_points_and_labels_bars() -> None:
    fixed = Figure("f", "F", Axis("x", limits=(0, 10)), Axis("y", limits=(0, 1)), [Line("a", [0, 10], [0.25, 1])])
    assert 'd="M0.0 750.0L1000.0 0.0"' in div(fixed)
    bars = Figure("f", "F", Axis("what"), Axis("time", unit="ms"), [Bars("a", ["vote"], [9714])])
    assert ">9.7 s<" in div(bars)
    for empty in (Bars("a", [], []), Line("a", [], []), Points("a", [1], [0])):
        assert "<figure" in div(Figure("f", "F", Axis("x"), Axis("y", "log"), [empty])), "where nothing came out"


def test_quantities_are_formatted_with_readable_units() -> None:
    told = {(9714.0, "ms"): "9.7 s", (2.613, "ms"): "2.6 ms", (0.042, "ms"): "42 µs", (130, "s"): "2 min 10 s"}
    told |= {(0.475, "0 to 1"): "47.5 %", (12, "%"): "12 %", (98_304, "bytes"): "98.3 kB", (1200, "blocks"): "1,200"}
    assert {key: say(*key) for key in told} == told


def test_identical_lines_share_a_legend_entry_and_stay_in_the_csv() -> None:
    equal = figure(Line("gamma = 0", [1, 2], [3, 4]), Line("theory", [1, 2], [3, 4], dashed=True), LINE)
    page = div(equal)
    assert "gamma = 0, theory (equal)</li>" in page
    assert "theory</li>" in page
    assert {row["layer"] for row in csv.DictReader(to_csv(equal).splitlines())} == {"gamma = 0", "theory"}


def test_html_escapes_user_text() -> None:
    link = '<a href="http://x">y</a>'
    drawn = div(figure(Bars(link, [link], [1]))) + div(figure(Points(link, [1], [1], notes=[link]), LINE))
    assert link not in drawn
    assert drawn.count("&lt;a href") >= 3


def test_heat_maps_show_numbers_as_people_read_them() -> None:
    assert [cell_text(value) for value in (1.0, 12.0, 1120.0, 0.21666666)] == ["1", "12", "1,120", "0.217"]
    assert tick_text(0.216666666667) == "0.2167"
    assert 'style="--part:100%">0.4</td>' in div(figure(HEAT))


def test_html_table_marks_numeric_cells_in_any_notation() -> None:
    rows = [("pbft", "1,200", 0.5, "1 of 3"), ("nakamoto", "-", 2, "3")]
    cells = re.findall(r'<td(?: class="(\w+)")?>([^<]*)', rows_html(("protocol", "bytes", "s", "held"), rows))
    assert [text for kind, text in cells if kind == "number"] == ["1,200", "0.5", "-", "2"]


def test_columns_of_different_lengths_are_refused_by_name() -> None:
    with pytest.raises(Misuse, match=r"figure stale-rate: the columns of 'bad' have lengths \[1, 2\]"):
        figure(Line("bad", [1, 2], [1]))


@pytest.mark.slow
def test_pictures_are_reproducible_in_every_format(tmp_path: Path) -> None:
    files = []
    for _ in range(2):
        write_pictures(figure(Points("$ 1 to $_", [1], [1]), LINE), tmp_path)
        files.append([(tmp_path / f"stale-rate.{ending}").read_bytes() for ending in ("png", "svg", "pdf")])
    assert files[0] == files[1]
    _, svg, pdf = files[0]
    assert b">$ 1 to $_</text>" in svg
    assert pdf.startswith(b"%PDF")
    assert b"CreationDate" not in pdf
    assert b"/Type3" not in pdf


@pytest.mark.slow
@pytest.mark.filterwarnings("error")
def test_long_legend_stands_beside_a_plot_of_full_size() -> None:
    canvas = draw(figure(*(Line(f"curve {n}, " + "a long name, " * 7, [0, 1], [0, n]) for n in range(16))))
    plot, legend = canvas.axes[0].get_window_extent(), canvas.legends[0].get_window_extent()
    assert 1_100 < plot.width < plot.x1 <= legend.x0
    assert canvas.bbox.contains(legend.x0, legend.y0)
    assert canvas.bbox.contains(legend.x1, legend.y1)


@pytest.mark.slow
@pytest.mark.filterwarnings("error")
def test_bars_on_a_logarithmic_axis_become_dots() -> None:
    logarithmic = Figure("f", "F", Axis("kind"), Axis("count", "log"), BARS)
    axes = draw(logarithmic).axes[0]
    assert not axes.patches
    assert [list(dots.lines[0].get_ydata()) for dots in axes.containers] == [[3, 1], [1]]
    assert [text.get_text() for text in axes.texts] == ["0"]
    assert div(logarithmic).count('<i class="dot"') == 4


def test_layer_with_a_missing_label_keeps_its_values_at_their_labels() -> None:
    axes = draw(figure(Dots("all", ["a", "b"], [1, 2]), Dots("some", ["b"], [3], [2], [4]))).axes[0]
    assert [label.get_text() for label in axes.get_xticklabels()] == ["a", "b"]
    assert [round(x) for x in axes.containers[1].lines[0].get_xdata()] == [1]
