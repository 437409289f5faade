"""Entry point of the launcher, a fork server that makes local nodes start quickly (see `deploy/launcher.py`).

It imports a node's modules once, then forks for each request. The child runs an ordinary `raclette` command.
"""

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
    """Load what all nodes share. Each node loads its compiled code itself, since its settings may disable that code."""
    from raclette.cli.app import load
    from raclette.compiler.machine_code import load_llvm
    from raclette.version import software

    for module in _MODULES:
        import_module(module)
    with suppress(CodeUnavailable):
        load_llvm()
    software()  # caches the version and the hash of the source files
    load(("node",))  # imports the command `raclette node`


if __name__ == "__main__":
    with importing():
        preload()
    serve()  # returns only in a forked child, with `sys.argv` set
    main()
