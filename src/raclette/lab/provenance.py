"""The version of the code that measured a figure, for generated pages."""

import subprocess
from pathlib import Path

from raclette import __version__


def source_version() -> str:
    """Return the name and version, and the commit if this code runs from a clone."""
    root = Path(__file__).parents[3]
    if not (root / ".git").exists():
        return f"Raclette {__version__}"
    command = ["git", "-C", str(root), "rev-parse", "--short=8", "HEAD"]
    commit = subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()
    return f"Raclette {__version__}, commit {commit}"
