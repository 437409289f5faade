"""The fast kernels: the same semantics as the reference, compiled over flat arrays.

Importing this package costs nothing: numpy and LLVM are loaded when a kernel is chosen. Its modules
are `heap` (an ordered queue), `arithmetic` (the integer functions that draw delays), `relay` (blocks between
engines), `model` (proof of work without engines) and `race` (a mining attack); `compiler.arrays` translates them.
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
