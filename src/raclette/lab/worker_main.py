"""Program of a worker that is a new interpreter. Its argument is the descriptor of its pipe."""

import multiprocessing
import pickle
import runpy
import sys
from contextlib import suppress
from multiprocessing.connection import Connection
from types import ModuleType

from raclette.lab.workers import work
from raclette.system.processes import inherited_pipe

# The name under which `multiprocessing` lets a parent unpickle the classes of its own main module.
_MAIN = "__mp_main__"


def _import_main(module: str, script: str) -> None:
    """Define what the parent's main module defines, without running its `__main__` block."""
    found = runpy.run_module(module, run_name=_MAIN, alter_sys=True) if module else runpy.run_path(script, None, _MAIN)
    main = sys.modules["__main__"] = sys.modules[_MAIN] = ModuleType(_MAIN)
    vars(main).update(found)


def _serve(pipe: Connection) -> None:
    multiprocessing.current_process().daemon = True
    sys.argv[:], main, function = pipe.recv()
    if any(main):
        _import_main(*main)
    work(pipe, pickle.loads(function))


if __name__ == "__main__":
    with suppress(EOFError):  # the parent is gone
        _serve(inherited_pipe(int(sys.argv[1])))
