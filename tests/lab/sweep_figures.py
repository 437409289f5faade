"""The figures that the report of a sweep draws for one metric."""

from raclette.lab.report.sweep import _analyse, _figures


def metric_figures(rows, axes, metric, labels=None):
    (results,), _, _ = _analyse(rows, axes, [metric], labels or {})
    return _figures(results)
