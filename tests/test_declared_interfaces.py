"""Tests that chain, engine, ledger and node are used only through their declared interfaces."""

import ast
import re
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

import pytest

from raclette.chain.ledger import Adaptive, ChecksSlowly, OptionalMembers

ROOT = Path(__file__).parent.parent
# Files whose `chain` is not a `chain.chain.Chain`.
OTHER_CHAINS = {
    "LightChain": (
        "src/raclette/exams/engine/world.py",
        "src/raclette/lab/explore/single_replica.py",
        "src/raclette/lab/hunt/boundary_values/case.py",
        "src/raclette/lab/hunt/term_rules/bench.py",
        "src/raclette/sim/fast/shared.py",
        "src/raclette/sim/harness/adapter.py",
        "tests/protocols/ballot/ballot_world.py",
        "tests/protocols/ballot/test_ballot_adversary.py",
        "tests/protocols/ballot/test_ballot_phases.py",
        "tests/protocols/nakamoto/test_nakamoto_finality.py",
        "tests/protocols/test_nesting.py",
    ),
    "StoredBlocks, the stand-in for a chain in meetings": ("src/raclette/lab/hunt/catching_up/meetings/run.py",),
    "hybrid's proof-of-work chain": (
        "src/raclette/protocols/hybrid/engine.py",
        "src/raclette/protocols/hybrid/lab/adapter.py",
        "src/raclette/protocols/hybrid/lab/strategies.py",
    ),
    "raclette.testing.Chain": (
        "src/raclette/testing/chain.py",
        "src/raclette/testing/tester.py",
        "tests/testing/test_checked_values.py",
        "tests/testing/test_contracts_under_test.py",
        "tests/testing/test_hypothesis_examples.py",
    ),
    "test doubles": ("tests/node/test_sync.py", "tests/rpc/test_rpc_reorganisations.py"),
}
# Files that look up engine members by name.
ENGINE_LOOKUPS = {
    "src/raclette/engine/contract.py": "`optional_members`",
    "src/raclette/exams/engine/kit.py": "reports the handlers that a kit replica lacks",
    "src/raclette/protocols/kit/lab/lemmas.py": "compares the `proof` of a class with that of its bases",
    "src/raclette/sim/inspection/facts.py": "a replay reads the committee, and notes who calls the kit",
    "src/raclette/sim/inspection/state.py": "a replay reads every attribute",
}
# Files that look up or assign ledger members by name, or test a ledger against a protocol outside the contract.
LEDGER_LOOKUPS = {
    "src/raclette/chain/ledger.py": "`optional_members`",
    "src/raclette/ledgers/kept_values.py": "finds the helper objects that an action names",
    "src/raclette/rpc/lookup.py": "`ContractLedger` has types of the EVM, which the contract cannot import",
}
# The contract's protocols, each a group of its optional members.
LEDGER_GROUPS = (Adaptive, ChecksSlowly)
NODE_IMPORTERS_MAX = 3


@cache
def texts(folder: str) -> dict[str, str]:
    return {path.relative_to(ROOT).as_posix(): path.read_text() for path in (ROOT / folder).rglob("*.py")}


def files_with(is_found: Callable[[ast.AST], bool], hint: str, *folders: str) -> set[str]:
    """Return the files with such a syntax node. Only top-level statements that match `hint` are parsed, for speed."""
    return {
        name
        for folder in folders
        for name, text in texts(folder).items()
        if any(is_found(node) for top in statements(text, hint) for node in ast.walk(top))
    }


def statements(text: str, hint: str) -> Iterator[ast.AST]:
    if re.search(hint, text):
        for part in re.split(r"\n\n\n(?=def |class |async def |@)", text):
            if re.search(hint, part):
                yield ast.parse(part)


def is_named(node: ast.AST, ending: str | tuple[str, ...]) -> bool:
    name = node.attr if isinstance(node, ast.Attribute) else node.id if isinstance(node, ast.Name) else ""
    return name.endswith(ending)


def assigns_to_chain(node: ast.AST) -> bool:
    if isinstance(node, ast.Attribute):
        return not isinstance(node.ctx, ast.Load) and is_named(node.value, "chain")
    is_setattr = isinstance(node, ast.Call) and is_named(node.func, "setattr") and len(node.args) == 3
    return is_setattr and is_named(node.args[0], "chain")


def looks_up_engine_member(node: ast.AST) -> bool:
    if not isinstance(node, ast.Call) or not any(
        is_named(part, ("getattr", "hasattr")) for part in (node.func, *node.args)
    ):
        return False
    if ast.unparse(node) in ("getattr(self._engine, name)", "hasattr(engine, '__dict__')"):
        return False  # a wrapper that forwards every member; Python's own attribute
    owners = node.args[:1] if is_named(node.func, "attr") else [part for one in node.args for part in ast.walk(one)]
    return any(is_named(owner, "engine") for owner in owners)


@cache
def protocols() -> set[str]:
    """Return the names of the classes for which `isinstance` looks up members."""
    return {name for text in texts("src").values() for name in re.findall(r"@runtime_checkable\nclass (\w+)", text)}


def looks_up_ledger_member(node: ast.AST) -> bool:
    """Find reflection on anything called a ledger, and on any object for the name of an optional member."""
    if not isinstance(node, ast.Call):
        return False
    if any(is_named(part, ("getattr", "hasattr", "setattr", "dir", "vars")) for part in (node.func, *node.args)):
        if any(isinstance(part, ast.Constant) and part.value in OptionalMembers._fields for part in node.args[1:2]):
            return True
        owners = node.args[:1] if is_named(node.func, "attr") else [part for one in node.args for part in ast.walk(one)]
        return any(is_named(owner, "ledger") for owner in owners)
    if len(node.args) != 2 or not is_named(node.args[0], "ledger"):
        return False
    undeclared = protocols() - {group.__name__ for group in LEDGER_GROUPS}
    return any(ast.unparse(part).rpartition(".")[2] in undeclared for part in ast.walk(node.args[1]))


def imports_node(node: ast.AST) -> bool:
    if isinstance(node, ast.Import):
        return any(alias.name == "raclette.node.node" for alias in node.names)
    return isinstance(node, ast.ImportFrom) and any(alias.name in ("Node", "node", "*") for alias in node.names)


def test_chain_is_not_assigned_to_from_outside() -> None:
    hint = r"chain(\.\w+(, [\w.]+)*(: [^=\n]+)? \S{0,2}= |,\s+\")"
    assert files_with(assigns_to_chain, hint, "src", "tests") == {
        name for names in OTHER_CHAINS.values() for name in names
    }


def test_engine_members_are_looked_up_in_the_contract_only() -> None:
    assert files_with(looks_up_engine_member, r"attr[(,][^\n]*engine", "src") == set(ENGINE_LOOKUPS)


def test_ledger_members_are_looked_up_in_the_contract_only() -> None:
    hint = rf"(attr[(,]|dir\(|vars\()[^\n]*(ledger|{'|'.join(OptionalMembers._fields)})|ledger, [\w.(]*[A-Z]"
    assert files_with(looks_up_ledger_member, hint, "src") == set(LEDGER_LOOKUPS)


def test_optional_ledger_members_are_declared_and_documented() -> None:
    grouped = {name for group in LEDGER_GROUPS for name in vars(group) if not name.startswith("_")}
    assert grouped < set(OptionalMembers._fields)
    page = (ROOT / "docs/reference/ledger-interface.md").read_text()
    table = page.partition("| optional member |")[2].split("\n\n")[0]
    listed = [name for row in table.splitlines()[2:] for name in re.findall(r"`(\w+)", row.split("|")[1])]
    assert listed == list(OptionalMembers._fields)


def test_node_is_imported_by_few_of_its_components() -> None:
    importers = files_with(imports_node, r"import.*\b[Nn]ode\b|node\.node\b", "src/raclette/node")
    assert 0 < len(importers) <= NODE_IMPORTERS_MAX, importers


@pytest.mark.parametrize(
    ("is_found", "line"),
    [
        (assigns_to_chain, "node.chain.reward_of = reward"),
        (assigns_to_chain, "self.offered, self._chain.due = chosen, head"),
        (assigns_to_chain, "monkeypatch.setattr(world.chain, 'due', head)"),
        (looks_up_engine_member, "getattr(self._port.engine, 'gathers', False)"),
        (looks_up_engine_member, "hasattr(engine, 'carried')"),
        (looks_up_ledger_member, "getattr(view.ledger, 'colour', None)"),
        (looks_up_ledger_member, "hasattr(application, 'check_at')"),
        (looks_up_ledger_member, "[name for name in dir(self.ledger)]"),
        (looks_up_ledger_member, "isinstance(self._ledger, lookup.ContractLedger | None)"),
        (imports_node, "if TYPE_CHECKING: from raclette.node.node import Node"),
    ],
)
def test_search_finds_violation(is_found: Callable[[ast.AST], bool], line: str) -> None:
    assert any(map(is_found, ast.walk(ast.parse(line))))
