"""Tools for studying protocols: scenarios, bug hunts, experiments, sweeps and reports."""
