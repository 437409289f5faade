"""Command lines for starting child Python interpreters. A lint rule keeps `sys.executable` out of other modules."""

import json
import os
import sys
from contextlib import suppress

# A script for `python -c`. Its first argument is the `sys.path` to use, as JSON, and its second the module to run.
_WITH_PATH = (
    "import json, runpy, sys; sys.path[:] = json.loads(sys.argv.pop(1)); "
    "runpy.run_module(sys.argv.pop(1), run_name='__main__')"
)


def python_command(*arguments: str, may_use_folder: bool = True) -> list[str]:
    """Return the command line that runs this interpreter with `arguments`, such as "-m" and a module.

    The child may import from the current folder only if `may_use_folder` is set and this process imports from there
    too, as under `python -m`. Otherwise the flag -P keeps that folder out of the child's `sys.path`.
    """
    flags = [] if may_use_folder and _imports_current_folder() else ["-P"]
    # If this process ignores PYTHONPATH, as it does under pipx, the child must ignore it too.
    if sys.flags.ignore_environment and "PYTHONPATH" in os.environ:
        flags.append("-E")
    return [python_program(), *flags, *arguments]


def module_command(module: str, *arguments: str) -> list[str]:
    """Return the command that runs `module` with exactly this process's `sys.path`, which a program may have set."""
    path = json.dumps([folder for folder in sys.path if isinstance(folder, str)])
    return python_command("-c", _WITH_PATH, path, module, *arguments, may_use_folder=False)


def python_program() -> str:
    """Return this interpreter's path, for messages and for finding the programs beside it."""
    return sys.executable  # noqa: TID251


def _imports_current_folder() -> bool:
    """Return whether the current folder is first in `sys.path`, as it would be in a child without -P."""
    with suppress(OSError):  # the folder is deleted
        return sys.path[:1] in ([""], [os.getcwd()])
    return False
