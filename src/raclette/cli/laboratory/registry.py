"""Commands `raclette protocols` and `raclette ledger list`, which list the built-in and the user's custom ones."""

import inspect
import re
from collections.abc import Container, Iterable
from typing import Annotated, Any

import typer
from pydantic_core import PydanticUndefined

from raclette.cli.commands import examples
from raclette.cli.output import Json, one_line_errors, print_json
from raclette.cli.tables import print_table
from raclette.ledgers import BUILT_IN, LEDGERS, ledger_names, traits_of
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.protocols import MINING_RULES, PROTOCOLS, find_protocol, protocol_names
from raclette.store.extensions import LEDGER, PROTOCOL, Kind, place_and_summary


def parameters_of(model: Any) -> list[dict[str, Any]]:
    """Return name, default, value on new networks and meaning of each of a protocol's parameters."""
    documented = {
        name: text
        for base in model.__mro__[::-1]
        for name, text in _parse_attributes(inspect.getdoc(base) or "").items()
    }
    # `model` is the protocol's Pydantic class of parameters. A new genesis file gets its recommended timeouts
    # (`deployed`) and other recommended values (`fresh`) instead of the fields' defaults.
    rows, recommended = [], {**model.deployed, **model.fresh}
    for name in model.names():
        field = model.model_fields[name]
        default = None if field.default is PydanticUndefined else field.default
        meaning = field.description or documented.get(name, "")
        rows.append({"name": name, "default": default, "new": recommended.get(name, default), "meaning": meaning})
    return rows


def _parse_attributes(docstring: str) -> dict[str, str]:
    """Parse the "Attributes:" section of a docstring into names and meanings."""
    section = docstring.partition("Attributes:\n")[2]
    entries = re.findall(r"(?ms)^    (\w+): (.*?)(?=^    \w|\Z)", section)
    return {name: " ".join(meaning.split()) for name, meaning in entries}


def _describe_custom(kind: Kind, names: Iterable[str], builtin: Container[str]) -> list[dict[str, Any]]:
    """Describe the custom modules among `names` from their source text, so that listing them runs no user code."""
    entries = []
    for name in names:
        if name not in builtin:
            location, summary = place_and_summary(kind, name)
            entries.append({"name": name, "description": summary, "file": location})
    return entries


def _print_custom(kind: Kind, entries: list[dict[str, Any]]) -> None:
    if entries:
        head = (f"your own {kind.word}", "what it is", "where")
        print_table("", head, ((entry["name"], entry["description"], entry["file"]) for entry in entries))


Names = Annotated[
    list[str] | None,
    typer.Argument(help="Show only these. Your own modules are imported only if you name them.", show_default=False),
]


@examples("raclette protocols", f"raclette protocols {DEFAULT_PROTOCOL}", "raclette protocols --json")
@one_line_errors
def protocols(names: Names = None, json: bool = Json) -> None:
    """List the consensus protocols, with the parameters that genesis may set.

    The column "new genesis" shows the value in a genesis file made today. The column "if absent" shows the value used
    when the genesis file omits the parameter.
    """
    entries: list[dict[str, Any]] = [
        {
            "name": p.name,
            "description": p.description,
            "research": p.declared.research,
            "parameters": parameters_of(p.parameters),
        }
        for p in (find_protocol(name) for name in names or PROTOCOLS)
    ]
    custom = [] if names else _describe_custom(PROTOCOL, protocol_names(), PROTOCOLS | MINING_RULES)
    if json:
        print_json([*entries, *({**entry, "parameters": []} for entry in custom)])
        return
    for protocol in entries:
        rows = [(row["name"], row["new"], row["default"], row["meaning"]) for row in protocol["parameters"]]
        head = ("parameter", "new genesis", "if absent", "meaning")
        kind = " (research design)" if protocol["research"] else ""
        print_table(f"{protocol['name']}{kind}: {protocol['description']}", head, rows)
    if not names:
        rules = ((name, rule.description) for name, rule in MINING_RULES.items())
        print_table("", ("mining rule", "what it is; `raclette protocols NAME` has its parameters"), rules)
    _print_custom(PROTOCOL, custom)


@examples("raclette ledger list")
@one_line_errors
def ledgers(json: bool = Json) -> None:
    """List the ledgers: the applications that run on top of consensus."""
    entries = [{"name": name, "description": traits_of(name).description} for name in BUILT_IN]
    custom = _describe_custom(LEDGER, ledger_names(), LEDGERS)
    if json:
        print_json([*entries, *custom])
        return
    print_table("", ("ledger", "what it is"), ((entry["name"], entry["description"]) for entry in entries))
    _print_custom(LEDGER, custom)
