"""Offline HTML reports of runs and sweeps, with each figure's picture and data.

A *run* is one simulation of a scenario with one seed, and a *sweep* repeats runs over a range of settings. Each run
gives a *report* (its totals, `SimReport.to_json()`) and a *record* (its blocks and events, `sim.record.RunRecord`). A
*liar* is a Byzantine node, and its *lie* names its behaviour. A *race* simulates mining without nodes or a network.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from raclette.lab.report.document import Document
    from raclette.lab.report.run import Run, write_run_report

__all__ = ["Document", "Run", "write_run_report"]


def __getattr__(name: str) -> Any:
    """Load a public name on first use (PEP 562), so that a run without a report loads no figures."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"{__name__}.run"), name)
