"""The reference of `node.toml` and `tracker.toml`, from the models in `raclette.live.config`."""

import json
from pathlib import Path
from typing import Any

from pydantic import BaseModel

from raclette.live.config import NodeConfigFile, TrackerConfigFile, type_name
from references.common import document

_HEAD = """A node and a tracker each read one TOML file.
A wrong key or value is refused with its full path and what is accepted.
Relative paths start at the file's directory; `~` and `$HOME` mean what they mean in a shell. Every key can be
overridden by an environment variable, `RACLETTE_<SECTION>__<KEY>`, for example
`RACLETTE_NETWORK__LISTEN=0.0.0.0:7045`; entries of a list are separated by commas. The guides explain the
[faucet](../operate/public-rpc.md#the-faucet) and the [tracker](../operate/join-and-tracker.md).

An empty or blank value means none for a key that may have none: a name, a list, an optional address or file. For
other keys, such as `data_dir`, it is refused; omit the key to get its default.

An empty or blank variable is an error if the file gives that key a value; the message names variable and key. So an
unset `${ALLOW}` cannot turn off a restriction. A variable with the value `[]` clears a list; to clear another key,
edit the file.
"""

_NODE_EXAMPLE = """[node]
name = "alice"
data_dir = "alice"
genesis = "genesis.json"
beneficiary = "0x00000000000000000000000000000000000a11ce"

[network]
listen = "0.0.0.0:7045"
advertise = "alice.example:7045"
peers = ["7d4e3eec80026719639ed4dba68916eb94c7a49a053e05c8f9578fe4e5a3d7ea@bob.example:7045"]
tracker = "d759793bbc13a2819a827c76adb6fba8a49aee007f49f2d0992d99b825ad2c48@tracker.example:7044"

[rpc]
listen = "127.0.0.1:8545"

[log]
format = "json"

[metrics]
listen = "127.0.0.1:9100"
"""

_TRACKER_EXAMPLE = """[tracker]
data_dir = "tracker-data"
genesis = "genesis.json"
neighbours = "fanout:8"

[network]
listen = "0.0.0.0:7044"
"""

EXAMPLES: dict[str, str] = {"node.toml": _NODE_EXAMPLE, "tracker.toml": _TRACKER_EXAMPLE}


def page() -> str:
    """Return the page in Markdown."""
    parts, told = [_HEAD], dict[str, list[str]]()
    for title, name, model in (
        ("A node", "node.toml", NodeConfigFile),
        ("A tracker", "tracker.toml", TrackerConfigFile),
    ):
        parts.append(f"## {title}: `{name}`\n\nFor example:\n\n```toml\n{EXAMPLES[name]}```\n")
        for section, field in model.model_fields.items():
            rows = _rows(field.default)
            about = f"### `[{section}]`\n\n{' '.join((type(field.default).__doc__ or '').split())}"
            if new := [row for row in rows if row not in told.get(section, ())]:
                # For a section that both files have, the second lists only the differences.
                about += " All else is as for a node." if len(new) < len(rows) else ""
                parts.append("\n".join([about + "\n", _COLUMNS, *new]) + "\n" + _tables(section, field.default))
            else:
                parts.append(f"### `[{section}]`\n\nAs for a node.\n")
            told[section] = rows
    return document("Settings", *parts)


_COLUMNS = "| key | type | default | meaning |\n|---|---|---|---|"


def _rows(defaults: BaseModel) -> list[str]:
    rows = []
    for key, field in type(defaults).model_fields.items():
        if isinstance(field.default, BaseModel):
            continue
        shown = f"`{_show(getattr(defaults, key))}`" if getattr(defaults, key) is not None else ""
        rows.append(f"| `{key}` | {type_name(field.annotation)} | {shown} | {field.description} |")
    return rows


def _tables(section: str, defaults: BaseModel) -> str:
    """Render a section's per-table keys and their defaults, if it has any."""
    tables = [
        (key, field) for key, field in type(defaults).model_fields.items() if isinstance(field.default, BaseModel)
    ]
    if not tables:
        return ""
    keys = type(tables[0][1].default).model_fields
    example = f"`[{section}.{tables[0][0]}]`"
    lines = [
        f"\nEach table has a section of its own, such as {example}, with these keys:\n",
        "| key | type | meaning |\n|---|---|---|",
        *(f"| `{key}` | {type_name(field.annotation)} | {field.description} |" for key, field in keys.items()),
        "\nTheir defaults:\n",
        f"| section | holds | {' | '.join(f'`{key}`' for key in keys)} |\n|---|---|{'---|' * len(keys)}",
    ]
    for name, table in tables:
        values = " | ".join(f"`{_show(getattr(table.default, key))}`" for key in keys)
        lines.append(f"| `[{section}.{name}]` | {table.description} | {values} |")
    return "\n".join(lines) + "\n"


def _show(value: Any) -> str:
    if isinstance(value, Path):
        value = str(value)
    return json.dumps(list(value) if isinstance(value, tuple) else value)
