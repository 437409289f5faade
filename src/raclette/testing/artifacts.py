"""Search for a contract by name in the Foundry or Hardhat project around the current folder."""

import os
import re
from pathlib import Path
from typing import Any

from raclette.primitives.errors import ConfigError
from raclette.store.files import visible
from raclette.store.text_files import read_toml

_FOUNDRY = "foundry.toml"
_MARKERS = (_FOUNDRY, *(f"hardhat.config.{ending}" for ending in ("js", "ts", "cjs", "mjs", "cts", "mts")))


def artifact_of(name: str) -> Path | None:
    """Return the project's compiled file of a contract; None if the project has no such contract.

    Raises ConfigError if several files match, or if the contract has a source file but is not compiled. With None in
    that case, `Chain.deploy` could silently deploy a contract of the same name that comes with Raclette.
    """
    root = _project_root()
    foundry = _foundry_folders(root)
    outputs = dict.fromkeys(root / folder for folder in (foundry.get("out", "out"), "artifacts"))
    # Foundry adds the compiler's version or profile if there are several: Vault.0.8.28.json.
    found = sorted(
        path
        for folder in outputs
        for path in visible(folder, f"**/{name}.*")
        if path.suffix == ".json" and not path.name.endswith((".dbg.json", ".abi.json", ".metadata.json"))
    )
    if len(found) > 1:
        raise ConfigError(f"there are several compiled files of {name}: {', '.join(map(str, found))}; name the file")
    if found:
        return found[0]
    for folder in dict.fromkeys((foundry.get("src", "contracts"), "contracts")):
        if (source := _source_of(name, root / folder)) is not None:
            searched = " or ".join(map(str, outputs))
            raise ConfigError(
                f"{name} of {source} is not compiled in {searched}; build the project, or name the compiled file"
            )
    return None


def _project_root() -> Path:
    """Return the project's folder, relative to the current one.

    That is the current folder if it has build output. Otherwise it is the nearest folder upwards with a configuration
    of Foundry or Hardhat, if there is one.
    """
    here = Path.cwd()
    if not any((here / folder).is_dir() for folder in ("out", "artifacts")):
        for folder in (here, *here.parents):
            if any(os.path.isfile(folder / marker) for marker in _MARKERS):
                return Path(os.path.relpath(folder))
    return Path()


def _foundry_folders(root: Path) -> dict[str, str]:
    """Return `src` and `out` as Foundry chooses them: by variable, else by the active profile, else the default one."""
    if not (root / _FOUNDRY).is_file():
        return {}
    profiles: Any = read_toml(root / _FOUNDRY).get("profile", {})
    chosen = profiles.get("default", {}) | profiles.get(os.environ.get("FOUNDRY_PROFILE"), {})
    return {key: os.environ.get(f"FOUNDRY_{key.upper()}") or str(chosen.get(key, key)) for key in ("src", "out")}


def _source_of(name: str, folder: Path) -> Path | None:
    """Return a Solidity or Vyper file in `folder` that defines the contract."""
    definition = re.compile(rf"(?m)^\s*(?:abstract\s+)?contract\s+{name}\b".encode())
    solidity = (path for path in visible(folder, "**/*.sol") if path.is_file())
    defining = (path for path in solidity if definition.search(path.read_bytes()))
    return next(defining, None) or next(iter(visible(folder, f"**/{name}.vy")), None)
