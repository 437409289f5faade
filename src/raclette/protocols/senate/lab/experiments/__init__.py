"""Experiments on the fairness of the senate's lottery."""
