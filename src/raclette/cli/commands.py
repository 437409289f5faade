"""List of command modules. Importing one registers its commands; `app.Commands` imports them on demand."""

from importlib import import_module

MODULES = (
    "demo",
    "up",
    "dev",
    "node",
    "new",
    "join",
    "new_module",
    "enroll",
    "db",
    "alloc",
    "wallet",
    "payments",
    "inspection",
    "mining",
    "polls",
    "voters",
    "entries",
    "share",
    "actions",
    "contracts",
    "trace",
    "console",
    "sim",
    "scenarios",
    "lab",
    "testbed.command",
    "load_command",
    "sweep",
    "hunt",
    "exam",
    "exploration",
    "compare",
    "progress",
    "audit",
    "benchmarks.commands",
    "benchmarks.evm",
    "benchmarks.explorer",
    "benchmarks.hostile",
    "benchmarks.rpc",
    "benchmarks.suite",
    "benchmarks.votes",
    "benchmarks.all",
    "registry",
)


def load() -> None:
    """Register every command, in the order of the help."""
    for name in MODULES:
        import_module(f"raclette.cli.{name}")
