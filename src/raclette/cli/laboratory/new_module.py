"""Commands `raclette new protocol` and `new ledger`, which write a working template and its test."""

import re
import sys
from importlib.util import find_spec
from keyword import iskeyword
from pathlib import Path
from typing import Annotated, NamedTuple

import typer

from raclette.cli.commands import examples
from raclette.cli.output import Json, console, one_line_errors, print_json
from raclette.ledgers import LEDGERS
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.protocols import PROTOCOLS
from raclette.store.text_files import read_text

NAME_MAX = 32


class Template(NamedTuple):
    """The import paths of a template `module` and its `test`, whose source files are copied.

    `name` is the placeholder that the user's name replaces. The closing message calls the result `what`, suggests the
    commands `next` ({0} is the user's name), and points to the manual's page `guide`.
    """

    module: str
    test: str
    name: str
    next: tuple[str, ...]
    what: str
    guide: str = "write-a-protocol"


PROTOCOL = Template(
    "raclette.protocols.kit.example",
    "raclette.cli.templates.protocol_test",
    "example",
    ("exam {0}", "sim --protocol {0}", "hunt {0} --seeds 200", "up --protocol {0}"),
    "protocol",
)
EXAMPLES = {
    name.replace("_", "-"): PROTOCOL._replace(module=f"raclette.protocols.kit.examples.{name}", name=name)
    for name in ("tendermint", "streamlet", "fast_hotstuff", "qbft", "minimmit")
}
EXAMPLES["lock-exercise"] = PROTOCOL._replace(
    module="raclette.cli.templates.tendermint_lock",
    name="skeleton",
    next=("hunt {0} --tactic forks --seeds 300",),
    what="skeleton",
    guide="course",
)
MINING_RULE = Template(
    "raclette.cli.templates.mining_rule",
    "raclette.cli.templates.mining_rule_test",
    "example",
    ("exam {0}", "sim selfish-race --set protocol.name={0}", "sim --protocol {0}", "up --protocol {0}"),
    "mining rule",
    "write-a-mining-rule",
)
LEDGER = Template(
    "raclette.cli.templates.guestbook",
    "raclette.cli.templates.ledger_test",
    "guestbook",
    ("exam {0}", "sim --ledger {0}", "up --ledger {0}", 'ledger send write "lovely cheese"', "ledger query lines"),
    "ledger",
    "write-a-ledger",
)
Name = Annotated[str, typer.Argument(help="A Python module name; NAME.py is written to the current folder.")]


@examples(
    "raclette new protocol agora",
    "raclette new protocol coinflip --mining",
    "raclette new protocol mint --like tendermint",
    "raclette new protocol swift --like minimmit",
)
@one_line_errors
def protocol(
    name: Name,
    mining: Annotated[bool, typer.Option("--mining", help="A rule for proof of work, not for a committee.")] = False,
    like: Annotated[str, typer.Option(metavar="EXAMPLE", help=f"Start from one of {', '.join(EXAMPLES)}.")] = "",
    json: bool = Json,
) -> None:
    """Write a small working consensus protocol and its test into the current folder."""
    if like and mining:
        raise ConfigError("--like copies a voting protocol, so it cannot be used with --mining; remove one of them")
    if like and like not in EXAMPLES:
        raise ConfigError(f"--like: {like!r} is unknown; {accepted_are(like, EXAMPLES)}")
    _write(name, MINING_RULE if mining else EXAMPLES.get(like, PROTOCOL), json)


@examples("raclette new ledger visitors")
@one_line_errors
def ledger(name: Name, json: bool = Json) -> None:
    """Write a small working ledger and its test into the current folder."""
    _write(name, LEDGER, json)


def _write(name: str, template: Template, json: bool) -> None:
    """Write both files, or neither. Raises ConfigError."""
    _check_name(name)
    texts = {Path(f"{name}.py"): _read_source(template.module), Path(f"test_{name}.py"): _read_source(template.test)}
    # A folder of that name counts too, since a package would shadow the new module.
    existing = [str(path) for path in (*texts, Path(name)) if path.exists()]
    if existing:
        raise ConfigError(f"{existing[0]} exists, and nothing is overwritten; choose another name or folder")
    for path, text in texts.items():
        with path.open("x", encoding="utf-8", newline="\n") as file:
            file.write(_renamed(text, template.name, name))
    lines = [f"raclette {line.format(name)}" for line in template.next]
    if json:
        print_json({"files": list(map(str, texts)), "next": lines})
        return
    module_file, test = texts
    console.print(f"Created {module_file} (a working {template.what} to edit) and {test}.")
    console.print(
        "\n".join(["", *(f"  {line}" for line in lines), "", f"More: raclette docs {template.guide}"]), markup=False
    )


def _check_name(name: str) -> None:
    """Raise ConfigError for a name that is invalid or would shadow a module of Python or Raclette."""
    if not re.fullmatch(rf"[a-z][a-z0-9_]{{0,{NAME_MAX - 1}}}", name):
        raise ConfigError(
            f"{name!r} is not a valid module name; use 1 to {NAME_MAX} characters from a-z, 0-9 and _, "
            "starting with a letter"
        )
    is_python_name = iskeyword(name) or name in sys.stdlib_module_names
    if is_python_name or name in PROTOCOLS or name in LEDGERS or name == "raclette":
        raise ConfigError(f"{name!r} is taken, by Raclette or by Python; choose another name")


def _read_source(module: str) -> str:
    spec = find_spec(module)
    assert spec is not None
    assert spec.origin is not None
    if not spec.origin.endswith(".py"):
        raise ConfigError("the templates are among Raclette's .py files, which this installation lacks")
    return read_text(Path(spec.origin))


def _renamed(text: str, old: str, new: str) -> str:
    """Replace the template's name and class name."""
    old_class, new_class = ("".join(part.capitalize() for part in name.split("_")) for name in (old, new))
    # All protocols share one test, which calls them "example".
    text = re.sub(f'"({old}|example)"', f'"{new}"', text)
    return re.sub(rf"(?<!\"){old_class}", new_class, text)  # a name after a quote, as in a paper's title, stays
