"""The fixtures of the command-line tests: most tests here reach their subject through a command."""

from cli.conftest import node, people, shell  # noqa: F401
