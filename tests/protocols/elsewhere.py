"""Helper that runs a test's function in another process with a different hash seed, and so another set order."""

import os
import subprocess
import sys
from collections.abc import Callable


def elsewhere(function: Callable[[], str]) -> str:
    """Return the result of a module-level function, run in a new process."""
    module = function.__module__
    there = os.environ | {"PYTHONHASHSEED": "4711", "PYTHONPATH": os.pathsep.join(sys.path)}
    program = f"import {module}; print({module}.{function.__name__}(), end='')"
    return subprocess.run(
        [sys.executable, "-c", program], env=there, stdout=subprocess.PIPE, text=True, check=True
    ).stdout
