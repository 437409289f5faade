"""The simulator's fast kernels, and the choice between them and the reference kernels.

A *kernel* is the inner loop of a simulation. The *reference* kernel is plain Python. The *fast* kernel gives the same
results over flat arrays, in machine code from `compiler.arrays`. Importing this package costs nothing: numpy and LLVM
are loaded when a kernel is chosen.

`heap` (the event queue), `arithmetic` (random draws) and `pending` (timers and nonce searches) are common parts.
`block_relay` and `relay` carry blocks between nodes. `shared` and `reactions` memoise calls of consensus engines.
`model` is proof of work without engines, and `race` a mining attack.
"""

from functools import cache
from importlib import import_module
from importlib.util import find_spec

from raclette.compiler.machine_code import load_llvm, why_unavailable
from raclette.primitives.errors import CodeUnavailable, ConfigError
from raclette.store.installation import install_command

KERNELS = ("auto", "reference", "fast")


def why_not() -> str:
    """Return why compilation is unavailable, or an empty string."""
    if not __file__.endswith(".py"):
        return "Raclette's .py files are not installed"
    if not find_spec("numpy"):
        return f"numpy is not installed ({install_command('lab')})"
    return why_unavailable() or _why_unloadable()


@cache
def _why_unloadable() -> str:
    """Return why an installed library does not load, as numpy on a processor without x86-64-v2."""
    try:
        import_module("numpy")
        load_llvm()
    except CodeUnavailable as error:
        return str(error)
    except (ImportError, RuntimeError) as error:
        return f"numpy cannot be loaded: {' '.join(str(error).split())}"
    return ""


def require_compiler() -> None:
    """Raise ConfigError if compilation is unavailable."""
    reason = why_not()
    if reason:
        raise ConfigError(f"kernel: fast does not work here: {reason}; accepted are auto and reference")


def choose_kernel(wanted: str = "auto") -> str:
    """Return "reference" or "fast"; "auto" selects "fast" if available. Raises ConfigError."""
    if wanted not in KERNELS:
        raise ConfigError(f"kernel: {wanted!r} is unknown; accepted are {', '.join(KERNELS)}")
    if wanted == "fast":
        require_compiler()
    return "reference" if wanted == "reference" or why_not() else "fast"
