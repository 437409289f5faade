"""Reference figures from tables, observations and other simulators, with their sources. No simulation reads them."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from importlib.resources import files
from typing import cast

from raclette.lab.experiments.contract import Number, Origin


@dataclass(frozen=True, slots=True)
class ReferenceValue:
    """A reference value from `source`; `rounding` is half a unit of its last printed digit.

    `origin` is the kind of reference, such as "printed" or "measured". `tolerance` is the accepted deviation, which was
    fixed before the experiment first ran, and `grounds` is its reason.
    """

    value: float
    rounding: float
    origin: Origin
    source: str
    tolerance: float = 0.0
    grounds: str = ""


@lru_cache(maxsize=1)
def _load_references() -> dict[tuple[str, tuple[tuple[str, float], ...]], ReferenceValue]:
    """Load all reference values, by (quantity, sorted pairs of parameter name and value)."""
    raw = json.loads((files("raclette.lab.experiments") / "data" / "published.json").read_text("utf-8"))
    figures: dict[tuple[str, tuple[tuple[str, float], ...]], ReferenceValue] = {}
    for table in raw["tables"]:
        names = table["parameters"]
        for *point, value in table["rows"]:
            key = table["quantity"], tuple(sorted(zip(names, map(float, point), strict=True)))
            origin = cast(Origin, table["origin"])
            allowed = table.get("tolerance", 0.0), table.get("grounds", "")
            figures[key] = ReferenceValue(value, table["unit_of_last_digit"] / 2, origin, table["source"], *allowed)
    return figures


def published(quantity: str, parameters: Mapping[str, Number]) -> ReferenceValue | None:
    """Return the reference figure for this point, or None."""
    return _load_references().get((quantity, tuple(sorted((name, float(value)) for name, value in parameters.items()))))


def require_published(quantity: str, parameters: Mapping[str, Number]) -> ReferenceValue:
    """Return the reference figure for this point. Raises LookupError."""
    figure = published(quantity, parameters)
    if figure is None:
        raise LookupError(f"no published figure of {quantity} at {dict(parameters)}")
    return figure
