"""The program of the launcher (`deploy/launcher.py`): what it loads for all nodes, and the command that each runs."""

from contextlib import suppress
from importlib import import_module

from raclette.cli import main
from raclette.deploy.launcher import serve
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import CodeUnavailable
from raclette.primitives.gc_tuning import importing

# Modules that `raclette node` imports on use. At import, none may start a thread, read a setting or draw a secret.
_MODULES = (
    "raclette.chain.compiled_functions",
    "raclette.explorer",
    "raclette.live.process",
    "raclette.live.process_limits",
    "raclette.rpc.http.server",
    "raclette.rpc.methods",
    "raclette.system.loop",
    "raclette.webapp.server",
    f"raclette.protocols.{DEFAULT_PROTOCOL}.engine",
)


def preload() -> None:
    """Load what all nodes share. Each loads its machine code itself, since its settings may forbid that."""
    from raclette.cli.app import load
    from raclette.compiler.machine_code import load_llvm
    from raclette.version import software

    for module in _MODULES:
        import_module(module)
    with suppress(CodeUnavailable):
        load_llvm()
    software()
    load(("node",))


if __name__ == "__main__":
    with importing():
        preload()
    serve()
    main()
