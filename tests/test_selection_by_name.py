"""Tests that code outside a protocol's or ledger's folder uses its declaration instead of selecting by its name."""

import ast
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

import raclette
from raclette.ledgers import BUILT_IN
from raclette.protocols import PROTOCOLS

SOURCE = Path(raclette.__file__).parent
NAMES = {*PROTOCOLS, *BUILT_IN}
# Also ordinary keys and words. They count only beside a second name, or if compared with a protocol or ledger.
COMMON_WORDS = {"ballot", "bank", "coins", "data"}
EXCEPTIONS = {
    "chain/foreign_genesis.py": "reads geth's forks for `evm`, in a layer below the ledgers and their traits",
    "lab/hunt/operations/emergencies.py": "plays the manual's recipe, in which only `mysticeti` needs a reset",
    "lab/scenario/engine.py": "its miners (`sim.miners`) are engines of `nakamoto`",
    "lab/scenario/instant.py": "its races (`sim.attacks.instant`) are between engines of `nakamoto`",
    "lab/sweep/plan.py": "records whose defaults have changed, for the names of stored sweeps",
    "sim/attacks/instant.py": "races `nakamoto` itself without the kit for mining rules, or in machine code",
    "protocols/hybrid/lab/adversary.py": "extends the adversaries of its inner protocols",
}
_NAME = rf"\"(?:{'|'.join(NAMES)})\""
_CONSTANT = re.compile(rf"(?m)^(\w+) = \(?({_NAME}(?:, {_NAME})*),?\)?$")


def constants_in(text: str) -> dict[str, set[str]]:
    """Return the module's constants that are a name or a tuple of names."""
    return {constant: set(re.findall(r"\w+", value)) for constant, value in _CONSTANT.findall(text)}


def selections(text: str, constants: Mapping[str, set[str]], own: set[str]) -> Iterator[int]:
    """Yield the lines that compare with a name or key a table by it, directly or through `constants`."""

    def names(node: ast.AST | None) -> set[str]:
        if isinstance(node, ast.Tuple | ast.List | ast.Set):
            return {name for item in node.elts for name in names(item)}
        if isinstance(node, ast.Name):
            return constants.get(node.id, set()) - own
        return {node.value} & NAMES - own if isinstance(node, ast.Constant) else set()

    # Only top-level statements with a name are searched: parsing all files would take seconds.
    words = [*constants, *(f'"{name}"' for name in NAMES - own)]
    lines = [
        number for word in words if word in text for number, line in enumerate(text.split("\n"), 1) if word in line
    ]
    body = ast.parse(text).body if lines else []
    tops = (top for top in body if any(top.lineno <= number <= top.end_lineno for number in lines))
    for node in (node for top in tops for node in ast.walk(top)):
        match node:
            case ast.Compare():
                parts, subject = [node.left, *node.comparators], node
            case ast.Match():
                patterns = (inner for case in node.cases for inner in ast.walk(case.pattern))
                parts, subject = [one.value for one in patterns if isinstance(one, ast.MatchValue)], node.subject
            case ast.Dict():
                parts, subject = node.keys, ast.Constant(None)
            case _:
                continue
        found = {name for part in parts for name in names(part)}
        if len(found) > 1 or found - COMMON_WORDS or (found and re.search("protocol|ledger", ast.unparse(subject))):
            yield node.lineno


@pytest.mark.slow
def test_source_selects_no_protocol_or_ledger_by_name() -> None:
    texts = {file.relative_to(SOURCE): file.read_text("utf-8") for file in SOURCE.rglob("*.py")}
    defined = {
        ".".join(path.with_suffix("").parts).removesuffix(".__init__"): constants_in(text)
        for path, text in texts.items()
    }
    found = {}
    for path, text in texts.items():
        constants, own = constants_in(text), NAMES & set(path.parts[1:2])
        for module, listed in re.findall(r"from raclette\.([\w.]+) import (\([^)]*|.*)", text):
            for name, alias in re.findall(r"(\w+)(?: as (\w+))?", listed) if defined.get(module) else ():
                if name in defined[module]:
                    constants[alias or name] = defined[module][name]
        if lines := sorted(selections(text, constants, own)):
            found[path.as_posix()] = lines
    assert {path: lines for path, lines in found.items() if path not in EXCEPTIONS} == {}
    assert "lab/scenario/engine.py" in found, "the search follows an imported constant"


def test_commands_and_explorer_ask_for_capabilities() -> None:
    """`Traits.model` has one value, and a ledger's name does not say whether its genesis has chosen contracts."""
    by_model = re.compile(r"(traits\w*|traits_of\(.*?\))\.model\b")
    of_a_chain = re.compile(r"traits_of\([^,]*(\.name|\[.ledger.\]|ledger_of\(client\))\)+\.contracts")
    assert by_model.search('traits_of(await ledger_of(client)).model == "votes"')
    assert of_a_chain.search("traits_of(view.ledger.name).contracts")
    files = [file for package in ("cli", "explorer", "rpc", "wallet") for file in (SOURCE / package).rglob("*.py")]
    texts = {file.relative_to(SOURCE).as_posix(): file.read_text("utf-8") for file in files}
    asking = {name: text for name, text in texts.items() if "traits" in text}
    assert [name for name, text in asking.items() if by_model.search(text) or of_a_chain.search(text)] == []


@pytest.mark.parametrize(
    ("text", "selects"),
    [
        ('name == "pbft"', True),
        ('name in ("bank", "coins")', True),
        ('config.ledger != "data"', True),
        ("name == MINED", True),
        ('{"evm": 1}', True),
        ('match name:\n    case "pbft" | "other": pass', True),
        ('name == "simplex"', False),
        ('"data" in call or {"data": 1}', False),
        ('run(protocol="pbft")', False),
    ],
)
def test_search_finds_selection_by_name(text: str, selects: bool) -> None:
    assert bool(list(selections(text, constants_in('MINED = "nakamoto"'), {"simplex"}))) == selects
