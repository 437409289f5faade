"""Experiments that compare simulated results with published ones.

`contract` defines an experiment and its rows of results, `statistics` judges a row, and `registry` lists the
experiments. Mining runs at three levels of detail: as compiled loops over random numbers (`jit`), on the real fork
choice alone (`tree_*`), and among *whole engines*, the real consensus state machines in a simulation.
"""

from raclette.lab.experiments.contract import Experiment, Paper, Parameter, Result, Row, Settings, no_progress
from raclette.lab.experiments.registry import experiments, find

__all__ = ["Experiment", "Paper", "Parameter", "Result", "Row", "Settings", "experiments", "find", "no_progress"]
