"""The version string for `--version` and `web3_clientVersion`."""

from importlib.metadata import version


def version_text() -> str:
    """Return the name and version."""
    return f"raclette {version('raclette')}"
