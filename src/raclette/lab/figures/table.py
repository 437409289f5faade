"""CSV export of figures."""

import csv
from io import StringIO

from raclette.lab.figures.figure import Figure, columns

_COLUMNS = ("x", "y", "label", "value", "low", "high", "from", "group", "note")


def to_csv(figure: Figure) -> str:
    """Return a header and one row per point. The first column names the layer; unused columns are omitted."""
    tables = [(layer.name, dict(columns(layer))) for layer in figure.layers]
    used = [name for name in _COLUMNS if any(name in table for _, table in tables)]
    out = StringIO()
    writer = csv.writer(out, lineterminator="\n")
    writer.writerow(["layer", *used])
    for layer, table in tables:
        length = len(next(iter(table.values()), ()))
        for row in range(length):
            writer.writerow([layer, *(table[name][row] if name in table else "" for name in used)])
    return out.getvalue()
