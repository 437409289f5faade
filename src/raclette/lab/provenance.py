"""The version of the code that measured a figure, for generated pages."""

import subprocess
from pathlib import Path

from raclette.version import VERSION, software


def source_version() -> str:
    """Return the name and version, with the commit in a clone and the code's fingerprint elsewhere."""
    root = Path(__file__).parents[3]
    if not (root / ".git").exists():
        return f"Raclette {software()}"
    command = ["git", "-C", str(root), "rev-parse", "--short=8", "HEAD"]
    commit = subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()
    return f"Raclette {VERSION}, commit {commit}"
