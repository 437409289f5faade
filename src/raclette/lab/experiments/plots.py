"""Rows of experiments as layers of figures."""

from collections.abc import Callable, Sequence

from raclette.lab.experiments.contract import Row
from raclette.lab.figures import Points


def points(name: str, rows: Sequence[Row], x: str | Callable[[Row], float], *, series: int = -1) -> Points:
    """Return the simulated values and intervals over `x`, a parameter's name or a function of the row."""
    x_of = x if callable(x) else lambda row: float(row.parameters[x])
    return Points(
        name,
        tuple(x_of(row) for row in rows),
        tuple(row.simulated for row in rows),
        tuple(row.low for row in rows),
        tuple(row.high for row in rows),
        series=series,
    )


def select_rows(rows: Sequence[Row], quantity: str, **parameters: float) -> list[Row]:
    """Return the rows with that quantity and these parameters."""
    return [
        row
        for row in rows
        if row.quantity == quantity and all(row.parameters.get(name) == value for name, value in parameters.items())
    ]
