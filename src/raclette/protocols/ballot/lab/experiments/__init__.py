"""Experiments on the safety of ballot consensus."""
