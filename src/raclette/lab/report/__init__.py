"""Offline HTML reports of runs and sweeps, with each figure's picture and data."""

from raclette.lab.report.document import Document
from raclette.lab.report.run import Run, write_run_report

__all__ = ["Document", "Run", "write_run_report"]
