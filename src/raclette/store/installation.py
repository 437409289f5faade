"""The shell command that adds an extra (a group of optional dependencies) to this installation of Raclette.

Messages about a missing package show the command. Raclette is on no package index, so the command may need the URL that
it was installed from. If that is unknown, the command has the placeholder SOURCE for the user to fill in.
"""

import json
import re
import sys
from pathlib import Path
from sysconfig import get_python_version

from raclette.system.interpreters import python_program
from raclette.system.shell import program, quote

# For each extra, a package that only this extra installs, and whose presence therefore reveals it.
_PACKAGE_OF_EXTRA = {"lab": "distributed", "testing": "eth_tester"}
# For uv tool and pipx: the file that marks the tool's environments, and its command that reinstalls a package.
# Unless pipx is told, it may rebuild the environment with the system's Python.
_COMMAND_BY_MARKER = {
    "uv-receipt.toml": "uv tool install",
    "pipx_metadata.json": f"pipx install --force --python python{get_python_version()}",
}


def install_command(extra: str) -> str:
    """Return the shell command that adds `extra` with the installer in use: uv tool, pipx, pip or uv pip."""
    source = _install_url()
    for marker, command in _COMMAND_BY_MARKER.items():
        if Path(sys.prefix, marker).exists():
            # These tools rebuild the environment, and would drop an extra that is not named.
            # An extra is installed if `_origins` finds any copy of its package.
            extras = ",".join(name for name, package in _PACKAGE_OF_EXTRA.items() if name == extra or _origins(package))
            if re.search(r"\[[^\]]*\blocked\b", Path(sys.prefix, marker).read_text("utf-8")):
                extras += ",locked"  # this extra only pins versions, so only the marker file reveals it
            return f"{command} " + quote(f"raclette[{extras}] @ {source or 'SOURCE'}")
    python = python_program()
    # `program` quotes a path for use as a shell command's first word.
    command = f"{program(python)} -m pip install" if _origins("pip") else f"uv pip install --python {quote(python)}"
    # pip and uv pip resolve the bare name to the installed Raclette. They need a URL only if it is not installed.
    return f"{command} 'raclette[{extra}]{' @ SOURCE' if source is None else ''}'"


def _install_url() -> str | None:
    """Return the URL that Raclette was installed from (PEP 610); "" if it is unknown, None if it is not installed."""
    origins = _origins("raclette")
    if not any(origins):
        return "" if origins else None
    origin = json.loads(next(filter(None, origins)))
    if (vcs := origin.get("vcs_info")) is None:
        return str(origin["url"])
    revision = f"@{vcs['requested_revision']}" if "requested_revision" in vcs else ""
    return f"{vcs['vcs']}+{origin['url']}{revision}"


def _origins(package: str) -> list[str | None]:
    """Return `direct_url.json` of each installed copy of a package; None for a copy from an index."""
    from importlib.metadata import distributions  # slow to import

    return [distribution.read_text("direct_url.json") for distribution in distributions(name=package)]
