"""Resumable parameter sweeps of a scenario, on local cores or a cluster.

A sweep varies scenario keys along *axes*. Each combination of values under one seed is a *cell*. The *plan* lists all
cells, and the *journal* stores a *row* of results for each finished one, so that an interrupted sweep can resume.
"""

from raclette.lab.sweep.axes import Axis, parse_axis
from raclette.lab.sweep.plan import Cell, Plan, make_plan
from raclette.lab.sweep.results import Journal, read_rows, write_parquet
from raclette.lab.sweep.run import run_sweep

__all__ = ["Axis", "Cell", "Journal", "Plan", "make_plan", "parse_axis", "read_rows", "run_sweep", "write_parquet"]
