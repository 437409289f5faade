"""Further seeds of a test: the only cases that no release runs. `make long MORE_SEEDS=1` runs them."""

import os

import pytest


def further(*seeds):
    """Return these seeds as cases of a parameter if MORE_SEEDS is set, and else none."""
    return [pytest.param(seed, marks=pytest.mark.long) for seed in seeds] if os.environ.get("MORE_SEEDS") else []
