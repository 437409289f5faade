"""The command that adds an extra to this installation, for messages about a missing package."""

import json
import re
import sys
from pathlib import Path

from raclette.system.interpreters import python_program
from raclette.system.shell import program, quote

# For each extra, a package that only it brings.
_EXTRAS = {"lab": "distributed", "testing": "eth_tester"}
# The file by which a tool marks its environments, and its command that installs again.
_TOOLS = {"uv-receipt.toml": "uv tool install", "pipx_metadata.json": "pipx install --force"}


def install_command(extra: str) -> str:
    """Return the shell command that adds `extra` with the installer in use: uv tool, pipx, pip or uv pip."""
    source = _source()
    for marker, command in _TOOLS.items():
        if Path(sys.prefix, marker).exists():
            # These tools rebuild the environment, and would drop an extra that is not named.
            extras = ",".join(name for name, package in _EXTRAS.items() if name == extra or _origins(package))
            if re.search(r"\[[^\]]*\blocked\b", Path(sys.prefix, marker).read_text("utf-8")):
                extras += ",locked"  # it brings no package, so only the tool's own record shows it
            return f"{command} " + quote(f"raclette[{extras}] @ {source or 'SOURCE'}")
    python = python_program()
    command = f"{program(python)} -m pip install" if _origins("pip") else f"uv pip install --python {quote(python)}"
    # Both satisfy the bare name with the installed package. Without one they would ask an index, which has no Raclette.
    return f"{command} 'raclette[{extra}]{' @ SOURCE' if source is None else ''}'"


def _source() -> str | None:
    """Return the URL that Raclette was installed from (PEP 610); "" if it is unknown, None if it is not installed."""
    found = _origins("raclette")
    if not any(found):
        return "" if found else None
    origin = json.loads(next(filter(None, found)))
    if (vcs := origin.get("vcs_info")) is None:
        return str(origin["url"])
    revision = f"@{vcs['requested_revision']}" if "requested_revision" in vcs else ""
    return f"{vcs['vcs']}+{origin['url']}{revision}"


def _origins(package: str) -> list[str | None]:
    """Return `direct_url.json` of each installed copy of a package; None for a copy from an index."""
    from importlib.metadata import distributions  # slow to import

    return [one.read_text("direct_url.json") for one in distributions(name=package)]
