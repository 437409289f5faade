"""Validation of the mining policy files that a scenario names.

A *policy* is an attacker's mining strategy, computed and saved by `raclette lab attack`. A scenario names one in
`attacker.policy`, or in the key `file` of a `[[liars]]` table (Byzantine nodes) of the kind "policy".
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from raclette.lab.scenario.section import ScenarioError
from raclette.primitives.errors import ConfigError
from raclette.sim.attacks import SavedPolicy
from raclette.store.paths import parse_path


def with_policies(raw: Mapping[str, Any], folder: Path) -> Mapping[str, Any]:
    """Check the files, and replace their names with paths that do not depend on `folder`. Raises ScenarioError.

    `raw` is the parsed TOML, of which a copy is returned. Values of a wrong type are left for validation to report.
    """
    protocol = raw.get("protocol")
    protocol_name = protocol.get("name") if isinstance(protocol, Mapping) else protocol

    def resolve_file(table: Any, key: str, table_path: str) -> Any:
        """Return the table with the file name at `key` resolved. `table_path` names the table in errors."""
        if not isinstance(table, Mapping) or not isinstance(table.get(key), str) or not table[key]:
            return table
        try:
            path = folder / parse_path(table[key], folder)
            policy = SavedPolicy.read(path)
            if isinstance(protocol_name, str):
                policy.check_rule(protocol_name)  # raises if the policy was computed for another protocol
        except ConfigError as error:
            raise ScenarioError(f"{table_path}.{key}", str(error)) from None
        return {**table, key: str(path if folder == Path() else path.absolute())}

    updated = dict(raw)
    if "attacker" in raw:
        updated["attacker"] = resolve_file(raw["attacker"], "policy", "attacker")
    if isinstance(raw.get("liars"), list):
        updated["liars"] = [
            resolve_file(liar, "file", f"liars[{i}]")
            if isinstance(liar, Mapping) and liar.get("kind") == "policy"
            else liar
            for i, liar in enumerate(raw["liars"])
        ]
    return updated
